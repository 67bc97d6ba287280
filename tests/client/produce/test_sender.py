"""The sender, with scripted brokers that return each kind of response."""

import asyncio
import random
from collections.abc import Callable
from typing import Any

import pytest

from minikafka.client.errors import KafkaTimeout, UnsupportedByCluster
from minikafka.client.producer import Producer
from minikafka.protocol.api.api_versions import ApiVersion
from minikafka.protocol.api.produce import ProduceRequest
from minikafka.protocol.errors import (
    ErrorCode,
    KafkaError,
    MessageTooLarge,
    UnknownServerError,
    UnsupportedCompressionType,
)
from minikafka.protocol.records import iterate, read_header

from ...support.waiting import DEADLINE_MS, DEADLINE_S, until
from ...transport.scripted_broker import (
    HANG_UP,
    INIT_PRODUCER_ID,
    METADATA,
    PRODUCE,
    SILENCE,
    ScriptedBroker,
    response_to,
)
from ..cluster import Cluster, batches_of, produce_with


@pytest.fixture(autouse=True)
def accepted_records(scripted: ScriptedBroker) -> None:
    """Let the broker accept all records."""
    scripted.handlers[PRODUCE] = produce_with()


def producer_of(broker: ScriptedBroker, **options: object) -> Producer:
    """Return a producer without linger time."""
    defaults: dict[str, object] = {"linger_ms": 0, "retry_backoff_ms": 1}
    return Producer(bootstrap_servers=broker.bootstrap_servers, **defaults | options)


async def test_a_record_gets_its_offset_and_timestamp(scripted):
    async with producer_of(scripted) as producer:
        first = await producer.send("t", b"1", timestamp_ms=5)
        second = await producer.send("t", b"2", timestamp_ms=6)
        assert await first == ("t", 0, 50, 5)
        assert await second == ("t", 0, 51, 6)
    assert len(scripted.requests_of(INIT_PRODUCER_ID)) == 1


@pytest.mark.parametrize(
    "accident",
    [
        HANG_UP,
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.UNKNOWN_TOPIC_ID,
    ],
)
async def test_a_retry_has_the_same_bytes(scripted, accident):
    scripted.handlers[PRODUCE] = produce_with(accident, accident)
    async with producer_of(scripted) as producer:
        assert (await producer.send_and_wait("t", b"1")).offset == 50
    batches = batches_of(scripted)
    assert len(batches) == 3
    assert len(set(batches)) == 1


async def test_a_record_that_nobody_awaits_any_more_is_retried_before_the_next(scripted):
    scripted.handlers[PRODUCE] = produce_with(SILENCE)
    async with producer_of(scripted) as producer:
        waiting = asyncio.create_task(producer.send_and_wait("t", b"1"))
        await until(lambda: batches_of(scripted))
        waiting.cancel()
        second = await producer.send("t", b"2")
        scripted.hang_up()
        await second
        assert waiting.cancelled()
    assert [next(iterate(each)).value for each in batches_of(scripted)] == [b"1", b"1", b"2"]


async def test_a_request_without_response_is_retried_on_a_new_connection(scripted):
    scripted.handlers[PRODUCE] = produce_with(SILENCE)
    async with producer_of(scripted, request_timeout_ms=100) as producer:
        await producer.send_and_wait("t", b"1")
    assert len(set(batches_of(scripted))) == 1


async def test_records_wait_for_a_partition_that_a_broker_lacks_for_a_moment(monkeypatch):
    monkeypatch.setattr("minikafka.client.produce.sender.UNKNOWN_TOPIC_GRACE_MS", DEADLINE_MS)
    unknown = [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION] * 1_000
    async with ScriptedBroker({PRODUCE: produce_with(*unknown)}) as broker:
        cluster = Cluster(broker)
        cluster.leaders = {0: 1, 1: 1}
        async with producer_of(broker) as producer:
            delivery = await producer.send("t", b"1", partition=1)
            cluster.leaders, count = {0: 1}, len(broker.requests_of(METADATA))
            await until(lambda: delivery.done() or len(broker.requests_of(METADATA)) > count + 2)
            cluster.leaders, broker.handlers[PRODUCE] = {0: 1, 1: 1}, produce_with()
            assert (await delivery).offset == 50


