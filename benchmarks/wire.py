"""A blocking connection to a broker without a client library, and the requests of the benchmarks.

    connect -> ApiVersions v0 -> the highest version that both sides support
    frame:  size int32 | request header | body

Requests are encoded with `minikafka.protocol` before the measurement. Produce and Fetch use a
version below 13, which has topic names instead of ids (KIP-516).

Errors: BrokerError if a response contains an error code, OSError if the connection breaks.
"""

import socket
import threading
import time
from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from struct import Struct
from typing import Any, NamedTuple

from minikafka.protocol import codec, header
from minikafka.protocol.api.api_versions import ApiVersionsRequest, ApiVersionsResponse
from minikafka.protocol.api.create_topics import (
    CreateTopicsRequest,
    CreateTopicsRequestConfig,
    CreateTopicsRequestTopic,
    CreateTopicsResponse,
)
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from minikafka.protocol.api.fetch import (
    FetchRequest,
    FetchRequestPartition,
    FetchRequestTopic,
    FetchResponse,
)
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from minikafka.protocol.api.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
)
from minikafka.protocol.api.produce import (
    ProduceRequest,
    ProduceRequestPartition,
    ProduceRequestTopic,
    ProduceResponse,
)
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import BatchBuilder

TIMEOUT_S = 120.0
"""The timeout for each response."""
LAST_VERSION_BY_NAME = 12
FETCH_WAIT_MS = 500
CLIENT_ID = "benchmarks"

RETRY_S = 0.002
SIZE = Struct(">i")  # frame size, without this field


class BrokerError(Exception):
    """The broker did not start, or its response contains an error code."""


class Address(NamedTuple):
    """The host and port of a broker."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"


class Connection:
    """One blocking connection, with the API versions that its broker supports."""

    def __init__(self, address: Address) -> None:
        self.socket = open_socket(address)
        versions = self.ask(ApiVersionsRequest(), ApiVersionsResponse, 0)
        self._highest = {each.api_key: each.max_version for each in versions.api_keys}

    def close(self) -> None:
        """Close the connection."""
        self.socket.close()

    def version_of(self, request_class: type) -> int:
        """Return the highest version that both sides support and that uses topic names."""
        schema = codec.schema_of(request_class)
        return min(self._highest.get(schema.key, 0), schema.versions.last, LAST_VERSION_BY_NAME)

    def frame(self, request: object) -> bytes:
        """Return the encoded frame of a request."""
        return encode(request, self.version_of(type(request)))

    def ask(self, request: object, response_class: type[Any], version: int | None = None) -> Any:
        """Send a request and return the decoded response."""
        if version is None:
            version = self.version_of(type(request))
        self.socket.sendall(encode(request, version))
        return self.answer(response_class, version)

    def answer(self, response_class: type[Any], version: int) -> Any:
        """Receive and decode the next response."""
        frame = receive_frame(self.socket)
        position = 5 if header.has_flexible_response_header(response_class, version) else 4
        return codec.decode(response_class, frame, version, position)[0]

    def create_topic(
        self,
        topic: str,
        partitions: int,
        replicas: int = 1,
        configs: Mapping[str, str] | None = None,
    ) -> None:
        """Create a topic, and wait until the leader of each partition serves it."""
        request = create_request(topic, partitions, replicas)
        request.topics[0].configs = [
            CreateTopicsRequestConfig(name=name, value=value)
            for name, value in (configs or {}).items()
        ]

        def is_created() -> bool:
            (result,) = self.ask(request, CreateTopicsResponse).topics
            if result.error_code in (ErrorCode.NOT_CONTROLLER, ErrorCode.REQUEST_TIMED_OUT):
                return False  # Thousands of new partitions can cause an election.
            if result.error_code != ErrorCode.TOPIC_ALREADY_EXISTS:
                check(result, f"create {topic}")
            return True

        wait_until(is_created, "a controller")
        wait_until(lambda: self._is_served(topic, partitions), f"the leaders of {topic}")

    def delete_topic(self, topic: str) -> None:
        """Delete a topic; errors are ignored, because they do not affect a measurement."""
        self.ask(
            DeleteTopicsRequest(topic_names=[topic], timeout_ms=int(TIMEOUT_S * 1000)),
            DeleteTopicsResponse,
            5,
        )

    def produce(self, request: ProduceRequest) -> ProduceResponse:
        """Send a Produce request; raises BrokerError unless all partitions accept it."""
        answer: ProduceResponse = self.ask(request, ProduceResponse)
        for topic in answer.responses:
            for partition in topic.partition_responses:
                check(partition, f"produce to {topic.name}-{partition.index}")
        return answer

    @contextmanager
    def repeating(self, request: ProduceRequest, every_s: float) -> Generator[list[float]]:
        """Produce in a thread during the block; yields the growing list of latencies in seconds."""
        latencies_s: list[float] = []
        is_over = threading.Event()

        def repeat() -> None:
            while not is_over.wait(every_s):
                began_s = time.perf_counter()
                self.produce(request)
                latencies_s.append(time.perf_counter() - began_s)

        with ThreadPoolExecutor(1) as thread:
            running = thread.submit(repeat)
            try:
                yield latencies_s
            finally:
                is_over.set()
            running.result()

    def metadata(self, topics: Sequence[str] | None) -> MetadataResponse:
        """Return the brokers and some topics; None means all."""
        named = None if topics is None else [MetadataRequestTopic(name=each) for each in topics]
        request = MetadataRequest(topics=named, allow_auto_topic_creation=False)
        return self.ask(request, MetadataResponse)

    def leaders(self, topic: str) -> dict[Address, list[int]]:
        """Return the partitions that have a leader, in order, by its address."""
        response = self.metadata([topic])
        brokers = {each.node_id: Address(each.host, each.port) for each in response.brokers}
        led: dict[Address, list[int]] = {}
        for each in sorted(response.topics[0].partitions, key=lambda p: p.partition_index):
            if each.leader_id in brokers:
                led.setdefault(brokers[each.leader_id], []).append(each.partition_index)
        return led

    def await_coordinator(self, key_type: int) -> None:
        """Make a single node create the internal topic of a kind of coordinator."""
        request = FindCoordinatorRequest(key=CLIENT_ID, key_type=key_type)
        wait_until(
            lambda: not self.ask(request, FindCoordinatorResponse, 3).error_code, "a coordinator"
        )

    def _is_served(self, topic: str, partitions: int) -> bool:
        leaders = self.leaders(topic)
        served = 0
        for address, led in leaders.items():
            request = fetch_request(topic, 0, 1, led)
            request.max_wait_ms = 1
            with closing(Connection(address)) as leader:
                response: FetchResponse = leader.ask(request, FetchResponse)
            served += sum(not p.error_code for each in response.responses for p in each.partitions)
        return served == partitions


def wait_until(condition: Callable[[], object], what: str) -> None:
    """Wait until a condition holds; raises TimeoutError, which names `what`."""
    began_s = time.monotonic()
    while not condition():
        if (waited_s := time.monotonic() - began_s) > TIMEOUT_S:
            raise TimeoutError(f"waited {TIMEOUT_S:.0f} s for {what}")
        time.sleep(RETRY_S + waited_s / 20)


def check(part: Any, what: str) -> None:
    """Raise BrokerError if a response, or a part of it, has an error code."""
    if part.error_code:
        raise BrokerError(f"{what}: error {part.error_code}")


def encode(request: object, version: int) -> bytes:
    """Return the frame of a request; the correlation id is always 0, as responses are in order."""
    flexible = header.has_flexible_request_header(type(request), version)
    start = header.RequestStart(codec.schema_of(type(request)).key, version, 0)
    return b"".join(
        header.encode_request(codec.encode(request, version), start, CLIENT_ID, flexible)
    )


def open_socket(address: Address) -> socket.socket:
    """Return a connected socket without Nagle's algorithm."""
    opened = socket.create_connection(address, timeout=TIMEOUT_S)
    opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return opened


