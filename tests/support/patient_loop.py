"""An event loop for tests in which a client and its scripted broker share one process.

On a busy machine, a process can stand still for seconds. When it continues, all timers of the
client are due, and its requests fail before the broker can respond. In this loop, time passes only
while all tasks wait, and not beyond the next timer. A turn of the loop counts as TURN_S at most.

A wait that ends with data also counts as TURN_S at most, because the loop cannot tell a slow sender
from a process that stood still. If data comes from another process or thread, the clock is
therefore slow, and a deadline can take several times as long.
"""

import selectors

from minikafka.hosting.system.clock import monotonic_s
from minikafka.hosting.system.sockets import Selector, SelectorLoop

TURN_S = 0.001


class PatientLoop(SelectorLoop):
    """An event loop whose clock stops while the process stands still."""

    def __init__(self) -> None:
        self._clock = _TimedSelector()
        super().__init__(self._clock)

    def time(self) -> float:
        return self._clock.now_s()

    def block(self, seconds: float) -> None:
        """Advance the time as if a callback blocked the loop, and data arrived meanwhile."""
        self._clock.blocked_s += seconds


class _TimedSelector(Selector):
    """The selector of the loop: it knows how long the loop has waited, and for what."""

    def __init__(self) -> None:
        super().__init__()
        self.turn_began_s = 0.0
        self.blocked_s = 0.0
        """How far the time jumps when the next data has arrived."""
        self._real_s = monotonic_s()

    def now_s(self) -> float:
        """Return the time in the current turn."""
        return self.turn_began_s + min(monotonic_s() - self._real_s, TURN_S)

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        """Wait for sockets, or until the next timer is due; then begin a turn."""
        events = super().select(timeout)
        limit_s = TURN_S if events else TURN_S + (timeout or 0.0)
        real_s = monotonic_s()
        self.turn_began_s += min(real_s - self._real_s, limit_s)
        self._real_s = real_s
        if events:
            self.turn_began_s += self.blocked_s
            self.blocked_s = 0.0
        return events
