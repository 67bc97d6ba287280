"""Decides how many jobs the worker of a queue takes ahead, and which it gives back. PURE.

A fetch for each free slot costs more than a short job does. So whenever a slot is free, the worker
also takes as many jobs as it has begun and finished in the last AHEAD_S. If the next jobs turn out
to be long, those behind them must not wait beside an idle worker:

    a job that has not started after HOLD_S    is given back
    in its first delivery                      by a release, which uses that delivery
    in a later one                             as a copy, which uses none but loses its place

With a pool of threads, the new jobs wait in its queue, and the same rules apply to them.

A job that crashes its worker costs every job in that process a delivery. So a job in the second
half of its deliveries is a *suspect*: it may be the cause, and has to run alone (see quarantine).
Its worker waits for the running jobs to end. But it gives the suspect back to the queue if one of
them was delivered before, and so may crash too, or has run for LONG_S, and so would keep the other
slots idle. Two limits make sure that a suspect runs in the end:

    PATIENCE_S after it was first given back   the worker waits for any running jobs
    after it has waited for DRAIN_S            the suspect starts beside those that still run

There is one exception: before its last call, a suspect is still given back if a running job was
delivered before. If that job crashed the worker, the suspect would become a dead letter.

If a copy cannot be written, the job stays, and the rules of `SharesInFlight` apply to it.
"""

from collections import deque
from collections.abc import Callable, Collection, Iterable
from itertools import chain
from typing import Final

from ...worker import SharesInFlight, ShareWork, Work

AHEAD_S: Final = 0.05
MAX_AHEAD: Final = 200
MAX_AHEAD_BYTES: Final = 4 << 20
MAX_REPEATED: Final = 500
"""A crash repeats at most this many finished jobs, plus one for each concurrent call."""
HOLD_S: Final = 0.25
LONG_S: Final = 5.0
"""A job that has to run alone does not wait for one that has run for longer than this.

It is given to other workers instead, until PATIENCE_S is over.
"""
PATIENCE_S: Final = 15.0
DRAIN_S: Final = 60.0


