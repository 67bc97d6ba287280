"""Keeps the state up to date with the topic `_schemas`, and writes changes to it.

    read    fetch up to the end of the log ──> the state
    write   read ──> decide ──> append ──> read ──> is our batch there? ── no ──> decide again

Every request reads first, so it sees what any registry has confirmed before. Between requests, the
store sends nothing. After a change of the leader or of the topic's id it reads the log from its
start, because a test may have reset the cluster or restored a snapshot.
"""

import asyncio
import logging
import secrets
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Final

from ..client.network.network import Network
from ..protocol.batch import MAX_SEQUENCE, BatchHeader, crc_matches, iterate_batches, read_header
from ..protocol.errors import ErrorCode, KafkaError
from ..protocol.primitives import ProtocolError
from ..protocol.records import Record, iterate
from ..protocol.restored_epochs import is_restored_between
from .errors import Code, RegistryError
from .records import Change, WriteEnded, encode
from .rules import Decision
from .schema import Version
from .state import State
from .topic import PRODUCER_ID, TOPIC, Location, Topic

TIMEOUT_S: Final = 25.0
"""Enough for the election of a leader, and less than the clients' usual timeout of 30 s."""
RETRY_S: Final = 0.05
SKIPPED_IDS: Final = range(100_000, 10_000_000)
"""How many ids a restore may have lost. A random number keeps two restores of one backup apart."""
_OUTDATED: Final = (
    ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
    ErrorCode.DUPLICATE_SEQUENCE_NUMBER,
    ErrorCode.OFFSET_OUT_OF_RANGE,
)
"""Errors that end when the store has read again."""

log = logging.getLogger("minikafka.registry")


@dataclass(slots=True)
class _Reading:
    """What has been read of the log of one leader."""

    location: Location | None = None
    state: State = field(default_factory=State)
    next_offset: int = 0
    end_of_records: int = 0
    """The offset after the last record that exists or was reported as missing."""
    next_sequence: int = 0
    ids_epoch: int = 0
    """The state counts all ids that were given out up to this leader epoch."""
    is_compacted: bool = False
    has_foreign_end: bool = False


