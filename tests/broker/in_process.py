"""A real node in the test's event loop, and a client that sends raw messages.

    async with serving(tmp_path) as node:
        await node.create("orders", partitions=2)
        answer = await node.call(MetadataRequest(topics=None), 12)

The client uses `minikafka.protocol` over a plain socket: it sends requests in any version, and
returns the complete response. Every wait has a deadline, and no test sleeps for a fixed time.
"""

import asyncio
import shutil
import socket
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from random import Random
from struct import Struct
from typing import Any

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.log.files import Files
from minikafka.broker.node.node import Node
from minikafka.broker.replica.partition import Partition
from minikafka.broker.runtime.process import WallClock
from minikafka.protocol.api import response_class
from minikafka.protocol.api.api_versions import ApiVersionsRequest
from minikafka.protocol.api.create_topics import (
    CreateTopicsRequest,
    CreateTopicsRequestConfig,
    CreateTopicsRequestTopic,
)
from minikafka.protocol.api.describe_configs import ConfigResourceType
from minikafka.protocol.api.fetch import (
    FetchRequest,
    FetchRequestPartition,
    FetchRequestTopic,
    FetchResponsePartition,
)
from minikafka.protocol.api.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigOperation,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from minikafka.protocol.api.produce import (
    ProduceRequest,
    ProduceRequestPartition,
    ProduceRequestTopic,
    ProduceResponsePartition,
)
from minikafka.protocol.codec import decode, encode
from minikafka.protocol.header import (
    RequestStart,
    encode_request,
    has_flexible_request_header,
    has_flexible_response_header,
)
from minikafka.protocol.primitives import Buffer
from minikafka.protocol.records import BatchBuilder, Record, iterate, iterate_batches
from minikafka.protocol.schema import schema_of

from ..support.parts import parts_of
from ..support.patient_loop import PatientLoop
from ..support.waiting import DEADLINE_S

LONG_WAIT_MS = 600_000
"""The wait of a fetch that an event has to end: longer than DEADLINE_S, so that none expires."""
CLIENT_ID = "raw"
_INT32 = Struct(">i")


class SetClock(WallClock):
    """A clock that moves only when the test sets it."""

    def __init__(self, now_ms: int = 1_700_000_000_000) -> None:
        self.now = now_ms
        self.elapsed_s = 0.0

    def advance(self, duration_ms: int) -> None:
        """Let time pass; a change of `now` alone is a jump."""
        self.now += duration_ms
        self.elapsed_s += duration_ms / 1000

    def now_ms(self) -> int:
        return self.now

    def steady_s(self) -> float:
        return self.elapsed_s


class Rebooted(Files):
    """The files after a reboot of the machine, which may have lost unflushed data."""

    def __init__(self, boot_id: str = "another boot") -> None:
        super().__init__()
        self._boot_id = boot_id

    def boot_id(self) -> str:
        return self._boot_id


class Connection:
    """One connection to a node, for arbitrary bytes."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer

    @property
    def name(self) -> str:
        """Return the name of this connection in the broker's log."""
        host, port = self._writer.get_extra_info("sockname")
        return f"{host}:{port}"

    def send_bytes(self, data: Buffer) -> None:
        """Send any bytes."""
        self._writer.write(data)

    async def closed_by_peer(self) -> bytes:
        """Wait until the broker closes the connection; return the remaining bytes."""
        async with asyncio.timeout(DEADLINE_S):
            try:
                return await self._reader.read()
            except ConnectionError:
                return b""

    async def drain(self) -> None:
        """Wait until the socket has accepted all bytes."""
        async with asyncio.timeout(DEADLINE_S):
            await self._writer.drain()

    def stop_reading(self) -> None:
        """Stop reading, so that the kernel's buffer fills up."""
        self._writer.transport.pause_reading()  # type: ignore[attr-defined] # a read transport too

    def resume_reading(self) -> None:
        """Resume reading."""
        self._writer.transport.resume_reading()  # type: ignore[attr-defined]

    def half_close(self) -> None:
        """Close the sending direction only."""
        self._writer.write_eof()

    def abort(self) -> None:
        """Close the connection with a reset."""
        self._writer.transport.abort()

    async def close(self) -> None:
        """Close the connection cleanly."""
        self._writer.close()
        try:
            await self._writer.wait_closed()
        except ConnectionError:
            return