async def test_records_follow_a_leader_that_moves():
    # Always refuse: the producer may try the old leader again before it gets new metadata.
    moved = [ErrorCode.NOT_LEADER_OR_FOLLOWER] * 1_000
    async with (
        ScriptedBroker({PRODUCE: produce_with(*moved)}) as old,
        ScriptedBroker({PRODUCE: produce_with()}) as new,
    ):
        cluster = Cluster(old, new)
        async with producer_of(old) as producer:
            future = await producer.send("t", b"1")
            cluster.leaders, cluster.epoch = {0: 2}, 1
            await future
        assert batches_of(new)[-1] == batches_of(old)[0]


async def test_a_record_can_be_sent_to_a_partition_that_was_just_added(cluster, scripted):
    async with producer_of(scripted) as producer:
        await producer.send_and_wait("t", b"1")
        cluster.leaders = {0: 1, 1: 1}
        assert (await producer.send_and_wait("t", b"2", partition=1)).partition == 1


async def test_a_new_leader_ends_the_backoff(monkeypatch):
    monkeypatch.setattr("minikafka.client.produce.sender.MAX_BACKOFF_MS", 60_000)
    refused = [ErrorCode.NOT_LEADER_OR_FOLLOWER] * 10
    async with (
        ScriptedBroker({PRODUCE: produce_with(*refused)}) as old,
        ScriptedBroker({PRODUCE: produce_with()}) as new,
    ):
        cluster = Cluster(old, new)
        async with producer_of(old, retry_backoff_ms=60_000) as producer:
            future = await producer.send("t", b"1")
            await until(lambda: len(batches_of(old)) == 1)
            cluster.leaders, cluster.epoch = {0: 2}, 1
            network = producer._running.network
            network.metadata._tried_ms = None  # otherwise its backoff is as long as the batch's
            network.request_refresh()
            async with asyncio.timeout(DEADLINE_S):
                await future


async def test_other_brokers_name_the_successor_of_an_unreachable_leader():
    async with (
        ScriptedBroker({PRODUCE: produce_with()}) as old,
        ScriptedBroker({PRODUCE: produce_with()}) as new,
    ):
        cluster = Cluster(old, new)
        async with producer_of(new, retry_backoff_ms=20) as producer:
            await producer.send_and_wait("t", b"1")
            await old.stop()
            future = await producer.send("t", b"2")
            # As many attempts to connect would take 24 s, because of the growing backoff.
            asked = len(new.requests_of(METADATA))
            await until(lambda: len(new.requests_of(METADATA)) >= asked + 30)
            cluster.leaders, cluster.epoch = {0: 2}, 1
            async with asyncio.timeout(DEADLINE_S):
                await future


async def test_a_duplicate_succeeds_without_an_offset(scripted):
    scripted.handlers[PRODUCE] = produce_with(ErrorCode.DUPLICATE_SEQUENCE_NUMBER)
    async with producer_of(scripted) as producer:
        assert (await producer.send_and_wait("t", b"1")).topic == "t"


@pytest.mark.parametrize(
    "code", [ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, ErrorCode.UNKNOWN_PRODUCER_ID]
)
async def test_an_unknown_producer_gets_a_new_epoch(scripted, code):
    scripted.handlers[PRODUCE] = produce_with(ErrorCode.NONE, code)
    async with producer_of(scripted) as producer:
        await producer.send_and_wait("t", b"1")
        await producer.send_and_wait("t", b"2")
    headers = [read_header(batch) for batch in batches_of(scripted)]
    assert [(each.producer_epoch, each.base_sequence) for each in headers] == [
        (0, 0),
        (0, 1),
        (1, 0),
    ]


