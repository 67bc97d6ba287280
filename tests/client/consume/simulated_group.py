"""A simulated node with the topic `t`, and members of the group `g` that can be killed."""

import asyncio
from collections.abc import Awaitable, Callable
from random import Random
from typing import Any

from minikafka import AdminClient, Consumer, NewTopic, Producer, RebalanceListener

from ...sim.cluster import SimulatedCluster

KINDS = {
    "eager": {},
    "cooperative": {"partition_assignment_strategy": "cooperative-sticky"},
    "consumer": {"group_protocol": "consumer"},
}
METADATA_AGE_S = 3


class SimulatedGroup(SimulatedCluster):
    """The topic begins with two partitions, each with a record that no member should get."""

    def __init__(self, kind: str, seed: int = 0) -> None:
        super().__init__(Random(seed))
        self.kind, self.random = kind, Random(seed)
        self.loop.network.delay_s, self.loop.network.jitter_s = 0.001, 0.002
        self.add_machine(
            Random(seed),
            offsets_topic_num_partitions=1,
            transaction_state_log_num_partitions=1,
            group_consumer_min_session_timeout_ms=10_000,
            group_consumer_session_timeout_ms=10_000,
        )
        self.partition_count = 2
        self.members: list[Member] = []
        self.topics = ["t"]
        self.subscription: dict[str, Any] = {}
        """The arguments of each member's `subscribe`, if it reads more than `t`."""
        self.written: set[tuple[tuple[str, int], int]] = set()
        self.processed: list[tuple[tuple[str, int], int]] = []
        """Partition and offset of each record."""

    def run(self, story: Callable[[SimulatedGroup], Awaitable[None]]) -> None:
        async def client() -> None:
            self.machine(1).start()
            await self.until(lambda: self.machine(1).is_ready)
            self.admin = AdminClient(**self.options())
            self.producer = Producer(**self.options(), wall_clock=lambda: self.now_ms / 1000)
            async with self.admin, self.producer:
                await self.admin.create_topics([NewTopic("t", self.partition_count)])
                await self.write()
                self.written.clear()
                await story(self)

        self.run_client(client())

    def options(self) -> dict[str, Any]:
        return {"bootstrap_servers": self.bootstrap, "random": Random(self.random.random())}

    def consumer(self, **options: Any) -> Consumer:
        options = {"metadata_max_age_ms": METADATA_AGE_S * 1000, **KINDS[self.kind], **options}
        options = {"group_id": "g", "wall_clock": lambda: self.now_ms / 1000, **options}
        options.setdefault("auto_offset_reset", "latest")
        return Consumer("t", allow_auto_create_topics=False, **self.options(), **options)

    async def write(self) -> None:
        """Write a record to each partition."""
        for topic in self.topics:
            for index in range(self.partition_count if topic == "t" else 2):
                stored = await self.producer.send_and_wait(topic, b"0", partition=index)
                self.written.add(((topic, index), stored.offset))

    async def create_topic(self) -> None:
        """Create the next of t1, t2 and so on, and write to it before the group has noticed."""
        self.topics.append(f"t{len(self.topics)}")
        await self.admin.create_topics([NewTopic(self.topics[-1], 2)])
        await self.write()

    async def add_partitions(self, count: int = 1) -> None:
        """Add partitions, and write to them before the group has noticed."""
        self.partition_count += count
        await self.admin.create_partitions({"t": self.partition_count})
        await self.write()

    @property
    def living(self) -> list[Member]:
        return [each for each in self.members if not each.process.is_dead]

    async def check_all_processed(self) -> None:
        await self.until(
            lambda: self.written == set(self.processed), lambda: self.written ^ set(self.processed)
        )


class Member(RebalanceListener):
    """A process that reads records."""

    def __init__(self, group: SimulatedGroup, **options: Any) -> None:
        group.members.append(self)
        self.group = group
        self.process = group.loop.new_process(f"127.0.3.{len(group.members)}", "member")
        self.consumer = group.consumer(**options)
        self._acknowledges = options.get("enable_auto_commit") is None
        self.consumer.subscribe(["t"], listener=self)
        self.dies_at_first_record = False
        """Whether it crashes at a record of a partition in which the group has processed none."""
        self.dies_at_assignment = False
        self.reading = self.process.create_task(self._read())

    def on_partitions_assigned(self, assigned) -> None:
        if assigned and self.dies_at_assignment:
            self.kill()

    async def prepare(self) -> None:
        """Run before the loop over the records."""

    def kill(self) -> None:
        self.group.loop.kill(self.process)

    async def _read(self) -> None:
        await self.consumer.start()
        if self.group.subscription:  # `start` would fail for a topic that does not exist yet.
            self.consumer.subscribe(**self.group.subscription, listener=self)
        await self.prepare()
        async for record in self.consumer:
            name = record.topic, record.partition
            if self.dies_at_first_record and name not in dict(self.group.processed):
                self.kill()
            await asyncio.sleep(0.01)  # A killed process ends here.
            self.group.processed.append((name, record.offset))
            if self._acknowledges:
                self.consumer.acknowledge(record)
