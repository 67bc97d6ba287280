"""Writes copies of records: delayed ones, dead letters, and the letters that are resent.

A copy has the timestamp of this machine's clock, and gzip, which all clients read. If a broker
refuses the copy, it is sent again:

    alone               because a broker refuses a whole batch for one record
    without timestamp   if the clock differs too much from the broker's (KIP-937)
    in the best codec   if it is too large: the original may fit only with zstd, or uncompressed
"""

# pyright: reportPrivateUsage=false

import asyncio
import contextlib
import logging
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final, get_args

from ..protocol.compression import CompressionType
from ..protocol.errors import ErrorCode, KafkaError
from ..protocol.records import Record, build_batch
from .administration.side_topics import MAX_INT32, SideTopic
from .network.watch import LATE_MS
from .produce.sender import MAX_SHARED_REQUEST_BYTES
from .producer import NO_TIMESTAMP, CompressionName, Producer
from .record import ProducerRecord, RecordMetadata

COMPRESSION: Final = "gzip"
MAX_RECORD_BYTES: Final = MAX_INT32
"""The protocol's limit. The worker's own producers use it, so that only topics limit records."""
TOO_LARGE: Final = frozenset({ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE})
REFUSED: Final = TOO_LARGE | {ErrorCode.INVALID_RECORD, ErrorCode.INVALID_TIMESTAMP}
"""The errors that one record causes, and that would come again."""


class CopyProducer(Producer):
    """A producer that lets no broker create a topic."""

    _FAILED_ABORT_LEVEL = logging.DEBUG

    def __init__(
        self, compression_type: CompressionName, *, idle_patience_ms: int = LATE_MS, **options: Any
    ) -> None:
        """The options are those of a Producer; for `idle_patience_ms`, see NetworkSettings."""
        super().__init__(
            compression_type=compression_type,
            max_request_bytes=MAX_RECORD_BYTES,
            check_timestamp_unit=False,
            **options,
        )
        self._settings = replace(self._settings, renews_id=True)
        self._network_settings = replace(
            self._network_settings,
            allow_auto_create_topics=False,
            idle_patience_ms=idle_patience_ms,
        )

    @property
    def is_started(self) -> bool:
        """Whether `start` has succeeded."""
        return self._running is not None

    @property
    def has_stopped(self) -> bool:
        """Whether an error has ended this producer for good."""
        return self._running is not None and self._running.sender.error is not None

    @property
    def has_several_brokers(self) -> bool:
        """Whether the cluster of this started producer can replace a broker that fails."""
        return len(self._require_running().network.metadata.brokers) > 1

    def wait_longer(self, timeout_ms: int) -> None:
        """Raise `max_block_ms` and `delivery_timeout_ms` of this started producer."""
        self._max_block_ms = timeout_ms
        self._settings = replace(self._settings, delivery_timeout_ms=timeout_ms)
        self._require_running().accumulator.settings = self._settings

    async def abandon(self) -> None:
        """Close at once; the caller still has the records that are not written."""
        await self._stop()


class Copier:
    """Writes copies, with producers that it starts when it needs them."""

    def __init__(
        self, new_producer: Callable[[CompressionName], CopyProducer], given: Producer | None = None
    ) -> None:
        """With `given`, a producer that its user starts and closes, write only with that one."""
        self._new_producer = new_producer
        self._given = given
        self._producers: dict[CompressionName | None, CopyProducer] = {}
        """Under None the one for all first attempts; the others write one record at a time."""
        self._alone = asyncio.Lock()

    async def producer(self, codec: CompressionName | None = None) -> Producer:
        """Return the started producer for first attempts, or a codec's; raises KafkaError."""
        if self._given is not None:
            return self._given
        old = self._producers.get(codec)
        if old is not None and not old.has_stopped:
            return old if old.is_started else await old.start()
        new = self._producers[codec] = self._new_producer(codec or COMPRESSION)
        if old is not None:
            await old.abandon()
        return await new.start()

    async def write(self, record: ProducerRecord) -> RecordMetadata:
        """Write a record; raises KafkaError, or the error of a serializer of the given producer."""
        codec: CompressionName = COMPRESSION
        if self._given is None and await _exceeds_requests(record):
            codec = await asyncio.to_thread(_best_codec, record)
        else:
            try:
                return await (await self.producer()).send_and_wait(*record)
            except KafkaError as error:
                if error.code not in REFUSED:
                    raise
        async with self._alone:
            return await self._write_alone(record, codec)

    async def close(self) -> None:
        """Close the own producers at once; `write` starts new ones, also in another event loop."""
        producers, self._producers = self._producers, {}
        self._alone = asyncio.Lock()
        async with contextlib.AsyncExitStack() as steps:
            for producer in producers.values():
                steps.push_async_callback(producer.abandon)

    async def _write_alone(self, record: ProducerRecord, codec: CompressionName) -> RecordMetadata:
        try:
            return await (await self.producer(codec)).send_and_wait(*record)
        except KafkaError as error:
            if (timeless := without_timestamp(record, error)) is not None:
                return await self._write_alone(timeless, codec)
            may_shrink = error.code in TOO_LARGE and self._given is None
            if may_shrink and (best := await asyncio.to_thread(_best_codec, record)) != codec:
                return await self._write_alone(record, best)
            raise


def is_refusal(error: Exception) -> bool:
    """Return whether a record has caused this error, in a broker or in a serializer."""
    return not isinstance(error, KafkaError) or error.code in REFUSED


def without_timestamp(record: ProducerRecord, error: Exception) -> ProducerRecord | None:
    """Return the record to write if the error is about its timestamp; brokers accept none."""
    is_refused = isinstance(error, KafkaError) and error.code is ErrorCode.INVALID_TIMESTAMP
    has_timestamp = record.timestamp_ms != NO_TIMESTAMP
    return record._replace(timestamp_ms=NO_TIMESTAMP) if is_refused and has_timestamp else None


def has_serializers(producer: Producer) -> bool:
    """Return whether a producer needs deserialized records, and cannot copy their bytes."""
    return producer._has_serializers


async def ensure_for(producer: Producer, topic: SideTopic, timeout_ms: int | None = None) -> None:
    """Create a side topic or lift its inherited limits, now and whenever it has been deleted."""
    running = producer._require_running()
    timeout_ms = timeout_ms or running.network.settings.request_timeout_ms
    await running.side_topics.ensure(topic, timeout_ms)


async def _exceeds_requests(record: ProducerRecord) -> bool:
    """Return whether a broker might close the connection, which would look like an outage."""
    parts = record.key, record.value
    if sum(len(each) for each in parts if isinstance(each, bytes)) <= MAX_SHARED_REQUEST_BYTES:
        return False
    return await asyncio.to_thread(_size_bytes, record, COMPRESSION) > MAX_SHARED_REQUEST_BYTES


def _best_codec(record: ProducerRecord) -> CompressionName:
    return min(get_args(CompressionName), key=lambda codec: _size_bytes(record, codec))


def _size_bytes(record: ProducerRecord, codec: CompressionName) -> int:
    headers: Any = record.headers or ()
    alone = Record(0, 0, record.key, record.value, headers)
    return len(build_batch([alone], CompressionType[codec]))
