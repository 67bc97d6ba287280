"""The fetcher, with scripted brokers that return each kind of response."""

import asyncio
import contextlib
import struct
import zlib
from itertools import groupby
from typing import Any

import pytest

from minikafka import Consumer, KafkaError, TopicPartition
from minikafka.client.consume import fetcher
from minikafka.client.consume.subscription import PartitionState
from minikafka.client.errors import KafkaTimeout, UnsupportedByCluster
from minikafka.client.network import retry_warnings
from minikafka.protocol.api.fetch import FetchRequest, FetchResponse
from minikafka.protocol.batch import CONTROL_BIT
from minikafka.protocol.errors import CorruptMessage, ErrorCode, UnsupportedForMessageFormat
from minikafka.protocol.records import BatchBuilder

from ...support.waiting import until
from ...transport.scripted_broker import (
    FETCH,
    HANG_UP,
    LIST_OFFSETS,
    METADATA,
    SILENCE,
    ScriptedBroker,
    response_to,
)
from ..cluster import Cluster
from .fetches import asked_offsets, batch_at, consumer_of, fetch_with, offsets_from, values


@pytest.fixture(autouse=True)
def log_start(scripted: ScriptedBroker) -> None:
    """Let the log of t-0 begin at 7."""
    scripted.handlers[LIST_OFFSETS] = offsets_from


async def test_records_below_the_position_are_dropped(scripted):
    scripted.handlers[FETCH] = fetch_with(
        batch_at(3, b"3", b"4") + batch_at(5, *b"5 6 7 8".split())
    )
    async with consumer_of(scripted) as consumer:
        record = await consumer.getone(timeout_ms=10_000)
        assert (record.offset, record.value, record.leader_epoch) == (7, b"7", 3)
        assert await values(consumer, 1) == [b"8"]


async def test_the_next_fetch_starts_after_the_buffered_records(scripted):
    scripted.handlers[FETCH] = fetch_with(batch_at(7, b"7", b"8"), batch_at(9, b"9"))
    async with consumer_of(scripted) as consumer:
        assert await values(consumer, 3) == [b"7", b"8", b"9"]
        assert asked_offsets(scripted)[:2] == [7, 9]


@pytest.mark.parametrize(
    "accident",
    [
        HANG_UP,
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.FENCED_LEADER_EPOCH,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.OFFSET_NOT_AVAILABLE,
    ],
)
async def test_retriable_errors_are_retried(scripted, accident):
    scripted.handlers[FETCH] = fetch_with(accident, accident, batch_at(7, b"7"))
    async with consumer_of(scripted) as consumer:
        assert await values(consumer, 1) == [b"7"]
        assert asked_offsets(scripted)[:3] == [7, 7, 7]


async def test_a_timeout_names_the_last_error(scripted):
    scripted.handlers[FETCH] = fetch_with(*[ErrorCode.UNKNOWN_SERVER_ERROR] * 1_000)
    async with consumer_of(scripted) as consumer:
        with pytest.raises(KafkaTimeout, match=r" t .* UNKNOWN_SERVER_ERROR"):
            await consumer.getone(timeout_ms=50)


async def test_a_timeout_names_an_unknown_error_code(scripted):
    scripted.handlers[FETCH] = lambda request: response_to(request, error_code=999)
    async with consumer_of(scripted) as consumer:
        with pytest.raises(KafkaTimeout, match="unknown error code 999"):
            await consumer.getone(timeout_ms=200)


async def test_a_leader_that_refers_to_a_follower_is_named_and_asked_after_a_pause(scripted):
    scripted.handlers[FETCH] = lambda request: response_to(
        request, high_watermark=99, preferred_read_replica=2, records=b""
    )
    async with consumer_of(scripted, retry_backoff_ms=100) as consumer:
        with pytest.raises(KafkaTimeout, match=r"replica\.selector\.class .* broker 2"):
            await consumer.getone(timeout_ms=250)
        assert len(scripted.requests_of(FETCH)) <= 5


async def test_the_fetcher_follows_a_new_leader():
    async with ScriptedBroker() as old, ScriptedBroker() as new:
        cluster = Cluster(old, new)
        for each in (old, new):
            each.handlers[LIST_OFFSETS] = offsets_from

        def moved(request: FetchRequest) -> Any:
            cluster.leaders, cluster.epoch = {0: 2}, 1
            return fetch_with(ErrorCode.NOT_LEADER_OR_FOLLOWER)(request)

        old.handlers[FETCH] = moved
        new.handlers[FETCH] = fetch_with(batch_at(7, b"7"))
        async with consumer_of(old) as consumer:
            assert await values(consumer, 1) == [b"7"]


