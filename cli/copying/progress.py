"""Where the copy of a partition resumes, and which offset each record gets. PURE.

The progress is stored at the destination, as committed offsets of COPY_GROUP. Their metadata has
the cluster id, the topic id and the offset of the source. An interrupted copy resumes there, and a
second copy adds the records written since the first.

A commit also says how far the source is *checked*: below that offset, no deletion has gone
unnoticed. It can be beyond the last copied record, because markers and aborted records have offsets
too. The distance is stored in the commit's otherwise unused leader epoch, where -1 means that
nothing is checked.
"""

from collections.abc import Iterable
from typing import Final, NamedTuple

from ...client.record import OffsetAndMetadata

COPY_GROUP: Final = "minikafka-copy"
MAX_EPOCH: Final = 2**31 - 1


class CopyProgress(NamedTuple):
    """The next offset to copy, and the offset that its record will get."""

    source: int
    destination: int

    def as_commit(self, source_id: str, checked: int) -> OffsetAndMetadata:
        """Return the commit that stores this progress; `source_id` is "CLUSTER_ID/TOPIC_ID"."""
        distance = min(max(checked - self.source, -1), MAX_EPOCH)
        return OffsetAndMetadata(self.destination, f"{source_id} {self.source}", distance)

    def checked_in(self, commit: OffsetAndMetadata) -> int:
        """Return how far the source is checked, given the commit that stores this progress."""
        return self.source + commit.leader_epoch if commit.leader_epoch >= 0 else 0


def progress_in(commit: OffsetAndMetadata, source_id: str) -> CopyProgress | None:
    """Return the progress that a commit stores; None if it belongs to another source topic."""
    saved_id, _, offset = commit.metadata.partition(" ")
    # An old commit has only the cluster id, without that of the topic.
    if saved_id not in (source_id, source_id.partition("/")[0]) or not offset.isdecimal():
        return None
    return CopyProgress(int(offset), commit.offset)


class PartitionCopy:
    """The state of the copy of one partition.

    Call `is_new` for every record from `start` on, in order.
    """

    def __init__(
        self,
        saved: CopyProgress,
        destination_end: int,
        committed: Iterable[int],
        *,
        is_compacted: bool = False,
        checked: int = 0,
    ) -> None:
        """`destination_end` may be larger than `saved`: an interrupted copy wrote more records."""
        self._is_compacted = is_compacted
        self._committed = sorted(set(committed))
        self._next_committed = 0
        self._saved = saved
        self.end = destination_end
        """The end offset at the destination when the copy began."""
        self._count = 0
        self._count_at: dict[int, int] = {}
        self._count_at_saved = 0
        self.progress = saved
        """The position after the last record that `is_new` has seen."""
        self.checked = checked
        """The source offset below which no deletion has gone unnoticed."""

    @property
    def has_unsaved(self) -> bool:
        """Whether an interrupted copy wrote records after it had saved its progress."""
        return self.end > self._saved.destination

    @property
    def start(self) -> int:
        """The first source offset to read; the last copied record is read again, to compare it."""
        return min([self._saved.source - 1, *self._committed[:1]])

    def is_new(self, offset: int) -> bool:
        """Count the record at this source offset, and return whether to write it."""
        self._count_before(offset)
        self._count += 1
        if offset == self.checked:
            self.checked += 1
        if offset < self._saved.source:
            self._count_at_saved = self._count
            return False
        copied = self._count - self._count_at_saved
        self.progress = CopyProgress(offset + 1, self._saved.destination + copied)
        return self.progress.destination > self.end

    def translate(self, offset: int) -> int:
        """Return the destination offset for an offset that a group has committed at the source.

        Call this only after `is_new` has seen the last record. In a compacted topic, the source may
        have deleted records after they were copied. The number of offsets then replaces the number
        of records, so that the group reads some records again rather than miss one.
        """
        if self._is_compacted and offset < self._saved.source:
            return max(self._saved.destination - (self._saved.source - offset), 0)
        return self.upper_bound(offset)

    def upper_bound(self, offset: int) -> int:
        """Return the translation of a committed offset, assuming that nothing was compacted."""
        count = self._count_at.get(offset, self._count)
        return max(self._saved.destination + count - self._count_at_saved, 0)

    def _count_before(self, offset: int) -> None:
        """Store the number of records before each committed offset up to this one."""
        while self._next_committed < len(self._committed):
            committed = self._committed[self._next_committed]
            if committed > offset:
                return
            self._count_at[committed] = self._count
            self._next_committed += 1
