"""A topic is deleted and created again, or loses unread records. tests/kafka runs these too."""

import asyncio
import copy
from contextlib import nullcontext

import pytest

from minikafka import (
    Consumer,
    ErrorCode,
    KafkaError,
    Producer,
    ProducerRecord,
    RebalanceListener,
    Tasks,
    TopicPartition,
    Worker,
)
from minikafka.client.group.offsets import Commit
from minikafka.errors import UnknownTopicOrPartition
from minikafka.worker.shares import backlog

from ..support import effort
from ..support.waiting import DEADLINE_MS, until
from ..worker.workers import working
from .recreated_topic import topic as topic

OLD, NEW = [b"old"] * 3, [b"new %d" % number for number in range(5)]


class Pausing(RebalanceListener):
    """Pauses a partition that returns: a member that has seen its topic missing has lost it."""

    def __init__(self, consumer: Consumer) -> None:
        self.consumer, self.is_active = consumer, False

    def on_partitions_assigned(self, assigned: set[TopicPartition]) -> None:
        if self.is_active:
            self.consumer.pause(*assigned)


@pytest.fixture(params=["by id", "by name"])
def naming(request, monkeypatch) -> None:
    """With "by name", commits have the versions of older brokers."""
    if request.param == "by name":
        monkeypatch.setattr(Commit, "has_ids", False)


async def values_of(consumer: Consumer, count: int) -> list[bytes]:
    return [(await consumer.getone(DEADLINE_MS)).value for _ in range(count)]


@pytest.mark.parametrize("kind", effort.variants(["classic", "consumer", "assign"], "classic"))
async def test_offsets_of_the_old_topic_are_neither_position_nor_commit(topic, kind, naming):
    await topic.create(OLD)
    async with topic.consumer(kind) as consumer:
        listener = Pausing(consumer)
        if kind != "assign":
            consumer.subscribe([topic.name], listener=listener)
        await values_of(consumer, 2)
        last = await consumer.getone(DEADLINE_MS)
        consumer.pause(topic.first)  # It does not notice the new topic by a fetch.
        listener.is_active = True
        await topic.create_again(NEW)
        await consumer.commit()
        await consumer.commit(last)
        assert await topic.committed() is None
        while consumer.positions().get(topic.first) != 0:
            assert await consumer.getmany(10) == {}
        await consumer.commit(last)
        assert await topic.committed() is None
        listener.is_active = False
        consumer.resume(topic.first)
        assert await values_of(consumer, 5) == NEW
        await consumer.commit({topic.first: 4})
        assert await topic.committed() == 4


@pytest.mark.parametrize("kind", ["no group", "classic"])
async def test_latest_skips_no_record_of_the_new_topic(topic, kind):
    await topic.create(OLD, partitions=2)
    async with topic.consumer(kind, auto_offset_reset="latest") as consumer:
        while len(consumer.positions()) < 2:
            await consumer.getmany(10)
        await topic.create_again(NEW)
        assert await values_of(consumer, 5) == NEW
        assert await consumer.getmany(10) == {}


async def test_a_third_topic_of_that_name_does_not_get_the_position_of_the_first(topic):
    await topic.create(OLD)
    async with topic.consumer("no group") as consumer:
        assert await values_of(consumer, 3) == OLD
        for _ in range(2):
            await topic.create_again(NEW)
            for value in NEW:
                assert await values_of(consumer, 1) == [value]


@pytest.mark.parametrize("is_transactional", effort.variants([False, True], False))
async def test_a_producer_follows_a_new_topic_with_fewer_partitions(topic, is_transactional):
    await topic.create([], partitions=3)
    keys = [b"%d" % number for number in range(20)]
    name = topic.name if is_transactional else None

    async def send_all() -> None:
        async with producer.transaction() if is_transactional else nullcontext():
            deliveries = await producer.send_many(topic.name, keys, keys=keys)
            for result in await asyncio.gather(*deliveries, return_exceptions=True):
                if isinstance(result, KafkaError):
                    raise result

    async with Producer(bootstrap_servers=topic.servers, transactional_id=name) as producer:
        await send_all()
        await topic.create_again([])
        with pytest.raises(UnknownTopicOrPartition, match=topic.name):
            await send_all()
        await send_all()
    async with topic.consumer("no group") as consumer:
        assert [each.key async for each in consumer.until_end()][-20:] == keys


