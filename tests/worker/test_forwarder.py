"""Delayed jobs from `send_later` to the handler, with a real broker whose clock tests advance."""

import asyncio
import contextlib
import json
import uuid
from datetime import UTC, datetime
from typing import Any
from unittest import mock

import pytest

from minikafka import (
    AdminClient,
    Consumer,
    ConsumerRecord,
    OffsetAndMetadata,
    Pause,
    Producer,
    Reject,
    Retry,
    TopicPartition,
    Worker,
    sync,
)
from minikafka.client.administration.configs import ConfigChange, ConfigResource
from minikafka.client.administration.side_topics import KEEP_ALL
from minikafka.client.consume import positions
from minikafka.client.delay.steps import PARKED, PARTITION_COUNT, STEP_COUNT, delay_topic_of
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.testing.broker import Broker

from ..support.power_failure import lose_records
from ..support.waiting import block_until, until
from .workers import working

DAY_S = 24 * 3600
DELAYS = delay_topic_of("t")


def worker_of(broker: Broker, handler: Any, group_id: str = "g", **options: Any) -> Worker:
    servers = broker.bootstrap_servers
    consumer = Consumer(bootstrap_servers=servers, group_id=group_id, auto_offset_reset="earliest")
    consumer.subscribe(pattern=".*t")  # The name of the delay topic matches too.
    return Worker(consumer, handler, clock=broker.clock, **options)


def producer_of(broker: Broker, **options: Any) -> Producer:
    servers = broker.bootstrap_servers
    return Producer(bootstrap_servers=servers, wall_clock=broker.clock.time, **options)


def values(records: list[ConsumerRecord]) -> list[bytes]:
    return sorted(record.value for record in records)


async def test_jobs_arrive_as_sent_once_for_all_groups_and_not_behind_later_ones(broker):
    broker.create_topic("t", 4, configs={"retention.ms": "-1"})
    first: list[ConsumerRecord] = []
    second: list[ConsumerRecord] = []
    options = {
        "value_serializer": lambda value: json.dumps(value).encode(),
        "partitioner": lambda key, partitions, available: len(key),
    }
    async with (
        working(worker_of(broker, first.append)),
        working(worker_of(broker, second.append, "other")),
        producer_of(broker, **options) as producer,
    ):
        await producer.send_later("t", 1, b"k", {"a": b"1", "b": None}, delay_s=21 * DAY_S)
        await producer.send_later("t", 2, b"k", partition=3, delay_s=0.3)
        # A jump of the clock may end a membership, so the move must be committed before it.
        await asyncio.to_thread(block_until, lambda: first and len(broker.records(DELAYS)) == 1)
        await asyncio.to_thread(broker.clock.advance, days=20)
        await producer.send_later("t", 3, b"kk", delay_s=0.1)
        await asyncio.to_thread(block_until, lambda: len(first) > 1)
        assert values(first) == [b"2", b"3"]
        await asyncio.to_thread(broker.clock.advance, days=1)
        await asyncio.to_thread(block_until, lambda: len(first) > 2 and len(second) > 2)
        await asyncio.to_thread(block_until, lambda: not broker.records(DELAYS))
    assert [(r.partition, r.key, r.value, r.headers) for r in broker.records("t")] == [
        (1, b"k", b"1", (("a", b"1"), ("b", None))),
        (2, b"kk", b"3", ()),
        (3, b"k", b"2", ()),
    ]
    assert values(first) == values(second) == [b"1", b"2", b"3"]


async def test_a_worker_creates_nothing_without_delayed_jobs_and_a_past_time_means_now(broker):
    broker.create_topic("t")
    seen: list[ConsumerRecord] = []
    async with working(worker_of(broker, seen.append)), producer_of(broker) as producer:
        await producer.send_later("t", b"now", at=datetime(2001, 1, 1, tzinfo=UTC))
        with pytest.raises(ValueError, match="366"):
            await producer.send_later("t", b"never", delay_s=400 * DAY_S)
        await asyncio.to_thread(block_until, lambda: seen)
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        assert await admin.list_topics() == ["t"]
        assert [group.group_id for group in await admin.list_groups()] == ["g"]


