"""Where a read up to the end stops in one partition. PURE.

The end is at first the high watermark at the start of the read. The fetched batches can move it:

    a gap in the offsets    The cleaner has removed records, perhaps for newer ones beyond the end.
                            It only knows records below the last stable offset, so the end moves to
                            the last stable offset of the response with the gap.
    a transaction           If one has records before the end, the read goes on to its marker. One
                            that begins on the way there may be cut, or the read might never end.

Markers and aborted records keep their offsets, so they are no gaps. A reader that is slower than
the writers could find new gaps in each *pass* over the added records. So once the end has moved,
the fetcher runs ahead as far as its whole buffer allows. If that is too small, the read gives up
after MAX_PASSES.

Retention and DeleteRecords may move the start of a log. That only harms a read that already has
earlier records of the partition: it leaves a *hole* in the result.
"""

import sys
from typing import Final, NamedTuple

from ...protocol.batch import BatchHeader

MAX_PASSES: Final = 10


class LogOffsets(NamedTuple):
    """The offsets of a partition in a fetch response; old brokers have -1 as the stable one."""

    last_stable: int
    high_watermark: int


class _Transaction(NamedTuple):
    first_offset: int
    limit: int
    """The marker is before this offset, unless the cleaner has removed it."""


class PartitionEnd:
    """The end of one read in one partition; pass it each fetched batch in order."""

    def __init__(self, offset: int, *, is_fixed: bool = False, is_committed: bool = True) -> None:
        """`is_committed` is whether the consumer gets only records of committed transactions."""
        self.offset = offset
        """The read needs no batches from here on, as far as the batches so far show."""
        self.hole: range | None = None
        """The offsets that were deleted after the read had got earlier records."""
        self.is_chased = False
        """Whether a gap has moved the end, so that the rest should be fetched soon."""
        self.is_outrun = False
        """Whether the end would have had to move after the last pass."""
        self._is_fixed = is_fixed
        self._is_committed = is_committed
        self._first_record = sys.maxsize
        """The lowest offset from which the read has records."""
        self._wanted = offset
        """The end without regard to transactions."""
        self._pass_count, self._pass_end = 1, offset
        self._transactions: dict[int, _Transaction] = {}
        """By producer id, those whose marker has not come yet."""
        self._after_marker = 0

    def note(self, position: int, header: BatchHeader, is_hidden: bool, log: LogOffsets) -> None:
        """Move the end for the next batch from `position` on; markers are hidden too."""
        if position >= self.offset:
            return
        lacks_records = header.record_count <= header.last_offset_delta and not is_hidden
        if (header.base_offset > position or lacks_records) and not self._is_fixed:
            self._note_gap(position, log.high_watermark if log.last_stable < 0 else log.last_stable)
        if header.base_offset >= self.offset:
            return
        if not is_hidden and header.record_count:
            self.note_record(position)
        if header.is_transactional and self._is_committed and not self._is_fixed:
            self._note_transaction(header, is_hidden, log.high_watermark)

    def note_record(self, position: int) -> None:
        """Note that the read has a record at or after this position."""
        self._first_record = min(self._first_record, position)

    def note_deleted(self, offsets: range) -> None:
        """Note that the consumer skips these offsets, because the log now starts after them."""
        if self._first_record < offsets.stop and offsets.start < self.offset:
            self.hole = self.hole or offsets

    def _note_gap(self, position: int, stable_offset: int) -> None:
        if stable_offset <= self._wanted:
            return
        if position >= self._pass_end:
            self._pass_count, self._pass_end = self._pass_count + 1, self._wanted
        if self._pass_count > MAX_PASSES:
            self.is_outrun = True
        else:
            self._wanted, self.is_chased = stable_offset, True
            self._move()

    def _note_transaction(self, header: BatchHeader, is_hidden: bool, high_watermark: int) -> None:
        if header.is_control:
            ended = self._transactions.pop(header.producer_id, None)
            if ended is not None and ended.first_offset < self._wanted:
                self._after_marker = max(self._after_marker, header.next_offset)
                self._move()
        elif not is_hidden and header.producer_id not in self._transactions:
            # Its records are visible, so it has ended.
            begun = _Transaction(header.base_offset, high_watermark)
            self._transactions[header.producer_id] = begun
            self._move()

    def _move(self) -> None:
        begun = self._transactions.values()
        limits = (each.limit for each in begun if each.first_offset < self._wanted)
        self.offset = max(self._wanted, self._after_marker, *limits)