async def test_a_transaction_with_offsets_of_the_old_topic_fails(topic, naming):
    await topic.create(OLD)
    producer = Producer(bootstrap_servers=topic.servers, transactional_id=topic.name)
    async with topic.consumer("classic") as consumer, producer:

        async def commit(record) -> None:
            async with producer.transaction():
                await producer.send_offsets_to_transaction(record, consumer.group_metadata())

        old = await consumer.getone(DEADLINE_MS)
        await topic.create_again(NEW)
        with pytest.raises(KafkaError) as raised:
            await commit(old)
        assert raised.value.code is ErrorCode.UNKNOWN_TOPIC_ID
        assert await consumer.committed(topic.first) is None
        while (new := await consumer.getone(DEADLINE_MS)).value == b"old":
            pass
        await commit(new)
        assert (new.value, await consumer.committed(topic.first)) == (NEW[0], 1)
        assert copy.deepcopy(consumer.group_metadata()) == consumer.group_metadata()


@pytest.mark.parametrize(
    "kind",
    effort.variants(
        ["classic", "cooperative", "consumer", "share", "assign", "no group", "exactly once"],
        *("cooperative", "consumer", "share", "exactly once"),
    ),
)
async def test_a_worker_handles_all_jobs_of_the_new_topic(topic, kind):
    calls, go = [], asyncio.Event()

    async def handle(record) -> ProducerRecord | None:
        calls.append(record.value)
        if record.value == b"old":
            await go.wait()

    await topic.create(OLD)
    is_once = kind == "exactly once"
    consumer = topic.consumer(kind, **{"isolation_level": "read_committed"} if is_once else {})
    options = {"exactly_once": is_once, "commit_interval_ms": 10, "stop_timeout_s": 3600}
    async with working(Worker(consumer, handle, concurrency=Tasks(4), **options)):
        await until(lambda: len(calls) == 3)
        await topic.create_again(NEW)
        if kind in ("consumer", "share"):  # The old jobs do not hold up the new ones.
            await until(lambda: len(calls) == 8)
        go.set()
        await until(lambda: len(calls) >= 8)
    assert calls == OLD + NEW
    if kind not in ("share", "no group"):
        assert await topic.committed() == 5


@pytest.mark.parametrize(
    "kind", effort.variants(["classic", "consumer", "share"], "classic", "share")
)
async def test_a_worker_counts_the_jobs_that_expired_while_it_was_stopped(topic, kind, caplog):
    calls = []

    async def run(count: int) -> int:
        async with Worker(
            topic.consumer(kind), lambda record: calls.append(record.value)
        ) as worker:
            await worker.run(until=lambda statistics: statistics.done == count)
        return worker.statistics.expired

    await topic.create(OLD)
    assert await run(3) == 0
    await topic.send(NEW)
    await topic.admin.delete_records({topic.first: 7})
    caplog.clear()
    assert await run(1) == 4
    assert calls == OLD + NEW[4:]
    assert any(4 in each.args for each in caplog.records if each.levelname == "WARNING")


async def test_a_share_worker_counts_the_jobs_that_expire_while_it_runs(topic, monkeypatch):
    monkeypatch.setattr(backlog, "CHECK_EVERY_S", 0.01)
    calls, go = [], asyncio.Event()

    async def handle(record) -> None:
        calls.append(record.value)
        await go.wait()

    await topic.create(NEW)
    async with working(Worker(topic.consumer("share"), handle, concurrency=Tasks(1))) as worker:
        await until(lambda: calls)
        await topic.admin.delete_records({topic.first: 4})
        await until(lambda: worker.statistics.expired)
        go.set()
        await until(lambda: worker.statistics.done == 2)
    assert (calls, worker.statistics.expired) == ([NEW[0], NEW[4]], 3)


async def test_a_share_worker_does_not_count_its_finished_jobs_as_expired(topic, monkeypatch):
    reports = asyncio.Queue()
    monkeypatch.setattr(backlog, "CHECK_EVERY_S", 0)
    monkeypatch.setattr(backlog, "fetch_progress", lambda *_: reports.get())
    await topic.create(OLD)
    reports.put_nowait({topic.first: backlog.ShareOffsets(0, 0, 3)})
    async with working(Worker(topic.consumer("share"), lambda record: None)) as worker:
        await until(lambda: worker.statistics.done == 3)
        reports.put_nowait({topic.first: backlog.ShareOffsets(4, 4, 4)})
        await until(lambda: worker.statistics.expired)
    assert worker.statistics.expired == 1


async def test_an_idle_share_worker_keeps_looking_for_expired_jobs(topic, monkeypatch):
    monkeypatch.setattr("minikafka.worker.quiet.QUIET_AFTER_S", 0)
    monkeypatch.setattr("minikafka.worker.shares.source.QUIET_TURN_MS", 10)
    monkeypatch.setattr(backlog, "CHECK_EVERY_S", 0.01)
    await topic.create([])
    async with working(Worker(topic.consumer("share"), print)) as worker:
        await until(lambda: worker._source._quiet.is_quiet)
        skipped = {topic.first: backlog.ShareOffsets(0, 4, 4)}
        monkeypatch.setattr(backlog, "fetch_progress", lambda *_: asyncio.sleep(0, skipped))
        await until(lambda: worker.statistics.expired)
