"""Lets a task or a thread wait, immediately before its call, until its record may start.

    ready for the call ──> ask the rule ──yes──> call the handler
                             ^   ├──no──> NotStarted
                      `wake` └───┘ not yet

The rule is `Dispatcher._may_call`. It gets the moment at which the call was ready, and that moment
stays the same while the record waits. If each question were about the present, an event loop that
is always late would never have an answer that is new enough. The record keeps its slot meanwhile.
"""

import asyncio
import threading
from collections.abc import Callable

from ..hosting.real_time import monotonic_s
from .in_flight import NOT_CALLED, Work

type Rule = Callable[[Work, float], bool]
"""Decides whether a record's call may start, given the time since which it has been ready.

Returns False if the call has to wait, and raises NotStarted if it must not start.
"""


class Starts:
    """Makes a task or thread wait, just before it calls the handler, until that is allowed."""

    def __init__(self, may_call: Rule, answer_lasts_s: float) -> None:
        """Create the check that a task or thread must pass just before it calls the handler.

        `may_call` returns True to start a call, False to wait, and raises NotStarted to refuse. It
        is called in any thread. Its answer is valid for `answer_lasts_s`.
        """
        self.may_call = may_call
        self._answer_lasts_s = answer_lasts_s
        self._for_threads, self._for_tasks = threading.Event(), asyncio.Event()
        self._woken_s = 0.0
        """When the first task has continued after the last `wake`."""

    def wait_in_thread(self, work: Work) -> None:
        """Block until the record's call may start; raises NotStarted if it is refused."""
        ready_s = work.began_s = monotonic_s()
        news = self._for_threads  # Taken before the question, so that no `wake` is missed.
        while not self.may_call(work, ready_s):
            work.began_s = NOT_CALLED
            news.wait()
            news, work.began_s = self._for_threads, monotonic_s()

    async def wait_in_task(self, work: Work) -> None:
        """Wait until the record's call may start; raises NotStarted if it is refused."""
        ready_s = work.began_s = monotonic_s()
        while not self.may_call(work, ready_s):
            work.began_s = NOT_CALLED
            await self._for_tasks.wait()
            now_s = work.began_s = monotonic_s()
            # All tasks are woken at once, but each runs only when those before it have stopped
            # blocking the loop. A task that has waited long for its turn is ready only now.
            self._woken_s = self._woken_s or now_s
            if now_s > self._woken_s + self._answer_lasts_s:
                ready_s = now_s

    def wake(self) -> None:
        """Let the waiting tasks and threads check again if they may start; call it in the loop."""
        events = self._for_threads, self._for_tasks
        self._for_threads, self._for_tasks = threading.Event(), asyncio.Event()
        self._woken_s = 0.0
        for event in events:
            event.set()
