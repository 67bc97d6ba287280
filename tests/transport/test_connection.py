"""Tests the client side of a connection with a scripted broker on real sockets."""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest

from minikafka.protocol.api.api_versions import ApiVersion, ApiVersionsResponse
from minikafka.protocol.api.create_topics import CreateTopicsRequest
from minikafka.protocol.api.metadata import (
    MetadataRequest,
    MetadataResponse,
    MetadataResponseBroker,
)
from minikafka.protocol.api.produce import (
    ProduceRequest,
    ProduceRequestPartition,
    ProduceRequestTopic,
)
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.testing.ports import ReservedPorts
from minikafka.transport.connection import MAX_RESPONSE_BYTES, Connection
from minikafka.transport.connector import Connector
from minikafka.transport.errors import (
    CannotConnect,
    KafkaTimeout,
    NetworkException,
    UnsupportedByCluster,
)

from .names import resolve_to
from .requests import LONG_MS, metadata_of, request_for
from .scripted_broker import (
    API_VERSIONS,
    HANG_UP,
    METADATA,
    PRODUCE,
    SILENCE,
    SIZE,
    ScriptedBroker,
    frame_of,
)


async def connect(broker: ScriptedBroker, timeout_ms: int = LONG_MS) -> Connection:
    """Open a connection to the scripted broker."""
    return await Connector().connect("127.0.0.1", broker.port, timeout_ms=timeout_ms)


@pytest.fixture
async def broker() -> AsyncIterator[ScriptedBroker]:
    """A broker that responds to Metadata requests with `metadata_of`."""
    async with ScriptedBroker({METADATA: metadata_of}) as broker:
        yield broker


async def test_the_handshake_sends_the_client_name_and_gets_the_versions(broker):
    broker.versions = [ApiVersion(api_key=METADATA, min_version=1, max_version=7)]
    connection = await connect(broker)
    assert broker.requests[0][1] == 3
    assert broker.requests[0][2].client_software_name == "minikafka"
    assert connection.version_of(MetadataRequest) == 7
    assert connection.version_of(MetadataRequest, max_version=4) == 4
    connection.close()


@pytest.mark.parametrize(("listed", "expected"), [([(0, 2)], 2), ([(0, 0)], 0), ([], 0)])
async def test_the_handshake_is_repeated_with_a_version_from_the_broker(listed, expected):
    seen: list[int] = []

    def versions(_: Any) -> Any:
        seen.append(broker.requests[-1][1])
        if len(seen) == 1:
            keys = [ApiVersion(api_key=18, min_version=a, max_version=b) for a, b in listed]
            code = int(ErrorCode.UNSUPPORTED_VERSION)
            return 0, ApiVersionsResponse(error_code=code, api_keys=keys)
        return ApiVersionsResponse(error_code=0, api_keys=broker.versions)

    async with ScriptedBroker({API_VERSIONS: versions, METADATA: metadata_of}) as broker:
        connection = await connect(broker)
        assert seen == [3, expected]
        assert connection.serves(MetadataRequest)
        connection.close()


@pytest.mark.parametrize(("newest", "sent"), [(5, [5]), (4, [5, 3]), (2, [5, 2])])
async def test_the_handshake_names_the_expected_broker_if_the_version_allows(newest, sent):
    def versions(_: Any) -> Any:
        keys = [ApiVersion(api_key=API_VERSIONS, min_version=0, max_version=newest)]
        if broker.requests[-1][1] > newest:
            return 0, ApiVersionsResponse(error_code=ErrorCode.UNSUPPORTED_VERSION, api_keys=keys)
        return ApiVersionsResponse(error_code=0, api_keys=keys)

    async with ScriptedBroker({API_VERSIONS: versions}) as broker:
        connector, address = Connector(), ("127.0.0.1", broker.port)
        connector.resolver.note_brokers([address], "ours")
        connection = await connector.connect_peer(7, *address, timeout_ms=LONG_MS)
        connection.close()
    first = broker.requests_of(API_VERSIONS)[0]
    assert (first.cluster_id, first.node_id) == ("ours", 7)
    assert [version for _, version, _ in broker.requests] == sent
    assert connection.can_check_identity == (newest == 5)