class RawClient(Connection):
    """A client that sends requests."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        super().__init__(reader, writer)
        self._correlation_id = 0

    @staticmethod
    async def connect(address: tuple[str, int]) -> RawClient:
        """Open a connection to `address`."""
        return RawClient(*await asyncio.open_connection(*address))

    async def call(self, request: Any, version: int | None = None) -> Any:
        """Send a request and return the response."""
        self.send(request, version)
        return await self.receive(type(request), version)

    def send(self, request: Any, version: int | None = None) -> bytes:
        """Send a request, and return the bytes of its frame."""
        frame = self.frame(request, version)
        self.send_bytes(frame)
        return frame

    def frame(self, request: Any, version: int | None = None) -> bytes:
        """Return the whole frame of a request, with the next correlation id."""
        self._correlation_id += 1
        return frame_of(request, version, self._correlation_id)

    async def receive(self, request_class: type, version: int | None = None) -> Any:
        """Return the next response, which must match this request class and version."""
        return decode_answer(await self.receive_frame(), request_class, version)

    async def receive_frame(self) -> bytes:
        """Return the bytes of the next response, including the correlation id."""
        async with asyncio.timeout(DEADLINE_S):
            (size,) = _INT32.unpack(await self._reader.readexactly(4))
            return await self._reader.readexactly(size)

    async def is_silent(self, other: RawClient, request: Any) -> bool:
        """Whether this client has received nothing by the time that `other` gets a response."""
        await other.call(request)
        return not self._reader._buffer  # type: ignore[attr-defined] # streams cannot be peeked


class ServedNode:
    """A running node with a client, and shortcuts for frequent requests."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self._clients: list[RawClient] = []
        self._is_stopped = False

    @property
    def address(self) -> tuple[str, int]:
        """Return the address for clients."""
        return self.node.client_address

    def partition(self, topic: str, index: int = 0) -> Partition:
        """Return the partition itself, for details that no API reports."""
        found = parts_of(self.node).replicas.find(topic, index)
        assert found is not None
        return found

    async def connect(self, software: str = "") -> RawClient:
        """Open another connection, which is closed with the node; it may name its software."""
        client = await RawClient.connect(self.address)
        self._clients.append(client)
        if software:
            request = ApiVersionsRequest(client_software_name=software, client_software_version="1")
            await client.call(request, 3)
        return client

    async def call(self, request: Any, version: int | None = None) -> Any:
        """Send one request over the shared connection."""
        client = self._clients[0] if self._clients else await self.connect()
        return await client.call(request, version)

    async def create(self, name: str, partitions: int = 1, **configs: str) -> bytes:
        """Create a topic; options have Kafka's names with underscores. Return the topic id."""
        options = [
            CreateTopicsRequestConfig(name=key.replace("_", "."), value=value)
            for key, value in configs.items()
        ]
        topic = CreateTopicsRequestTopic(
            name=name, num_partitions=partitions, replication_factor=-1, configs=options
        )
        answer = (await self.call(CreateTopicsRequest(topics=[topic]), 7)).topics[0]
        assert answer.error_code == 0, answer
        return answer.topic_id

    async def configure(self, topic: str, **options: str) -> None:
        """Set options of a topic, by Kafka's names with underscores; "" is for all brokers."""
        kind = ConfigResourceType.TOPIC if topic else ConfigResourceType.BROKER
        changes = [
            AlterableConfig(
                name=key.replace("_", "."), config_operation=AlterConfigOperation.SET, value=value
            )
            for key, value in options.items()
        ]
        resource = AlterConfigsResource(resource_type=kind, resource_name=topic, configs=changes)
        request = IncrementalAlterConfigsRequest(resources=[resource], validate_only=False)
        answer = (await self.call(request)).responses[0]
        assert answer.error_code == 0, answer

    async def produce(
        self, topic: str, batch: Buffer | None, *, index: int = 0, acks: int = -1, version: int = 9
    ) -> ProduceResponsePartition:
        """Append one batch; return the partition's result."""
        answer = await self.call(produce_request(topic, batch, index=index, acks=acks), version)
        return answer.responses[0].partition_responses[0]

    async def fetch(
        self, topic: str, offset: int, *, index: int = 0, version: int = 12, **options: Any
    ) -> FetchResponsePartition:
        """Fetch from one partition; return its result."""
        answer = await self.call(fetch_request(topic, offset, index=index, **options), version)
        return answer.responses[0].partitions[0]

    async def records(self, topic: str, offset: int = 0, index: int = 0) -> list[Record]:
        """Return all records from the batch with `offset` on."""
        found: list[Record] = []
        while new := records_of(await self.fetch(topic, offset, index=index, max_wait_ms=0)):
            found += new
            offset = new[-1].offset + 1
        return found

    async def stop(self) -> None:
        """Stop the node cleanly, unless it is already stopped."""
        if not self._is_stopped:
            self._is_stopped = True
            async with asyncio.timeout(DEADLINE_S):
                await self.node.stop()

    async def failure(self) -> Exception | None:
        """Wait until the node fails, end what its process would take with it, and return why."""
        self._is_stopped = True
        async with asyncio.timeout(DEADLINE_S):
            failure = await self.node.stopping
            await self.node.parts.stop(is_clean=False)
        return failure

    async def close(self) -> None:
        """Close the clients and stop."""
        for client in self._clients:
            await client.close()
        await self.stop()