async def test_a_batch_that_a_delayed_request_may_still_write_gets_no_new_number(scripted):
    """The first two batches are on a lost connection, and may arrive after the retry's refusal."""
    async with producer_of(scripted) as producer:
        await producer.send_and_wait("t", b"0")
        scripted.handlers[PRODUCE] = lambda _: SILENCE
        first = await producer.send("t", b"1")
        await until(lambda: len(batches_of(scripted)) == 2)
        next(iter(producer._running.accumulator.batches())).deadline_ms = 0

        def hang_up_and_refuse_the_retry(_):
            scripted.handlers[PRODUCE] = produce_with(ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)
            return HANG_UP

        scripted.handlers[PRODUCE] = hang_up_and_refuse_the_retry
        second = await producer.send("t", b"2")
        for delivery in (first, second):
            with pytest.raises(KafkaTimeout, match="may have been written"):
                await delivery
        await producer.send_and_wait("t", b"3")
    renumbered = [each for each in batches_of(scripted) if read_header(each).producer_epoch]
    assert [record.value for each in renumbered for record in iterate(each)] == [b"3"]


async def test_the_producer_continues_with_a_new_epoch_after_a_refused_batch(scripted):
    scripted.handlers[PRODUCE] = produce_with(ErrorCode.MESSAGE_TOO_LARGE)
    async with producer_of(scripted) as producer:
        with pytest.raises(KafkaError, match="t-0: ") as caught:
            await producer.send_and_wait("t", b"1")
        assert caught.value.code is ErrorCode.MESSAGE_TOO_LARGE
        await producer.send_and_wait("t", b"2")
    assert [record.value for record in iterate(batches_of(scripted)[-1])] == [b"2"]
    assert read_header(batches_of(scripted)[-1]).base_sequence == 0


def produce_up_to(limit_bytes: int, written: list[bytes]) -> Callable[[ProduceRequest], Any]:
    """Return a Produce handler that refuses batches above this size, and those that follow one."""

    def handle(request: ProduceRequest) -> Any:
        batch = bytes(request.topic_data[0].partition_data[0].records or b"")
        header = read_header(batch)
        headers = [read_header(each) for each in written]
        ends = {(each.producer_id, each.producer_epoch): each.last_sequence for each in headers}
        if len(batch) > limit_bytes:
            return produce_with(ErrorCode.MESSAGE_TOO_LARGE)(request)
        last_sequence = ends.get((header.producer_id, header.producer_epoch), -1)
        if header.base_sequence not in (last_sequence + 1, -1):
            return produce_with(ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)(request)
        written.append(batch)
        return produce_with()(request)

    return handle


@pytest.mark.parametrize(
    "options",
    [{}, {"compression_type": "gzip"}, {"enable_idempotence": False}],
    ids=["plain", "compressed", "not idempotent"],
)
async def test_a_batch_that_is_too_large_is_split(scripted, options):
    written: list[bytes] = []
    scripted.handlers[PRODUCE] = produce_up_to(3_000, written)
    sent = [random.randbytes(100) for _ in range(200)]
    async with producer_of(scripted, linger_ms=50, **options) as producer:
        deliveries = await producer.send_many("t", sent)
        await producer.flush()
        assert all([(await each).topic == "t" for each in deliveries])
    assert [record.value for batch in written for record in iterate(batch)] == sent


@pytest.mark.parametrize("count_before", [0, 1])
async def test_the_parts_of_a_written_batch_get_no_new_numbers(scripted, count_before):
    """These are Kafka's responses if max.message.bytes is lowered before the retry."""
    codes = iter([ErrorCode.REQUEST_TIMED_OUT, ErrorCode.MESSAGE_TOO_LARGE])

    def refuse(request: ProduceRequest) -> Any:
        header = read_header(request.topic_data[0].partition_data[0].records)
        code = next(codes, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)
        return produce_with(ErrorCode.NONE if header.producer_epoch else code)(request)

    scripted.handlers[PRODUCE] = produce_with()
    async with producer_of(scripted) as producer:
        for _ in range(count_before):
            await producer.send_and_wait("t", b"before")
        scripted.handlers[PRODUCE] = refuse
        deliveries = await producer.send_many("t", [bytes(400)] * 6)
        results = await asyncio.gather(*deliveries, return_exceptions=True)
        await producer.send_and_wait("t", b"after")
    assert {type(each) for each in results} == {KafkaTimeout}