async def test_the_handshake_is_repeated_with_version_0_after_an_unreadable_error():
    """librdkafka's mock brokers, for example, send this error in the format of version 3."""
    refusal = bytes.fromhex("00000011 00000000 0023 01 0012 0000 0002 00000000")
    seen: list[int] = []

    def versions(_: Any) -> Any:
        seen.append(broker.requests[-1][1])
        if len(seen) == 1:
            return refusal
        return ApiVersionsResponse(error_code=0, api_keys=broker.versions)

    async with ScriptedBroker({API_VERSIONS: versions}) as broker:
        connection = await connect(broker)
        assert seen == [3, 0]
        assert connection.serves(MetadataRequest)
        connection.close()


async def test_an_api_without_a_common_version_is_unsupported(broker):
    broker.versions = [ApiVersion(api_key=19, min_version=90, max_version=99)]
    connection = await connect(broker)
    request = CreateTopicsRequest(topics=[])
    with pytest.raises(UnsupportedByCluster, match="versions 90 to 99 of CreateTopics"):
        connection.submit(request, MetadataResponse, LONG_MS)
    with pytest.raises(UnsupportedByCluster, match="Metadata"):
        connection.submit(request_for("a"), MetadataResponse, LONG_MS)
    connection.close()


async def test_pipelined_requests_get_their_own_responses(broker):
    connection = await connect(broker)
    names = [f"n{number}" for number in range(50)]
    futures = [connection.submit(request_for(name), MetadataResponse, LONG_MS) for name in names]
    answers = await asyncio.gather(*futures)
    assert [answer.brokers[0].host for answer in answers] == names
    connection.close()


async def test_a_response_in_two_parts_is_complete():
    response = MetadataResponse(
        brokers=[MetadataResponseBroker(node_id=1, host="somewhere", port=9092)], topics=[]
    )
    frame = frame_of(response, 13, 1)
    script = {"cut": 0}

    async def in_two_pieces(_: Any) -> Any:
        writer = broker._writers[-1]  # pyright: ignore[reportPrivateUsage]
        writer.write(frame[: script["cut"]])
        await writer.drain()
        # Let the client read the first part separately.
        for _ in range(5):
            await asyncio.sleep(0)
        return frame[script["cut"] :]

    async with ScriptedBroker({METADATA: in_two_pieces}) as broker:
        for cut in range(len(frame) + 1):
            script["cut"] = cut
            connection = await connect(broker)
            answer = await connection.request(request_for("a"), MetadataResponse, LONG_MS)
            assert answer == response, cut
            connection.close()
            await connection.wait_closed()


async def test_a_response_larger_than_the_buffers_is_complete(broker):
    connection = await connect(broker)
    brokers = [
        MetadataResponseBroker(node_id=number, host="h" * 200, port=1) for number in range(5000)
    ]
    large = MetadataResponse(brokers=brokers, topics=[])
    broker.handlers[METADATA] = lambda _: large
    first = connection.submit(request_for("a"), MetadataResponse, LONG_MS)
    second = connection.submit(request_for("b"), MetadataResponse, LONG_MS)
    assert (await first, await second) == (large, large)
    connection.close()


@pytest.mark.parametrize("size", [-1, -(2**31), MAX_RESPONSE_BYTES + 1, 2**31 - 1])
async def test_a_length_out_of_range_closes_the_connection(broker, size):
    broker.handlers[METADATA] = lambda _: SIZE.pack(size) + b"x" * 8
    connection = await connect(broker)
    with pytest.raises(NetworkException, match=r"-?[0-9]+ bytes"):
        await connection.request(request_for("a"), MetadataResponse, LONG_MS)
    assert connection.is_closed


@pytest.mark.parametrize(
    "frame",
    [
        frame_of(MetadataResponse(brokers=[], topics=[]), 13, 77),
        frame_of(MetadataResponse(brokers=[], topics=[]), 13, 1)[:-3],
        SIZE.pack(2) + b"\0\0",
        SIZE.pack(4) + SIZE.pack(1),
        SIZE.pack(9) + SIZE.pack(1) + b"\xff" * 5,
    ],
    ids=["unknown id", "cut body", "no id", "no header", "bad tags"],
)
async def test_an_invalid_response_closes_the_connection(broker, frame):
    size = SIZE.pack(len(frame) - 4)
    broker.handlers[METADATA] = lambda _: size + frame[4:]
    connection = await connect(broker)
    waiting = [connection.submit(request_for("a"), MetadataResponse, LONG_MS) for _ in range(2)]
    for future in waiting:
        with pytest.raises(NetworkException, match="invalid response"):
            await future
    assert connection.is_closed


