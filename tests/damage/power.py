"""A power failure of three nodes under load, one of which stays down: `make sim-power`.

Each page that was not flushed reaches the disk or not, regardless of the others. Each seed checks
that the two nodes which start again

    take records in every partition, also in one that nobody was writing to
    serve every acknowledged record at its offset, and no other record
"""

import asyncio
from functools import partial
from random import Random

from minikafka import NewTopic, TopicPartition
from minikafka.client.consumer import Consumer
from minikafka.client.producer import Producer

from ..sim.crash import Way
from ..sim.runner import checking, new_parser, search
from .cluster import Cluster

BUSY = [TopicPartition("busy", index) for index in range(3)]
IDLE = TopicPartition("idle", 0)
PRODUCERS = 3
WRITES_IN_FLIGHT = 5
"""For each producer and partition. A flush then covers several pages, with several batches."""


class PowerFailure(Cluster):
    """One run."""

    def __init__(self, seed: int) -> None:
        self._random = random = Random(seed)
        super().__init__(3, log_flush_offset_checkpoint_interval_ms=random.choice((100, 5000)))
        self._options = {"bootstrap_servers": self.bootstrap, "random": Random(seed)}
        self._acknowledged = {each: dict[int, bytes]() for each in (*BUSY, IDLE)}
        self._has_failed = False

    def check(self) -> None:
        """Run the seed; raises AssertionError or KafkaError."""
        self.run(self._main())

    async def _main(self) -> None:
        random = self._random
        self.start()
        await self.until_whole()
        await self._create_topics()
        for machine in self.machines:
            machine.set_flush_s(random.choice((0.01, 0.03)))
        load = asyncio.gather(*(self._produce() for _ in range(PRODUCERS)))
        await self.until(lambda: load.done() or all(self._acknowledged.values()))
        await asyncio.sleep(random.uniform(0, 0.2))
        for machine in self.machines:
            machine.lose_power(Way.PAGES)
            machine.set_flush_s(0.001)
        self._has_failed = True
        for machine in random.sample(self.machines, 2):
            machine.start()
            await asyncio.sleep(random.choice((0, 0.5, 10)))
        await load
        for each in self._acknowledged:
            await asyncio.wait_for(self._check_records(each), 60)

    async def _create_topics(self) -> None:
        configs = {"segment.bytes": self._random.choice(("30000", "1000000"))}
        topics = [NewTopic("busy", len(BUSY), 3, configs), NewTopic("idle", 1, 3)]
        async with self.clients.admin() as admin:
            await admin.create_topics(topics)
        await self.until_whole()

    async def _produce(self) -> None:
        """Write until the power fails, and then once more to each partition."""

        async def keep_writing(name: TopicPartition) -> None:
            while not self._has_failed:
                await asyncio.sleep(self._random.uniform(0, 0.01))
                await self._write(producer, name)

        options = {"request_timeout_ms": 3000, "retry_backoff_ms": 400, "linger_ms": 0}
        async with Producer(**self._options, **options, delivery_timeout_ms=90_000) as producer:
            await self._write(producer, IDLE)
            await asyncio.gather(*map(keep_writing, BUSY * WRITES_IN_FLIGHT))
            await asyncio.gather(*(self._write(producer, each) for each in self._acknowledged))

    async def _write(self, producer: Producer, name: TopicPartition) -> None:
        value = self._random.randbytes(self._random.randrange(1, 3000))
        sent = await producer.send_and_wait(
            name.topic, value, partition=name.partition, timestamp_ms=self.now_ms
        )
        assert sent.offset not in self._acknowledged[name], f"{name} has lost offset {sent.offset}"
        self._acknowledged[name][sent.offset] = value

    async def _check_records(self, name: TopicPartition) -> None:
        acknowledged, found = self._acknowledged[name], dict[int, bytes]()
        async with Consumer(**self._options) as consumer:
            consumer.assign([name])
            consumer.seek(name, 0)
            while max(acknowledged) not in found:
                record = await consumer.getone()
                found[record.offset] = record.value
        wrong = [each for each in found | acknowledged if found.get(each) != acknowledged.get(each)]
        assert not wrong, f"{name} has lost or repeated records at the offsets {wrong}"


if __name__ == "__main__":
    options = new_parser("Simulates power failures of a cluster under load.").parse_args()
    raise SystemExit(search("sim-power", partial(checking, PowerFailure), options))
