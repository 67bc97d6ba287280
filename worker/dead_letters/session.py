"""The clients of one call that lists or resends dead letters."""

from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Final, NamedTuple, Self

from ...client.admin import AdminClient
from ...client.administration.side_topics import SideTopic, ensure_topic
from ...client.consume.arguments import IsolationLevel
from ...client.consumer import Consumer
from ...client.copies import COMPRESSION, Copier, CopyProducer
from ...client.network.requests import EARLIEST, LATEST, PRESENT_EPOCH, epoch_end_offsets
from ...client.producer import CompressionName, Producer
from ...client.reading import read_range
from ...client.record import ConsumerRecord
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ...transport.connector import Connector

POLL_RECORDS: Final = 20
"""The records per poll. They are few, because a small batch may decompress to large records."""
TOPIC_REFUSES: Final = frozenset(
    {ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}
)


class OffsetAdmin(AdminClient):
    """An admin client that knows both ends of a partition."""

    async def high_watermark(self, name: TopicPartition) -> int:
        """Return the end of the records that consumers can read."""
        return (await self.list_offsets({name: LATEST}))[name].offset

    async def readable_offsets(self, name: TopicPartition) -> range:
        """Return the offsets from the start of the log to the high watermark."""
        start = (await self.list_offsets({name: EARLIEST}))[name].offset
        return range(start, await self.high_watermark(name))

    async def epoch_end(self, name: TopicPartition, epoch: int) -> int:
        """Return the offset at which a leader epoch ends; -1 if the leader does not know it."""
        network = self._require_running()
        return (await epoch_end_offsets(network, {name: epoch}, self._timeout_ms))[name]

    async def log_end_offset(self, name: TopicPartition) -> int:
        """Return the leader's log end offset, or the high watermark if the broker does not tell."""
        end = await self.epoch_end(name, PRESENT_EPOCH)
        return end if end >= 0 else await self.high_watermark(name)

    async def ensure(self, topic: SideTopic) -> None:
        """Create a topic if it does not exist."""
        await ensure_topic(self._require_running(), topic, self._timeout_ms)


class Clients(NamedTuple):
    """Creates clients for one cluster."""

    bootstrap_servers: str | list[str]
    client_id: str
    request_timeout_ms: int
    connector: Connector

    def admin(self) -> OffsetAdmin:
        """Return a new admin client."""
        return OffsetAdmin(**self._asdict())

    def consumer(self, isolation_level: IsolationLevel = "read_uncommitted") -> Consumer:
        """Return a new consumer without partitions."""
        return Consumer(
            **self._asdict(),
            default_api_timeout_ms=self.request_timeout_ms,
            isolation_level=isolation_level,
            auto_offset_reset="earliest",
            fetch_max_wait_ms=0,  # A request that waits at the end would delay the next one.
        )

    def producer(self, codec: CompressionName, *, is_gapless: bool = False) -> CopyProducer:
        """Return a new producer; if it is gapless, it writes no record after a failed one."""
        return CopyProducer(
            codec,
            **self._asdict(),
            max_block_ms=self.request_timeout_ms,
            delivery_timeout_ms=2 * self.request_timeout_ms,
            linger_ms=1,
            enable_gapless_guarantee=is_gapless,
        )


class Session:
    """The open clients of one call."""

    def __init__(self, clients: Clients) -> None:
        """Create the clients, which do not connect yet."""
        self.clients = clients
        self.admin = clients.admin()
        self.log_reader = clients.consumer()
        self.original_reader = clients.consumer()
        """It starts at its first use, because a worker's letters contain their records."""
        self.copier = Copier(clients.producer)
        self._gapless: CopyProducer | None = None
        self._partition_counts: dict[str, int] = {}

    @asynccontextmanager
    async def opened(self) -> AsyncGenerator[Self]:
        """Start the clients, and close them at the end."""
        async with self.admin, self.log_reader, AsyncExitStack() as stack:
            stack.push_async_callback(self.original_reader.close)
            # A record that is written after its claim has ended would be a duplicate.
            stack.push_async_callback(self.copier.close)
            stack.push_async_callback(self.drop_gapless)
            yield self

    async def gapless(self) -> Producer:
        """Return a started producer that writes no record after a failed one."""
        self._gapless = self._gapless or self.clients.producer(COMPRESSION, is_gapless=True)
        return await self._gapless.start()

    async def drop_gapless(self) -> None:
        """Abandon that producer with its unsent records; the next call creates another one."""
        producer, self._gapless = self._gapless, None
        if producer is not None:
            await producer.abandon()

    async def partition_count(self, topic: str) -> int:
        """Return the number of partitions of a topic; 0 if it does not exist."""
        if topic not in self._partition_counts:
            try:
                (found,) = await self.admin.describe_topics([topic])
            except KafkaError as error:
                if error.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                    raise
                return 0
            self._partition_counts[topic] = len(found.partitions)
        return self._partition_counts[topic]

    async def read(
        self, consumer: Consumer, name: TopicPartition, offsets: range
    ) -> AsyncGenerator[ConsumerRecord]:
        """Yield the records at these offsets; raises KafkaTimeout if the leader sends none."""
        timeout_ms = self.clients.request_timeout_ms
        async for records in read_range(consumer, name, offsets, timeout_ms, POLL_RECORDS):
            for record in records:
                yield record
