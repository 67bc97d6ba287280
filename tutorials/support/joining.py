"""What happens to the partitions of a group when a member joins; for chapter 7.

join = await watch_join(broker.bootstrap_servers, group_protocol="consumer")
print(join)                              who had to pause, and for how long
show_timelines({"KIP-848": join.bars()}, "partition", rows=6)
"""

import asyncio
import copy
import time
import uuid
from contextlib import AsyncExitStack
from typing import Any, Final

from ... import AdminClient, Consumer, NewTopic, RebalanceListener, TopicPartition
from .classroom import BLUE, GREEN, ORANGE
from .pictures import MARGIN_S, Bar

PARTITIONS: Final = 6
COLORS: Final = {"ann": BLUE, "ben": ORANGE, "cat": GREEN}
BUSY_S: Final = 1.0
"""How long ben needs to finish his work before he gives up a partition."""
DEADLINE_S: Final = 60.0


class Join:
    """The owners of the partitions while cat joins ann and ben. Times count from cat's start."""

    def __init__(self) -> None:
        self.owned: dict[str, dict[int, float]] = {member: {} for member in COLORS}
        """The partitions of each member, and since when it has them."""
        self.given_up: list[tuple[str, int, float, float]] = []
        """Member, partition, and from when to when the member had it."""
        self.began_s: float | None = None
        """When cat started, on the monotonic clock."""

    def now_s(self) -> float:
        """Return the time since cat's start; before it, the left edge of the picture."""
        return -MARGIN_S if self.began_s is None else time.monotonic() - self.began_s

    def bars(self) -> list[Bar]:
        """Return a bar for each owner of each partition; those of the last owners have no end."""
        bars = [Bar(each, start, end, COLORS[member]) for member, each, start, end in self.given_up]
        for member, partitions in self.owned.items():
            bars += [Bar(each, start, None, COLORS[member]) for each, start in partitions.items()]
        return bars

    def __str__(self) -> str:
        ends = {each: end_s for _, each, _, end_s in reversed(self.given_up)}
        starts = {each: start_s for held in self.owned.values() for each, start_s in held.items()}
        longest_s = max(starts[each] - end_s for each, end_s in ends.items())
        # If ann has kept a partition, she has it since before cat's start.
        left_s = max(end_s for member, _, _, end_s in self.given_up if member == "ann")
        idle_s = max(0.0, min(self.owned["ann"].values()) - left_s)
        return (
            f"{len(ends)} partitions pause, for up to {longest_s:.2f} s; "
            f"ann has no partition for {idle_s:.2f} s"
        )


class _Listener(RebalanceListener):
    """Notes the partitions that one member gets and gives up."""

    def __init__(self, join: Join, member: str) -> None:
        self._join, self._member, self._owned = join, member, join.owned[member]

    def on_partitions_assigned(self, assigned: set[TopicPartition]) -> None:
        self._owned.update({each.partition: self._join.now_s() for each in assigned})

    async def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
        join = self._join
        if revoked and self._member == "ben" and join.began_s is not None:
            await asyncio.sleep(BUSY_S)
        for _, partition in revoked:
            start_s = self._owned.pop(partition)
            if join.began_s is not None:
                join.given_up.append((self._member, partition, start_s, join.now_s()))


async def watch_join(bootstrap_servers: str, **options: Any) -> Join:
    """Let cat join a new group of ann and ben, who read a new topic with six partitions.

    `options` are those of `Consumer`. Raises TimeoutError if the group does not settle.
    """
    join, name = Join(), f"join-{uuid.uuid4().hex[:8]}"
    async with AdminClient(bootstrap_servers=bootstrap_servers) as admin:
        await admin.create_topics([NewTopic(name, PARTITIONS, 1)])
    if options.get("group_protocol") != "consumer":  # There, the coordinator sets the interval.
        options = {"heartbeat_interval_ms": 300, **options}

    async def add(*members: str) -> None:
        for member in members:
            consumer = Consumer(bootstrap_servers=bootstrap_servers, group_id=name, **options)
            consumer.subscribe([name], listener=_Listener(join, member))
            await stack.enter_async_context(consumer)
            stack.callback(asyncio.create_task(_read(consumer)).cancel)

    async def settled(count: int) -> None:
        while sum(len(each) == PARTITIONS // count for each in join.owned.values()) < count:
            await asyncio.sleep(0.01)

    async with AsyncExitStack() as stack, asyncio.timeout(DEADLINE_S):
        await add("ann", "ben")
        await settled(2)
        join.began_s = time.monotonic()
        await add("cat")
        await settled(3)
        result, join.began_s = copy.deepcopy(join), None  # Closing gives up all partitions.
    return result


async def _read(consumer: Consumer) -> None:
    """Wait for records: only then does a consumer call its listener."""
    async for _ in consumer:
        pass