async def test_a_fatal_error_stops_the_partition_until_a_seek(scripted):
    scripted.handlers[FETCH] = fetch_with(ErrorCode.CORRUPT_MESSAGE, batch_at(9, b"9"))
    async with consumer_of(scripted) as consumer:
        for _ in range(2):
            with pytest.raises(KafkaError, match="t-0: ") as caught:
                await consumer.getone(timeout_ms=10_000)
            assert caught.value.code is ErrorCode.CORRUPT_MESSAGE
        consumer.seek(("t", 0), 9)
        assert await values(consumer, 1) == [b"9"]


async def test_a_partition_is_fetched_again_after_a_missing_permission(scripted):
    refused = ErrorCode.TOPIC_AUTHORIZATION_FAILED
    scripted.handlers[FETCH] = fetch_with(refused, refused, batch_at(7, b"7"))
    async with consumer_of(scripted) as consumer:
        for _ in range(2):
            with pytest.raises(KafkaError, match="t-0: ") as caught:
                await consumer.getone(timeout_ms=10_000)
            assert caught.value.code is refused
        assert await values(consumer, 1) == [b"7"]


async def test_a_partition_without_permission_is_fetched_again_beside_others(caplog, monkeypatch):
    monkeypatch.setattr(retry_warnings, "LOG_AFTER_MS", 0)
    refusals = [ErrorCode.TOPIC_AUTHORIZATION_FAILED] * 3

    def handle(request: FetchRequest) -> FetchResponse:
        """Return records of partition 1 always, and of partition 0 after the refusals."""
        has_first = any(each.partition == 0 for each in request.topics[0].partitions)
        code = refusals.pop() if has_first and refusals else 0
        return response_to(
            request,
            error_code=lambda each: 0 if each.partition else code,
            high_watermark=99,
            records=lambda each: (
                b"" if code and not each.partition else batch_at(each.fetch_offset, b"x")
            ),
        )

    async with ScriptedBroker({LIST_OFFSETS: offsets_from, FETCH: handle}) as broker:
        Cluster(broker).leaders = {0: 1, 1: 1}
        async with consumer_of(broker) as consumer, asyncio.timeout(10):
            partition = 1
            while partition:
                with contextlib.suppress(KafkaError):
                    partition = (await consumer.getone()).partition
    assert not refusals
    assert "Fetch (t-0) failed, retrying: TOPIC_AUTHORIZATION_FAILED" in caplog.text


async def test_a_corrupt_batch_raises_after_the_records_before_it(scripted, caplog):
    damaged = bytearray(batch_at(9, b"9"))
    damaged[-1] ^= 1
    scripted.handlers[FETCH] = fetch_with(batch_at(7, b"7", b"8") + damaged, batch_at(10, b"10"))
    async with consumer_of(scripted) as consumer:
        assert await values(consumer, 2) == [b"7", b"8"]
        with pytest.raises(KafkaError, match=r"offset 9\b") as caught:
            await consumer.getone(timeout_ms=10_000)
        assert caught.value.code is ErrorCode.CORRUPT_MESSAGE
        assert "offset 9 " in caplog.text
        assert caught.value.seek_to == (("t", 0), 10)
        consumer.seek(*caught.value.seek_to)
        assert await values(consumer, 1) == [b"10"]


def old_record(offset: int, magic: int, value: bytes) -> bytes:
    """Return a record in format 0 or 1, as Kafka wrote it before version 0.11."""
    timestamp = struct.pack(">q", 1_500_000_000_000) if magic else b""
    body = bytes([magic, 0]) + timestamp + struct.pack(">ii", -1, len(value)) + value
    return struct.pack(">qiI", offset, 4 + len(body), zlib.crc32(body)) + body


@pytest.mark.parametrize("magic", [0, 1])
@pytest.mark.parametrize("value", [b"", b"x" * 10, b"x" * 100])
async def test_records_in_an_old_format_raise_an_error_that_names_it(scripted, magic, value):
    old = old_record(8, magic, value)
    scripted.handlers[FETCH] = fetch_with(batch_at(7, b"7") + old, old * 3)
    async with consumer_of(scripted) as consumer:
        assert await values(consumer, 1) == [b"7"]
        with pytest.raises(
            UnsupportedForMessageFormat, match=f"t-0: .* offset 8 .*format {magic}"
        ) as e:
            await consumer.getone(timeout_ms=10_000)
        assert e.value.code is ErrorCode.UNSUPPORTED_FOR_MESSAGE_FORMAT
        assert e.value.seek_to is None