class JobsInFlight(SharesInFlight):
    """The unfinished jobs of a queue's worker: how many to prefetch, and which to give back."""

    def __init__(self, slots: int, max_in_flight: int, accept: Callable[[ShareWork], None]) -> None:
        """Start to track the jobs that a queue's worker has fetched and not yet completed.

        The arguments are those of `SharesInFlight`.
        """
        super().__init__(slots, max_in_flight, accept)
        self._recent: deque[tuple[float, int]] = deque(maxlen=MAX_AHEAD)
        """Start time and size in bytes of the latest jobs that finished in their first delivery."""
        self._awaiting_receipt: set[ShareWork] = set()
        self.is_drain_over = False
        """Whether a job that should run alone has waited so long that it starts beside others."""
        self._kept: set[ShareWork] = set()
        """The jobs that stay here, because writing their copies for other workers has failed."""

    @property
    def first_suspect_delivery(self) -> int:
        """The delivery count from which a job may be crashing workers, and so runs alone."""
        return min(super().first_suspect_delivery, self.last_delivery // 2 + 1)

    @property
    def has_suspects(self) -> bool:
        """Whether a job that may be crashing workers runs alone, or waits to do so."""
        return bool(self._suspects)

    def has_surplus_in_pool(self, now_s: float) -> bool:
        """Return whether a job in the pool of threads has not started after HOLD_S."""
        has_waiting = len(self.running) > self.slots
        return has_waiting and any(_is_surplus(work, now_s) for work in self.running)

    def wanted_with_ahead(self, now_s: float) -> int:
        """Return how many jobs to fetch now: enough for the free slots, plus some in advance.

        The number in advance follows the recent rate of short jobs. Returns 0 if no slot is free.
        """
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
        """Let another job run while the record of this one's outcome is being stored.

        That wait does not count towards the job's duration.
        """
        self._awaiting_receipt.add(work)
        self._note_recent(work)
        self.leave_slot(work)

    def next_suspect(self) -> ShareWork | None:
        """Return the running job that may be crashing workers, or else the first such ready job."""
        return next((e for e in chain(self.running, self._ready) if e in self._suspects), None)

    def may_wait(
        self, suspect: ShareWork, suspected_s: float, running: Collection[Work], now_s: float
    ) -> bool:
        """Return whether a job that may be crashing workers should wait here to run alone.

        If not, it is given to other workers. `running` are the jobs that it would wait for, and
        `suspected_s` is the time since it was first given away.
        """
        if suspect in self._kept:
            return True
        are_new = all(each.deliveries == 1 for each in running if isinstance(each, ShareWork))
        if suspected_s >= PATIENCE_S:
            is_last_call = suspect.deliveries + 1 >= self.last_delivery
            return are_new or not is_last_call
        return are_new and all(each.running_s(now_s) < LONG_S for each in running)

    def has_waited_enough(self, suspect: ShareWork, now_s: float) -> bool:
        """Return whether a job that should run alone has waited DRAIN_S, and may start anyway."""
        return now_s - suspect.admitted_s >= DRAIN_S

    def take_surplus(self, now_s: float) -> list[ShareWork]:
        """Remove and return the unstarted jobs that other workers should get.

        These have waited for HOLD_S, or may be crashing workers and cannot run alone here now.
        """
        return self._take_out(
            work
            for work in self._ready
            if _is_surplus(work, now_s) or (not work.was_called and work in self._suspects)
        )

    def take_waiting(self, but: ShareWork | None = None) -> list[ShareWork]:
        """Remove and return all jobs that wait for a call, except `but`, for other workers."""
        waiting = chain(self._ready, (work for _, _, work in self._backing_off))
        return self._take_out(work for work in waiting if work is not but)

    def _take_out(self, works: Iterable[ShareWork]) -> list[ShareWork]:
        """Remove jobs from the waiting ones, and return them; they stay in flight until handed on.

        Jobs whose copy could not be written before are left where they are.
        """
        if taken := [work for work in works if work not in self._kept]:
            self._unqueue(set(taken))
            self.in_flight += len(taken)
        for work in taken:
            work.is_running = True
        return taken

    def try_to_release(self, work: ShareWork) -> bool:
        """Remove an unstarted job and return True, if the caller may release it to the broker.

        A release uses up a delivery, so it is allowed only in the first one, and only if the limit
        leaves enough.
        """
        if work.deliveries > 1 or not self._can_spare_one:
            return False
        self.locked.discard(work)
        super().done(work)
        return True

    def keep(self, work: ShareWork) -> None:
        """Queue a job here again, because its copy for other workers could not be written."""
        self._kept.add(work)
        self.put_back([work])

    def survived(self, work: ShareWork) -> None:
        """Stop suspecting a job of crashing workers, if its call or its dead letter has ended."""
        if work.was_called or work.problem:
            self._suspects.discard(work)

    @property
    def _can_spare_one(self) -> bool:
        """Whether a job can be released once without being suspected of crashing workers."""
        return self.first_suspect_delivery > 2

    def _may_wait_in_pool(self, work: ShareWork) -> bool:
        # A redelivered job may have to run alone, and `take` would make a retry look like a new
        # job, which is given back without its count of attempts.
        return work.deliveries == 1 and not work.was_called and super()._may_wait_in_pool(work)

    def _note_recent(self, work: ShareWork) -> None:
        if work.deliveries == 1:
            self._recent.append((work.began_s, len(work.delivery.value or b"")))

    def _may_start_suspect(self) -> bool:
        tolerated = len(self.running - self._suspects) if self.is_drain_over else 0
        return self.unsettled_count <= tolerated

    def _forget(self, work: ShareWork) -> None:
        self._kept.discard(work)
        super()._forget(work)


def _is_surplus(work: Work, now_s: float) -> bool:
    return not work.was_called and work.admitted_s <= now_s - HOLD_S
