"""A commit lists the finished records beyond its offset, and the next worker skips only those."""

import asyncio
import uuid
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka import (
    ConsumerRecord,
    NewTopic,
    OffsetAndMetadata,
    Producer,
    Tasks,
    TopicPartition,
    Worker,
)
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.worker.partitions.finished import Finished, Span, decode_finished, encode_finished
from minikafka.worker.partitions.ledger import WorkLedger

from ...support.waiting import DEADLINE_S
from ..workers import consumer_of
from .committing import Group, commits_of, offsets_of

P0 = TopicPartition("t", 0)
ID = b"a" * 16
FINISHED = Finished(ID, 99, (Span(0, 5, 7), Span(2, 9, 20)), (5, 7, 12))


def test_metadata_is_valid_only_for_its_offset_group_and_partition():
    text = encode_finished(FINISHED, 5, "g", 0)
    assert decode_finished(OffsetAndMetadata(5, text), "g", 0) == FINISHED
    for offset, group, partition in [(6, "g", 0), (4, "g", 0), (5, "h", 0), (5, "g", 1)]:
        assert decode_finished(OffsetAndMetadata(offset, text), group, partition) is None


@given(st.integers(0, 120), st.integers(0, 120), st.text(max_size=9))
def test_changed_and_foreign_metadata_is_ignored(start, end, other):
    text = encode_finished(FINISHED, 5, "g", 0)
    changed = text[:start] + other + text[end:]
    assert changed == text or decode_finished(OffsetAndMetadata(5, changed), "g", 0) is None


class World:
    """One partition whose log is rewritten, and workers that crash, seek and lose it."""

    def __init__(self, random: Random, *, is_rewritten: bool) -> None:
        self.random, self.is_rewritten = random, is_rewritten
        self.log, self.topic_id, self.epoch, self.written = [], ID, 0, 0
        self.commit, self.done, self.safe = OffsetAndMetadata(0), set(), set()
        self.append()
        self.crash()

    def append(self):
        for _ in range(8):
            self.written += 1
            key = self.random.choice(["a", "b", "c", None, None])
            # Equal timestamps, so that epoch and topic id have to tell records apart.
            fields = len(self.log), 0, 0, key, self.written, (), self.epoch
            self.log.append(ConsumerRecord("t", 0, *fields))

    def crash(self):
        self.ledger = WorkLedger(3, 100)
        self.lose()

    def lose(self):
        self.ledger.forget([P0])
        self.position = self.commit.offset
        self.ledger.open(P0, self.position, decode_finished(self.commit, "g", 0), self.topic_id)

    def rewrite(self):
        if self.is_rewritten:
            # Below the committed offset, no consumer of the group would notice.
            del self.log[self.random.randint(self.commit.offset, len(self.log)) :]
            if self.random.random() < 0.7:
                self.epoch += 1
            else:
                self.topic_id = self.random.randbytes(16)
            self.append()
            self.lose()

    def seek(self):
        if self.is_rewritten and self.position:
            self.position = self.random.randrange(self.position)
            self.poll()

    def hand_back(self):
        self.position = self.ledger.hand_back([P0]).get(P0, self.position)

    def poll(self):
        records = self.log[self.position : self.position + self.random.randint(1, 6)]
        self.position += len(records)
        self.ledger.admit(P0, records, 0, self.topic_id)

    def work(self):
        while (work := self.ledger.take()) is not None:
            record = work.record
            if not self.is_rewritten:
                assert record.value not in self.safe, "its completion was committed"
                same = [each for each in self.log[: record.offset] if each.key == record.key]
                assert record.key is None or {each.value for each in same} <= self.done
        if running := sorted(self.ledger.running, key=lambda work: work.record.value):
            work = self.random.choice(running)
            if self.ledger.owns(work):
                self.done.add(work.record.value)
                self.ledger.done(work)
            elif self.random.random() < 0.5:
                self.done.add(work.record.value)
                self.ledger.done_late(work)
            else:
                self.ledger.retry(work, 0)

    def save(self):
        partition = self.ledger.partitions[P0]
        offset, finished = partition.committable, partition.finished
        self.commit = OffsetAndMetadata(offset, encode_finished(finished, offset, "g", 0))
        self.ledger.committed({P0: partition.commit}, {P0: finished})
        assert self.ledger.uncommitted([P0]) == 0
        read = self.log[: self.position]
        self.safe |= {each.value for each in read if each.offset not in partition.unfinished}