async def test_records_that_cannot_be_decoded_raise(scripted):
    damaged = bytearray(batch_at(7, b"7"))
    damaged[-3] ^= 0x7F
    scripted.handlers[FETCH] = fetch_with(bytes(damaged))
    async with consumer_of(scripted, check_crcs=False) as consumer:
        with pytest.raises(CorruptMessage, match="t-0 offset 7"):
            await consumer.getone(timeout_ms=10_000)


async def test_a_stopped_partition_is_logged_while_others_have_records(caplog):
    def parse(value: bytes) -> bytes:
        if value == b"bad":
            raise ValueError(value)
        return value

    def handle(request: FetchRequest) -> FetchResponse:
        return response_to(
            request,
            high_watermark=99,
            records=lambda each: batch_at(each.fetch_offset, b"good" if each.partition else b"bad"),
        )

    async with ScriptedBroker({LIST_OFFSETS: offsets_from, FETCH: handle}) as broker:
        Cluster(broker).leaders = {0: 1, 1: 1}
        async with consumer_of(broker, value_deserializer=parse) as consumer, asyncio.timeout(10):
            while "t-0 offset 7 cannot be decoded" not in caplog.text:
                await asyncio.sleep(0)
                with contextlib.suppress(KafkaError):
                    await consumer.getmany(timeout_ms=10_000)


async def test_an_error_is_logged_once_while_other_records_come_first(caplog):
    def handle(request: FetchRequest) -> FetchResponse:
        def is_refused(each: Any) -> bool:
            return each.partition == 0 and each.fetch_offset > 7

        return response_to(
            request,
            error_code=lambda each: 2 if is_refused(each) else 0,  # CORRUPT_MESSAGE
            high_watermark=99,
            records=lambda each: b"" if is_refused(each) else batch_at(each.fetch_offset, b"x"),
        )

    async with ScriptedBroker({LIST_OFFSETS: offsets_from, FETCH: handle}) as broker:
        Cluster(broker).leaders = {0: 1, 1: 1}
        async with consumer_of(broker) as consumer, asyncio.timeout(10):
            await until(
                lambda: consumer._subscription.partitions[TopicPartition("t", 0)].error is not None
            )
            for _ in range(10):
                with contextlib.suppress(KafkaError):
                    await consumer.getone()
    assert caplog.text.count("t-0: ") == 1


async def test_a_transaction_marker_is_skipped(scripted):
    builder = BatchBuilder(transactional=True, control=True)
    builder.append(5, b"\0\0\0\1", b"\0\0\0\0\0\0")
    marker = bytes(builder.build(base_offset=7))
    assert marker[22] & CONTROL_BIT
    scripted.handlers[FETCH] = fetch_with(marker + batch_at(8, b"8"))
    async with consumer_of(scripted) as consumer:
        assert await values(consumer, 1) == [b"8"]


async def test_with_read_committed_lag_and_times_exclude_open_transactions(scripted):
    def handle(request: FetchRequest) -> FetchResponse:
        records = batch_at(7, b"7") if request.topics[0].partitions[0].fetch_offset == 7 else b""
        return response_to(request, high_watermark=99, last_stable_offset=20, records=records)

    scripted.handlers[FETCH] = handle
    async with consumer_of(scripted, isolation_level="read_committed") as consumer:
        assert await values(consumer, 1) == [b"7"]
        assert (consumer.highwater(("t", 0)), consumer.lag(("t", 0))) == (99, 12)
        await consumer.offsets_for_times({TopicPartition("t", 0): 5})
    assert {each.isolation_level for each in scripted.requests_of(LIST_OFFSETS)} == {1}


async def test_a_truncated_batch_is_fetched_again(scripted):
    whole, cut = batch_at(7, b"7"), batch_at(8, b"8")[:-1]
    scripted.handlers[FETCH] = fetch_with(whole + cut, batch_at(8, b"8"))
    async with consumer_of(scripted) as consumer:
        assert await values(consumer, 2) == [b"7", b"8"]


async def test_an_incomplete_first_batch_raises(scripted):
    scripted.handlers[FETCH] = fetch_with(batch_at(7, b"x" * 100)[:-50])
    async with consumer_of(scripted) as consumer:
        with pytest.raises(KafkaError, match="raise max_partition_fetch_bytes"):
            await consumer.getone(timeout_ms=10_000)