def receive_exactly(source: socket.socket, view: memoryview) -> None:
    """Fill `view` from the socket; raises ConnectionError if the peer closes it before."""
    while view:
        count = source.recv_into(view)
        if count == 0:
            raise ConnectionError("the broker closed the connection")
        view = view[count:]


def receive_frame(source: socket.socket) -> memoryview:
    """Return the next frame without its size."""
    start = bytearray(SIZE.size)
    receive_exactly(source, memoryview(start))
    frame = memoryview(bytearray(SIZE.unpack(start)[0]))
    receive_exactly(source, frame)
    return frame


def make_batch(record_bytes: int, count: int = 1, key: bytes | None = None) -> bytes:
    """Return a record batch of `count` records with values of `record_bytes`."""
    builder = BatchBuilder()
    timestamp_ms = int(time.time() * 1000)
    for _ in range(count):
        builder.append(timestamp_ms, key, b"\xa5" * record_bytes)
    return bytes(builder.build())


def create_request(topic: str, partitions: int, replicas: int) -> CreateTopicsRequest:
    """Return a request that creates a topic."""
    wanted = CreateTopicsRequestTopic(
        name=topic, num_partitions=partitions, replication_factor=replicas
    )
    return CreateTopicsRequest(topics=[wanted], timeout_ms=int(TIMEOUT_S * 1000))


def produce_request(
    topic: str, batch: bytes, partitions: Iterable[int] = (0,), acks: int = 1
) -> ProduceRequest:
    """Return a request that appends the same batch to each of `partitions`."""
    data = [ProduceRequestPartition(index=index, records=batch) for index in partitions]
    return ProduceRequest(
        acks=acks,
        timeout_ms=int(TIMEOUT_S * 1000),
        topic_data=[ProduceRequestTopic(name=topic, partition_data=data)],
    )


def fetch_request(
    topic: str, offset: int, max_bytes: int, partitions: Iterable[int] = (0,)
) -> FetchRequest:
    """Return a request for the records from `offset` on in each of `partitions`."""
    wanted = [
        FetchRequestPartition(partition=index, fetch_offset=offset, partition_max_bytes=max_bytes)
        for index in partitions
    ]
    return FetchRequest(
        max_wait_ms=FETCH_WAIT_MS,
        min_bytes=1,
        max_bytes=max_bytes,
        topics=[FetchRequestTopic(topic=topic, partitions=wanted)],
    )
