"""Tests of wrong input from users and brokers: a specific error in time, which names the place.

The time limit of each test is far above all timeouts in it, so that only a hanging call reaches it.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

import pytest

import minikafka
from minikafka import (
    AdminClient,
    ConfigResource,
    Consumer,
    KafkaError,
    NewPartitions,
    NewTopic,
    Producer,
    TopicPartition,
)
from minikafka.client.errors import CannotConnect, ClientNotRunning, KafkaTimeout
from minikafka.client.produce.sender import Sender
from minikafka.protocol.api.list_offsets import (
    ListOffsetsResponse,
    ListOffsetsResponsePartition,
    ListOffsetsResponseTopic,
)
from minikafka.protocol.errors import ErrorCode, InvalidRecord
from minikafka.serializers import json_deserializer, json_serializer, utf8_serializer
from minikafka.testing.broker import Broker

from ..support.waiting import until
from ..transport.scripted_broker import (
    FETCH,
    LIST_OFFSETS,
    METADATA,
    PRODUCE,
    SILENCE,
    ScriptedBroker,
)
from .cluster import Cluster, produce_with

HANG_S = 30.0
TIMEOUT_MS = 100
DELIVERY_MS = 250
TWO_GIB = b"\x7f\xff\xff\xff"

type Client = Producer | Consumer | AdminClient


def clients_of(bootstrap: str, *topics: str) -> list[Client]:
    """Return one client of each class, with short timeouts."""
    return [
        producer_of(bootstrap),
        Consumer(*topics, bootstrap_servers=bootstrap, request_timeout_ms=TIMEOUT_MS),
        AdminClient(bootstrap_servers=bootstrap, request_timeout_ms=TIMEOUT_MS),
    ]


def producer_of(bootstrap: str, **options: Any) -> Producer:
    """Return a producer with short timeouts."""
    impatient: dict[str, Any] = {
        "linger_ms": 0,
        "request_timeout_ms": TIMEOUT_MS,
        "delivery_timeout_ms": DELIVERY_MS,
        "max_block_ms": TIMEOUT_MS,
        "retry_backoff_ms": 10,
    }
    return Producer(bootstrap_servers=bootstrap, **impatient | options)


type Talk = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


@asynccontextmanager
async def raw_server(talk: Talk) -> AsyncIterator[str]:
    """Start a server that calls a function for each connection; yield its address."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            await talk(reader, writer)
        except ConnectionError:
            pass
        finally:
            writer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    async with server:
        yield f"127.0.0.1:{server.sockets[0].getsockname()[1]}"


