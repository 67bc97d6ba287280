"""What every client can be asked to do, so that a test reads once and runs with each of them.

Records are minikafka's own (offset, timestamp, key, value, headers): the offset of one that is sent
is not looked at, its timestamp is -1 where the client is to set it. Settings have the names of the
Java client (`compression.type`), which each of the others spells in its own way.

A call of a `Client` uses a new producer or consumer, and assigns the partition to it. A `Library`
also creates producers and consumers that last. Their methods are coroutines; a library that blocks
does so inside. They keep the library's defaults, and raise its own exceptions.
"""

from collections.abc import AsyncGenerator, Callable, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import Any, ClassVar, NamedTuple, Self

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import Record, RecordHeader

from ..waiting import DEADLINE_S

NOW = -1

type Setting = str | int | bool
type Offsets = Mapping[int, int]
"""The next offset of each partition of a consumer's topic."""
type OnChange = Callable[[str, list[int]], None]
"""Gets "assigned", "revoked" or "lost", and the partitions."""


class Refused(Exception):
    """The broker said no, and the client said so."""

    def __init__(self, error_code: int, message: object) -> None:
        super().__init__(f"{ErrorCode(error_code).name}: {message}")
        self.error_code = ErrorCode(error_code)


class Cluster(NamedTuple):
    """What a client knows of the cluster; no id where it does not tell."""

    cluster_id: str | None
    controller_id: int
    addresses: dict[int, str]


class PartitionView(NamedTuple):
    """What a client knows of a partition."""

    leader: int
    replicas: list[int]
    in_sync_replicas: list[int]


class Client:
    """Base class of all clients. A call fails if it does not finish within DEADLINE_S."""

    name: ClassVar[str]
    codecs: ClassVar[Sequence[str]] = ("none", "gzip", "snappy", "lz4", "zstd")
    lacks: ClassVar[Sequence[str]] = ()
    """Which of "timestamps" and "null headers" its producer cannot send."""

    def __init__(self, bootstrap: str) -> None:
        self.bootstrap = bootstrap

    def close(self) -> None:
        """Close the connections that it keeps between calls."""

    def send(
        self,
        topic: str,
        records: Sequence[Record],
        partition: int = 0,
        settings: Mapping[str, Setting] | None = None,
    ) -> None:
        """Produce with one producer, wait for every acknowledgement; raises Refused."""

    def read(self, topic: str, count: int, partition: int = 0, start: int = 0) -> list[Record]:
        """Return `count` records from offset `start` on."""

    def read_since(self, topic: str, count: int, timestamp_ms: int) -> list[Record]:
        """Return `count` records of partition 0 from the first that is as new as this."""

    def watermarks(self, topic: str, partition: int = 0) -> tuple[int, int]:
        """Return the first offset of a partition and the one after its last."""

    def partitions(self, topic: str) -> dict[int, PartitionView]:
        """Return the partitions by number."""

    def topics(self) -> set[str]:
        """Return the names of all topics."""

    def cluster(self) -> Cluster:
        """Return the brokers and the controller."""


class AdminClient(Client):
    """A client that can change the cluster."""

    def create_topic(
        self, topic: str, partitions: int = 1, configs: Mapping[str, str] | None = None
    ) -> None:
        """Create a topic, usable from then on; raises Refused."""

    def delete_topic(self, topic: str) -> None:
        """Delete a topic; raises Refused."""

    def delete_records(self, topic: str, offset: int) -> int:
        """Delete the records of partition 0 below an offset; return the log start offset."""


class Row(NamedTuple):
    """A record that a consumer has read."""

    partition: int
    offset: int
    value: bytes


class Lasting:
    """A producer or consumer; `async with` starts and closes it."""

    async def start(self) -> None:
        """Connect; a producer with a transactional id fences the earlier ones."""

    async def close(self) -> None:
        """Leave the group, or wait for the records that were sent outside of a transaction."""

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *error: object) -> None:
        await self.close()


class Consumer(Lasting):
    """A member of a group, with one topic."""

    async def poll(self, timeout_ms: int, max_records: int) -> list[Row]:
        """Return the records that arrive in time."""

    async def get_one(self) -> Row:
        """Return the next record; raises TimeoutError."""

    async def commit(self, offsets: Offsets | None = None) -> None:
        """Commit offsets, by default the positions, and wait for the response."""

    def group_metadata(self) -> Any:
        """Return the identity of this member, for `Producer.send_offsets`."""