async def test_only_the_record_that_is_too_large_fails(scripted):
    scripted.handlers[PRODUCE] = produce_up_to(1_000, [])
    async with producer_of(scripted, linger_ms=50) as producer:
        deliveries = await producer.send_many("t", [b"1", b"x" * 2_000, b"3"])
        results = await asyncio.gather(*deliveries, return_exceptions=True)
    assert [isinstance(each, KafkaError) for each in results] == [False, True, False]
    assert "2070 bytes" in str(results[1])
    assert "max.message.bytes" in str(results[1])


@pytest.mark.parametrize("count_before", [0, 1, 40])
async def test_a_gapless_producer_writes_nothing_after_a_failed_record(scripted, count_before):
    written: list[bytes] = []
    scripted.handlers[PRODUCE] = produce_up_to(1_000, written)
    before = [b"%d" % number for number in range(count_before)]
    async with producer_of(scripted, linger_ms=50, enable_gapless_guarantee=True) as producer:
        deliveries = await producer.send_many("t", [*before, b"x" * 2_000, b"y", b"z"])
        results = await asyncio.gather(*deliveries, return_exceptions=True)
        with pytest.raises(KafkaError, match=r"stopped .*2070 bytes"):
            await producer.send("t", b"later")
        with pytest.raises(KafkaError, match="2070 bytes"):
            await producer.close()
    assert [record.value for batch in written for record in iterate(batch)] == before
    codes = [each.code if isinstance(each, KafkaError) else None for each in results]
    stopped = ErrorCode.UNKNOWN_SERVER_ERROR  # The other records are not too large.
    assert codes == [None] * count_before + [ErrorCode.MESSAGE_TOO_LARGE, stopped, stopped]


async def test_a_gapless_producer_stops_after_a_failed_record_without_a_further_call(scripted):
    scripted.handlers[PRODUCE] = produce_with(ErrorCode.MESSAGE_TOO_LARGE)
    async with producer_of(scripted, enable_gapless_guarantee=True) as producer:
        with pytest.raises(MessageTooLarge):
            await producer.send_and_wait("t", b"1")
        await until(lambda: producer._running.sender.error)
        with pytest.raises(KafkaError) as refused:
            await producer.send("t", b"2")
        with pytest.raises(KafkaError):
            await producer.close()
    assert isinstance(refused.value.__cause__, MessageTooLarge)


async def test_an_unknown_error_code_is_in_the_message(scripted):
    scripted.handlers[PRODUCE] = lambda request: response_to(request, error_code=200)
    async with producer_of(scripted) as producer:
        with pytest.raises(UnknownServerError, match=r"^t-0: .* 200$"):
            await producer.send_and_wait("t", b"1")


async def test_an_error_that_is_never_retrieved_is_logged_and_raised(scripted, caplog):
    scripted.handlers[PRODUCE] = produce_with(*[ErrorCode.INVALID_RECORD] * 2)
    async with producer_of(scripted) as producer:
        await producer.send_many("t", [b"1", b"2"])
        await producer.flush(raise_errors=False)
        (line,) = [record.getMessage() for record in caplog.records]
        assert line.startswith("2 records for t-0 were not delivered: t-0: ")
        caplog.clear()
        with pytest.raises(KafkaError):
            await producer.send_and_wait("t", b"3")
        with pytest.raises(KafkaError, match="t-0"):
            await producer.close()
    assert caplog.records == []


