"""The clock of a node in a cluster, which each heartbeat compares with those of the other nodes.

    the system's clock is            deletes by age    timestamps come from
    not compared yet                 no                the system's clock
    near the time of the cluster     yes               the system's clock
    set back since the comparison    no                the time of the cluster
    far from it                      no                the time of the cluster

A wrong timestamp would outlast the fault: the next leader would delete records or committed offsets
that seem to be a week old. So the node continues the cluster's time with its monotonic clock. That
also shows a jump of the system's clock before the next heartbeat, and serves while the controller
finds no majority (`controller/clocks.py`). A jump ahead is believed until the next comparison: the
machine may have been suspended, and a timestamp that is too new loses nothing.
"""

import logging
from collections.abc import Callable
from typing import NamedTuple

from ...hosting.log_limit import LogLimit
from ..controller.clocks import MAX_SKEW_MS, UNKNOWN_TIME, is_near
from ..runtime.process import WallClock

MAX_SILENCE_S = 60.0
"""Time for the clocks to agree. For the warning it counts from the first response of a controller,
because an election on slow disks may take longer."""
WARNING_INTERVAL_S = 3600.0

log = logging.getLogger("minikafka.clock")


class Reading(NamedTuple):
    """The system's clock, and `WallClock.steady_s` at the same moment."""

    time_ms: int
    steady_s: float

    @property
    def offset_ms(self) -> float:
        """The difference of the two, which changes only if the system's clock is set."""
        return self.time_ms - self.steady_s * 1000


class ClusterClock(WallClock):
    """The system's clock, or the time of the cluster while that clock is wrong."""

    def __init__(self, system: WallClock) -> None:
        self.before_comparing: Callable[[], None] = lambda: None
        """Called while `now_ms` is still what it was since the last comparison."""
        self._system = system
        self._agreed: Reading | None = None
        """The time of the cluster at the last comparison."""
        self._is_corrected = False
        self._began_s = system.steady_s()
        self._first_response_s: float | None = None
        self._warnings: LogLimit | None = None
        """None until the first warning about a problem."""

    def now_ms(self) -> int:
        """Return the time for timestamps, in milliseconds since 1970."""
        system_ms = self._system.now_ms()
        if self._agreed is None:
            return system_ms
        cluster_ms = self._agreed.offset_ms + self._system.steady_s() * 1000
        is_wrong = self._is_corrected or system_ms < cluster_ms - MAX_SKEW_MS
        return round(cluster_ms) if is_wrong else system_ms

    def steady_s(self) -> float:
        """Return seconds to measure durations."""
        return self._system.steady_s()

    def is_trusted(self) -> bool:
        """Return whether the system's clock is known to be near the time of the cluster."""
        return self._agreed is not None and is_near(self.read().offset_ms, self._agreed.offset_ms)

    def awaits_comparison(self) -> bool:
        """Return whether the node has just started, and will soon know if its clock is right."""
        return self._agreed is None and self.steady_s() < self._began_s + MAX_SILENCE_S

    def read(self) -> Reading:
        """Return the system's clock, for a heartbeat."""
        return Reading(self._system.now_ms(), self._system.steady_s())

    def compare(self, sent: Reading, cluster_time_ms: int) -> None:
        """Take the response to the heartbeat that has reported `sent`."""
        self.before_comparing()
        if cluster_time_ms != UNKNOWN_TIME:
            self._agreed = Reading(cluster_time_ms, sent.steady_s)
            self._is_corrected = not is_near(sent.time_ms, cluster_time_ms)
        self._is_corrected &= not self.is_trusted()
        self._log_state()

    def _log_state(self) -> None:
        now_s = self.steady_s()
        if self._first_response_s is None:
            self._first_response_s = now_s
        if self.is_trusted():
            if self._warnings is not None:
                log.info("the clock of this node agrees with the cluster again")
            self._warnings = None
            return
        if self._agreed is None and now_s < self._first_response_s + MAX_SILENCE_S:
            return
        self._warnings = self._warnings or LogLimit(WARNING_INTERVAL_S)
        if self._warnings.admit(now_s):
            log.warning(
                "%s, so this node deletes nothing by age and compacts no logs; synchronize the "
                "clocks of all nodes",
                self._problem(),
            )

    def _problem(self) -> str:
        if self._agreed is None:
            return "no majority of the nodes has clocks that agree"
        ahead_s = (self.read().offset_ms - self._agreed.offset_ms) / 1000
        side = "ahead of" if ahead_s > 0 else "behind"
        return f"the clock is {abs(ahead_s):.0f} s {side} the time of the cluster"