class Store:
    """The state of a registry in a cluster. The methods raise RegistryError."""

    def __init__(self, network: Network) -> None:
        """Nothing is opened before the first call."""
        self.state = State()
        """The result of the last `read` that has succeeded."""
        self.read_at_s = 0.0
        """The event loop's time at the end of that read."""
        self._network = network
        self._is_started = False
        self._topic = Topic(network)
        self._reading = _Reading()
        self._is_located = False
        self._read_lock, self._write_lock = asyncio.Lock(), asyncio.Lock()
        self._reads_begun = self._last_read = 0
        self._unconfirmed: set[str] = set()
        """The tokens of the batches that writes in progress have offered, until they are read."""

    @property
    def has_foreign_end(self) -> bool:
        """Whether another kind of registry has written the last valid record that was read."""
        return self._reading.has_foreign_end

    async def close(self) -> None:
        """Close the connections."""
        await self._network.close()

    async def read(self, timeout_s: float = TIMEOUT_S) -> State:
        """Return the state with all changes that were confirmed before the call."""
        await self._retry(self._read, timeout_s)
        return self.state

    async def write[T](self, decide: Callable[[State], Decision[T]]) -> T:
        """Make a change, and return its result once its records have been read back.

        `decide` is called again if another registry was faster. After STORE_ERROR, the change may
        or may not have been made.
        """
        offers: dict[str, T] = {}

        async def attempt() -> T:
            async with self._write_lock:
                while True:
                    await self._read()
                    for token in offers.keys() - self._unconfirmed:
                        return offers[token]
                    reading = self._reading
                    _skip_lost_ids(reading)
                    changes, result = decide(reading.state)
                    if not changes:
                        return result
                    token = secrets.token_hex(8)
                    offers[token] = result
                    self._unconfirmed.add(token)
                    await self._offer(reading, changes, token)

        try:
            return await self._retry(attempt, TIMEOUT_S)
        finally:
            self._unconfirmed -= offers.keys()

    async def _offer(self, reading: _Reading, changes: Sequence[Change], token: str) -> None:
        """Try to append changes after what has been read; create the topic if it is missing."""
        if reading.location is None:
            await self._topic.create()
            return
        ids = [each.id for each in changes if isinstance(each, Version)]
        end = WriteEnded(max([reading.state.max_id, *ids]), token)
        sequence = reading.next_sequence  # Before any wait: other requests read on.
        if not reading.is_compacted:
            await self._topic.ensure_compacted(is_empty=reading.next_offset == 0)
            reading.is_compacted = True
        await self._topic.append(reading.location, sequence, list(map(encode, (*changes, end))))

    async def _retry[T](self, attempt: Callable[[], Awaitable[T]], timeout_s: float) -> T:
        reason, pause_s = "no response in time", 0.0
        try:
            async with asyncio.timeout(timeout_s):
                while True:
                    try:
                        return await attempt()
                    except KafkaError as error:
                        self._is_located, reason = False, str(error)
                        _raise_if_final(error)
                    await asyncio.sleep(pause_s)
                    pause_s = RETRY_S
        except TimeoutError:
            raise RegistryError(
                Code.STORE_ERROR, f"The cluster is not available: {reason}"
            ) from None

    async def _read(self) -> None:
        """Read to the end of the log; calls that wait at the same time share one read."""
        begun = self._reads_begun
        async with self._read_lock:
            if self._last_read <= begun:
                self._reads_begun += 1
                await self._read_to_end()
                self._last_read, self.state = self._reads_begun, self._reading.state
                self.read_at_s = asyncio.get_running_loop().time()

    async def _read_to_end(self) -> None:
        if not self._is_started:
            await self._network.start()
            self._is_started = True
        was_located, self._is_located = self._is_located, False
        end_offset = 0 if was_located else await self._locate()
        reading = self._reading
        while (at := reading.location) is not None:
            batches, high_watermark = await self._topic.fetch(at, reading.next_offset)
            for batch in iterate_batches(batches):
                self._replay(reading, batch)
            if high_watermark < end_offset:
                raise KafkaError.of(ErrorCode.OFFSET_NOT_AVAILABLE)
            if not batches or reading.next_offset >= high_watermark:
                _skip_missing_end(reading, high_watermark)
                self._is_located = True
                return

    async def _locate(self) -> int:
        """Find the leader, start over if its log may be another one, and return the log's end."""
        location = await self._topic.locate()
        start, end = await self._topic.offsets() if location else (0, 0)
        if location != self._reading.location or not start <= self._reading.next_offset <= end:
            self._reading = _Reading(location, next_offset=start, end_of_records=start)
        return end

    def _replay(self, reading: _Reading, batch: memoryview) -> None:
        header = read_header(batch)
        try:
            records = _records(batch, header)
        except ProtocolError as error:
            _skip(reading, header.base_offset, header.next_offset, str(error))
            records = []
        for record in records:
            try:
                change = reading.state.replay(record.key, record.value)
            except ValueError as error:
                log.warning(
                    "skipped the record at offset %d of %s: %s", record.offset, TOPIC, error
                )
                continue
            reading.has_foreign_end = not isinstance(change, WriteEnded)
            if isinstance(change, WriteEnded):
                self._unconfirmed.discard(change.token)
        reading.next_offset = header.next_offset
        if header.record_count:
            reading.end_of_records = header.next_offset
        if header.producer_id == PRODUCER_ID:
            reading.next_sequence = (header.last_sequence + 1) & MAX_SEQUENCE
            reading.ids_epoch = header.partition_leader_epoch


def _records(batch: memoryview, header: BatchHeader) -> list[Record]:
    if not crc_matches(batch, header):
        raise ProtocolError("the checksum is wrong")
    return [] if header.is_control else list(iterate(batch, header))


def _skip_lost_ids(reading: _Reading) -> None:
    """Skip ids if the cluster was restored since the last write; the next write stores that."""
    at = reading.location
    if at is not None and is_restored_between(reading.ids_epoch, at.leader_epoch):
        reading.state.skip(secrets.choice(SKIPPED_IDS))
        reading.ids_epoch = at.leader_epoch


def _skip_missing_end(reading: _Reading, end_offset: int) -> None:
    """Compaction keeps the last record of a write, but the repair of a log may have removed it."""
    if reading.end_of_records < end_offset:
        _skip(reading, reading.end_of_records, end_offset, "they are missing")
        reading.end_of_records = end_offset


def _skip(reading: _Reading, first_offset: int, end_offset: int, reason: str) -> None:
    log.warning("skipped offsets %d to %d of %s: %s", first_offset, end_offset - 1, TOPIC, reason)
    reading.state.skip(end_offset - first_offset)


def _raise_if_final(error: KafkaError) -> None:
    if error.code is ErrorCode.MESSAGE_TOO_LARGE:
        message = f"The schema is too large for max.message.bytes of topic {TOPIC}"
        raise RegistryError(Code.SCHEMA_TOO_LARGE, message) from error
    if not error.retriable and error.code not in _OUTDATED:
        raise RegistryError(Code.STORE_ERROR, f"The cluster refuses: {error}") from error