async def test_an_undeliverable_batch_times_out_with_a_reason(scripted):
    scripted.handlers[PRODUCE] = produce_with(*[ErrorCode.NOT_ENOUGH_REPLICAS] * 1000)
    options = {"request_timeout_ms": 50, "delivery_timeout_ms": 60}
    async with producer_of(scripted, **options) as producer:
        with pytest.raises(KafkaTimeout, match=r"1 records .*t-0"):
            await producer.send_and_wait("t", b"1")


@pytest.mark.parametrize(
    ("code", "is_in_doubt"),
    [
        (ErrorCode.NOT_LEADER_OR_FOLLOWER, True),
        (ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND, True),
        (ErrorCode.NOT_ENOUGH_REPLICAS, False),
    ],
)
async def test_an_error_that_can_follow_the_append_leaves_a_doubt(scripted, code, is_in_doubt):
    scripted.handlers[PRODUCE] = produce_with(code)
    async with producer_of(scripted) as producer:
        await producer.send("t", b"1")
        [batch] = producer._running.accumulator.batches()
    assert (batch.attempts, batch.is_in_doubt) == (2, is_in_doubt)


def hang_up_above(limit_bytes: int) -> Callable[[ProduceRequest], Any]:
    """Return a Produce handler that closes the connection as for a request that is too large."""

    def handle(request: ProduceRequest) -> Any:
        partitions = [each for topic in request.topic_data for each in topic.partition_data]
        size_bytes = sum(len(each.records or b"") for each in partitions)
        return HANG_UP if size_bytes > limit_bytes else produce_with()(request)

    return handle


async def test_requests_become_smaller_after_lost_connections(monkeypatch):
    monkeypatch.setattr("minikafka.client.produce.sender.LARGE_REQUEST_BYTES", 100)
    monkeypatch.setattr("minikafka.transport.connection.LARGE_REQUEST_BYTES", 100)
    async with ScriptedBroker({PRODUCE: hang_up_above(1_000)}) as broker:
        Cluster(broker).leaders = dict.fromkeys(range(8), 1)
        async with producer_of(broker, linger_ms=20) as producer:
            sent = [await producer.send("t", b"x" * 400, partition=index) for index in range(8)]
            assert len(await asyncio.gather(*sent)) == 8


async def test_the_error_after_lost_connections_names_the_request_size(scripted, monkeypatch):
    monkeypatch.setattr("minikafka.client.produce.sender.LARGE_REQUEST_BYTES", 100)
    monkeypatch.setattr("minikafka.transport.connection.LARGE_REQUEST_BYTES", 100)
    scripted.handlers[PRODUCE] = hang_up_above(1_000)
    options = {"request_timeout_ms": 200, "delivery_timeout_ms": 300}
    async with producer_of(scripted, **options) as producer:
        with pytest.raises(KafkaTimeout, match=r"21\d\d bytes.*socket\.request\.max\.bytes"):
            await producer.send_and_wait("t", b"x" * 2_000)


async def test_an_unreachable_broker_causes_a_timeout(scripted):
    options = {"request_timeout_ms": 50, "delivery_timeout_ms": 60}
    producer = await producer_of(scripted, **options).start()
    await producer.partitions_for("t")
    await scripted.stop()
    with pytest.raises(KafkaTimeout):
        await producer.send_and_wait("t", b"1")
    await producer.close()


async def test_acks_0_does_not_wait_for_a_response(scripted):
    arrived = asyncio.get_running_loop().create_future()
    scripted.handlers[PRODUCE] = lambda request: arrived.set_result(request.acks) or SILENCE
    async with producer_of(scripted, acks=0) as producer:
        assert (await producer.send_and_wait("t", b"1")).offset == -1
        assert await arrived == 0
    assert scripted.requests_of(INIT_PRODUCER_ID) == []


async def test_acks_0_sends_every_full_batch(scripted):
    scripted.handlers[PRODUCE] = lambda _: SILENCE
    async with producer_of(scripted, acks=0, batch_size_bytes=100) as producer:
        await producer.send_many("t", [b"x" * 90] * 50)
        await producer.flush(DEADLINE_S)
        await until(lambda: len(batches_of(scripted)) == 50)