async def test_all_pending_requests_fail_if_the_broker_closes_the_connection(broker):
    connection = await connect(broker)
    lost: list[bool] = []
    connection.on_lost = lambda: lost.append(True)
    broker.handlers[METADATA] = lambda _: HANG_UP
    futures = [connection.submit(request_for("a"), MetadataResponse, LONG_MS) for _ in range(3)]
    for future in futures:
        with pytest.raises(NetworkException) as caught:
            await future
        assert caught.value.retriable
    assert lost == [True]
    with pytest.raises(NetworkException):
        connection.submit(request_for("a"), MetadataResponse, LONG_MS)


async def test_a_request_without_a_response_times_out_and_closes_the_connection(broker):
    connection = await connect(broker)
    broker.handlers[METADATA] = lambda _: SILENCE
    late = connection.submit(request_for("a"), MetadataResponse, 20)
    behind = connection.submit(request_for("b"), MetadataResponse, LONG_MS)
    with pytest.raises(KafkaTimeout, match=r"Metadata .*20 ms"):
        await late
    with pytest.raises(NetworkException):
        await behind
    assert connection.is_closed


async def test_the_size_of_a_request_is_not_blamed_if_the_client_closes(broker, monkeypatch):
    monkeypatch.setattr("minikafka.transport.connection.LARGE_REQUEST_BYTES", 1)
    connection = await connect(broker)
    pending = connection.submit(request_for("a"), MetadataResponse, LONG_MS)
    connection.close()
    assert type(pending.exception()) is NetworkException


async def throttled(broker: ScriptedBroker, next_answer: Any) -> Connection:
    """Return a connection on which a quota delays the next response for LONG_MS."""
    broker.handlers[METADATA] = lambda _: MetadataResponse(
        throttle_time_ms=LONG_MS, brokers=[], topics=[]
    )
    connection = await connect(broker)
    await connection.request(request_for("a"), MetadataResponse, LONG_MS)
    broker.handlers[METADATA] = next_answer
    return connection


async def test_the_timeout_of_a_request_starts_after_the_delay_of_a_quota(broker):
    async def late(request: MetadataRequest) -> MetadataResponse:
        await asyncio.sleep(0.01)
        return metadata_of(request)

    connection = await throttled(broker, late)
    assert (await connection.submit(request_for("b"), MetadataResponse, 1)).brokers
    connection.close()


async def test_a_call_that_a_quota_delays_ends_in_time_without_closing_the_connection(broker):
    connection = await throttled(broker, lambda _: SILENCE)
    submitted = connection.submit(request_for("b"), MetadataResponse, 1)
    with pytest.raises(KafkaTimeout, match=r"Metadata .* 1 ms"):
        await connection.request(request_for("c"), MetadataResponse, 1)
    assert not submitted.done()
    assert not connection.is_closed
    connection.close()


async def test_the_delay_of_a_quota_extends_a_timeout_only_up_to_a_limit(broker, monkeypatch):
    monkeypatch.setattr("minikafka.transport.connection.MAX_QUOTA_DELAY_MS", 1)
    connection = await throttled(broker, lambda _: SILENCE)
    with pytest.raises(KafkaTimeout, match=r"Metadata .* 1 ms"):
        await connection.submit(request_for("b"), MetadataResponse, 1)
    assert connection.is_closed


async def test_a_cancelled_request_does_not_affect_later_ones(broker):
    connection = await connect(broker)
    first = connection.submit(request_for("a"), MetadataResponse, LONG_MS)
    second = connection.submit(request_for("b"), MetadataResponse, LONG_MS)
    first.cancel()
    assert (await second).brokers[0].host == "b"
    assert connection.waiting_count == 0
    connection.close()


async def test_a_posted_request_needs_no_response(broker):
    broker.handlers[PRODUCE] = lambda _: SILENCE
    connection = await connect(broker)
    connection.post(ProduceRequest(acks=0, timeout_ms=1, topic_data=[]), LONG_MS)
    answer = await connection.request(request_for("a"), MetadataResponse, LONG_MS)
    assert answer.brokers[0].host == "a"
    assert len(broker.requests_of(PRODUCE)) == 1
    connection.close()


