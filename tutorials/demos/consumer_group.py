"""Three members share a topic. One leaves, and the others take over its partitions.

Usage:

    minikafka serve  # in one terminal
    python tutorials/demos/consumer_group.py  # in another one
"""

import asyncio
from collections.abc import Callable

from minikafka import Consumer
from minikafka.tutorials.support.demo_command import BOOTSTRAP, run
from minikafka.tutorials.support.demo_orders import TOPIC, create_topic, new_group, provide_orders


class Member:
    """A consumer that reads in a task of its own."""

    def __init__(self, name: str, group: str) -> None:
        self.name = name
        self.consumer = Consumer(TOPIC, bootstrap_servers=BOOTSTRAP, group_id=group)
        self.read_count = 0
        self.is_leaving = False
        self.reading = asyncio.create_task(self.read())

    async def read(self) -> None:
        """Print each record, and acknowledge it, so that the consumer commits it."""
        async with self.consumer:
            while not self.is_leaving:
                batches = await self.consumer.getmany(timeout_ms=200)
                for records in batches.values():
                    for record in records:
                        order, partition = record.value.decode(), record.partition
                        print(f"  {self.name} reads {order} from partition {partition}")
                        self.consumer.acknowledge(record)
                        self.read_count += 1

    async def leave(self) -> None:
        """Stop reading, and leave the group."""
        self.is_leaving = True
        await self.reading

    def partitions(self) -> list[int]:
        """Return the partitions that are assigned to this member."""
        return sorted(each.partition for each in self.consumer.assignment())


async def wait_until(is_done: Callable[[], bool], members: list[Member]) -> None:
    """Wait for a condition. If a member fails meanwhile, raise its error."""
    while not is_done():
        for member in members:
            if member.reading.done():
                member.reading.result()
        await asyncio.sleep(0.05)


async def show_assignment(members: list[Member], partitions: list[int]) -> None:
    """Wait until each member has a share of the partitions, and print the shares."""

    def is_assigned() -> bool:
        shares = [member.partitions() for member in members]
        return all(shares) and sorted(each for share in shares for each in share) == partitions

    print(f"Waiting for the group to divide {len(partitions)} partitions among its members.")
    await wait_until(is_assigned, members)
    for member in members:
        print(f"{member.name} has the partitions {member.partitions()}")


async def main() -> None:
    """Let three members join and read all orders. Then let one leave."""
    partitions = await create_topic()
    count = await provide_orders(partitions)
    group = new_group("demo")
    print(f"Three members join the group {group}, to read {count} orders.")
    members = [Member(f"member {number}", group) for number in (1, 2, 3)]
    try:
        await show_assignment(members, partitions)
        await wait_until(lambda: sum(each.read_count for each in members) >= count, members)
        print("member 3 leaves.")
        await members[2].leave()
        await show_assignment(members[:2], partitions)
    finally:
        for member in members:
            member.reading.cancel()
        await asyncio.gather(*(member.reading for member in members), return_exceptions=True)


run(main, __doc__)