def read_after(is_reading: asyncio.Event) -> Callable[[ProduceRequest], Any]:
    """Return a Produce handler that stops reading from the connection until the event."""

    async def handle(_: ProduceRequest) -> object:
        await is_reading.wait()
        return SILENCE

    return handle


async def test_acks_0_waits_for_a_slow_broker(scripted):
    is_reading = asyncio.Event()
    scripted.handlers[PRODUCE] = read_after(is_reading)
    options = {"buffer_memory_bytes": 1_000_000, "max_block_ms": 100}
    async with producer_of(scripted, acks=0, **options) as producer:
        with pytest.raises(KafkaTimeout, match="1000000 bytes"):
            await producer.send_many("t", [bytes(500_000)] * 100)  # more than the system buffers
        is_reading.set()


async def test_acks_0_follows_the_leader_after_a_broker_froze():
    is_reading = asyncio.Event()
    async with (
        ScriptedBroker({PRODUCE: read_after(is_reading)}) as frozen,
        ScriptedBroker({PRODUCE: lambda _: SILENCE}) as new,
    ):
        cluster = Cluster(frozen, new)
        options = {"buffer_memory_bytes": 1_000_000, "request_timeout_ms": 200}
        async with producer_of(new, acks=0, **options) as producer:
            await producer.partitions_for("t")
            cluster.leaders, cluster.epoch = {0: 2}, 1
            async with asyncio.timeout(DEADLINE_S):
                await producer.send_many("t", [bytes(500_000)] * 100)
        is_reading.set()


def append_to(written: list[bytes | None]) -> Callable[[ProduceRequest], Any]:
    """Return a Produce handler that adds the values of one partition to this list."""

    def handle(request: ProduceRequest) -> Any:
        offset = len(written)
        records = request.topic_data[0].partition_data[0].records or b""
        written.extend(record.value for record in iterate(records))
        return response_to(request, base_offset=offset)

    return handle


async def test_a_full_buffer_keeps_the_order_of_concurrent_calls(scripted):
    written: list[bytes | None] = []
    scripted.handlers[PRODUCE] = append_to(written)
    values = [bytes([number]) * (5_000 if number == 30 else 500) for number in range(100)]
    options = {"buffer_memory_bytes": 10_000, "batch_size_bytes": 2_000}
    async with producer_of(scripted, **options) as producer:
        deliveries = await asyncio.gather(*(producer.send("t", value) for value in values))
        places = await asyncio.gather(*deliveries)
    assert written == values
    assert [place.offset for place in places] == list(range(100))


async def test_a_cancelled_call_leaves_its_place_in_the_buffer_to_the_next(scripted):
    scripted.handlers[PRODUCE] = lambda _: SILENCE
    options = {"buffer_memory_bytes": 10_000, "request_timeout_ms": 60_000}
    producer = await producer_of(scripted, **options).start()
    await producer.send("t", bytes(8_000))
    large = asyncio.create_task(producer.send("t", bytes(5_000)))
    small = asyncio.create_task(producer.send("t", b"1"))
    await until(lambda: len(producer._running.waiting) == 2)
    large.cancel()
    async with asyncio.timeout(DEADLINE_S):
        await small
    with pytest.raises(KafkaTimeout):
        await producer.close(0)


async def test_a_record_that_is_too_large_does_not_wait_for_memory(scripted):
    scripted.handlers[PRODUCE] = lambda _: SILENCE
    options = {"buffer_memory_bytes": 10_000, "max_request_bytes": 9_000}
    producer = await producer_of(scripted, request_timeout_ms=60_000, **options).start()
    await producer.send("t", bytes(8_000))
    waiting = asyncio.create_task(producer.send("t", bytes(8_000)))
    await until(lambda: len(producer._running.waiting) == 1)
    async with asyncio.timeout(DEADLINE_S):
        with pytest.raises(MessageTooLarge, match=r"9001 bytes .*t-0 .*max_request_bytes=9000"):
            await producer.send("t", bytes(9_001), partition=0)
    waiting.cancel()
    with pytest.raises(KafkaTimeout):
        await producer.close(0)


