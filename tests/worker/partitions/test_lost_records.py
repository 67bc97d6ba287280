"""A broker loses records that a worker has read, and stores new ones at their offsets."""

import asyncio
from collections import Counter
from random import Random

import pytest

from minikafka import (
    AdminClient,
    Consumer,
    ConsumerRecord,
    Inline,
    OffsetAndMetadata,
    ProducerRecord,
    TopicPartition,
    Worker,
)
from minikafka.client.errors import LogTruncation
from minikafka.worker.partitions.ledger import WorkLedger

from ...support.power_failure import lose_records
from ...support.waiting import DEADLINE_S, until

P0 = TopicPartition("t", 0)


class Jobs:
    """The topic "t" of a broker, and the values that its workers have handled."""

    def __init__(self, broker):
        self.broker, self.calls = broker, []
        broker.create_topic("t", partitions=1)

    async def write(self, *values):
        for value in values:  # Each is a batch of its own.
            await asyncio.to_thread(self.broker.produce, "t", value)

    async def lose_from(self, offset):
        await asyncio.to_thread(lose_records, self.broker, "t", first=offset)

    def worker(self, auto_offset_reset="earliest", **options):
        self.consumer = Consumer(
            bootstrap_servers=self.broker.bootstrap_servers,
            group_id="g",
            isolation_level="read_committed",
            auto_offset_reset=auto_offset_reset,
        )
        self.consumer.assign([P0])

        async def note(record):
            self.calls.append(record.value.decode())
            if record.value == b"stop":
                worker.stop()

        worker = Worker(self.consumer, note, concurrency=Inline(), **options)
        return worker

    async def run(self, worker, last):
        async with asyncio.timeout(DEADLINE_S):
            await worker.run(until=lambda each: last in self.calls and not each.in_flight)

    async def work(self, last, **options):
        async with self.worker(**options) as worker:
            await self.run(worker, last)

    async def commit(self):
        async with AdminClient(bootstrap_servers=self.broker.bootstrap_servers) as admin:
            return (await admin.list_group_offsets("g"))[P0]


@pytest.fixture
def jobs(broker):
    return Jobs(broker)


@pytest.mark.parametrize("exactly_once", [False, True])
async def test_the_next_worker_continues_at_the_first_new_record(jobs, exactly_once):
    await jobs.write("kept", "lost")
    await jobs.work("lost", exactly_once=exactly_once)
    await jobs.lose_from(1)
    await jobs.write("new", "last")
    await jobs.work("last", exactly_once=exactly_once)
    assert jobs.calls == ["kept", "lost", "new", "last"]


async def test_a_worker_that_reads_nothing_keeps_the_epoch_of_the_commit(jobs):
    await jobs.write("lost")
    await jobs.work("lost")
    before = await jobs.commit()
    await jobs.lose_from(0)
    async with jobs.worker() as worker:
        running = asyncio.create_task(worker.run())
        await until(lambda: jobs.consumer.positions() == {P0: 0})
        worker.stop()
        await running
    assert await jobs.commit() in (before, OffsetAndMetadata(0, "", before.leader_epoch))


async def test_without_auto_offset_reset_the_next_worker_raises(jobs):
    await jobs.write("kept", "lost")
    await jobs.work("lost")
    await jobs.lose_from(1)
    await jobs.write("new", "last")
    with pytest.raises(LogTruncation) as raised:
        await jobs.work("last", auto_offset_reset="none")
    assert raised.value.offset == 1


async def test_a_new_leader_epoch_without_a_loss_repeats_nothing(jobs):
    await jobs.write("first")
    await jobs.work("first")
    await jobs.lose_from(1)
    await jobs.write("second")
    await jobs.work("second", auto_offset_reset="none")
    assert jobs.calls == ["first", "second"]


async def test_the_next_run_checks_the_offset_of_the_records_that_were_handed_back(jobs):
    await jobs.write("kept", "stop", "waiting")
    async with jobs.worker() as worker:
        await jobs.run(worker, "stop")
        await jobs.lose_from(1)
        await jobs.write("new", "last")
        await jobs.run(worker, "last")
    assert jobs.calls == ["kept", "stop", "new", "last"]


