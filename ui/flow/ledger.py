"""Counts what has happened to the records of a run, by their ids. PURE.

    sent    the cluster has acknowledged the record
    done    a member has finished it at least once
    twice   a member has finished it again
    lost    it was acknowledged and is below the committed offset, but no member has finished it

The ledger forgets a record when it is done and committed, so its size follows the backlog.
"""

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(slots=True)
class _Record:
    partition: int
    offset: int | None = None
    """None until the record is acknowledged."""
    times_done: int = 0


@dataclass(slots=True)
class Offsets:
    """The progress of a group in one partition."""

    end: int = 0
    """The offset after the last acknowledged record."""
    position: int = 0
    """The offset of the next record to do."""
    committed: int = 0


class Ledger:
    """The counts of one group, and its offsets in each partition."""

    def __init__(self, partitions: int) -> None:
        self.sent = self.done = self.twice = self.lost = 0
        self.partitions = [Offsets() for _ in range(partitions)]
        self._records: dict[int, _Record] = {}

    @property
    def waiting(self) -> int:
        """The number of records in the log that the group still has to do."""
        return sum(each.end - each.position for each in self.partitions)

    def note_sending(self, record_id: int, partition: int) -> None:
        """Note a record before it is sent: a member can get it before the producer's response."""
        self._records[record_id] = _Record(partition)

    def note_acknowledged(self, record_id: int, offset: int) -> None:
        """Note the response of the leader."""
        record = self._records[record_id]
        record.offset = offset
        offsets = self.partitions[record.partition]
        offsets.end = max(offsets.end, offset + 1)
        self.sent += 1

    def note_done(self, record_id: int | None, partition: int, offset: int) -> None:
        """Note that a member has finished a record; those of other producers have no id."""
        self._move(self.partitions[partition], offset + 1)
        if record_id is None:
            return
        record = self._records.get(record_id)
        if record is None:  # It was done and committed, and then the offsets were reset.
            self.twice += 1
            return
        record.times_done += 1
        self.done += record.times_done == 1
        self.twice += record.times_done == 2

    def note_committed(self, offsets: Sequence[int], unassigned: Sequence[int] = ()) -> None:
        """Note the committed offset of each partition, and the partitions that have no member."""
        for index, (each, offset) in enumerate(zip(self.partitions, offsets, strict=True)):
            each.committed = offset
            # The next member starts at the committed offset, whatever the last one had done.
            self._move(each, offset if index in unassigned else max(each.position, offset))
        committed = {
            record_id: each
            for record_id, each in self._records.items()
            if each.offset is not None and each.offset < offsets[each.partition]
        }
        self.lost = sum(not each.times_done for each in committed.values())
        for record_id, each in committed.items():
            if each.times_done:
                del self._records[record_id]

    def _move(self, offsets: Offsets, position: int) -> None:
        offsets.position, offsets.end = position, max(offsets.end, position)