@asynccontextmanager
async def serving(
    data_dir: Path,
    *,
    files: Files | None = None,
    clock: WallClock | None = None,
    random: Random | None = None,
    **options: Any,
) -> AsyncIterator[ServedNode]:
    """Run a node on a free port, and stop it cleanly at the end; options by their field names."""
    free = {"listen": "127.0.0.1:0", "controller_listen": "127.0.0.1:0"}
    config = BrokerConfig(**free | {"data_dir": str(data_dir)} | options)
    node = Node(config, files=files, clock=clock, random=random)
    await node.start()
    served = ServedNode(node)
    try:
        yield served
    finally:
        await served.close()


def as_after_kill(data_dir: Path) -> Path:
    """Copy a running node's directory, as a `kill -9` would leave it now."""
    copy = data_dir.with_name(data_dir.name + "-killed")
    # The node's background thread may remove a directory or a file after it has been listed.
    for directory, _, names in data_dir.walk():
        (target := copy / directory.relative_to(data_dir)).mkdir()
        for name in names:
            with suppress(FileNotFoundError):
                shutil.copy2(directory / name, target)
    return copy


def last_version(request_class: type) -> int:
    """Return the newest version of an API."""
    return schema_of(request_class).versions.last


def frame_of(request: Any, version: int | None, correlation_id: int) -> bytes:
    """Return the whole frame of a request; without a version, in the newest one."""
    cls = type(request)
    if version is None:
        version = last_version(cls)
    start = RequestStart(schema_of(cls).key, version, correlation_id)
    flexible = has_flexible_request_header(cls, version)
    return b"".join(encode_request(encode(request, version), start, CLIENT_ID, flexible))


def decode_answer(frame: bytes, request_class: type, version: int | None = None) -> Any:
    """Decode the response in a frame, which must end there."""
    if version is None:
        version = last_version(request_class)
    cls = response_class(schema_of(request_class).key)
    assert cls is not None
    position = 5 if has_flexible_response_header(cls, version) else 4
    answer, end = decode(cls, memoryview(frame), version, position)
    assert end == len(frame)
    return answer