async def test_requests_posted_before_close_arrive(broker):
    arrived = asyncio.get_running_loop().create_future()
    broker.handlers[PRODUCE] = lambda _: arrived.set_result(True) or SILENCE
    connection = await connect(broker)
    connection.post(ProduceRequest(acks=0, timeout_ms=1, topic_data=[]), LONG_MS)
    connection.close()
    await connection.wait_closed()
    assert await asyncio.wait_for(arrived, LONG_MS / 1000)


async def test_a_request_that_waits_for_the_socket_arrives_after_close(broker):
    arrived = asyncio.get_running_loop().create_future()
    broker.handlers[PRODUCE] = lambda _: arrived.set_result(True) or SILENCE
    connection = await connect(broker)
    partition = ProduceRequestPartition(index=0, records=bytes(20_000_000))
    topic = ProduceRequestTopic(name="t", partition_data=[partition])
    connection.post(ProduceRequest(acks=0, timeout_ms=1, topic_data=[topic]), LONG_MS, 9)
    assert not connection.is_writable
    connection.close()
    await connection.wait_closed(LONG_MS)
    assert await asyncio.wait_for(arrived, LONG_MS / 1000)


class SlowTransport(asyncio.Transport):
    """Has these numbers of bytes left, one after the other, at each check."""

    def __init__(self, *left_bytes: int) -> None:
        super().__init__()
        self.left_bytes = list(left_bytes)
        self.aborted = asyncio.Event()

    def write(self, data: Any) -> None:
        pass

    def get_write_buffer_size(self) -> int:
        return self.left_bytes.pop(0)

    def abort(self) -> None:
        self.aborted.set()


async def test_a_slow_connection_stays_open_while_it_takes_posted_data():
    connection = Connection(asyncio.get_running_loop(), "kafka:9092", "test")
    transport = SlowTransport(400, 300, 200, 200)
    connection.connection_made(transport)
    connection.pause_writing()
    connection.post(ProduceRequest(acks=0, timeout_ms=1, topic_data=[]), 1, 9)
    await asyncio.wait_for(transport.aborted.wait(), LONG_MS / 1000)
    assert transport.left_bytes == []


async def test_close_fails_pending_requests(broker):
    broker.handlers[METADATA] = lambda _: SILENCE
    connection = await connect(broker)
    future = connection.submit(request_for("a"), MetadataResponse, LONG_MS)
    connection.close()
    with pytest.raises(NetworkException, match="this client"):
        await future
    await connection.wait_closed()


async def test_a_closed_port_is_a_clear_error():
    reserved = ReservedPorts(1)
    (port,) = reserved.numbers
    with pytest.raises(CannotConnect, match=f"cannot connect to 127.0.0.1:{port}"):
        await Connector().connect("127.0.0.1", port)


async def test_a_host_is_reached_at_its_second_address(broker, monkeypatch):
    loop = asyncio.get_running_loop()
    connect = loop.create_connection

    async def connect_to_the_second(factory: Any, address: str, port: int) -> Any:
        if address != "127.0.0.1":
            await asyncio.Event().wait()  # as if the network dropped all packets
        return await connect(factory, address, port)

    resolve_to(monkeypatch, "127.0.0.9", "127.0.0.1")
    monkeypatch.setattr(loop, "create_connection", connect_to_the_second)
    connection = await Connector().connect("kafka", broker.port)
    assert (await connection.request(request_for("a"), MetadataResponse, LONG_MS)).brokers
    connection.close()


async def test_a_handshake_without_a_response_times_out():
    async with ScriptedBroker({API_VERSIONS: lambda _: SILENCE}) as broker:
        with pytest.raises(KafkaTimeout):
            await connect(broker, timeout_ms=20)


async def test_a_rejected_handshake_is_a_clear_error():
    refusal = ApiVersionsResponse(error_code=int(ErrorCode.INVALID_REQUEST), api_keys=[])
    async with ScriptedBroker({API_VERSIONS: lambda _: refusal}) as broker:
        with pytest.raises(KafkaError, match="rejected the handshake"):
            await connect(broker)


async def test_a_server_with_another_protocol_is_a_clear_error():
    async with ScriptedBroker({API_VERSIONS: lambda _: b"HTTP/1.1 400 Bad Request\r\n\r\n"}) as it:
        with pytest.raises(CannotConnect, match="invalid response"):
            await connect(it)
