"""Reads to the end beside writers, the cleaner, transactions, retention and deletions.

Between two records, the reader lets a seeded `World` change the topic. Each result is compared with
the records that the world has written. tests/kafka runs this too.
"""

import asyncio
import itertools
import uuid
from collections.abc import Iterator
from contextlib import AsyncExitStack
from dataclasses import dataclass
from random import Random

import pytest

from minikafka import (
    AdminClient,
    ConfigChange,
    ConfigResource,
    Consumer,
    ConsumerRecord,
    KafkaTimeout,
    NewTopic,
    Producer,
    RebalanceListener,
    TopicPartition,
)
from minikafka.client.consume import partition_end, read_topics
from minikafka.client.network.requests import EARLIEST
from minikafka.errors import OffsetOutOfRange, UnknownTopicId, UnknownTopicOrPartition
from minikafka.testing import Broker

from ..support import effort
from ..support.waiting import DEADLINE_S, until

pytestmark = pytest.mark.slow

EAGER = {"log.cleaner.backoff.ms": "10", "log.retention.check.interval.ms": "50"}
COMPACTED = {"segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
PARTITIONS, KEYS, STEPS = 2, 12, 12


@pytest.fixture(scope="module")
def eager_servers() -> Iterator[str]:
    """A broker that compacts and deletes at once."""
    with Broker(*(f"-c{name}={value}" for name, value in EAGER.items())) as broker:
        yield broker.bootstrap_servers


@dataclass
class Written:
    partition: int
    offset: int
    key: bytes
    value: bytes | None
    transaction: int | None


class World:
    """A topic with its writers, and the model of what they have committed."""

    def __init__(self, servers: str, random: Random, policy: str) -> None:
        self.servers, self.random, self.policy = servers, random, policy
        self.name = uuid.uuid4().hex
        self.partitions = [TopicPartition(self.name, index) for index in range(PARTITIONS)]
        self.written: list[Written] = []
        self.aborted: set[int] = set()
        self.open: dict[Producer, int] = {}
        self.numbers = itertools.count()
        self.is_replaced = False

    async def start(self, clients: AsyncExitStack) -> None:
        options = {"bootstrap_servers": self.servers, "retry_backoff_ms": 10}
        self.admin = await clients.enter_async_context(AdminClient(**options))
        self.probe = await clients.enter_async_context(Consumer(**options, fetch_max_wait_ms=0))
        await self.create()
        self.plain, *self.transactional = [
            await clients.enter_async_context(Producer(**options, transactional_id=name))
            for name in (None, f"{self.name}-1", f"{self.name}-2")
        ]

    async def create(self) -> None:
        configs = COMPACTED | {"cleanup.policy": self.policy}
        await self.admin.create_topics([NewTopic(self.name, PARTITIONS, 1, configs)])

    async def write(self, producer: Producer | None = None, keys: list[int] | None = None) -> None:
        producer, random, sent = producer or self.plain, self.random, []
        for number in keys or random.sample(range(KEYS), random.randint(1, 4)):
            key, partition = b"%d" % number, number % PARTITIONS
            value = None if random.random() < 0.1 else b"%d" % next(self.numbers)
            sent.append((key, value, await producer.send(self.name, value, key, None, partition)))
        await producer.flush()
        for key, value, delivery in sent:
            _, partition, offset, _ = await delivery
            self.written.append(Written(partition, offset, key, value, self.open.get(producer)))

    async def write_in_transaction(self) -> None:
        producer = self.random.choice(self.transactional)
        if producer not in self.open:
            await producer.begin_transaction()
            self.open[producer] = next(self.numbers)
        await self.write(producer)

    async def end_transactions(self) -> None:
        for producer in list(self.open):
            await self.write(producer)
            if self.random.random() < 0.7:
                await producer.commit_transaction()
            else:
                await producer.abort_transaction()
                self.aborted.add(self.open[producer])
            del self.open[producer]

    async def compact(self) -> None:
        """Replace half of the keys, and wait until the cleaner has passed the new records."""
        await self.end_transactions()
        await self.write(keys=self.random.sample(range(KEYS), KEYS // 2))
        name = self.random.choice(self.partitions)
        await self.write(keys=[KEYS + name.partition])
        offset = self.written[-1].offset
        self.probe.assign([name])
        while "compact" in self.policy:
            await self.write(keys=[KEYS + name.partition])  # Only closed segments are compacted.
            self.probe.seek(name, offset)
            if (await self.probe.getone()).offset != offset:
                break
            await asyncio.sleep(0.01)
        self.probe.assign([])

    async def delete_records(self) -> None:
        await self.end_transactions()
        last = self.random.choice(self.written)
        await self.admin.delete_records({self.partitions[last.partition]: last.offset})

    async def expire(self) -> None:
        change = ConfigChange("retention.bytes", "500")
        await self.admin.incremental_alter_configs({ConfigResource.topic(self.name): [change]})
        await self.write()

    async def replace(self) -> None:
        await self.end_transactions()
        await self.admin.delete_topics([self.name])
        self.is_replaced = True
        if self.random.random() < 0.5:
            await self.create()

    def committed(self, partition: int) -> list[Written]:
        records = (e for e in self.written if e.transaction not in self.aborted)
        return sorted((e for e in records if e.partition == partition), key=lambda e: e.offset)


async def read_beside(world: World, steps: list) -> list[ConsumerRecord]:
    """Read to the end. The world takes a step after some records, and whenever the read waits."""
    size_bytes = world.random.choice([1, 300, 1 << 20])
    options = {"max_partition_fetch_bytes": size_bytes, "fetch_max_wait_ms": 10}
    got, left = [], STEPS
    async with Consumer(world.name, bootstrap_servers=world.servers, **options) as consumer:
        records = consumer.until_end()
        while True:
            reading = asyncio.ensure_future(anext(records, None))
            while not (await asyncio.wait([reading], timeout=0.1))[0]:
                await world.end_transactions()
            if (record := reading.result()) is None:
                return got
            got.append(record)
            if world.is_replaced:
                continue
            if left and world.random.random() < 0.4:
                left -= 1
                await world.random.choice(steps)()
            elif world.random.random() < 0.5:  # This writer never stops.
                await world.write(keys=[world.random.randrange(KEYS)])


def check(world: World, got: list[ConsumerRecord], partition: int, end: int, start: int) -> None:
    """Check a partition that had this end before the read, and has this start after it."""
    committed = world.committed(partition)
    read = [(e.offset, e.key, e.value) for e in got if e.partition == partition]
    offsets = {offset for offset, _, _ in read}
    assert read == [(e.offset, e.key, e.value) for e in committed if e.offset in offsets]
    begun = {e.transaction for e in committed if e.offset < end and e.offset in offsets} - {None}
    last = max([end - 1, *offsets, *(e.offset for e in committed if e.transaction in begun)])
    wanted = [e for e in committed if min([start, *offsets]) <= e.offset <= last]
    if "compact" in world.policy:
        wanted = {e.key: e for e in wanted}.values()
    assert [e for e in wanted if e.offset not in offsets] == []


async def test_a_read_ends_although_the_cleaner_runs_between_all_its_records(eager_servers):
    world = World(eager_servers, Random(1), "compact")
    async with asyncio.timeout(DEADLINE_S), AsyncExitStack() as clients:
        await world.start(clients)
        for number in range(KEYS):
            await world.write(keys=[number])
        options = {"bootstrap_servers": eager_servers, "max_partition_fetch_bytes": 1}
        consumer = await clients.enter_async_context(Consumer(world.name, **options))
        got = []
        async for record in consumer.until_end():
            got.append(record)
            await world.compact()
    for partition in range(PARTITIONS):
        check(world, got, partition, KEYS // PARTITIONS, 0)


async def test_a_read_that_the_cleaner_overtakes_too_often_raises(eager_servers, monkeypatch):
    monkeypatch.setattr(partition_end, "MAX_PASSES", 0)
    world = World(eager_servers, Random(1), "compact")
    async with asyncio.timeout(DEADLINE_S), AsyncExitStack() as clients:
        await world.start(clients)
        await world.write(keys=list(range(KEYS)))
        consumer = Consumer(world.name, bootstrap_servers=eager_servers)
        records = (await clients.enter_async_context(consumer)).until_end()
        await anext(records)
        await world.compact()
        await consumer.seek_to_beginning()
        with pytest.raises(KafkaTimeout, match="the cleaner has overtaken this read"):
            _ = [each async for each in records]


async def test_a_read_sees_the_gaps_in_records_that_a_rebalance_makes_it_fetch_again(eager_servers):
    class SlowListener(RebalanceListener):
        async def on_partitions_assigned(self, assigned) -> None:
            assignments.append(assigned)
            await until(lambda: None not in map(consumer.highwater, assigned))

    world, assignments = World(eager_servers, Random(1), "compact"), []
    async with asyncio.timeout(DEADLINE_S), AsyncExitStack() as clients:
        await world.start(clients)
        await world.write(keys=list(range(KEYS)))
        options = {"bootstrap_servers": eager_servers, "group_id": world.name}
        consumer = Consumer(**options, heartbeat_interval_ms=50, fetch_max_wait_ms=10)
        consumer.subscribe([world.name], listener=SlowListener())
        records = (await clients.enter_async_context(consumer)).until_end()
        consumer.acknowledge(first := await anext(records))
        await world.compact()
        other = await clients.enter_async_context(Consumer(f"{world.name}-other", **options))
        await until(lambda: consumer._running.group._driver.member.has_update)
        got = [first]
        async for record in records:
            got.append(record)
            consumer.acknowledge(record)
        await other.close()
    assert len(assignments) == 2
    for partition in range(PARTITIONS):
        check(world, got, partition, KEYS // PARTITIONS, 0)


@pytest.mark.parametrize("seed", range(effort.seed(), effort.seed() + effort.scaled(40)))
async def test_a_read_is_whole_or_raises(eager_servers, seed, monkeypatch):
    monkeypatch.setattr(read_topics, "UNKNOWN_TOPIC_GRACE_MS", 300)
    random = Random(seed)
    world = World(
        eager_servers, random, ["compact", "delete", "compact", "compact,delete"][seed % 4]
    )
    steps = [world.write_in_transaction, world.end_transactions, world.compact, world.compact]
    if "delete" in world.policy:
        steps += [random.choice([world.delete_records, world.expire, world.replace])]
    async with asyncio.timeout(DEADLINE_S), AsyncExitStack() as clients:
        await world.start(clients)
        for _ in range(10):
            await world.write()
        for _ in range(random.randrange(4)):
            await world.write_in_transaction()
        ends = [
            1 + max((e.offset for e in world.written if e.partition == p), default=-1)
            for p in range(PARTITIONS)
        ]
        try:
            got = await read_beside(world, steps)
        except OffsetOutOfRange:
            assert "delete" in world.policy
            return
        except UnknownTopicOrPartition, UnknownTopicId:
            assert world.is_replaced
            return
        await world.end_transactions()
        starts = dict.fromkeys(range(PARTITIONS), 0)
        if "delete" in world.policy and not world.is_replaced:
            found = await world.admin.list_offsets(dict.fromkeys(world.partitions, EARLIEST))
            starts = {name.partition: each.offset for name, each in found.items()}
    for partition, end in enumerate(ends):
        check(world, got, partition, end, starts[partition])
