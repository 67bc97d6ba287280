"""An event loop with simulated time and without sockets.

Time does not advance while a callback can run, and then jumps to the next timer. The same program
therefore always does the same at the same time. Callbacks run in asyncio's order. With `random`,
the order of timers with the same time is random, and so is the order of the data that they deliver.

Each iteration takes TURN_S, so that a program that waits with `sleep(0)` makes progress.
Connections belong to a `Network`, and host names to `NameServers`. There are no threads. `process`
decides whether the callbacks of a process may run.
"""

import asyncio
import heapq
from collections.abc import Callable, Coroutine
from contextlib import suppress
from itertools import count, groupby
from random import Random
from typing import Any, NoReturn
from unittest.mock import patch

from minikafka.client.consume.idle_members import LocalMember
from minikafka.client.lifecycle.process_end import sigterm
from minikafka.transport import resolver

from .names import NameServers
from .network import Network
from .process import PROCESS, Process
from .trace import Trace

TURN_S = 1e-6
MIN_CANCELLED_TO_SWEEP = 100


class NothingScheduled(Exception):
    """All tasks are waiting, and there is no timer."""


class TooManyTurns(Exception):
    """The program needs more iterations than expected, probably in an endless loop."""


class SimulatedLoop(asyncio.BaseEventLoop):
    """The event loop of a simulation."""

    def __init__(self, random: Random | None = None) -> None:
        super().__init__()
        self.now_s = 0.0
        self.turns = 0
        self.max_turns = 1 << 62
        self.trace = Trace()
        self.processes: list[Process] = []
        self.network = Network(self, self.trace, random)
        self.names = NameServers(self)
        self.after_turn: Callable[[list[Process]], None] | None = None
        """Called after each iteration with the processes that ran in it."""
        self._random = random
        self._timers: list[tuple[float, int, asyncio.TimerHandle]] = []
        """A heap, like asyncio's; tuples are compared much faster than handles."""
        self._numbers = count()
        self._orphans: list[asyncio.Task[Any]] = []
        self.set_task_factory(_make_task)

    def time(self) -> float:
        return self.now_s

    def new_process(self, host: str, name: str) -> Process:
        """Return a new process on this host."""
        process = Process(self, host, name)
        self.processes.append(process)
        return process

    def kill(self, process: Process, *, is_power_loss: bool = False) -> None:
        """End a process; its kernel closes the connections, except after a power failure."""
        process.end()
        self.network.process_ended(process, is_power_loss=is_power_loss)

    # Methods that asyncio calls

    async def create_server(  # type: ignore[override] # a Listener has the methods of a Server
        self, protocol_factory: Any, host: Any = None, port: Any = 0, **options: Any
    ) -> Any:
        is_serving = options.get("start_serving", True)
        return self.network.listen(protocol_factory, host, port, is_serving=is_serving)

    async def create_connection(  # type: ignore[override] # without name resolution and TLS
        self, protocol_factory: Any, host: Any = None, port: Any = None, **_: Any
    ) -> Any:
        return await self.network.connect(protocol_factory, (host, port))

    def call_soon(self, callback: Any, *args: Any, context: Any = None) -> Any:
        handle = asyncio.Handle(callback, args, self, context)
        self._ready.append(handle)  # type: ignore[attr-defined]
        return handle

    def call_at(self, when: float, callback: Any, *args: Any, context: Any = None) -> Any:
        timer = asyncio.TimerHandle(when, callback, args, self, context)
        timer._scheduled = True
        heapq.heappush(self._timers, (when, next(self._numbers), timer))
        return timer

    def call_soon_threadsafe(self, callback: Any, *args: Any, context: Any = None) -> Any:
        return self.call_soon(callback, *args, context=context)

    def run_in_executor(self, executor: Any, func: Any, *args: Any) -> NoReturn:
        raise RuntimeError(f"a simulation has no threads, but was asked to run {func}")

    async def getaddrinfo(self, host: Any, port: Any, **_: Any) -> NoReturn:
        raise RuntimeError(f"only a `Resolver` finds the names of a simulation: {host}")

    def add_signal_handler(self, sig: Any, callback: Any, *args: Any) -> NoReturn:
        raise RuntimeError("a simulation has no signals")

    # Iterations

    def run_forever(self) -> None:
        # The consumers of different simulated processes would regard themselves as one program's.
        with (
            patch.object(LocalMember, "_watch", lambda *_: None),
            patch.object(resolver, "start_look_up", self.names.start_look_up),
        ):
            super().run_forever()

    def _run_once(self) -> None:
        ready, ran = self._ready, dict[Process, None]()  # type: ignore[attr-defined]
        self._sweep()
        if not ready and not self._stopping:  # type: ignore[attr-defined]
            if not self._timers:
                raise NothingScheduled("all tasks are waiting, and there is no timer")
            self.now_s = max(self.now_s, self._timers[0][0])
        if self._timers and self._timers[0][0] <= self.now_s:
            self._take_due()
        for _ in range(len(ready)):
            handle = ready.popleft()
            if handle._cancelled:
                continue
            process = handle._context.get(PROCESS)
            if process is None:
                handle._run()
            elif process.admits(handle):
                ran[process] = None
                handle._run()
        self.turns += 1
        if self.turns > self.max_turns:
            raise TooManyTurns(f"more than {self.max_turns} turns")
        self.now_s += TURN_S
        if ran and self.after_turn is not None:
            self.after_turn(list(ran))

    def _take_due(self) -> None:
        """Schedule the callbacks of all timers that are due."""
        timers, due = self._timers, []
        while timers and timers[0][0] <= self.now_s:
            _, _, timer = heapq.heappop(timers)
            timer._scheduled = False
            due.append(timer)
        if len(due) > 1 and self._random is not None:
            for _, group in groupby(due, key=lambda timer: timer._when):
                together = list(group)
                self._random.shuffle(together)
                self._ready.extend(together)  # type: ignore[attr-defined]
        else:
            self._ready.extend(due)  # type: ignore[attr-defined]

    def _sweep(self) -> None:
        """Remove cancelled timers: the first ones, and all of them if there are many."""
        timers, cancelled = self._timers, self._timer_cancelled_count
        if cancelled > MIN_CANCELLED_TO_SWEEP and cancelled > len(timers) / 2:
            timers[:] = [each for each in timers if not each[2]._cancelled]
            heapq.heapify(timers)
            self._timer_cancelled_count = 0
        while timers and timers[0][2]._cancelled:
            self._timer_cancelled_count -= 1  # type: ignore[attr-defined]
            heapq.heappop(timers)

    def add_task(self, task: asyncio.Task[Any]) -> None:
        """Add a task that belongs to no process."""
        self._orphans = [each for each in self._orphans if not each.done()]
        self._orphans.append(task)

    def end(self) -> None:
        """Close the loop, and cancel the remaining tasks without running their code."""
        for process in self.processes:
            process.end()
        for task in self._orphans:
            task.cancel()
        self.max_turns = 1 << 62
        with suppress(NothingScheduled):
            self.run_until_complete(asyncio.sleep(0))
        self.close()
        for process in self.processes:
            process.close_tasks()
        # Producers of killed processes were never closed, and would keep this simulation in memory.
        for producer, (loop, _) in list(sigterm._in_loop.items()):
            if loop is self:
                sigterm.discard(producer)


def _make_task(loop: Any, coroutine: Any, **options: Any) -> asyncio.Task[Any]:
    task = asyncio.Task(coroutine, loop=loop, **options)
    context = options.get("context")
    process = PROCESS.get() if context is None else context.get(PROCESS)
    (loop if process is None else process).add_task(task)
    return task


def run_simulated(main: Coroutine[Any, Any, Any]) -> Any:
    """Run a coroutine in a new loop; tasks that are still waiting at the end are discarded."""
    loop = SimulatedLoop()
    try:
        asyncio.set_event_loop(loop)
        return loop.run_until_complete(main)
    finally:
        asyncio.set_event_loop(None)
        loop.end()
