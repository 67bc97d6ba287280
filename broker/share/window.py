"""The delivery state of the records of one partition in one share group (KIP-932). PURE.

             start offset                              end offset
    finished |  acquired  | acknowledged | available   | never delivered
             |<------ at most `max_record_locks` ----->|

                  acquire                accept
    AVAILABLE ─────────────> ACQUIRED ──────────> ACKNOWLEDGED
      │   ^                   │    │
      │   └───────────────────┘    │ reject, or a release at the delivery limit
      │    release, lock expired,  v
      │    session closed       ARCHIVING ── dead letter written (KIP-1191) ──> ARCHIVED
      └── no record to deliver: compacted, deleted, aborted, or a marker ─────> ARCHIVED

The window is a list of runs of offsets with the same status, so its work does not grow with the
number of records. The start offset moves over ACKNOWLEDGED and ARCHIVED runs.

A change applies at once and is never taken back; the caller stores it (`take_changes`) before it
confirms it. Acquisitions are not stored: after a restart, such a record is available again, with
the delivery count that it had before.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import Enum
from itertools import groupby
from operator import attrgetter
from typing import NamedTuple

from ...protocol.api.share_acknowledge import ACCEPT, GAP, REJECT, RELEASE, RENEW
from ...protocol.errors import ErrorCode, Refusal
from .state import DeliveryState, StateBatch

AVAILABLE, ACQUIRED, ACKNOWLEDGED, ARCHIVING, ARCHIVED = DeliveryState
_FINISHED = (ACKNOWLEDGED, ARCHIVED)
_FIRST_OFFSET = attrgetter("first_offset")


class Cause(Enum):
    """Why a member no longer has records that it has not accepted."""

    RELEASED = "released"
    REJECTED = "rejected"
    LOCK_EXPIRED = "lock expired"
    SESSION_CLOSED = "session closed"


class Limits(NamedTuple):
    """The configs of a share group that its windows follow."""

    max_record_locks: int
    delivery_limit: int
    lock_duration_ms: int
    can_renew: bool = True
    has_dead_letters: bool = False


class Status(NamedTuple):
    """What the offsets of a run have in common."""

    state: DeliveryState
    delivery_count: int = 0
    member_id: str = ""
    deadline_ms: int = 0
    """When the lock of an ACQUIRED run expires."""
    is_rejected: bool = False
    """Whether a member has rejected an ARCHIVING run; otherwise it has reached the limit."""


@dataclass(slots=True)
class Run:
    """The offsets from `first_offset` up to, but without, `end_offset`."""

    first_offset: int
    end_offset: int
    status: Status

    def __len__(self) -> int:
        return self.end_offset - self.first_offset


class Offer(NamedTuple):
    """The offsets among which a fetch may acquire all that are available."""

    first_offset: int
    end_offset: int
    is_throttled: bool
    """Whether the records have come back so often that no others may be delivered with them."""


class Returned(NamedTuple):
    """Records that a member has not accepted; `run` has their status while it had them."""

    run: Run
    cause: Cause
    is_given_up: bool


type Acknowledgement = tuple[int, int, Sequence[int]]
"""First offset, last offset, and one type for all offsets or one for each."""


@dataclass(slots=True)
class ShareCounters:
    """Numbers of records of a share partition; a record counts once for each delivery."""

    acquired: int = 0
    accepted: int = 0
    released: int = 0
    """By their member, or with its session."""
    rejected: int = 0
    expired: int = 0
    renewed: int = 0
    given_up: int = 0
    """Rejected, or not accepted within the delivery limit."""
    dead_lettered: int = 0
    failed_dead_letter_writes: int = 0
    """Attempts, not records."""


class Window:
    """The records of a share partition from its start offset on. Times are monotonic."""

    def __init__(
        self,
        start_offset: int,
        stored: Iterable[StateBatch],
        limits: Limits,
        counters: ShareCounters,
    ) -> None:
        self.start_offset = self.end_offset = start_offset
        self.limits = limits
        self.counters = counters
        self.runs: list[Run] = []
        """All offsets from the start offset to the end offset, in their order."""
        self.reserved_offset = 0
        """Only a claim gets the records below this offset; see `protocol/claims.py`."""
        self._deleted_offset = 0
        """The log has no records below this offset."""
        self._stored = set(stored)
        for first_offset, last_offset, state, count in self._stored:
            # The cause is not stored. A record that was rejected in its last delivery has two.
            is_rejected = state == ARCHIVING and count < limits.delivery_limit
            for run in self._cut_out(first_offset, last_offset + 1):
                run.status = Status(DeliveryState(state), count, is_rejected=is_rejected)
        self._tidy()
        self.has_changes = self.start_offset != start_offset
        """Whether `take_changes` has something new to store."""

    def count(self, *states: DeliveryState) -> int:
        """Return the number of offsets in the window that have one of these states."""
        return sum(len(run) for run in self.runs if run.status.state in states)

    def offer(self, max_records: int, readable_offset: int) -> Offer | None:
        """Return where the oldest available records below `readable_offset` are; None if nowhere.

        A full window offers no new records, but still those that have come back.
        """
        first_offset, end_offset, left = None, 0, max_records
        for run in self._available(self.reserved_offset, readable_offset):
            size = min(len(run), left, readable_offset - run.first_offset)
            throttled_size = self._throttled(size, run.status.delivery_count)
            if throttled_size and first_offset is None:
                return Offer(run.first_offset, run.first_offset + throttled_size, True)
            if throttled_size:
                break
            if first_offset is None:
                first_offset = run.first_offset
            end_offset, left = run.first_offset + size, left - size
            if not left:
                break
        return None if first_offset is None else Offer(first_offset, end_offset, False)

    def claimable(self, offsets: Sequence[int], readable_offset: int) -> list[int]:
        """Return those of the sorted offsets that are available, even if they are reserved."""
        found: list[int] = []
        for run in self._available(0, readable_offset):
            end = bisect_left(offsets, min(run.end_offset, readable_offset))
            found += offsets[bisect_left(offsets, run.first_offset) : end]
        return found

    def _available(self, floor: int, readable_offset: int) -> Iterator[Run]:
        if floor >= readable_offset:
            return
        for run in self.runs:
            if (
                run.status.state is AVAILABLE
                and run.first_offset < readable_offset
                and run.end_offset > floor
            ):
                yield Run(max(run.first_offset, floor), run.end_offset, run.status)
        end_offset = min(readable_offset, self.start_offset + self.limits.max_record_locks)
        if (first_offset := max(self.end_offset, floor)) < end_offset:
            yield Run(first_offset, end_offset, Status(AVAILABLE))

    def _throttled(self, size: int, delivery_count: int) -> int:
        """Return how many of `size` records may be delivered together; 0 if there is no limit.

        A record that crashes its consumer takes all that were delivered with it along. So from half
        the limit on, each delivery has half as many records, and the last one a single record.
        """
        limit = self.limits.delivery_limit
        if delivery_count < max(2, (limit + 1) // 2):
            return 0
        return 1 if delivery_count >= limit - 1 else max(1, size // 2)

    def acquire(self, member_id: str, first_offset: int, end_offset: int, now_ms: int) -> list[Run]:
        """Lock the available records between two offsets for a member, and return them."""
        return self._lock(member_id, self._cut_out(first_offset, end_offset), now_ms)

    def acquire_each(self, member_id: str, offsets: Iterable[int], now_ms: int) -> list[Run]:
        """Do the same for single offsets, which are sorted."""
        runs = [run for offset in offsets for run in self._cut_out(offset, offset + 1)]
        return self._lock(member_id, runs, now_ms)

    def _lock(self, member_id: str, runs: list[Run], now_ms: int) -> list[Run]:
        deadline_ms = now_ms + self.limits.lock_duration_ms
        acquired: list[Run] = []
        for run in runs:
            if run.status.state is AVAILABLE:
                count = run.status.delivery_count + 1
                run.status = Status(ACQUIRED, count, member_id, deadline_ms)
                self.counters.acquired += len(run)
                _append(acquired, Run(run.first_offset, run.end_offset, run.status))
        self._tidy()
        return acquired

    def acknowledge(
        self, member_id: str, batches: Iterable[Acknowledgement], now_ms: int
    ) -> list[Returned] | Refusal:
        """Apply all acknowledgements of a member, or none of them.

        As in Kafka, those for offsets below the start offset are ignored.
        """
        parts = _parts_of(batches)
        if isinstance(parts, Refusal):
            return parts
        floor = max(self.start_offset, self._deleted_offset)
        parts = [(max(first, floor), end, kind) for first, end, kind in parts if end > floor]
        for first_offset, end_offset, kind in parts:
            if kind == RENEW and not self.limits.can_renew:
                message = "the group does not allow renewals: see share.renew.acknowledge.enable"
                return Refusal(ErrorCode.INVALID_RECORD_STATE, message)
            offset = self._first_not_held(member_id, first_offset, end_offset)
            if offset is not None:
                message = f"this member has no lock on offset {offset}; it may have expired"
                return Refusal(ErrorCode.INVALID_RECORD_STATE, message)
        returned: list[Returned] = []
        for first_offset, end_offset, kind in parts:
            for run in self._cut_out(first_offset, end_offset):
                if kind in (RELEASE, REJECT):
                    cause = Cause.RELEASED if kind == RELEASE else Cause.REJECTED
                    returned.append(self._take_back(run, cause))
                elif kind == RENEW:
                    deadline_ms = now_ms + self.limits.lock_duration_ms
                    run.status = run.status._replace(deadline_ms=deadline_ms)
                    self.counters.renewed += len(run)
                else:
                    self._change(run, ACKNOWLEDGED if kind == ACCEPT else ARCHIVED)
                    self.counters.accepted += len(run) if kind == ACCEPT else 0
        self._tidy()
        return returned

    def _first_not_held(self, member_id: str, offset: int, end_offset: int) -> int | None:
        index = bisect_right(self.runs, offset, key=_FIRST_OFFSET) - 1
        while offset < end_offset:
            if offset >= self.end_offset:
                return offset
            run = self.runs[index]
            if run.status.state is not ACQUIRED or run.status.member_id != member_id:
                return offset
            offset, index = run.end_offset, index + 1
        return None

    def release_all(self, member_id: str) -> list[Returned]:
        """Take back the records of a member whose session has ended."""
        held = [run for run in self._acquired() if run.status.member_id == member_id]
        returned = [self._take_back(run, Cause.SESSION_CLOSED) for run in held]
        self._tidy()
        return returned

    def expire(self, now_ms: int) -> list[Returned]:
        """Take back the records whose locks have expired."""
        expired = [run for run in self._acquired() if run.status.deadline_ms <= now_ms]
        returned = [self._take_back(run, Cause.LOCK_EXPIRED) for run in expired]
        self._tidy()
        return returned

    def extend_locks(self, start_ms: int, since_ms: int | None = None) -> None:
        """Let the locks start again at this time: all, or those that began after `since_ms`."""
        duration_ms = self.limits.lock_duration_ms
        for run in self._acquired():
            began_ms = run.status.deadline_ms - duration_ms
            if began_ms < start_ms and (since_ms is None or began_ms > since_ms):
                run.status = run.status._replace(deadline_ms=start_ms + duration_ms)

    def discount(self, first_offset: int, end_offset: int) -> None:
        """Do not count the present delivery of these acquired records."""
        for run in self._cut_out(first_offset, end_offset):
            run.status = run.status._replace(delivery_count=max(run.status.delivery_count - 1, 0))
        self._tidy()

    def deadline_ms(self) -> int | None:
        """Return when the next lock expires; None if there is no lock."""
        return min((run.status.deadline_ms for run in self._acquired()), default=None)

    def _acquired(self) -> Iterator[Run]:
        return (run for run in self.runs if run.status.state is ACQUIRED)

    def _take_back(self, run: Run, cause: Cause) -> Returned:
        """End a delivery without success. All ways to do so lead here, and check the limit."""
        is_rejected = cause is Cause.REJECTED
        is_given_up = is_rejected or run.status.delivery_count >= self.limits.delivery_limit
        returned = Returned(Run(run.first_offset, run.end_offset, run.status), cause, is_given_up)
        if not is_given_up:
            self._change(run, AVAILABLE)
        elif self.limits.has_dead_letters:
            self._change(run, ARCHIVING, is_rejected)
        else:
            self._change(run, ARCHIVED)
        counters = self.counters
        counters.given_up += len(run) if is_given_up else 0
        if is_rejected:
            counters.rejected += len(run)
        elif cause is Cause.LOCK_EXPIRED:
            counters.expired += len(run)
        else:
            counters.released += len(run)
        return returned

    def skip(self, gaps: Iterable[tuple[int, int]]) -> None:
        """Archive the available offsets in (first offset, end offset): they have no records."""
        self._archive(gaps, AVAILABLE)

    def follow_log_start(self, log_start_offset: int) -> int:
        """Archive the offsets that the log has lost; return how many of them were unfinished."""
        if log_start_offset <= max(self.start_offset, self._deleted_offset):
            return 0
        self._deleted_offset = log_start_offset
        return self._archive([(self.start_offset, log_start_offset)], AVAILABLE, ACQUIRED)

    def dead_letters(self) -> list[Run]:
        """Return the records that wait for their dead letters."""
        runs = (run for run in self.runs if run.status.state is ARCHIVING)
        return [Run(run.first_offset, run.end_offset, run.status) for run in runs]

    def finish_dead_letters(self, runs: list[Run], end_offset: int) -> None:
        """Archive the records of these runs below `end_offset`: their dead letters are written."""
        spans = [(run.first_offset, min(run.end_offset, end_offset)) for run in runs]
        self._archive(spans, ARCHIVING)

    def _archive(self, spans: Iterable[tuple[int, int]], *states: DeliveryState) -> int:
        archived = 0
        for first_offset, end_offset in spans:
            for run in self._cut_out(first_offset, end_offset):
                if run.status.state in states:
                    self._change(run, ARCHIVED)
                    archived += len(run)
        self._tidy()
        return archived

    def take_changes(self) -> list[StateBatch]:
        """Return the runs to store with the start offset, if all earlier ones are stored."""
        runs: list[StateBatch] = []
        for run in self.runs:
            state, count = run.status.state, run.status.delivery_count
            if state is ACQUIRED:
                state, count = AVAILABLE, count - 1
            if state is not AVAILABLE or count:
                runs.append(StateBatch(run.first_offset, run.end_offset - 1, state, count))
        before, self._stored, self.has_changes = self._stored, set(runs), False
        return [run for run in runs if run not in before]

    def _change(self, run: Run, state: DeliveryState, is_rejected: bool = False) -> None:
        run.status = Status(state, run.status.delivery_count, is_rejected=is_rejected)
        self.has_changes = True

    def _cut_out(self, first_offset: int, end_offset: int) -> list[Run]:
        """Return runs with exactly these offsets, except those below the start; `_tidy` follows."""
        if end_offset > self.end_offset:
            self.runs.append(Run(self.end_offset, end_offset, Status(AVAILABLE)))
            self.end_offset = end_offset
        return self.runs[self._cut(first_offset) : self._cut(end_offset)]

    def _cut(self, offset: int) -> int:
        """Let a run begin at `offset`, and return its index."""
        if offset <= self.start_offset:
            return 0
        index = bisect_right(self.runs, offset - 1, key=_FIRST_OFFSET)
        if offset < self.end_offset and (before := self.runs[index - 1]).end_offset > offset:
            self.runs.insert(index, Run(offset, before.end_offset, before.status))
            before.end_offset = offset
        return index

    def _tidy(self) -> None:
        """Move the start offset over finished runs, and join neighbours with the same status."""
        runs: list[Run] = []
        for run in self.runs:
            if runs or run.status.state not in _FINISHED:
                _append(runs, run)
        self.runs = runs
        self.start_offset = runs[0].first_offset if runs else self.end_offset


def _append(runs: list[Run], run: Run) -> None:
    if runs and runs[-1].status == run.status and runs[-1].end_offset == run.first_offset:
        runs[-1].end_offset = run.end_offset
    else:
        runs.append(run)


def _parts_of(batches: Iterable[Acknowledgement]) -> list[tuple[int, int, int]] | Refusal:
    """Return (first offset, end offset, type) for each series of offsets with the same type."""
    parts: list[tuple[int, int, int]] = []
    end_offset = 0
    for offset, last_offset, types in batches:
        size = last_offset - offset + 1
        if offset < end_offset or size < 1:
            message = f"the offsets {offset} to {last_offset} overlap others or are not in order"
            return Refusal(ErrorCode.INVALID_REQUEST, message)
        if len(types) not in (1, size):
            message = f"{size} offsets cannot have {len(types)} acknowledge types"
            return Refusal(ErrorCode.INVALID_REQUEST, message)
        for kind, same in groupby(types):
            if not GAP <= kind <= RENEW:
                return Refusal(ErrorCode.INVALID_REQUEST, f"unknown acknowledge type {kind}")
            end_offset = offset + (size if len(types) == 1 else len(list(same)))
            parts.append((offset, end_offset, kind))
            offset = end_offset
    return parts