async def test_weeks_without_a_worker_and_a_killed_broker_neither_lose_nor_repeat_jobs(broker):
    broker.create_topic("t", configs={"retention.ms": "-1"})
    with sync.Producer(bootstrap_servers=broker.bootstrap_servers) as producer:
        producer.send_later("t", b"soon", delay_s=0.2).result()
        assert producer.send_later("t", b"late", delay_s=30 * DAY_S).result().topic == DELAYS
    async with working(worker_of(broker, lambda record: None)):
        await asyncio.to_thread(
            block_until, lambda: broker.records("t") and len(broker.records(DELAYS)) == 1
        )
    broker.kill()
    broker.start()
    broker.clock.advance(days=60)
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        # In Apache Kafka, they have expired by now.
        await admin.delete_groups([each.group_id for each in await admin.list_groups()])
    async with working(worker_of(broker, lambda record: None)):
        await asyncio.to_thread(block_until, lambda: not broker.records(DELAYS))
    assert values(broker.records("t")) == [b"late", b"soon"]


async def test_only_committed_jobs_arrive_and_records_that_cannot_are_parked(broker):
    broker.create_topic("t", configs={"cleanup.policy": "compact", "max.message.bytes": "1000"})
    async with producer_of(broker, transactional_id="x") as producer:
        await producer.begin_transaction()
        await (await producer.send_later("t", b"aborted", b"k", delay_s=60))
        await producer.abort_transaction()
        async with producer.transaction():
            await producer.send_later("t", b"no key", delay_s=60)
            await producer.send_later("t", b"committed", b"k", delay_s=60)
            with pytest.raises(KafkaError) as too_large:
                await producer.send_later("t", bytes(1001), b"k", delay_s=60)
            with pytest.raises(TypeError):
                await producer.send_later("t", "no bytes", b"k", delay_s=60)
    assert too_large.value.code is ErrorCode.MESSAGE_TOO_LARGE
    broker.produce(DELAYS, b"foreign", partition=STEP_COUNT - 1)
    broker.clock.advance(minutes=1)
    async with working(worker_of(broker, lambda record: None)):
        await asyncio.to_thread(
            block_until, lambda: {record.partition for record in broker.records(DELAYS)} == {PARKED}
        )
    assert values(broker.records("t")) == [b"committed"]
    assert sorted(values(broker.records(DELAYS))) == [b"foreign", b"no key"]  # from two steps


async def test_a_delay_topic_that_the_broker_has_created_is_repaired(broker):
    broker.produce(DELAYS, b"created with the defaults")
    async with producer_of(broker) as producer:
        await (await producer.send_later("t", b"job", delay_s=DAY_S))
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        [topic] = await admin.describe_topics([DELAYS])
        [configs] = (await admin.describe_configs([ConfigResource.topic(DELAYS)])).values()
    assert len(topic.partitions) == PARTITION_COUNT
    assert {name: configs[name].value for name in KEEP_ALL} == KEEP_ALL


async def test_a_forwarder_that_fails_after_a_move_does_not_repeat_it(broker, caplog):
    async with producer_of(broker) as producer:
        await producer.send_later("t", b"job", delay_s=60)
    broker.clock.advance(minutes=1)
    consumer = Consumer("t", bootstrap_servers=broker.bootstrap_servers)
    async with working(Worker(consumer, print, clock=broker.clock)) as worker:
        with broker.faults.error("OffsetCommit", "GROUP_AUTHORIZATION_FAILED"):
            await until(lambda: worker.statistics.side_failures > 1 and "'t'" in caplog.text)
        await asyncio.to_thread(block_until, lambda: not broker.records(DELAYS))
    assert values(broker.records("t")) == [b"job"]


async def test_an_offset_that_was_committed_for_a_deleted_delay_topic_skips_no_job(broker):
    seen: list[ConsumerRecord] = []
    async with producer_of(broker) as producer:
        job = await (await producer.send_later("t", b"job", delay_s=0.1))
    async with Consumer(bootstrap_servers=broker.bootstrap_servers, group_id=DELAYS) as late:
        await late.commit({TopicPartition(DELAYS, job.partition): OffsetAndMetadata(1, "0f" * 16)})
    async with working(worker_of(broker, seen.append)):
        await until(lambda: seen)