@pytest.mark.parametrize("is_rewritten", [False, True])
def test_no_record_is_lost_and_none_runs_after_its_completion_was_committed(is_rewritten):
    for seed in range(300):
        world = World(Random(seed), is_rewritten=is_rewritten)
        steps = [world.append, world.crash, world.lose, world.rewrite, world.seek, world.hand_back]
        for step in world.random.choices(steps + 3 * [world.poll, world.work, world.save], k=80):
            step()
        while world.position < len(world.log) or world.ledger.in_flight:
            world.poll()
            world.work()
        assert {each.value for each in world.log} <= world.done, seed


def records(*offsets, timestamp=0, epoch=0):
    return [ConsumerRecord("t", 0, each, timestamp, 0, None, b"", (), epoch) for each in offsets]


def started(ledger):
    return [work.record.offset for work in iter(ledger.take, None)]


def test_records_written_after_a_restore_are_not_skipped():
    ledger = WorkLedger(9, 9)
    ledger.open(P0, 5, FINISHED)
    ledger.admit(P0, records(5, 6, timestamp=100), 0, ID)
    assert started(ledger) == [5, 6]


def test_a_seek_back_repeats_finished_records():
    ledger = WorkLedger(9, 9)
    ledger.open(P0, 5, FINISHED)
    ledger.admit(P0, records(5, 6), 0, ID)
    assert started(ledger) == [5]
    ledger.admit(P0, records(5, 6), 0, ID)
    assert started(ledger) == [6]


def test_a_record_that_replaces_a_running_one_is_started():
    ledger = WorkLedger(9, 9)
    ledger.admit(P0, records(5), 0, ID)
    old = ledger.take()
    ledger.admit(P0, records(5, epoch=1), 0, ID)
    ledger.done(old)
    assert (offsets_of(ledger.committable()), started(ledger)) == ({P0: 5}, [5])


def test_records_that_an_interrupt_keeps_from_the_ledger_are_not_finished():
    class Key:
        def __hash__(self):
            raise KeyboardInterrupt

    ledger, (first, second, third) = WorkLedger(9, 9), records(5, 6, 7)
    with pytest.raises(KeyboardInterrupt):
        ledger.admit(P0, [first, second._replace(key=Key()), third], 0, ID)
    assert (offsets_of(ledger.committable()), ledger.partitions[P0].finished) == ({P0: 5}, None)


async def test_a_commit_goes_without_metadata_that_the_broker_finds_too_large():
    ledger, group = WorkLedger(9, 9), Group()
    ledger.open(P0, 5, FINISHED)
    group.refusals.append(KafkaError.of(ErrorCode.OFFSET_METADATA_TOO_LARGE))
    commits, refused = commits_of(group, ledger)
    await commits.finish([P0])
    assert (group.committed, refused) == ([{P0: 5}], [])


@pytest.mark.parametrize("between", ["nothing", "reset", "exactly_once"])
async def test_the_next_worker_skips_finished_records(shared_broker, admin, between):
    topic, calls = str(uuid.uuid4()), []
    await admin.create_topics([NewTopic(topic, 1, 1)])
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        for _ in range(4):
            await producer.send(topic, b"")

    async def work(handler, count, **options):
        consumer = consumer_of(shared_broker, topic, isolation_level="read_committed")
        worker = Worker(consumer, handler, concurrency=Tasks(4), stop_timeout_s=0.01, **options)
        async with asyncio.timeout(DEADLINE_S), worker:
            await worker.run(until=lambda statistics: statistics.done >= count)

    async def hang(record):
        if record.offset in (0, 3):
            await asyncio.Event().wait()

    async def note(record):
        calls.append(record.offset)

    await work(hang, 2)
    offsets = await admin.list_group_offsets(f"group of {topic}")
    assert offsets[topic, 0].offset == 0
    if between == "reset":
        await admin.alter_group_offsets(f"group of {topic}", offsets)
    expected = [0, 3] if between == "nothing" else [0, 1, 2, 3]
    await work(note, len(expected), exactly_once=between == "exactly_once")
    assert calls == expected
