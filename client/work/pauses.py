"""Decides when a worker starts no handlers: after a failure, and in an outage. PURE.

    working ──a handler raises Pause──> waiting ──backoff is over──> probing with one record
       ^                                   ^──────── it fails ──────────┤
       └───────────────────── it succeeds, or raises Reject ────────────┘

Only a probe ends an outage or prolongs it. The other calls began before it, and tell nothing new.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Generic

from .queue import W, WorkQueue

PROBE_S: Final = 10.0
"""If a probe takes longer, the next one starts: it may be a long job, which must delay no other."""


@dataclass(frozen=True, slots=True)
class Backoff:
    """Delays that double with each failure, and vary at random."""

    first_s: float
    max_s: float
    random: Callable[[], float]
    """Returns a number from 0 to 1."""

    def delay_s(self, failures: int) -> float:
        """Return the delay after a failure that follows this many others."""
        longest_s = min(self.first_s * 2.0 ** min(failures, 30), self.max_s)
        return longest_s * (0.5 + self.random() / 2)


class Pauses(Generic[W]):
    """Whether a worker is paused, by its program or by an outage."""

    def __init__(self, queue: WorkQueue[W], backoff: Backoff) -> None:
        """Start without a pause."""
        self.is_paused = False
        self._queue = queue
        self._backoff = backoff
        self.is_requested = False
        """Whether the program has paused the worker."""
        self._probes: dict[W, float] = {}
        """The probes of this outage that have not ended, and their start."""
        self._probe_at_s = math.inf
        self._failures = 0

    def pause(self) -> None:
        """Start nothing until `resume`, not even a probe."""
        self.is_paused = self.is_requested = True

    def resume(self) -> None:
        """End a pause of either kind."""
        self.is_requested = False
        self._end_outage()

    def take_probe(self, now_s: float) -> W | None:
        """While paused, return the record to probe with, if it is time for one."""
        if self.is_requested or now_s < self._probe_at_s:
            return None
        # A probe that was taken back before it started has no result.
        self._probes = {work: at_s for work, at_s in self._probes.items() if work.is_running}
        if any(now_s < at_s + PROBE_S for at_s in self._probes.values()):
            return None
        work = self._queue.take()
        if work is not None:
            self._probes[work] = now_s
        return work

    def begin_outage(self, now_s: float) -> float | None:
        """Pause, and return the time until the first probe; None if the outage is known."""
        if self._probe_at_s < math.inf:
            return None
        self.is_paused = True
        return self._wait(now_s)

    def call_failed(self, work: W, now_s: float) -> float | None:
        """Return the time until the next probe if this call was a probe, and otherwise None."""
        return None if self._probes.pop(work, None) is None else self._wait(now_s)

    def call_succeeded(self, work: W) -> None:
        """End the outage if this call was a probe."""
        if work in self._probes:
            self._end_outage()

    def _wait(self, now_s: float) -> float:
        delay_s = self._backoff.delay_s(self._failures)
        self._failures += 1
        self._probe_at_s = now_s + delay_s
        return delay_s

    def _end_outage(self) -> None:
        self.is_paused = self.is_requested
        self._probes.clear()
        self._probe_at_s = math.inf
        self._failures = 0