async def test_a_rewind_to_a_start_above_0_reports_no_skipped_records(broker, caplog):
    """The forwarder rewinds because the committed offset is from a deleted delay topic."""
    seen: list[ConsumerRecord] = []
    async with producer_of(broker) as producer:
        await (await producer.send_later("t", b"purged", delay_s=400))
        job = await (await producer.send_later("t", b"job", delay_s=400))
    step = TopicPartition(DELAYS, job.partition)
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        await admin.delete_records({step: 1})
        await admin.alter_group_offsets(DELAYS, {step: OffsetAndMetadata(2, "0f" * 16)})
    await asyncio.to_thread(broker.clock.advance, seconds=400)
    async with working(worker_of(broker, seen.append)):
        await until(lambda: seen)
    assert values(seen) == [b"job"]
    assert [each.message for each in caplog.records if each.name == positions.log.name] == []


@pytest.mark.long
async def test_an_advance_ends_backoff_and_the_worker_keeps_its_attempts(broker):
    broker.produce("t", b"job")
    errors = [Retry(after_s=3600), Pause(), ValueError()]

    def handle(record: ConsumerRecord) -> None:
        raise errors.pop(0)

    hour_ms = 3_600_000
    options = {"retry_backoff_ms": hour_ms, "retry_backoff_max_ms": hour_ms, "max_attempts": 2}
    async with working(worker_of(broker, handle, dead_letter_topic="dead", **options)) as worker:
        await asyncio.to_thread(block_until, lambda: worker.statistics.retried)
        await asyncio.to_thread(broker.clock.advance, hours=1)
        await asyncio.to_thread(block_until, lambda: worker.is_paused)
        await asyncio.to_thread(broker.clock.advance, hours=1)
        await asyncio.to_thread(block_until, lambda: worker.statistics.failed)
    assert dict(broker.records("dead")[0].headers)["dead-letter.attempts"] == b"2"


@pytest.mark.long
async def test_jobs_in_the_place_of_records_that_the_broker_has_lost_are_not_deleted(broker):
    broker.create_topic("t", configs={"retention.ms": "-1"})
    seen: list[ConsumerRecord] = []

    async def send(value: bytes, delay_s: float) -> None:
        async with producer_of(broker) as producer:
            await producer.send_later("t", value, delay_s=delay_s)

    await send(b"lost", 2 * DAY_S)
    await asyncio.to_thread(broker.clock.advance, days=1)
    await send(b"lost", 2 * DAY_S)
    async with working(worker_of(broker, seen.append)):
        await send(b"soon", 0.6)
        await asyncio.to_thread(
            block_until, lambda: seen
        )  # The worker has also read the longest step.
        broker.kill()
        [segment] = broker.data_dir.glob(f"**/{DELAYS}-{STEP_COUNT - 1}/*.log")
        segment.write_bytes(b"")
        (broker.data_dir / "last-run").unlink()  # The node cannot rule out a power failure.
        await asyncio.to_thread(broker.start)
        await send(b"new", 2 * DAY_S)
        await asyncio.to_thread(broker.clock.advance, days=1)
        await send(b"later", 0.6)
        await asyncio.to_thread(block_until, lambda: b"later" in values(seen))
    async with working(worker_of(broker, seen.append)):
        await asyncio.to_thread(broker.clock.advance, days=2)
        await asyncio.to_thread(block_until, lambda: not broker.records(DELAYS))
    assert b"new" in values(broker.records("t"))


async def test_jobs_and_dead_letters_arrive_after_the_bootstrap_server_has_gone(broker):
    broker.create_topic("t")
    host, port = broker.bootstrap_servers.split(":")

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(ConnectionError):
            while data := await reader.read(1 << 16):
                writer.write(data)

    async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        from_broker, to_broker = await asyncio.open_connection(host, int(port))
        await asyncio.gather(copy(reader, to_broker), copy(from_broker, writer))

    def reject(record: ConsumerRecord) -> None:
        raise Reject

    async with await asyncio.start_server(relay, "127.0.0.1", 0) as bootstrap:
        address = f"127.0.0.1:{bootstrap.sockets[0].getsockname()[1]}"
        consumer = Consumer("t", bootstrap_servers=address, auto_offset_reset="earliest")
        worker = Worker(consumer, reject, dead_letter_topic="dead")
        async with working(worker), producer_of(broker) as producer:
            bootstrap.close()
            await producer.send_later("t", b"job", delay_s=0.1)
            await asyncio.to_thread(block_until, lambda: worker.statistics.failed)
    assert values(broker.records("dead")) == [b"job"]


