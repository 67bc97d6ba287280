"""One process of a program on a simulated host, which can be paused and killed.

    running ──pause──> paused ──resume──> running        SIGSTOP and SIGCONT
       └──────────kill──────────> dead                   SIGKILL, or a power failure

A program runs only in callbacks of the event loop, and each callback has the context in which it
was scheduled. A context variable with the process therefore applies to all tasks, timers and
connections that the program creates. The loop calls `admits` before each callback: callbacks of a
paused process are delayed, and those of a dead process never run.

A killed program must not execute `finally` blocks. Python would execute them when it deletes a
coroutine, so the process keeps references to its tasks until the end of the simulation, when
`close_tasks` releases them without any effect.
"""

import asyncio
import warnings
from collections.abc import Callable, Coroutine
from contextlib import suppress
from contextvars import Context, ContextVar
from typing import Any

PROCESS: ContextVar[Process | None] = ContextVar("PROCESS", default=None)
"""The process of the current callback; None for the network and for the test itself."""
NETWORK_CONTEXT = Context()
"""The context for callbacks of the network."""
MIN_TASKS_TO_SWEEP = 64


class Process:
    """One process on a host."""

    def __init__(self, loop: asyncio.AbstractEventLoop, host: str, name: str) -> None:
        self.host = host
        self.name = name
        self.is_paused = False
        self.is_dead = False
        self.context = Context()
        self.context.run(PROCESS.set, self)
        self._loop = loop
        self._held: list[asyncio.Handle] = []
        self._blocking_calls = 0
        self._blocked_until_s = 0.0
        self._tasks: list[asyncio.Task[Any]] = []
        self._sweep_at = MIN_TASKS_TO_SWEEP

    def __repr__(self) -> str:
        return self.name

    @property
    def is_blocked(self) -> bool:
        """Whether a call of `block` still lasts."""
        return self._blocking_calls > 0

    def create_task(self, coroutine: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        """Run a coroutine as part of the process."""
        return self._loop.create_task(coroutine, context=self.context)

    def call(self, function: Callable[..., object], *arguments: object) -> None:
        """Schedule a function call as part of the process."""
        self._loop.call_soon(function, *arguments, context=self.context)

    def admits(self, handle: asyncio.Handle) -> bool:
        """Whether a callback of this process may run now."""
        if self.is_dead:
            return False
        if self.is_paused or self._blocking_calls:
            self._held.append(handle)
            return False
        return True

    def add_task(self, task: asyncio.Task[Any]) -> None:
        """Add a task that was created in this process."""
        self._tasks.append(task)
        if len(self._tasks) >= self._sweep_at:
            self._tasks = [task for task in self._tasks if not task.done()]
            self._sweep_at = max(2 * len(self._tasks), MIN_TASKS_TO_SWEEP)

    def pause(self) -> None:
        """Delay all callbacks until `resume`."""
        self.is_paused = True

    def resume(self) -> None:
        """Run all delayed callbacks in their original order."""
        self.is_paused = False
        held, self._held = self._held, []
        for handle in held:
            self._loop._ready.append(handle)  # type: ignore[attr-defined]

    def block(self, seconds: float) -> None:
        """Delay all further callbacks, as a blocking system call in the current one would."""
        self._blocking_calls += 1
        self._blocked_until_s = max(self._blocked_until_s, self._loop.time()) + seconds
        self._loop.call_at(self._blocked_until_s, self._unblock, context=NETWORK_CONTEXT)

    def _unblock(self) -> None:
        self._blocking_calls -= 1
        if not (self._blocking_calls or self.is_paused):
            self.resume()

    def end(self) -> None:
        """Run no more callbacks; the caller must also inform the network."""
        self.is_dead = True
        self._held.clear()

    def close_tasks(self) -> None:
        """Close all tasks after the end of the simulation."""
        for task in self._tasks:
            if not task.done():
                task._log_destroy_pending = False  # type: ignore[attr-defined] # intentional
                with warnings.catch_warnings(), suppress(Exception):
                    warnings.simplefilter("ignore")  # about coroutines that were never awaited
                    task.get_coro().close()  # type: ignore[union-attr] # tasks run coroutines