async def test_flush_succeeds_if_the_last_response_arrives_at_the_deadline(scripted):
    def block_and_answer(request: ProduceRequest) -> Any:
        asyncio.get_running_loop().block(60)
        return produce_with()(request)

    scripted.handlers[PRODUCE] = block_and_answer
    async with producer_of(scripted) as producer:
        await producer.partitions_for("t")
        await producer.send("t", b"1")
        await producer.flush(30)


async def test_requests_use_topic_names_without_topic_ids(scripted):
    for served in scripted.versions:
        if served.api_key == METADATA:
            served.max_version = 9
    async with producer_of(scripted) as producer:
        await producer.send_and_wait("t", b"1")
    key, version, request = scripted.requests[-1]
    assert (key, version, request.topic_data[0].name) == (PRODUCE, 12, "t")


async def test_zstd_needs_a_newer_broker(scripted):
    for served in scripted.versions:
        if served.api_key == PRODUCE:
            served.max_version = 6
    options = {"compression_type": "zstd", "acks": 1, "batch_size_bytes": 100}
    async with producer_of(scripted, **options) as producer:
        deliveries = await producer.send_many("t", [b"x" * 90] * 5)
        await producer.flush(DEADLINE_S, raise_errors=False)
        for each in deliveries:
            with pytest.raises(UnsupportedCompressionType, match="zstd"):
                await each


async def test_a_cluster_without_producer_ids_raises(scripted):
    scripted.versions = [each for each in scripted.versions if each.api_key != INIT_PRODUCER_ID]
    producer = await producer_of(scripted).start()
    with pytest.raises(UnsupportedByCluster, match="InitProducerId"):
        await producer.send_and_wait("t", b"1")
    with pytest.raises(UnsupportedByCluster):
        await producer.close()


async def test_the_oldest_batches_are_sent_first(cluster, scripted):
    count, value = 20, b"x" * 1_000
    cluster.leaders = dict.fromkeys(range(count), 1)
    async with producer_of(scripted, batch_size_bytes=1_000, max_request_bytes=4_500) as producer:
        for partition in range(count):
            await producer.send_and_wait("t", b"first", partition=partition)
        accumulator, now_ms = producer._running.accumulator, producer._running.now_ms()
        sent = len(scripted.requests_of(PRODUCE))
        for index in range(2 * count):
            created_ms = now_ms - 100 + index
            record = "t", index % count, 0, None, value, b"\0", 1025
            accumulator.append(*record, lambda ms=created_ms: ms)
        await producer.flush()
    requests = scripted.requests_of(PRODUCE)[sent:][:5]
    partitions = [
        each.index for request in requests for each in request.topic_data[0].partition_data
    ]
    assert partitions == list(range(count))


async def test_large_batches_of_many_partitions_do_not_exceed_the_brokers_limit(cluster, scripted):
    cluster.leaders = dict.fromkeys(range(17), 1)
    async with producer_of(scripted, max_request_bytes=2**31 - 1) as producer:
        await producer.partitions_for("t")
        running = producer._running
        for partition in cluster.leaders:
            record = "t", partition, 0, None, bytes(1_000_000), b"\0", 1_000_025
            running.accumulator.append(*record, running.now_ms)
        await producer.flush()
    requests = [request.topic_data[0].partition_data for request in scripted.requests_of(PRODUCE)]
    assert sum(map(len, requests)) == len(cluster.leaders)
    assert max(sum(len(each.records) for each in request) for request in requests) < 16_000_000


async def test_without_idempotence_no_id_is_needed(scripted):
    scripted.versions = [
        ApiVersion(api_key=key, min_version=3, max_version=8) for key in (METADATA, PRODUCE)
    ]
    async with producer_of(scripted, enable_idempotence=False, acks=1) as producer:
        await producer.send_and_wait("t", b"1")
    assert read_header(batches_of(scripted)[0]).producer_id == -1
