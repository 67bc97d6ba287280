"""Prepares the topic of the demos, so that each of them can be the first to run."""

import asyncio
import contextlib
import secrets
from typing import Final

from ...client.admin import AdminClient, NewTopic
from ...client.cluster import Cluster
from ...client.producer import Producer
from ...protocol.errors import InvalidPartitions, TopicAlreadyExists
from .demo_command import BOOTSTRAP

TOPIC: Final = "demo-orders"
PARTITIONS: Final = 3
ORDERS: Final = [(f"customer-{number % 3}", f"order {number}") for number in range(12)]
"""The key and the value of each order."""
POLL_S: Final = 0.05


async def create_topic() -> list[int]:
    """Make sure that the topic exists with at least three partitions; return their indexes."""
    async with AdminClient(bootstrap_servers=BOOTSTRAP) as admin:
        try:
            await admin.create_topics([NewTopic(TOPIC, num_partitions=PARTITIONS)])
        except TopicAlreadyExists:
            # If the broker created the topic at its first use, it has only one partition.
            with contextlib.suppress(InvalidPartitions):
                await admin.create_partitions({TOPIC: PARTITIONS})
    async with Cluster(bootstrap_servers=BOOTSTRAP) as cluster:
        # A broker learns of the change a moment after the controller.
        while TOPIC not in cluster.topics or len(cluster.topics[TOPIC].partitions) < PARTITIONS:
            await asyncio.sleep(POLL_S)
            await cluster.refresh()
        return [each.index for each in cluster.topics[TOPIC].partitions]


async def provide_orders(partitions: list[int]) -> int:
    """Write the orders if these partitions are empty; return how many records they have."""
    async with Cluster(bootstrap_servers=BOOTSTRAP) as cluster:
        offsets = await cluster.offsets((TOPIC, index) for index in partitions)
    if count := sum(each.high_watermark - each.start for each in offsets.values()):
        return count
    print(f"The topic {TOPIC} is empty, so this demo writes {len(ORDERS)} orders first.")
    async with Producer(bootstrap_servers=BOOTSTRAP) as producer:
        for customer, order in ORDERS:
            await producer.send_and_wait(TOPIC, order.encode(), customer.encode())
    return len(ORDERS)


def new_group(prefix: str) -> str:
    """Return the name of a group that has no offsets and no members from another run."""
    return f"{prefix}-{secrets.token_hex(3)}"
