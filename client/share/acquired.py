"""Finds the acquired records of a partition in a ShareFetch response. PURE.

A broker returns whole batches, and lists the ranges of offsets that it has locked for this member:

    batches     [0 1 2 3]  [4 . . 7]  [8: commit marker]  [9 10: corrupt]
    acquired         2 ------------------------------------------ 10
    result           2 3    4 gap  7   gap                 released

The member has to acknowledge each acquired offset, or it blocks the partition until its lock
expires. A gap is never delivered again. So an offset counts as one only if intact batches show that
it has no record. The other offsets without a record are released.
"""

import math
from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import islice

from ...protocol.api.share_acknowledge import GAP, RELEASE
from ...protocol.api.share_fetch import ShareFetchResponsePartition
from ...protocol.batch import BatchHeader, crc_matches, iterate_batches, read_header
from ...protocol.compression import TooLarge
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.primitives import ProtocolError
from ...protocol.records import iterate_columns
from ..record import CREATE_TIME, LOG_APPEND_TIME, ShareRecord


class UnreadableRecord(ShareRecord):
    """Stands for an acquired offset whose batch cannot be decoded. Only a Worker gets it."""

    error: KafkaError


@dataclass(slots=True)
class Acquired:
    """The result for the acquired offsets of one partition."""

    records: list[ShareRecord] = field(default_factory=list[ShareRecord])
    others: list[tuple[int, int, int]] = field(default_factory=list[tuple[int, int, int]])
    """The offsets without a record: first, last, and GAP or RELEASE."""
    errors: list[KafkaError] = field(default_factory=list[KafkaError])
    size_bytes: int = 0
    """The size of the records' values."""


def acquired_of(
    topic: str,
    topic_id: bytes,
    partition: ShareFetchResponsePartition,
    max_bytes: int,
    *,
    check_crcs: bool,
    keeps_unreadable: bool = False,
    room_bytes: float = math.inf,
) -> Acquired:
    """Decode the acquired records; `max_bytes` limits the size of a decompressed batch.

    With `keeps_unreadable`, each offset that an error would release becomes an UnreadableRecord.
    Once the values have more than `room_bytes`, records in their first delivery are released.
    """
    reader = _Reader(topic, topic_id, partition, max_bytes, check_crcs, room_bytes)
    try:
        for view in iterate_batches(partition.records):
            reader.read(view)
    except ProtocolError as error:
        reader.fail(error)
    reader.skip_to(2**63, RELEASE)
    if keeps_unreadable and reader.acquired.errors:
        reader.keep_released()
    reader.acquired.others += reader.surplus
    return reader.acquired


class _Reader:
    """Moves through the offsets of one partition, and accounts for each acquired one."""

    def __init__(
        self,
        topic: str,
        topic_id: bytes,
        partition: ShareFetchResponsePartition,
        max_bytes: int,
        check_crcs: bool,
        room_bytes: float,
    ) -> None:
        self.acquired = Acquired()
        self.surplus: list[tuple[int, int, int]] = []
        self._room_bytes = room_bytes
        self._name = topic, partition.partition_index
        self._topic_id = topic_id
        self._ranges = sorted(partition.acquired_records, key=lambda each: each.first_offset)
        self._max_bytes = max_bytes
        self._check_crcs = check_crcs
        self._position = 0

    def read(self, view: memoryview) -> None:
        header = read_header(view)
        # After an unreadable batch, it is unknown where its offsets end.
        self.skip_to(header.base_offset, RELEASE if self.acquired.errors else GAP)
        try:
            if self._check_crcs and not crc_matches(view, header):
                raise ProtocolError("the checksum of its batch is wrong")
            if not header.is_control and any(self._ranges_before(header.next_offset)):
                self._decode(view, header)
            self.skip_to(header.next_offset, GAP)
        except ProtocolError as error:
            self.fail(error)
            self.skip_to(header.next_offset, RELEASE)

    def skip_to(self, end: int, kind: int) -> None:
        """Acknowledge the acquired offsets from the position to before `end`."""
        if end > self._position:
            ranges = self._ranges_before(end)
            self.acquired.others += ((first, last, kind) for first, last, _ in ranges)
            self._position = end

    def fail(self, error: ProtocolError) -> None:
        topic, index = self._name
        message = f"{topic}-{index} offset {self._position} cannot be decoded: {error}"
        code = ErrorCode.CORRUPT_MESSAGE
        if isinstance(error, TooLarge):
            code, message = ErrorCode.MESSAGE_TOO_LARGE, f"{message}; raise max_decompressed_bytes"
        self.acquired.errors.append(KafkaError.of(code, message))

    def keep_released(self) -> None:
        """Replace the errors, and the releases that they have caused, with records."""
        acquired = self.acquired
        for first, last in [each[:2] for each in acquired.others if each[2] == RELEASE]:
            self._position = first
            _, _, delivery_count = next(self._ranges_before(last + 1))
            for offset in range(first, last + 1):
                fields = (*self._name, offset, -1, CREATE_TIME, None, None, (), -1)
                record = UnreadableRecord.of(fields, delivery_count, self._topic_id)
                record.error = acquired.errors[0]
                acquired.records.append(record)
        acquired.others = [each for each in acquired.others if each[2] != RELEASE]
        acquired.errors = []

    def _decode(self, view: memoryview, header: BatchHeader) -> None:
        timestamp_type = LOG_APPEND_TIME if header.is_log_append_time else CREATE_TIME
        acquired, epoch = self.acquired, header.partition_leader_epoch
        for columns in iterate_columns(view, header, self._max_bytes):
            offsets = columns.offsets
            for first, last, delivery_count in list(self._ranges_before(offsets[-1] + 1)):
                start, end = bisect_left(offsets, first), bisect_right(offsets, last)
                for offset, timestamp, key, value, headers in zip(
                    *(each[start:end] for each in columns), strict=True
                ):
                    if offset > self._position:
                        self.skip_to(offset, GAP)
                    self._position = offset + 1
                    if acquired.size_bytes > self._room_bytes and delivery_count == 1:
                        self.surplus.append((offset, offset, RELEASE))
                        continue
                    fields = (
                        *self._name,
                        offset,
                        timestamp,
                        timestamp_type,
                        key,
                        value,
                        headers,
                        epoch,
                    )
                    acquired.records.append(ShareRecord.of(fields, delivery_count, self._topic_id))
                    acquired.size_bytes += len(value or b"")
            if self._position > self._ranges[-1].last_offset:
                return

    def _ranges_before(self, end: int) -> Iterator[tuple[int, int, int]]:
        """Yield first offset, last offset and delivery count, from the position to before `end`."""
        start = bisect_left(self._ranges, self._position, key=lambda each: each.last_offset)
        for each in islice(self._ranges, start, None):
            first, last = max(each.first_offset, self._position), min(each.last_offset, end - 1)
            if first > last:
                return
            yield first, last, each.delivery_count