@pytest.mark.parametrize(
    ("value", "headers"), [(bytes(990), {}), (b"", {"a": bytes(990)})], ids=["batch", "headers"]
)
async def test_the_size_of_a_job_includes_its_headers_and_its_batch(shared_broker, value, headers):
    topic = str(uuid.uuid4())
    shared_broker.create_topic(topic, configs={"max.message.bytes": "1000"})
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        with pytest.raises(KafkaError) as refusal:
            await producer.send_later(topic, value, headers=headers, delay_s=60)
    assert refusal.value.code is ErrorCode.MESSAGE_TOO_LARGE


async def test_a_committed_offset_skips_no_job_after_the_broker_has_lost_moved_records(
    broker, monkeypatch
):
    monkeypatch.setattr("minikafka.worker.forwarder.DELETE_EVERY_S", 0.02)
    broker.create_topic("t", configs={"retention.ms": "-1"})
    seen: list[ConsumerRecord] = []

    async def send_and_forward(value: bytes) -> None:
        async with producer_of(broker) as producer:
            await producer.send_later("t", value, delay_s=2 * DAY_S)
        async with working(worker_of(broker, seen.append)):
            await asyncio.to_thread(broker.clock.advance, days=3)
            await asyncio.to_thread(block_until, lambda: value in values(seen))

    broker.faults.error("DeleteRecords", "NOT_LEADER_OR_FOLLOWER")
    await send_and_forward(b"moved, but not deleted")
    await asyncio.to_thread(lose_records, broker, DELAYS, STEP_COUNT - 1)
    # The forwarder gets several turns before its consumer finds out that the commit is too high.
    broker.faults.error("OffsetForLeaderEpoch", "NOT_LEADER_OR_FOLLOWER", count=5)
    await send_and_forward(b"at the same offset")
    assert values(broker.records("t")) == [b"at the same offset", b"moved, but not deleted"]


async def test_a_step_is_not_read_into_memory_behind_a_job_that_waits(broker):
    broker.create_topic("t")
    async with producer_of(broker) as producer:
        stored = await (await producer.send_later("t", b"late", delay_s=DAY_S))
    step = TopicPartition(DELAYS, stored.partition)
    with mock.patch.object(Consumer, "pause", autospec=True, side_effect=Consumer.pause) as pause:
        async with working(worker_of(broker, print)):
            await until(lambda: any(step in each.args for each in pause.mock_calls))


@pytest.mark.parametrize(
    ("name", "value", "warnings"),
    [("retention.ms", -1, 0), ("retention.ms", 30 * DAY_S * 1000, 1), ("retention.bytes", 1e9, 1)],
    ids=["unlimited", "by time", "by size"],
)
async def test_deleted_jobs_count_as_skipped_only_if_they_may_have_expired(
    broker, caplog, name, value, warnings
):
    """A worker also deletes a moved job if a rebalance has refused its commit."""
    broker.create_topic("t")
    async with producer_of(broker) as producer:
        first = await (await producer.send_later("t", b"deleted", delay_s=400))
        await (await producer.send_later("t", b"kept", delay_s=400))
    step = TopicPartition(first.topic, first.partition)
    async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
        await admin.alter_group_offsets(DELAYS, {step: first.offset})
        await admin.delete_records({step: first.offset + 1})
        change = ConfigChange(name, str(int(value)))
        await admin.incremental_alter_configs({ConfigResource.topic(DELAYS): [change]})
    await asyncio.to_thread(broker.clock.advance, seconds=400)

    seen: list[ConsumerRecord] = []
    async with working(worker_of(broker, seen.append)):
        await until(lambda: seen)

    assert [record.value for record in seen] == [b"kept"]
    assert len([each for each in caplog.records if each.name == positions.log.name]) == warnings
