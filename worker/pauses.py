"""Decides when a worker starts no handlers: after a failure, and in an outage. PURE.

An *outage* begins when a handler raises Pause, because a service that it needs is down. A *probe*
is a call with a single record that tests whether the outage is over.

    working ──a handler raises Pause──> waiting ──backoff is over──> probing with one record
       ^                                   ^──────── it fails ──────────┤
       └───────────────────── it succeeds, or raises Reject ────────────┘

Only a probe ends an outage or prolongs it. The other calls began before it, and tell nothing new.

The fault may also be in the record. So records that have never raised Pause probe first, and have a
backoff of their own, which the others do not prolong. If a record raises Pause again after an
outage has ended, it backs off alone.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Literal

from .in_flight import InFlight, Work

type HoldCause = Literal["operator", "cluster"]
"""An operator has paused the worker's queue, or the worker cannot find out whether one has."""

PROBE_S: Final = 10.0
"""If a paused worker's trial call takes longer, another starts: the first may be a long job."""


@dataclass(frozen=True, slots=True)
class Backoff:
    """Delays that double with each failure, and vary at random."""

    first_s: float
    max_s: float
    random: Callable[[], float]
    """Returns a number from 0 to 1."""

    def delay_s(self, failures: int) -> float:
        """Return the backoff in seconds; `failures` is the number of failures before this one."""
        longest_s = min(self.first_s * 2.0 ** min(failures, 30), self.max_s)
        return longest_s * (0.5 + self.random() / 2)


@dataclass(slots=True)
class _Schedule:
    """When a paused worker may make its next trial call (probe), and how many have failed."""

    at_s: float = 0.0
    failures: int = 0