async def test_a_response_is_dropped_after_a_seek(scripted):
    consumer = consumer_of(scripted)

    def seek_meanwhile(request: FetchRequest) -> Any:
        scripted.handlers[FETCH] = fetch_with(batch_at(20, b"20"))
        consumer.seek(("t", 0), 20)
        return fetch_with(batch_at(7, *[b"old"] * 90))(request)

    scripted.handlers[FETCH] = seek_meanwhile
    async with consumer:
        assert await values(consumer, 1) == [b"20"]


async def test_an_empty_partition_does_not_delay_one_with_a_full_buffer():
    alone = asyncio.get_running_loop().create_future()

    def handle(request: FetchRequest) -> FetchResponse:
        """Return more records for partition 0 each time, and none for partition 1."""
        asked = request.topics[0].partitions
        if [each.partition for each in asked] == [1] and not alone.done():
            alone.set_result(request.max_wait_ms)
        return response_to(
            request,
            high_watermark=99,
            records=lambda each: b"" if each.partition else batch_at(each.fetch_offset, b"x" * 100),
        )

    async with ScriptedBroker({LIST_OFFSETS: offsets_from, FETCH: handle}) as broker:
        Cluster(broker).leaders = {0: 1, 1: 1}
        async with consumer_of(broker, max_partition_fetch_bytes=100) as consumer:
            assert await asyncio.wait_for(alone, 10) == 0
            assert broker.requests_of(FETCH)[0].max_wait_ms == 500
            assert await values(consumer, 3) == [b"x" * 100] * 3


async def test_a_partition_that_got_no_records_is_first_in_the_request():
    """A response has a maximum size, so the last partitions might never get any records."""
    handle = fetch_with(batch_at(7, b"7"))
    async with ScriptedBroker({LIST_OFFSETS: offsets_from}) as broker:
        Cluster(broker).leaders = {0: 1, 1: 1}
        second = asyncio.get_running_loop().create_future()

        def fetch(request: FetchRequest) -> Any:
            if len(broker.requests_of(FETCH)) > 1 and not second.done():
                second.set_result([each.partition for each in request.topics[0].partitions])
            response = handle(request)
            if response is not SILENCE:
                response.responses[0].partitions[1].records = b""
            return response

        broker.handlers[FETCH] = fetch
        async with consumer_of(broker):
            assert await asyncio.wait_for(second, 10) == [1, 0]


async def test_the_turn_of_a_partition_does_not_visit_all_others(monkeypatch):
    count, visits = 200, []

    def is_paused(state: PartitionState) -> bool:
        visits.append(state)
        return False

    async with ScriptedBroker({LIST_OFFSETS: offsets_from}) as broker:
        Cluster(broker).leaders = dict.fromkeys(range(count), 1)
        broker.handlers[FETCH] = fetch_with(batch_at(7, b"7"))
        async with consumer_of(broker) as consumer:
            await until(lambda: len(broker.requests_of(FETCH)) == 2)
            monkeypatch.setattr(PartitionState, "is_paused", property(is_paused))
            for index in range(count):
                assert (await consumer.getone(timeout_ms=10_000)).partition == index
                await asyncio.sleep(0)  # The fetcher may run.
            monkeypatch.undo()
    assert len(visits) < 20 * count


async def test_the_partitions_of_all_topics_take_turns_in_full_responses(monkeypatch):
    def handle(request: FetchRequest) -> FetchResponse:
        """Have room for one batch; the partitions 0 are empty."""
        room = [True]
        return response_to(
            request,
            high_watermark=99,
            records=lambda each: (
                batch_at(each.fetch_offset, b"x") if each.partition and room and room.pop() else b""
            ),
        )

    monkeypatch.setattr(fetcher, "MAX_READY_BYTES", 0)
    async with ScriptedBroker({LIST_OFFSETS: offsets_from, FETCH: handle}) as broker:
        Cluster(broker).leaders = {0: 1, 1: 1, 2: 1}
        async with Consumer(bootstrap_servers=broker.bootstrap_servers) as consumer:
            names = [(topic, index) for topic in "tu" for index in range(3)]
            consumer.assign(names)
            for name in names:
                consumer.seek(name, 7)
            records = [await consumer.getone(timeout_ms=10_000) for _ in range(8)]
    assert sorted((each.topic, each.partition, each.offset) for each in records) == [
        (topic, index, offset) for topic in "tu" for index in (1, 2) for offset in (7, 8)
    ]


