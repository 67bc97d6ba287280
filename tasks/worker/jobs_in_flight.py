"""Decides how many jobs the worker of a queue takes ahead, and which it gives back. PURE.

A fetch for each free slot costs more than a short job does. So whenever a slot is free, the worker
also takes as many jobs as it has begun and finished in the last AHEAD_S. If the next jobs turn out
to be long, those behind them must not wait beside an idle worker:

    a job that has not started after HOLD_S    is given back
    in its first delivery                      by a release, which uses that delivery
    in a later one                             as a copy, which uses none but loses its place

A job that kills its worker costs all jobs in that process a delivery. So in the second half of its
deliveries, a job is a suspect, and runs alone (see quarantine). Its worker waits for the running
jobs, unless one of them may be the killer, or would leave the other slots idle for long. Then it
gives the suspect back. That has an end:

    PATIENCE_S after it was first given back   the worker waits for any running jobs
    after it has waited for DRAIN_S            the suspect starts beside those that still run

Only the last call of a suspect never waits for a possible killer, whose crash would bury it.

If a copy cannot be written, the job stays, and the rules of `SharesInFlight` apply to it.
"""

from collections import deque
from collections.abc import Callable, Collection, Iterable
from itertools import chain
from typing import Final

from ...client.work.in_flight import Work
from ...client.work.shares.in_flight import SharesInFlight, ShareWork

AHEAD_S: Final = 0.05
MAX_AHEAD: Final = 200
MAX_AHEAD_BYTES: Final = 4 << 20
MAX_REPEATED: Final = 500
"""Beyond one for each slot, a crash repeats at most so many finished jobs."""
HOLD_S: Final = 0.25
LONG_S: Final = 5.0
"""No suspect waits for a job that has run for longer, until PATIENCE_S is over."""
PATIENCE_S: Final = 15.0
DRAIN_S: Final = 60.0


class JobsInFlight(SharesInFlight):
    """The jobs in work of a queue's worker."""

    def __init__(self, slots: int, max_in_flight: int, accept: Callable[[ShareWork], None]) -> None:
        """The arguments are those of `SharesInFlight`."""
        super().__init__(slots, max_in_flight, accept)
        self._recent: deque[tuple[float, int]] = deque(maxlen=MAX_AHEAD)
        """The start and the size in bytes of the last jobs that their first delivery finished."""
        self._awaiting_receipt: set[ShareWork] = set()
        self.is_drain_over = False
        """Whether a suspect may start beside the running jobs."""
        self._kept: set[ShareWork] = set()
        """The jobs whose copies could not be written."""

    @property
    def first_suspect_delivery(self) -> int:
        """The delivery count from which on a job runs alone."""
        return min(super().first_suspect_delivery, self.last_delivery // 2 + 1)

    @property
    def has_suspects(self) -> bool:
        """Whether a job runs alone, or waits to do so."""
        return bool(self._suspects)

    def wanted_with_ahead(self, now_s: float) -> int:
        """Return how many jobs to take now; none unless a slot is free."""
        if not (free := self.wanted()):
            return 0
        sizes = [size for began_s, size in self._recent if began_s > now_s - AHEAD_S]
        ahead = min(len(sizes), MAX_AHEAD_BYTES // max([1, *sizes])) if self._can_spare_one else 0
        room = min(self.room, free + MAX_REPEATED - len(self._awaiting_receipt)) - self._unconfirmed
        return max(min(free + ahead, room), 0)

    def done(self, work: ShareWork) -> None:
        """Remove a job, and accept it unless its lock is lost."""
        if work in self._awaiting_receipt:
            self._awaiting_receipt.remove(work)
        else:
            self._note_recent(work)
        super().done(work)

    def await_receipt(self, work: ShareWork) -> None:
        """Free the slot of a job; the wait for its receipt does not make it a long job."""
        self._awaiting_receipt.add(work)
        self._note_recent(work)
        self.leave_slot(work)

    def next_suspect(self) -> ShareWork | None:
        """Return the suspect that runs, or else the first one that waits."""
        return next((e for e in chain(self.running, self._ready) if e in self._suspects), None)

    def may_wait(
        self, suspect: ShareWork, suspected_s: float, running: Collection[Work], now_s: float
    ) -> bool:
        """Return whether to keep a suspect that was first given back `suspected_s` ago."""
        if suspect in self._kept:
            return True
        are_new = all(each.deliveries == 1 for each in running if isinstance(each, ShareWork))
        if suspected_s >= PATIENCE_S:
            is_last_call = suspect.deliveries + 1 >= self.last_delivery
            return are_new or not is_last_call
        return are_new and all(now_s - (each.began_s or now_s) < LONG_S for each in running)

    def has_waited_enough(self, suspect: ShareWork, now_s: float) -> bool:
        """Return whether a suspect may start beside the jobs that still run."""
        return now_s - suspect.admitted_s >= DRAIN_S

    def take_surplus(self, now_s: float) -> list[ShareWork]:
        """Return the suspects, and the jobs that have waited too long, to give them back."""
        return self._take_out(
            work
            for work in self._ready
            if not work.began_s and (work.admitted_s <= now_s - HOLD_S or work in self._suspects)
        )

    def take_waiting(self, but: ShareWork | None = None) -> list[ShareWork]:
        """Return all jobs that wait for a call, also after a `Pause`, to give them back."""
        waiting = chain(self._ready, (work for _, _, work in self._backing_off))
        return self._take_out(work for work in waiting if work is not but)

    def _take_out(self, works: Iterable[ShareWork]) -> list[ShareWork]:
        """Let these jobs count as running, without a slot."""
        if taken := [work for work in works if work not in self._kept]:
            self._unqueue(set(taken))
            self.in_flight += len(taken)
        for work in taken:
            work.is_running = True
        return taken

    def try_to_release(self, work: ShareWork) -> bool:
        """Remove a surplus job that can afford to lose this delivery; return False for others."""
        if work.deliveries > 1 or not self._can_spare_one:
            return False
        self.locked.discard(work)
        super().done(work)
        return True

    def keep(self, work: ShareWork) -> None:
        """Queue a surplus job again, because its copy could not be written."""
        self._kept.add(work)
        self.put_back([work])

    def survived(self, work: ShareWork) -> None:
        """Note that a call or a dead letter has ended; a copy that has failed proves nothing."""
        if work.began_s or work.problem:
            self._suspects.discard(work)

    @property
    def _can_spare_one(self) -> bool:
        """Whether the group's limit of deliveries lets a job lose its first one without harm."""
        return self.first_suspect_delivery > 2

    def _note_recent(self, work: ShareWork) -> None:
        if work.deliveries == 1:
            self._recent.append((work.began_s, len(work.delivery.value or b"")))

    def _may_start_suspect(self) -> bool:
        tolerated = len(self.running - self._suspects) if self.is_drain_over else 0
        return self.unsettled_count <= tolerated

    def _forget(self, work: ShareWork) -> None:
        self._kept.discard(work)
        super()._forget(work)