class Producer(Lasting):
    """A producer, with or without transactions."""

    async def send(
        self, topic: str, value: bytes, partition: int, on_end: Callable[[object], None]
    ) -> None:
        """Queue a record; `on_end` gets its error, or None if it is acknowledged."""

    async def send_many(self, topic: str, values: Sequence[bytes], *, partition: int) -> None:
        """Queue records of a transaction, whose commit reports their errors."""
        for value in values:
            await self.send(topic, value, partition, lambda _: None)

    async def send_and_wait(self, topic: str, *values: bytes, partition: int | None = None) -> None:
        """Send records, and wait until they are acknowledged."""

    async def pause(self) -> None:
        """Wait a moment, in which responses can arrive."""

    async def begin(self) -> None:
        """Begin a transaction."""

    async def send_offsets(self, topic: str, offsets: Offsets, group_metadata: Any) -> None:
        """Commit offsets of a group in the transaction."""

    async def commit(self) -> None:
        """Commit the transaction."""

    async def abort(self) -> None:
        """Abort the transaction."""

    @asynccontextmanager
    async def transaction(self) -> AsyncGenerator[None]:
        """Begin and commit; after an error, some libraries leave the transaction open."""
        await self.begin()
        yield
        await self.commit()


class Delivery(NamedTuple):
    """A record that a member of a share group has acquired."""

    partition: int
    offset: int
    delivery_count: int
    value: bytes
    original: Any
    """The library's own record."""


class ShareConsumer:
    """A started member of a share group, with one topic. Its methods block."""

    errors: Sequence[object] = ()
    """The errors that the last poll returned in place of records."""

    def poll(self, timeout_ms: int) -> list[Delivery]:
        """Return the records that arrive in time."""

    def acknowledge(self, delivery: Delivery, kind: str) -> None:
        """Accept, release, reject or renew a record with the next commit."""

    def commit(self) -> dict[int, int]:
        """Send the acknowledgements; return the error code of each partition that has one."""

    def close(self) -> None:
        """Release the records, and leave the group."""


class Library(AdminClient):
    """A client in this process. Options have aiokafka's names, and strategies librdkafka's."""

    error: ClassVar[type[Exception]]
    """The base class of its exceptions."""

    def new_producer(self, timeout_s: float = DEADLINE_S, **options: Any) -> Producer:
        """Return a producer; `timeout_s` limits its calls if the library asks for a limit."""

    def new_consumer(
        self, topic: str, on_change: OnChange | None = None, **options: Any
    ) -> Consumer:
        """Return a consumer, which joins its group when it is started."""

    def new_share_consumer(
        self, topic: str, config: Mapping[str, Any], max_records: int | None = None
    ) -> ShareConsumer:
        """Start a member of a share group, with Java's configs; confluent, Java or ours."""


class Listener:
    """The methods that the rebalance listeners of all libraries in pure Python have."""

    def __init__(self, on_change: OnChange) -> None:
        self._on_change = on_change

    def on_partitions_assigned(self, assigned: Iterable[Any]) -> None:
        self._on_change("assigned", sorted(each.partition for each in assigned))

    def on_partitions_revoked(self, revoked: Iterable[Any]) -> None:
        self._on_change("revoked", sorted(each.partition for each in revoked))

    def on_partitions_lost(self, lost: Iterable[Any]) -> None:
        self._on_change("lost", sorted(each.partition for each in lost))


def row_of(message: Any) -> Row:
    """Convert a record of aiokafka, kafka-python or minikafka."""
    return Row(message.partition, message.offset, message.value)


def next_offsets(rows: Iterable[Row]) -> dict[int, int]:
    """Return the offsets to commit after these records."""
    return {each.partition: each.offset + 1 for each in rows}


def record(
    value: bytes | None,
    key: bytes | None = None,
    headers: Sequence[RecordHeader] = (),
    timestamp: int = NOW,
) -> Record:
    """A record to be sent."""
    return Record(0, timestamp, key, value, tuple(headers))


def record_of(message: Any) -> Record:
    """Convert a record of aiokafka, kafka-python or minikafka."""
    headers = tuple(message.headers)
    return Record(message.offset, message.timestamp, message.key, message.value, headers)


def contents(
    records: Sequence[Record],
) -> list[tuple[bytes | None, bytes | None, tuple[RecordHeader, ...]]]:
    """What must be the same on both sides: all but the offset and a time that was not given."""
    return [(each.key, each.value, each.headers) for each in records]


def compressed(codec: str) -> dict[str, Setting]:
    """The setting for a codec; "none" is left out, since not every client knows the word."""
    return {} if codec == "none" else {"compression.type": codec}


def pythonic(settings: Mapping[str, Setting] | None) -> dict[str, Setting]:
    """The settings as the clients in pure Python spell them: `compression_type`."""
    return {name.replace(".", "_"): value for name, value in (settings or {}).items()}