def correlation_id_of(frame: bytes) -> int:
    """Return the correlation id of a response."""
    return _INT32.unpack_from(frame)[0]


def batch_of(
    *values: bytes | None,
    key: bytes | None = b"key",
    timestamps: tuple[int, ...] = (),
    compression: int = 0,
    producer: tuple[int, int, int] = (-1, -1, -1),
    transactional: bool = False,
    control: bool = False,
) -> bytearray:
    """Build one batch; `producer` is id, epoch and base sequence."""
    builder = BatchBuilder(compression, transactional=transactional, control=control)
    for number, value in enumerate(values or (b"value",)):
        builder.append(timestamps[number] if timestamps else 1_700_000_000_000, key, value)
    producer_id, epoch, sequence = producer
    return builder.build(0, producer_id, epoch, sequence)


def produce_request(
    topic: str, batch: Buffer | None, *, index: int = 0, acks: int = -1, topic_id: bytes = bytes(16)
) -> ProduceRequest:
    """Build a request with one batch for one partition."""
    data = [ProduceRequestPartition(index=index, records=batch)]
    wanted = ProduceRequestTopic(name=topic, topic_id=topic_id, partition_data=data)
    return ProduceRequest(acks=acks, timeout_ms=30_000, topic_data=[wanted])


def fetch_request(
    topic: str,
    offset: int,
    *,
    index: int = 0,
    topic_id: bytes = bytes(16),
    max_wait_ms: int = 5000,
    min_bytes: int = 1,
    max_bytes: int = 1 << 20,
    partition_max_bytes: int = 1 << 20,
    leader_epoch: int = -1,
    isolation_level: int = 0,
) -> FetchRequest:
    """Build a request for one partition from one offset."""
    partition = FetchRequestPartition(
        partition=index,
        fetch_offset=offset,
        partition_max_bytes=partition_max_bytes,
        current_leader_epoch=leader_epoch,
    )
    return FetchRequest(
        max_wait_ms=max_wait_ms,
        min_bytes=min_bytes,
        max_bytes=max_bytes,
        isolation_level=isolation_level,
        topics=[FetchRequestTopic(topic=topic, topic_id=topic_id, partitions=[partition])],
    )


def records_of(partition: FetchResponsePartition) -> list[Record]:
    """Return the records in one partition's response."""
    batches = iterate_batches(partition.records or b"")
    return [record for batch in batches for record in iterate(batch)]


def listing(directory: Path) -> dict[str, bytes]:
    """Return every file below a directory with its content."""
    return {
        str(path.relative_to(directory)): path.read_bytes() if path.is_file() else b""
        for path in sorted(directory.rglob("*"))
    }


def busy_port() -> tuple[socket.socket, int]:
    """Return a listening socket and its port."""
    listener = socket.create_server(("127.0.0.1", 0))
    return listener, listener.getsockname()[1]


class SteppedLoop(PatientLoop):
    """An event loop whose time the test can advance; due callbacks then run at once.

    A pause of the process does not count, so a test may stop just short of a deadline.
    """

    def __init__(self) -> None:
        super().__init__()
        self._ahead_s = time.monotonic()  # The broker takes a time of 0 for "long ago".

    def time(self) -> float:
        return super().time() + self._ahead_s

    def advance(self, seconds: float) -> None:
        """Advance the time."""
        self._ahead_s += seconds


def run_stepped(test: Callable[[SteppedLoop], Coroutine[Any, Any, None]]) -> None:
    """Run a test in its own loop, whose time it advances."""
    with asyncio.Runner(loop_factory=SteppedLoop) as runner:
        loop = runner.get_loop()
        assert isinstance(loop, SteppedLoop)
        runner.run(test(loop))
