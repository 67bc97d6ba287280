"""The durable state of a share partition: one partition as one share group sees it. PURE.

    offset   ... 99 | 100     101  102   103       104  105   106 ...
             done   | failed  accepted   no batch  rejected   no batch
                    start offset

All records below the start offset are finished. Above it, batches describe the records that are
finished or have failed; a record without a batch is available. Acquisitions are not stored, so a
new leader delivers such records again.

Two epochs fence writers. The *state epoch* rises when an administrator resets the start offset. The
*leader epoch* is that of the last leader of the partition that has read the state.

A write only moves forward: it lowers neither the start offset nor a delivery count, and changes no
finished record. So a request that arrives late or twice takes no acknowledgement back.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum
from operator import attrgetter
from typing import NamedTuple

from ...protocol.api.read_share_group_state import FINISHED_STATES, coordinator_key
from ...protocol.errors import ErrorCode
from ...protocol.primitives import NO_EPOCH

NO_OFFSET = -1
"""The start offset until the first leader applies `share.auto.offset.reset`."""


class SharePartitionKey(NamedTuple):
    """Names a share partition. A topic that is created again has another id, and no state."""

    group_id: str
    topic_id: bytes
    partition: int

    @property
    def coordinator_key(self) -> str:
        """The key in FindCoordinator, whose hash chooses the partition of the internal topic."""
        return coordinator_key(*self)


class DeliveryState(IntEnum):
    """The state of a record, with Kafka's numbers."""

    AVAILABLE = 0
    ACQUIRED = 1
    ACKNOWLEDGED = 2
    ARCHIVING = 3
    """Given up, but not yet in the dead letter topic (KIP-1191)."""
    ARCHIVED = 4


class StateBatch(NamedTuple):
    """Records with the same `DeliveryState` and delivery count; `last_offset` is included."""

    first_offset: int
    last_offset: int
    delivery_state: int
    delivery_count: int

    @property
    def progress(self) -> tuple[int, int]:
        """Of two batches for a record, the one with more progress counts, or else the first."""
        if self.delivery_state in FINISHED_STATES:
            return DeliveryState.ARCHIVED, 0
        return self.delivery_state, self.delivery_count


_FIRST, _LAST = attrgetter("first_offset"), attrgetter("last_offset")


class ShareSummary(NamedTuple):
    """The progress of a share partition; the defaults are for one without a state."""

    state_epoch: int = 0
    leader_epoch: int = NO_EPOCH
    start_offset: int = NO_OFFSET
    delivery_complete_count: int = -1
    """The number of finished records above the start offset (KIP-1226)."""


class ShareState(NamedTuple):
    """The state of a share partition; the batches are sorted and do not overlap."""

    state_epoch: int
    leader_epoch: int = NO_EPOCH
    start_offset: int = NO_OFFSET
    batches: tuple[StateBatch, ...] = ()

    @property
    def end_offset(self) -> int:
        """The offset after the last record that this state knows about."""
        return self.batches[-1].last_offset + 1 if self.batches else self.start_offset

    def summary(self) -> ShareSummary:
        """Return the state with a count in place of the batches."""
        count = sum(
            last - first + 1 for first, last, kind, _ in self.batches if kind in FINISHED_STATES
        )
        return ShareSummary(self.state_epoch, self.leader_epoch, self.start_offset, count)

    def initialized(self, state_epoch: int, start_offset: int) -> ShareState | ErrorCode:
        """Return the state at the start of a state epoch. A repeated request changes nothing."""
        if state_epoch < self.state_epoch:
            return ErrorCode.FENCED_STATE_EPOCH
        if state_epoch == self.state_epoch:
            return self
        return ShareState(state_epoch, NO_EPOCH, start_offset)

    def read_by(self, leader_epoch: int) -> ShareState | ErrorCode:
        """Return the state after a leader has read it, which fences earlier leaders."""
        if leader_epoch == NO_EPOCH:
            return self
        if leader_epoch < self.leader_epoch:
            return ErrorCode.FENCED_LEADER_EPOCH
        return self._replace(leader_epoch=leader_epoch)

    def refuse_write(self, state_epoch: int, leader_epoch: int) -> ErrorCode:
        """Return NONE if a leader with these epochs has read this state, and may change it.

        State epochs start again after a deletion. So a state that no leader has read refuses all
        writes: they are from a leader that still has the deleted state in memory.
        """
        if leader_epoch < self.leader_epoch:
            return ErrorCode.FENCED_LEADER_EPOCH
        if state_epoch != self.state_epoch or leader_epoch != self.leader_epoch:
            return ErrorCode.FENCED_STATE_EPOCH
        return ErrorCode.NONE

    def updated(self, start_offset: int, changes: Iterable[StateBatch]) -> ShareState:
        """Return the state after a write, whose changes may have any order and overlap."""
        start_offset = max(start_offset, self.start_offset)
        batches = list(self.batches)
        for change in changes:
            if change.last_offset >= max(start_offset, change.first_offset):
                # The range includes the neighbours, which may merge with the change.
                low = bisect_left(batches, change.first_offset - 1, key=_LAST)
                high = bisect_right(batches, change.last_offset + 1, key=_FIRST)
                batches[low:high] = _merged(_overlaid(batches[low:high], change))
        del batches[: bisect_left(batches, start_offset, key=_LAST)]
        if batches and batches[0].first_offset < start_offset:
            batches[0] = batches[0]._replace(first_offset=start_offset)
        return ShareState(self.state_epoch, self.leader_epoch, start_offset, tuple(batches))


def _overlaid(batches: Sequence[StateBatch], change: StateBatch) -> Iterator[StateBatch]:
    """Yield the pieces of the batches that stay, and those of `change` between them, in order."""
    first, last, state, count = change
    position = first
    for kept in _kept(batches, change):
        if position < kept.first_offset and position <= last:
            yield StateBatch(position, min(last, kept.first_offset - 1), state, count)
        yield kept
        position = max(position, kept.last_offset + 1)
    if position <= last:
        yield StateBatch(position, last, state, count)


def _kept(batches: Sequence[StateBatch], change: StateBatch) -> Iterator[StateBatch]:
    """Yield the batches, or their pieces, that a change does not replace."""
    first, last, progress = change.first_offset, change.last_offset, change.progress
    for batch in batches:
        if batch.progress >= progress:
            yield batch
            continue
        if batch.first_offset < first:
            yield batch._replace(last_offset=min(batch.last_offset, first - 1))
        if batch.last_offset > last:
            yield batch._replace(first_offset=max(batch.first_offset, last + 1))


def _merged(batches: Iterable[StateBatch]) -> list[StateBatch]:
    """Join neighbours with the same state and delivery count."""
    merged: list[StateBatch] = []
    for batch in batches:
        if merged and merged[-1][1:] == (batch.first_offset - 1, *batch[2:]):
            merged[-1] = StateBatch(merged[-1].first_offset, *batch[1:])
        else:
            merged.append(batch)
    return merged