class Pauses[W: Work]:
    """Whether a worker is paused, and when it tests whether it can continue.

    The program can pause it, an operator can pause its queue, or a handler can raise Pause. The
    last is an outage: the worker then makes single calls, probes, until one succeeds.
    """

    def __init__(self, records: InFlight[W], backoff: Backoff) -> None:
        """Start to track why a worker is paused; at first it is not.

        `backoff` sets the delays between the calls that test whether an outage is over.
        """
        self.is_paused = False
        self._records = records
        self._backoff = backoff
        self.is_requested = False
        """Whether the worker is paused for another cause than a handler's Pause."""
        self.lacks_lifespan = False
        self.reason = ""
        """The text of the Pause with which a handler has paused the worker; empty if none has."""
        self._hold: HoldCause | None = None
        self._is_by_program = False
        self._probes: dict[W, float] = {}
        """The unfinished trial calls of this outage, each with the time at which it started."""
        self._is_outage = False
        self._outage = 0
        """The number of outages (pauses that a handler raised) that a successful call has ended."""
        self._held_until_s = 0.0
        """No trial call starts before this time, which a handler has set with `Pause(after_s=)`."""
        self._any, self._untried = _Schedule(), _Schedule()
        """When the next trial call may start: with any record, or one that never raised Pause."""

    def pause(self) -> None:
        """Pause for the program: start no call until `resume`, not even to test for recovery."""
        self._is_by_program = True
        self._update()

    def resume(self) -> None:
        """End the pause that `pause` began, and any that a handler began by raising Pause."""
        self._is_by_program = False
        self._end_outage()

    def hold(self, cause: HoldCause | None) -> None:
        """Pause the worker because its queue is paused, or may be; None ends this pause.

        Neither `resume` nor a successful call ends it.
        """
        self._hold = cause
        self._update()

    def note_lifespan(self, *, is_closed: bool) -> None:
        """Pause the worker while the resources of its tasks (their lifespan) are closed."""
        self.lacks_lifespan = is_closed
        self._update()

    @property
    def causes(self) -> dict[str, str]:
        """Why the worker is paused now: "operator", "cluster", "program", "lifespan" or "task".

        The value for "task" is the error that a handler raised. The other values are empty.
        """
        program = "program" if self._is_by_program else None
        causes = filter(None, (self._hold, program, "lifespan" if self.lacks_lifespan else None))
        return dict.fromkeys(causes, "") | ({"task": self.reason} if self._is_outage else {})

    @property
    def first_try_at_s(self) -> float:
        """In an outage, the earliest time for a trial call with a record that never paused it."""
        probes_end_s = (at_s + PROBE_S for work, at_s in self._probes.items() if work.is_running)
        return max(self._held_until_s, self._untried.at_s, *probes_end_s)

    def take_probe(self, now_s: float) -> W | None:
        """While paused, take and return the record for a call that tests whether to continue.

        Returns None if no such call is due, or if a handler's Pause is not the only cause.
        """
        if self.is_requested or now_s < self._held_until_s:
            return None
        # A probe that was taken back before it started has no result.
        self._probes = {work: at_s for work, at_s in self._probes.items() if work.is_running}
        if any(now_s < at_s + PROBE_S for at_s in self._probes.values()):
            return None
        has_untried = self._records.prefer(_is_untried)
        if now_s < (self._untried if has_untried else self._any).at_s:
            return None
        work = self._records.take()
        if work is not None:
            self._probes[work] = now_s
        return work

    def forbids(self, work: W) -> bool:
        """While paused, return whether a record that was about to run must not start after all.

        In an outage, the records chosen for trial calls (probes) may start.
        """
        return self.is_requested or (self._is_outage and work not in self._probes)

    def is_alone(self, work: W) -> bool:
        """Return whether another record has succeeded since this one first raised Pause."""
        return work.pauses > 0 and work.outage < self._outage

    def begin_outage(self, now_s: float, reason: str = "") -> float | None:
        """Pause the worker because a handler raised Pause; return the seconds until a trial call.

        Returns None if the worker is already paused for this cause.
        """
        if self._is_outage:
            return None
        self.is_paused = self._is_outage = True
        self.reason = reason
        return self._wait(now_s, self._any, self._untried)

    def requeue(self, work: W, now_s: float, after_s: float | None) -> float | None:
        """Queue a record again that has raised Pause; return its delay in seconds, or None."""
        if not self.is_alone(work):
            work.outage = self._outage
            if after_s is not None:  # It replaces the backoff.
                self._held_until_s = max(self._held_until_s, now_s + after_s)
                self._any.at_s = self._untried.at_s = now_s
        elif after_s is None:
            after_s = self._backoff.delay_s(work.pauses)
        work.pauses += 1
        if after_s is None:
            self._records.postpone(work)
        else:
            self._records.back_off(work, now_s + after_s)
        return after_s

    def call_failed(self, work: W, now_s: float) -> float | None:
        """Note a failed call. If it was a trial call in an outage, return the delay until the next.

        Returns None for any other call.
        """
        if self._probes.pop(work, None) is None:
            return None
        if _is_untried(work):
            return self._wait(now_s, self._any, self._untried)
        return self._wait(now_s, self._any)

    def call_succeeded(self, work: W) -> None:
        """Note a successful call. If it was a trial call in an outage, end the worker's pause."""
        if work in self._probes:
            self._outage += 1
            self._end_outage()

    def call_skipped(self, work: W) -> None:
        """Note that a record was not called, so that another can make the outage's trial call."""
        self._probes.pop(work, None)

    def _update(self) -> None:
        self.is_requested = self._is_by_program or self._hold is not None or self.lacks_lifespan
        self.is_paused = self.is_requested or self._is_outage

    def _wait(self, now_s: float, *schedules: _Schedule) -> float:
        """Delay each schedule's next trial call by its backoff; return the shortest delay."""
        for schedule in schedules:
            schedule.at_s = now_s + self._backoff.delay_s(schedule.failures)
            schedule.failures += 1
        return min(schedule.at_s for schedule in schedules) - now_s

    def _end_outage(self) -> None:
        self._is_outage, self.reason = False, ""
        self._update()
        self._probes.clear()
        self._held_until_s = 0.0
        self._any, self._untried = _Schedule(), _Schedule()


def _is_untried(work: Work) -> bool:
    return not work.pauses
