"""The epochs, offsets and voters of a Raft log, without its other records. PURE.

                       high watermark            end
    |--------------|---------|---|---------------|
     epoch 1        epoch 2       epoch 5
    0              55        66  70              90       offsets

Everything here is on disk: the state machine updates it after each write, and the driver fills it
at the start from the metadata log.

Invariants: offsets and epochs only rise; high watermark <= end; records below the high watermark
are never truncated (RaftError).
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Mapping
from operator import itemgetter
from typing import Any

from .messages import Batch, Commit, EpochAndOffset, ReplicaKey
from .voters import voter_changes

EMPTY = EpochAndOffset(0, 0)


class RaftError(Exception):
    """Continuing would undo committed records: the node must stop."""


def _data_of(batch: Batch) -> Iterable[Any]:
    return batch.data or ()


class RaftLog:
    """The epochs, offsets and voters of a node's Raft log.

    `records_of` returns the records of a batch; it may leave out those that change no voter.
    """

    def __init__(self, records_of: Callable[[Batch], Iterable[Any]] = _data_of) -> None:
        self.high_watermark = 0
        self.end = EMPTY
        self._epochs: list[tuple[int, int]] = []
        """(epoch, start offset) of each epoch in order."""
        self._records_of = records_of
        self._voter_changes: list[tuple[int, ReplicaKey]] = []
        """Each change of a voter in order, with the offset of its batch."""

    @property
    def voters(self) -> dict[int, str]:
        """Return the disk of each voter that the log names, committed or not."""
        return dict(voter for _, voter in self._voter_changes)

    def skip_committed(
        self, end_offset: int, epochs: Iterable[tuple[int, int]], voters: Mapping[int, str]
    ) -> None:
        """Begin after committed records, with their (start offset, epoch) pairs and voters."""
        self._epochs = [(epoch, start_offset) for start_offset, epoch in epochs]
        self._voter_changes = [(0, ReplicaKey(*each)) for each in voters.items()]
        self.end, self.high_watermark = self.position_at(end_offset), end_offset

    def append(self, batches: Iterable[Batch]) -> None:
        """Add batches that were written at the end of the log."""
        for batch in batches:
            if not self._epochs or batch.epoch > self._epochs[-1][0]:
                self._epochs.append((batch.epoch, batch.base_offset))
            self.end = EpochAndOffset(batch.epoch, batch.next_offset)
            for voter in voter_changes(self._records_of(batch)):
                self._voter_changes.append((batch.base_offset, voter))

    def commit(self, offset: int) -> list[Commit]:
        """Raise the high watermark to `offset`, at most to the end; return a Commit if it rose."""
        high_watermark = min(offset, self.end.offset)
        if high_watermark <= self.high_watermark:
            return []
        self.high_watermark = high_watermark
        return [Commit(high_watermark)]

    def truncation_offset(self, leader_end: EpochAndOffset) -> int:
        """Return where to truncate this log, given where the leader's last common epoch ends.

        After the truncation, this log may still differ from the leader's, but its end is nearer to
        the point where they diverge. Raises RaftError if committed records would be lost.
        """
        offset = min(leader_end.offset, self.end_of(leader_end.epoch).offset)
        if offset < self.high_watermark:
            raise RaftError(
                f"the active controller lacks committed metadata records from offset {offset} on. "
                "If the quorum was recovered, run `minikafka recover-quorum --rejoin` for this "
                "directory; otherwise a voter has lost data"
            )
        return offset

    def truncate(self, offset: int) -> None:
        """Remove the records from `offset` on."""
        self.end = self.position_at(offset)
        self._epochs = [each for each in self._epochs if each[1] < offset]
        self._voter_changes = [each for each in self._voter_changes if each[0] < offset]

    def position_at(self, offset: int) -> EpochAndOffset:
        """Return the epoch and offset of the position at `offset`."""
        begun = bisect_left(self._epochs, offset, key=itemgetter(1))
        return EpochAndOffset(self._epochs[begun - 1][0], offset) if begun else EMPTY

    def contains(self, place: EpochAndOffset) -> bool:
        """Return whether this log has the position, and so equals the other log up to there."""
        is_between = 0 <= place.offset <= self.end.offset
        return is_between and self.position_at(place.offset) == place

    def end_of(self, epoch: int) -> EpochAndOffset:
        """Return the last known epoch that is not above `epoch`, with the offset where it ends."""
        known = [0, *(each for each, _ in self._epochs if each <= epoch)]
        ends = [begin for later, begin in self._epochs if later > epoch]
        return EpochAndOffset(known[-1], ends[0] if ends else self.end.offset)

    def can_append(self, batches: Iterable[Batch], epoch: int) -> bool:
        """Return whether batches from a leader of this epoch fit the end of this log."""
        end = self.end
        for batch in batches:
            if batch.base_offset != end.offset or batch.next_offset <= batch.base_offset:
                return False
            if not end.epoch <= batch.epoch <= epoch:
                return False
            end = EpochAndOffset(batch.epoch, batch.next_offset)
        return True
