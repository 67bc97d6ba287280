"""The clock of a tested broker, which tests can advance.

    wall clock       timestamps, retention, timeouts of transactions, and the expiry of offsets and
                     producer ids
    group timers     the sessions of consumers, rebalances, and the locks of share groups
    event loop       timeouts of requests and connections, heartbeats between brokers

An advance moves the first two. The third keeps its own time, because it waits for sockets: brokers
keep their sessions with the controller, and clients their connections.

An advance runs the group timers one by one, each at the time when it is due. What a timer writes
is complete before the next one runs. The regular work (compaction, retention, the timeouts of
transactions, and the expiry of producer ids) runs twice: after a short time and at the end.
Compaction needs both, since it removes a tombstone only `delete.retention.ms` after it has first
read it.

Clients do not know about an advance. Records that their clock has stamped just now therefore get
the broker's time: otherwise retention would delete them as too old.
"""

import asyncio
import heapq
from collections.abc import Awaitable, Callable
from contextvars import Context
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Any, Final

from ...broker.runtime.process import WallClock
from ...protocol.batch import HEADER_BYTES, crc_matches, read_header, write_header
from ..clock_file import read_ahead_s, write_ahead_s
from ..json_server import BadInput

if TYPE_CHECKING:
    from ...broker.requests.context import Context as NodeContext

MAX_DELIVERY_MS: Final = 120_000
"""How long a producer may take to deliver a record (delivery.timeout.ms)."""
MAX_SKEW_MS: Final = 1000
"""How far a client's clock may be ahead."""
WRITE_TIMEOUT_S: Final = 10.0


class AdjustableClock(WallClock):
    """The system's clock, plus the time by which tests have advanced it."""

    def __init__(self, data_dir: str) -> None:
        self.ahead_s = read_ahead_s(data_dir)
        self._data_dir = data_dir

    def now_ms(self) -> int:
        """Return the time in milliseconds since 1970."""
        return self.real_ms() + round(self.ahead_s * 1000)

    def steady_s(self) -> float:
        """Return seconds to measure durations; they include the time of each advance."""
        return super().steady_s() + self.ahead_s

    def real_ms(self) -> int:
        """Return the time of the system's clock."""
        return super().now_ms()

    def set_ahead(self, ahead_s: float) -> None:
        """Set the time by which the clock is ahead, also for the next start of the broker."""
        if ahead_s or self.ahead_s:
            write_ahead_s(self._data_dir, ahead_s)
        self.ahead_s = ahead_s

    def stamp(self, batch: memoryview) -> None:
        """Give this clock's time to the records of a batch that a client has stamped just now."""
        if self.ahead_s and len(batch) >= HEADER_BYTES:
            header = read_header(batch)
            age_ms = self.real_ms() - header.max_timestamp
            if -MAX_SKEW_MS <= age_ms <= MAX_DELIVERY_MS and crc_matches(batch, header):
                ahead_ms = round(self.ahead_s * 1000)
                base, newest = header.base_timestamp + ahead_ms, header.max_timestamp + ahead_ms
                write_header(batch, header._replace(base_timestamp=base, max_timestamp=newest))


class GroupTimers(asyncio.AbstractEventLoop):
    """The event loop as consumer groups see it: with the time of the tested clock."""

    def __init__(self, clock: AdjustableClock) -> None:
        self._loop = asyncio.get_running_loop()
        self._clock = clock
        self._timers: list[tuple[float, int, asyncio.TimerHandle, Callable[[], object]]] = []
        self._numbers = count()
        self._next: asyncio.TimerHandle | None = None
        """Runs the first of the timers, unless an advance does."""

    def time(self) -> float:
        """Return the monotonic time in seconds."""
        return self._loop.time() + self._clock.ahead_s

    def call_later(
        self, delay: float, callback: Callable[..., object], *args: Any, context: Any = None
    ) -> asyncio.TimerHandle:
        """Call `callback` after `delay` seconds."""
        return self.call_at(self.time() + delay, callback, *args, context=context)

    def call_at(
        self, when: float, callback: Callable[..., object], *args: Any, context: Any = None
    ) -> asyncio.TimerHandle:
        """Call `callback` at the time `when`."""
        timer = asyncio.TimerHandle(when, callback, args, self, context)
        entry = (when, next(self._numbers), timer, partial(callback, *args))
        heapq.heappush(self._timers, entry)
        if self._timers[0] is entry:
            self._schedule()
        return timer

    def call_soon(
        self, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> asyncio.Handle:
        """Call `callback` in the next iteration of the event loop."""
        return self._loop.call_soon(callback, *args, context=context)

    def create_task(self, coro: Any, **options: Any) -> asyncio.Task[Any]:
        """Run a coroutine."""
        return self._loop.create_task(coro, **options)

    def create_future(self) -> asyncio.Future[Any]:
        """Return a new future."""
        return self._loop.create_future()

    def get_debug(self) -> bool:
        """Return False; called by each timer."""
        return False

    def _timer_handle_cancelled(self, handle: asyncio.TimerHandle) -> None:
        """Do nothing; called by a cancelled timer, which `_run_due` skips."""

    def set_ahead(self, ahead_s: float) -> None:
        """Set the time by which the clock is ahead, and call the timers that are due then."""
        self._clock.set_ahead(ahead_s)
        self._schedule()

    async def advance(self, duration_s: float, finish: Callable[[], Awaitable[None]]) -> None:
        """Advance the clock, and call each timer at its time; await `finish` after each."""
        clock, end_s = self._clock, self._clock.ahead_s + duration_s
        try:
            while (due_s := self._first_due_s()) is not None:
                ahead_s = clock.ahead_s + due_s - self.time()
                if ahead_s > end_s:
                    break
                clock.ahead_s = max(clock.ahead_s, ahead_s)
                self._run_due()
                await finish()
            clock.ahead_s = end_s
        finally:
            self._schedule()

    def _schedule(self) -> None:
        """Wait for the first timer."""
        if self._next is not None:
            self._next.cancel()
            self._next = None
        if self._timers:
            when = self._timers[0][0] - self._clock.ahead_s
            self._next = self._loop.call_at(when, self._run_next)

    def _run_next(self) -> None:
        self._next = None
        self._run_due()
        self._schedule()

    def _run_due(self) -> None:
        """Call the timers that are due now."""
        while self._timers and self._timers[0][0] <= self.time():
            _, _, timer, call = heapq.heappop(self._timers)
            if not timer.cancelled():
                call()

    def _first_due_s(self) -> float | None:
        """Return the time of the first timer, or None."""
        while self._timers and self._timers[0][2].cancelled():
            heapq.heappop(self._timers)
        return self._timers[0][0] if self._timers else None


async def wait_for_writes(context: NodeContext) -> None:
    """Wait until the groups are loaded, and their changes and dead letters are replicated."""

    def is_idle() -> bool:
        shares = context.coordinators.shares.running or ()
        return context.groups.is_idle() and all(each.is_idle or each.is_stalled for each in shares)

    await wait_until(is_idle)


async def wait_until(condition: Callable[[], bool]) -> None:
    """Wait for the disk and the followers; raises BadInput if that takes too long."""
    end_s = asyncio.get_running_loop().time() + WRITE_TIMEOUT_S
    while not condition():
        if asyncio.get_running_loop().time() > end_s:
            raise BadInput(
                f"after {WRITE_TIMEOUT_S:.0f} s, some replicas still lack records: "
                "start or resume the brokers that are down"
            )
        await asyncio.sleep(0.0002)