def responds_with(data: bytes) -> Talk:
    """Return a function that answers the first request with these bytes, and then waits."""

    async def talk(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(1)
        writer.write(data)
        await reader.read()

    return talk


async def sends_slowly(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Announce a frame and send it one byte at a time, for longer than any timeout."""
    writer.write(b"\0\0\4\0")
    for _ in range(1000):
        writer.write(b"\0")
        await asyncio.sleep(0.01)


async def closes(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Close the connection at once."""
    writer.close()


@pytest.mark.parametrize(
    "talk",
    [
        responds_with(b"HTTP/1.1 400 Bad Request\r\n\r\n"),
        responds_with(b"\x15\x03\x03\x00\x02\x02\x46"),  # a TLS alert
        responds_with(TWO_GIB),
        responds_with(b"\xff\xff\xff\xff"),
        responds_with(b"\x08\x00\x00\x01"),  # one byte above the frame size limit
        responds_with(b"\0\0\0\0"),
        responds_with(b"\0\0\0\4\0\0\0\0"),  # a response without a body
        responds_with(b"\0\0\0\x0a\0\0\0\0\0\0\x7f\xff\xff\xff"),  # two billion APIs
        responds_with(b"\0\0\0\x08\0\0\0\7\0\0\0\0"),  # the response to another request
        responds_with(b"\0\0\0\x10" + bytes(range(16))),
        responds_with(b""),
        sends_slowly,
        closes,
    ],
)
async def test_every_client_reports_a_server_that_does_not_speak_kafka(talk, monkeypatch):
    monkeypatch.setattr("minikafka.transport.connector.DIAGNOSIS_TIMEOUT_MS", TIMEOUT_MS)
    async with asyncio.timeout(HANG_S), raw_server(talk) as address:
        for client in clients_of(address, "t"):
            with pytest.raises((CannotConnect, KafkaTimeout), match=address):
                await client.start()
            await client.close()


@pytest.mark.parametrize("host", ["127.0.0.1:1", f"{'x' * 70}.example:9092", "no.such.invalid:1"])
async def test_an_error_names_an_address_without_a_broker(host):
    async with asyncio.timeout(HANG_S):
        for client in clients_of(host, "t"):
            with pytest.raises((CannotConnect, KafkaTimeout), match=host):
                await client.start()


async def test_wrong_broker_addresses_in_metadata_end_in_a_timeout():
    async with asyncio.timeout(HANG_S), ScriptedBroker() as broker:
        cluster = Cluster(broker)
        cluster.leaders = {0: 2}

        def metadata(request: Any) -> Any:
            response = cluster.metadata(request)
            lost = type(response.brokers[0])(node_id=2, host="y" * 70, port=-5)
            response.brokers = [*response.brokers, lost]
            return response

        broker.handlers[METADATA] = metadata
        async with producer_of(broker.bootstrap_servers) as producer:
            future = await producer.send("t", b"v")
            with pytest.raises(KafkaTimeout, match=r"t-0 .*leader: broker 2"):
                await future
        with pytest.raises(KafkaTimeout, match="t-0"):
            await clients_of(broker.bootstrap_servers, "t")[1].start()


NONSENSE = [TWO_GIB, b"\xff\xff\xff\xff", b"\0\0\0\x08garbage!", SILENCE]


@pytest.mark.parametrize("answer", NONSENSE)
async def test_an_invalid_response_fails_the_record_in_time(answer):
    async with asyncio.timeout(HANG_S), ScriptedBroker({PRODUCE: lambda _: answer}) as broker:
        Cluster(broker)
        async with producer_of(broker.bootstrap_servers) as producer:
            future = await producer.send("t", b"v")
            with pytest.raises(KafkaTimeout, match=r"t-0.* not delivered.* may have been written"):
                await future


@pytest.mark.parametrize("answer", NONSENSE)
async def test_a_consumer_keeps_to_its_timeout_after_an_invalid_response(answer):
    handlers = {FETCH: lambda _: answer, LIST_OFFSETS: offset_zero}
    async with asyncio.timeout(HANG_S), ScriptedBroker(handlers) as broker:
        Cluster(broker)
        async with Consumer(
            "t", bootstrap_servers=broker.bootstrap_servers, request_timeout_ms=TIMEOUT_MS
        ) as consumer:
            with pytest.raises(KafkaTimeout, match=f" t .*{TIMEOUT_MS} ms"):
                await consumer.getone(timeout_ms=TIMEOUT_MS)


def offset_zero(_: Any) -> ListOffsetsResponse:
    """Return 0 as the first and last offset of every partition."""
    partition = ListOffsetsResponsePartition(partition_index=0, error_code=0, offset=0)
    return ListOffsetsResponse(topics=[ListOffsetsResponseTopic(name="t", partitions=[partition])])


@pytest.mark.parametrize("answer", NONSENSE)
async def test_an_invalid_response_fails_the_start_of_a_consumer_in_time(answer):
    async with asyncio.timeout(HANG_S), ScriptedBroker({LIST_OFFSETS: lambda _: answer}) as broker:
        Cluster(broker)
        with pytest.raises(KafkaTimeout, match="t-0"):
            await clients_of(broker.bootstrap_servers, "t")[1].start()


CREATE_TOPICS, DESCRIBE_CONFIGS = 19, 32


@pytest.mark.parametrize("answer", NONSENSE)
async def test_an_invalid_response_fails_an_admin_request_in_time(answer):
    handlers = {CREATE_TOPICS: lambda _: answer, DESCRIBE_CONFIGS: lambda _: answer}
    async with asyncio.timeout(HANG_S), ScriptedBroker(handlers) as broker:
        Cluster(broker)
        async with AdminClient(
            bootstrap_servers=broker.bootstrap_servers, request_timeout_ms=TIMEOUT_MS
        ) as admin:
            with pytest.raises(KafkaError, match=broker.bootstrap_servers):
                await admin.create_topics([NewTopic("t")])
            with pytest.raises(KafkaError, match=broker.bootstrap_servers):
                await admin.describe_configs([ConfigResource.topic("t")])


async def test_a_response_about_another_topic_is_ignored():
    def other_topic(request: Any) -> Any:
        response = produce_with()(request)
        response.responses[0].topic_id = bytes(16)
        response.responses[0].name = "other"
        return response

    async with asyncio.timeout(HANG_S), ScriptedBroker({PRODUCE: other_topic}) as broker:
        Cluster(broker)
        async with producer_of(broker.bootstrap_servers) as producer:
            future = await producer.send("t", b"v")
            with pytest.raises(KafkaTimeout, match="t-0"):
                await future


async def test_the_error_of_a_record_has_the_reason_of_its_retries():
    code = ErrorCode.NOT_ENOUGH_REPLICAS
    refuse = produce_with(*[code] * 1000)
    async with asyncio.timeout(HANG_S), ScriptedBroker({PRODUCE: refuse}) as broker:
        Cluster(broker)
        async with producer_of(broker.bootstrap_servers) as producer:
            future = await producer.send("t", b"v")
            with pytest.raises(KafkaTimeout, match=r"t-0 .* not written .*NOT_ENOUGH_REPLICAS"):
                await future


@pytest.mark.slow
@pytest.mark.broker_process
async def test_an_error_names_an_unknown_topic_and_the_remedy(tmp_path, monkeypatch):
    monkeypatch.setattr("minikafka.client.network.network.UNKNOWN_TOPIC_GRACE_MS", 0)
    node = Broker("-c", "auto.create.topics.enable=false", data_dir=tmp_path / "node").start()
    sentence = "no topic 'nowhere': create it"
    try:
        async with asyncio.timeout(HANG_S):
            async with Producer(bootstrap_servers=node.bootstrap_servers) as producer:
                with pytest.raises(KafkaError, match=sentence) as caught:
                    await producer.send("nowhere", b"v")
                assert caught.value.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            async with Consumer(bootstrap_servers=node.bootstrap_servers) as consumer:
                with pytest.raises(KafkaError, match=sentence):
                    await consumer.partitions_for_topic("nowhere")
            async with AdminClient(bootstrap_servers=node.bootstrap_servers) as admin:
                for question in (
                    admin.describe_topics(["nowhere"]),
                    admin.delete_topics(["nowhere"]),
                    admin.create_partitions({"nowhere": NewPartitions(3)}),
                    admin.describe_configs([ConfigResource.topic("nowhere")]),
                    admin.delete_records({TopicPartition("nowhere", 0): 0}),
                ):
                    with pytest.raises(KafkaError, match="nowhere") as caught:
                        await question
                    assert caught.value.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    finally:
        node.kill()


@pytest.fixture
async def producer(shared_broker: Broker) -> AsyncIterator[Producer]:
    """Return a producer with long timeouts, and create the topic `bad` with one partition."""
    async with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        if "bad" not in await admin.list_topics():
            await admin.create_topics([NewTopic("bad", 1, 1)])
    async with (
        asyncio.timeout(HANG_S),
        Producer(bootstrap_servers=shared_broker.bootstrap_servers) as each,
    ):
        yield each


@pytest.mark.parametrize(
    "record",
    [
        {"value": "text"},
        {"value": 5},
        {"value": b"v", "key": "text"},
        {"value": b"v", "key": 5},
        {"value": b"v", "key": [b"k"]},
        {"value": b"v", "headers": 5},
        {"value": b"v", "headers": "ab"},
        {"value": b"v", "headers": {"a": "text"}},
        {"value": b"v", "headers": {5: b"v"}},
        {"value": b"v", "headers": [("a",)]},
        {"value": b"v", "headers": [5]},
    ],
)
async def test_a_wrong_type_is_a_type_error_with_the_topic(producer, record):
    cause = "must be pairs" if "headers" in record else "bytes or None.*key_serializer"
    with pytest.raises(TypeError, match=f"bad.*{cause}"):
        await producer.send("bad", **record)
    assert (await producer.send_and_wait("bad", b"right")).topic == "bad"


@pytest.mark.parametrize(
    "place", [{"timestamp_ms": "now"}, {"timestamp_ms": 1.5}, {"partition": "0"}]
)
async def test_a_partition_or_timestamp_must_be_a_number(producer, place):
    (name,) = place
    with pytest.raises(TypeError, match=f"(?s)(?=.*{name})(?=.*topic bad)"):
        await producer.send("bad", b"v", **place)
    assert (await producer.send_and_wait("bad", b"right")).topic == "bad"


@pytest.mark.parametrize("timestamp_ms", [2**63, -(2**63) - 1, -2, 10**30])
async def test_a_timestamp_out_of_range_is_refused(producer, timestamp_ms):
    with pytest.raises(ValueError, match="timestamp_ms"):
        await producer.send("bad", b"v", timestamp_ms=timestamp_ms)
    assert (await producer.send_and_wait("bad", b"right")).topic == "bad"


@pytest.mark.parametrize("topic", [None, 5, b"bad", ""])
async def test_an_invalid_topic_name_is_refused(producer, topic):
    with pytest.raises((TypeError, ValueError), match="topic"):
        await producer.send(topic, b"v")
    assert (await producer.send_and_wait("bad", b"right")).topic == "bad"


async def test_an_error_of_a_serializer_is_raised_at_once(shared_broker):
    async with Producer(
        bootstrap_servers=shared_broker.bootstrap_servers,
        key_serializer=utf8_serializer,
        value_serializer=json_serializer,
    ) as producer:
        with pytest.raises(TypeError, match=r"utf8_serializer .*str.*bytes"):
            await producer.send("bad", 1, key=b"k")
        with pytest.raises(TypeError, match="json_serializer takes"):
            await producer.send("bad", b"v")


@pytest.mark.parametrize(
    ("partitioner", "error", "message"),
    [
        (lambda *_: 7, ValueError, "the partitioner returned 7 for topic t"),
        (lambda key, *_: key + 1, TypeError, "can't concat int to bytes"),
    ],
)
async def test_an_error_of_a_partitioner_is_raised_at_once(partitioner, error, message):
    async with ScriptedBroker() as broker:
        Cluster(broker)
        async with producer_of(broker.bootstrap_servers, partitioner=partitioner) as producer:
            with pytest.raises(error, match=f"^{message}"):
                await producer.send("t", b"v", key=b"k")


async def test_a_record_that_cannot_be_deserialized_can_be_skipped(shared_broker):
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        for value in (b"1", b"{", b"2"):
            await producer.send_and_wait("bad-json", value)
    async with Consumer(
        "bad-json",
        bootstrap_servers=shared_broker.bootstrap_servers,
        auto_offset_reset="earliest",
        value_deserializer=json_deserializer,
    ) as consumer:
        assert (await consumer.getone(timeout_ms=30_000)).value == 1
        for _ in range(2):
            with pytest.raises(InvalidRecord, match=r"bad-json-0 offset 1 .*JSON"):
                await consumer.getone(timeout_ms=30_000)
        consumer.seek(("bad-json", 0), 2)
        assert (await consumer.getone(timeout_ms=30_000)).value == 2


async def test_a_too_large_record_is_refused_with_its_partition_and_the_remedy(producer):
    with pytest.raises(KafkaError, match=r"bad-0.*max_request_bytes=1048576.*max\.message\.bytes"):
        await producer.send("bad", b"x" * (1 << 20), partition=0)


async def test_the_broker_refuses_a_record_too_large_for_its_topic(shared_broker, admin):
    await admin.create_topics([NewTopic("small", 1, 1, {"max.message.bytes": "1000"})])
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        with pytest.raises(KafkaError, match=r"small-0: .*max\.message\.bytes") as caught:
            await producer.send_and_wait("small", b"x" * 2000)
        assert caught.value.code is ErrorCode.MESSAGE_TOO_LARGE
        await producer.send_and_wait("small", b"x")


async def test_two_tasks_can_start_a_client_at_once():
    async with asyncio.timeout(HANG_S), ScriptedBroker() as broker:
        Cluster(broker)
        view = minikafka.Cluster(bootstrap_servers=broker.bootstrap_servers)
        for client in (*clients_of(broker.bootstrap_servers), view):
            await asyncio.gather(client.start(), client.start())
            await client.close()
    await until(lambda: len(asyncio.all_tasks()) == 1)


async def test_tasks_that_start_a_client_at_once_share_the_error():
    async with asyncio.timeout(HANG_S), ScriptedBroker({METADATA: lambda _: SILENCE}) as broker:
        for number, client in enumerate(clients_of(broker.bootstrap_servers), start=1):
            starts = [client.start() for _ in range(5)]
            errors = await asyncio.gather(*starts, return_exceptions=True)
            assert [type(error) for error in errors] == [KafkaTimeout] * 5
            assert len(broker.requests_of(METADATA)) == number


async def test_two_tasks_can_close_a_producer_at_once():
    async with asyncio.timeout(HANG_S), ScriptedBroker({PRODUCE: lambda _: SILENCE}) as broker:
        Cluster(broker)
        for client in clients_of(broker.bootstrap_servers):
            await client.start()
            if isinstance(client, Producer):
                await client.send("t", b"not delivered when they close")
            ends = await asyncio.gather(client.close(), client.close(), return_exceptions=True)
            errors = [type(each) for each in ends if each is not None]
            assert errors == ([KafkaTimeout] if isinstance(client, Producer) else [])
            await client.close()


async def test_close_ends_a_send_that_waits_for_buffer_memory():
    async with asyncio.timeout(HANG_S), ScriptedBroker({PRODUCE: lambda _: SILENCE}) as broker:
        Cluster(broker)
        producer = await producer_of(
            broker.bootstrap_servers, buffer_memory_bytes=500, max_block_ms=60_000
        ).start()
        first = await producer.send("t", b"x" * 400)
        second = asyncio.create_task(producer.send("t", b"x" * 400))
        with pytest.raises(KafkaTimeout):
            await producer.close(timeout=0.01)
        with pytest.raises(ClientNotRunning, match="is closed"):
            await second
        assert isinstance(first.exception(), KafkaTimeout)


@pytest.mark.parametrize(
    "call",
    [
        lambda admin: admin.delete_topics("bad"),
        lambda admin: admin.describe_topics("bad"),
        lambda admin: admin.create_topics(["bad"]),
        lambda admin: admin.create_topics(NewTopic("bad")),
        lambda admin: admin.create_topics([NewTopic(5)]),
        lambda admin: admin.create_partitions({"bad": "3"}),
        lambda admin: admin.describe_configs([("topic", "bad")]),
        lambda admin: admin.delete_records({"bad": 5}),
    ],
)
async def test_a_wrong_type_in_an_admin_request_is_a_type_error(admin, call):
    with pytest.raises((TypeError, ValueError)):
        await call(admin)


@pytest.mark.parametrize("client_class", [Producer, Consumer, AdminClient])
@pytest.mark.parametrize(
    "options", [{"bootstrap_servers": 5}, {"request_timeout_ms": "5"}, {"retry_backoff_ms": None}]
)
def test_an_error_names_an_option_of_the_wrong_type(client_class, options):
    (name,) = options
    with pytest.raises((TypeError, ValueError), match=name):
        client_class(**options)


async def test_a_commit_without_membership_is_refused(shared_broker):
    async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
        await producer.send_and_wait("bad-group", b"v")
    async with (
        asyncio.timeout(HANG_S),
        AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin,
        Consumer(
            "bad-group",
            bootstrap_servers=shared_broker.bootstrap_servers,
            group_id="bad-lost",
            auto_offset_reset="earliest",
            enable_auto_commit=False,
        ) as consumer,
    ):
        record = await consumer.getone(timeout_ms=30_000)
        group = (await admin.describe_groups(["bad-lost"]))["bad-lost"]
        await admin.remove_group_members(
            "bad-lost", member_ids=[member.member_id for member in group.members]
        )
        with pytest.raises(KafkaError, match="bad-lost") as caught:
            await consumer.commit(record)
        assert caught.value.code in (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.ILLEGAL_GENERATION)
        assert await admin.list_group_offsets("bad-lost") == {}
        # The consumer joins again and reads the uncommitted records again.
        assert (await consumer.getone(timeout_ms=30_000)).offset == record.offset


async def test_a_commit_without_a_group_names_the_missing_option(shared_broker):
    async with Consumer(bootstrap_servers=shared_broker.bootstrap_servers) as consumer:
        with pytest.raises(ValueError, match="group_id"):
            await consumer.commit()


async def test_use_before_start_or_after_close_is_an_error_at_once(shared_broker):
    producer = Producer(bootstrap_servers=shared_broker.bootstrap_servers)
    consumer = Consumer(bootstrap_servers=shared_broker.bootstrap_servers)
    admin = AdminClient(bootstrap_servers=shared_broker.bootstrap_servers)
    for sentence in (
        "has not been started: use it in an `async with`",
        "is closed: create a new one",
    ):
        for use in (
            lambda: producer.send("t", b"v"),
            lambda: producer.send_many("t", [b"v"]),
            lambda: producer.flush(),
            lambda: producer.partitions_for("t"),
            lambda: consumer.getone(),
            lambda: consumer.getmany(),
            lambda: consumer.commit(),
            lambda: anext(aiter(consumer)),
            lambda: consumer.end_offsets([("t", 0)]),
            lambda: admin.list_topics(),
            lambda: admin.create_topics([NewTopic("t")]),
        ):
            with pytest.raises(ClientNotRunning, match=sentence):
                await use()
        for client in (producer, consumer, admin):
            if "closed" not in sentence:
                await client.start()
            await client.close()


async def test_a_bug_in_the_sender_fails_waiting_records(monkeypatch):
    def fault(*_: Any) -> None:
        raise ZeroDivisionError

    async with asyncio.timeout(HANG_S), ScriptedBroker() as broker:
        Cluster(broker)
        monkeypatch.setattr(Sender, "_take", fault)
        producer = await producer_of(broker.bootstrap_servers, linger_ms=50).start()
        future = await producer.send("t", b"v")
        with pytest.raises(KafkaError, match=r"producer has stopped.* error: ZeroDivisionError"):
            await future
        with pytest.raises(KafkaError, match="has stopped"):
            await producer.send("t", b"v")
        with pytest.raises(KafkaError, match="has stopped"):
            await producer.close()
        await producer.close()