async def test_a_partition_that_returns_without_a_commit_checks_its_start(jobs):
    await jobs.write("kept", "lost")
    epoch = (await asyncio.to_thread(jobs.broker.records, "t"))[-1].leader_epoch
    await jobs.lose_from(1)
    await jobs.write("new", "last")
    consumer = Consumer(bootstrap_servers=jobs.broker.bootstrap_servers, group_id="g")
    consumer.assign([P0])
    async with asyncio.timeout(DEADLINE_S), consumer:
        await until(consumer.positions)
        consumer._feed.keep_start(P0, OffsetAndMetadata(2, leader_epoch=epoch))
        consumer._feed.read_again()
        assert (await consumer.getone()).value == b"new"


async def test_records_that_were_handed_back_are_fetched_again_after_a_full_buffer(jobs):
    await jobs.write("handed back", "buffered")
    consumer = Consumer(
        bootstrap_servers=jobs.broker.bootstrap_servers,
        auto_offset_reset="earliest",
        max_partition_fetch_bytes=1,
    )
    consumer.assign([P0])
    async with asyncio.timeout(DEADLINE_S), consumer:
        record = await consumer.getone()
        await until(consumer._subscription.buffered_bytes)
        for _ in range(10):  # The fetcher sees that the buffer is full, and goes to sleep.
            await asyncio.sleep(0)
        consumer._feed.seek(P0, record.offset, record.leader_epoch)
        assert await consumer.getone() == record


class World:
    """A log that loses records, and a worker with `exactly_once` whose commits take their time.

    A record without a value stands for a transaction marker, which the consumer only passes.
    """

    def __init__(self, random: Random) -> None:
        self.random, self.log, self.epoch, self.count = random, [], 0, 0
        self.commit, self.written = OffsetAndMetadata(0), Counter()
        self.crash()

    def append(self):
        for _ in range(self.random.randint(1, 4)):
            self.count += 1
            value = self.count if self.random.random() < 0.7 else None
            fields = len(self.log), 0, 0, None, value, (), self.epoch
            self.log.append(ConsumerRecord("t", 0, *fields))

    def lose(self):
        del self.log[self.random.randint(0, len(self.log)) :]
        self.epoch += 1

    def crash(self):
        self.ledger, self.transaction = WorkLedger(3, 100, skips_finished=False), None
        self.position, _, self.position_epoch = self.commit
        self.ledger.open(P0, self.position, epoch=self.position_epoch)

    def poll(self):
        end = sum(each.leader_epoch <= self.position_epoch for each in self.log)
        self.position = min(self.position, end)
        if read := self.log[self.position : self.position + self.random.randint(0, 3)]:
            self.position, self.position_epoch = read[-1].offset + 1, read[-1].leader_epoch
        self.ledger.admit(P0, [each for each in read if each.value], 0)
        self.ledger.advance(P0, self.position, self.position_epoch)

    def hand_back(self):
        for offset in self.ledger.hand_back([P0]).values():
            self.position, self.position_epoch = offset, self.ledger.partitions[P0].epoch

    def work(self):
        self.ledger.take()
        if running := sorted(self.ledger.running, key=lambda work: work.record.value):
            work = self.random.choice(running)
            self.ledger.keep(work, [ProducerRecord("out", work.record.value)], False)
            self.ledger.done(work)

    def save(self):
        """Take the next of three steps: choose the offsets, write the outputs, commit."""
        if self.transaction is None:
            self.transaction, self.outputs = self.ledger.committable() or None, None
        elif self.outputs is None:
            self.outputs = self.ledger.outputs(self.transaction)
        else:
            self.written.update(each.records[0].value for each in self.outputs)
            self.ledger.committed(self.transaction)
            self.commit, self.transaction = self.transaction[P0], None


def test_the_output_of_each_record_that_the_log_keeps_is_written_once():
    for seed in range(300):
        world = World(Random(seed))
        usual = [world.append, world.poll, world.work, world.save]
        rare = [world.lose, world.crash, world.hand_back]
        for step in world.random.choices(rare + 4 * usual, k=80):
            step()
        for _ in range(3 * len(world.log) + 20):
            world.poll()
            world.work()
            world.save()
        counts = {each.value: world.written[each.value] for each in world.log if each.value}
        assert counts == dict.fromkeys(counts, 1), seed