@pytest.mark.parametrize(
    ("options", "max_bytes"),
    [
        ({}, fetcher.RESPONSE_BYTES),
        ({"fetch_max_bytes": 1_000}, 1_000),
        ({"fetch_min_bytes": 20 << 20}, 20 << 20),
        ({"max_partition_fetch_bytes": 30 << 20}, 30 << 20),
    ],
)
async def test_a_response_is_only_as_large_as_the_options_need(scripted, options, max_bytes):
    scripted.handlers[FETCH] = fetch_with(batch_at(7, b"7"))
    async with consumer_of(scripted, **options) as consumer:
        assert await values(consumer, 1) == [b"7"]
    assert scripted.requests_of(FETCH)[0].max_bytes == max_bytes


async def test_a_buffered_batch_does_not_keep_its_response_in_memory(scripted):
    scripted.handlers[FETCH] = fetch_with(batch_at(7, b"7") + batch_at(8, b"8"))
    async with consumer_of(scripted) as consumer:
        assert await values(consumer, 1) == [b"7"]
        ((batch, _, _),) = consumer._subscription.state(TopicPartition("t", 0)).batches
        assert memoryview(batch).obj == batch_at(8, b"8")


async def test_records_beyond_a_workers_limit_leave_room_for_other_partitions(monkeypatch):
    def handle(request: FetchRequest) -> FetchResponse:
        """Return one batch of partition 0, and then those of partition 1."""
        served = 1 if consumer._subscription.buffered_bytes() else 0
        return response_to(
            request,
            high_watermark=99,
            records=lambda each: (
                batch_at(each.fetch_offset, b"%d" % served) if each.partition == served else b""
            ),
        )

    monkeypatch.setattr(fetcher, "MAX_READY_BYTES", 0)
    async with ScriptedBroker({LIST_OFFSETS: offsets_from, FETCH: handle}) as broker:
        Cluster(broker).leaders = {0: 1, 1: 1}
        consumer = consumer_of(broker)
        async with consumer:
            await until(consumer._subscription.buffered_bytes)
            consumer._feed.limit({TopicPartition("t", 0): 0})
            assert await values(consumer, 2) == [b"1", b"1"]


@pytest.mark.parametrize("bound", ["MAX_READY_BYTES", "MAX_BUFFERED_BYTES"])
async def test_nothing_is_fetched_while_the_buffer_is_full(scripted, monkeypatch, bound):
    monkeypatch.setattr(fetcher, bound, 1_000)
    offsets = iter(range(7, 10_000))
    scripted.handlers[FETCH] = lambda request: fetch_with(batch_at(next(offsets), b"x" * 100))(
        request
    )
    async with consumer_of(scripted) as consumer:
        batch_bytes = len(batch_at(0, b"x" * 100))
        enough = 1_000 // batch_bytes + 1
        while len(scripted.requests_of(FETCH)) < enough:
            await consumer.end_offsets([("t", 0)])
        for _ in range(10):  # enough time for many more requests
            await consumer.end_offsets([("t", 0)])
        assert len(scripted.requests_of(FETCH)) == enough
        assert await values(consumer, 50) == [b"x" * 100] * 50


async def test_a_paused_partition_keeps_its_records_if_the_next_offset_is_gone(scripted):
    def pause_and_refuse(request: FetchRequest) -> Any:
        consumer.pause(("t", 0))
        scripted.handlers[FETCH] = fetch_with()
        return fetch_with(ErrorCode.OFFSET_OUT_OF_RANGE)(request)

    def answer_once(request: FetchRequest) -> Any:
        scripted.handlers[FETCH] = pause_and_refuse
        return fetch_with(batch_at(8, b"8", b"9"))(request)

    scripted.handlers[FETCH] = answer_once
    async with consumer_of(scripted) as consumer:
        await until(consumer.paused)
        assert await consumer.getmany(timeout_ms=100) == {}
        consumer.resume(("t", 0))
        assert await values(consumer, 2) == [b"8", b"9"]


