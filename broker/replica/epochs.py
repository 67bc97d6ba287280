"""The leader epochs of one partition, and the offsets where they start. PURE (KIP-101, KIP-320).

    epoch  start offset          end of epoch 3 = start of the next higher epoch = 250
    0      0                     end of the last epoch = the log's end
    3      120
    4      250

Both columns increase. A client or follower whose last record has a certain epoch and offset asks
where that epoch ends in this log. If it ends earlier, the two logs diverge there. The last epoch
may start at the end of the log, when its leader has not written anything yet.

The table on disk may lack the newest epochs, because each batch in the log also contains its epoch.
The recovery point in the checkpoints is never above the start of the first missing epoch, so a
starting node finds the missing ones in the log.
"""

from bisect import bisect_left, bisect_right
from dataclasses import field

from ...protocol.crc32c import crc32c
from ...protocol.lazy_dataclass import dataclass
from ...protocol.primitives import NO_EPOCH


@dataclass(slots=True)
class LeaderEpochs:
    """The leader epochs of one partition; `entries` are (epoch, start offset)."""

    entries: list[tuple[int, int]] = field(default_factory=list)
    saved_epoch: int = NO_EPOCH
    """The newest leader epoch in the table on disk."""

    @property
    def latest(self) -> int:
        """The newest leader epoch, or -1 if there is none."""
        return self.entries[-1][0] if self.entries else NO_EPOCH

    @property
    def unsaved_offset(self) -> int | None:
        """The start of the first epoch that the table on disk lacks; None if it has all."""
        if self.latest <= self.saved_epoch:
            return None
        first = bisect_right(self.entries, self.saved_epoch, key=lambda entry: entry[0])
        return self.entries[first][1]

    def copy(self) -> LeaderEpochs:
        """Return a copy of the table that can be changed independently."""
        return LeaderEpochs(list(self.entries), self.saved_epoch)

    def assign(self, epoch: int, start_offset: int) -> None:
        """Add `epoch`, which starts at `start_offset`, unless this or a newer epoch is known.

        Entries with a later start are removed, so that both columns increase.
        """
        if epoch > self.latest:
            self.truncate_to_end(start_offset)
            self.entries.append((epoch, start_offset))

    def truncate_to_end(self, end_offset: int) -> None:
        """Remove the leader epochs that start at or after `end_offset`."""
        keep = bisect_left(self.entries, end_offset, key=lambda entry: entry[1])
        del self.entries[keep:]

    def truncate_to_start(self, start_offset: int) -> None:
        """Remove epochs that end before `start_offset`; the first one left now starts there."""
        index = bisect_right(self.entries, start_offset, key=lambda entry: entry[1])
        if index:
            self.entries[:index] = [(self.entries[index - 1][0], start_offset)]

    def end_offset_for(self, epoch: int, log_end_offset: int) -> tuple[int, int]:
        """Return the largest epoch up to `epoch` and its end offset, or (-1, -1) if unknown.

        For an epoch older than the table, return `epoch` and the table's first start offset.
        """
        if epoch == NO_EPOCH or not self.entries or epoch > self.latest:
            return NO_EPOCH, -1
        if epoch == self.latest:
            return epoch, log_end_offset
        higher = bisect_right(self.entries, epoch, key=lambda entry: entry[0])
        end_offset = self.entries[higher][1]
        floor = self.entries[higher - 1][0] if higher else epoch
        return floor, end_offset

    def checksum(self, start_offset: int, end_offset: int) -> int:
        """Return a CRC-32C of the epochs of the records in [start_offset, end_offset)."""
        if start_offset >= end_offset:
            return 0
        later = [each for each in self.entries if start_offset < each[1] < end_offset]
        return crc32c(f"{self.epoch_at(start_offset)} {later}".encode())

    def epoch_at(self, offset: int) -> int:
        """Return the leader epoch of the record at `offset`, or -1 if it is unknown."""
        index = bisect_right(self.entries, offset, key=lambda entry: entry[1])
        return self.entries[index - 1][0] if index else NO_EPOCH