async def test_the_records_of_a_paused_partition_do_not_fill_the_buffer(monkeypatch):
    def handle(request: FetchRequest) -> FetchResponse:
        """Return records of partition 0 until it is paused, then of partition 1."""
        return response_to(
            request,
            high_watermark=99,
            records=lambda each: (
                batch_at(each.fetch_offset, b"%d" % each.partition * 100)
                if bool(each.partition) == bool(consumer.paused())
                else b""
            ),
        )

    monkeypatch.setattr(fetcher, "MAX_BUFFERED_BYTES", 1_000)
    async with ScriptedBroker({LIST_OFFSETS: offsets_from, FETCH: handle}) as broker:
        Cluster(broker).leaders = {0: 1, 1: 1}
        async with consumer_of(broker) as consumer:
            while consumer._subscription.buffered_bytes() <= 1_000:
                await consumer.end_offsets([("t", 0)])
            consumer.pause(("t", 0))
            assert await values(consumer, 1) == [b"1" * 100]


async def test_requests_use_topic_names_without_topic_ids(scripted):
    for served in scripted.versions:
        if served.api_key == METADATA:
            served.max_version = 9
    scripted.handlers[FETCH] = fetch_with(batch_at(7, b"7"))
    async with consumer_of(scripted) as consumer:
        assert await values(consumer, 1) == [b"7"]
    fetches = [each for each in scripted.requests if each[0] == FETCH]
    assert (fetches[0][1], fetches[0][2].topics[0].topic) == (12, "t")


async def test_a_cluster_without_fetch_raises(scripted):
    scripted.versions = [each for each in scripted.versions if each.api_key != FETCH]
    async with consumer_of(scripted) as consumer:
        with pytest.raises(UnsupportedByCluster, match="Fetch"):
            await consumer.getone(timeout_ms=10_000)


async def test_metadata_is_not_requested_all_the_time_after_a_topic_was_deleted(scripted):
    scripted.handlers[FETCH] = lambda request: response_to(request, high_watermark=7, records=b"")
    async with consumer_of(scripted) as consumer:
        assert await consumer.getmany(timeout_ms=20) == {}
        consumer.subscribe(pattern="t")  # The scripted cluster returns no topics if asked for all.
        assert await consumer.getmany(timeout_ms=300) == {}
        assert len(scripted.requests_of(METADATA)) < 10


async def test_metadata_is_not_requested_all_the_time_for_a_partition_that_does_not_exist():
    def fetch(request: FetchRequest) -> FetchResponse:
        return response_to(request, high_watermark=7, records=b"")

    async with ScriptedBroker({LIST_OFFSETS: offsets_from, FETCH: fetch}) as broker:
        cluster = Cluster(broker)
        cluster.leaders = {0: 1, 1: 1}
        async with consumer_of(broker) as consumer:
            assert await consumer.getmany(timeout_ms=20) == {}
            cluster.leaders = {0: 1}  # The topic was deleted, and created again.
            await consumer._running.network.refresh(10_000)
            assert await consumer.getmany(timeout_ms=300) == {}
            assert len(broker.requests_of(METADATA)) < 10


async def test_new_partitions_are_read_from_the_beginning():
    async with ScriptedBroker({LIST_OFFSETS: offsets_from}) as broker:
        cluster = Cluster(broker)
        cluster.leaders = {0: 1}

        def grow(request: FetchRequest) -> Any:
            cluster.leaders = {0: 1, 1: 1}
            if len(request.topics[0].partitions) == 1:  # The consumer has old metadata.
                return fetch_with(ErrorCode.NOT_LEADER_OR_FOLLOWER)(request)
            broker.handlers[FETCH] = fetch_with()
            return fetch_with(batch_at(7, b"7"))(request)

        broker.handlers[FETCH] = grow
        async with consumer_of(broker, auto_offset_reset="latest") as consumer:
            record = await consumer.getone(timeout_ms=10_000)
            assert record.value == b"7"
            assert len(consumer.assignment()) == 2


@pytest.mark.parametrize(("turn_ms", "turns"), [(10**9, [1, 2, 4, 8, 8, 8]), (0, [1] * 6)])
async def test_turns_of_single_records_grow_only_for_a_fast_program(
    cluster, scripted, monkeypatch, turn_ms, turns
):
    monkeypatch.setattr(fetcher, "TURN_MS", turn_ms)
    monkeypatch.setattr(fetcher, "TURN_RECORDS", 8)
    cluster.leaders[1] = 1
    scripted.handlers[FETCH] = fetch_with(b"".join(batch_at(7 + n, b"") for n in range(30)))
    async with consumer_of(scripted) as consumer:
        partitions = [(await consumer.getone()).partition for _ in range(sum(turns))]
    assert [len(list(turn)) for _, turn in groupby(partitions)] == turns
