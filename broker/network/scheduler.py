"""Shares the event loop among the connections of clients.

An *event* is one read from one socket. `Scheduler.end_event` writes the batches that its requests
have staged, and sends all responses that are ready, on any connection. Responses that become ready
later, after a flush or a timeout, are collected and sent together in the next iteration of the
event loop.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any

from ..requests.context import Context


class Scheduler:
    """The work that connections have left for later: turns, responses and running handlers."""

    context: Context
    """Set when the node begins to serve."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self.is_holding = False
        """Whether no further requests may run, because the server is stopping or paused."""
        self._turns: deque[Callable[[], None]] = deque()
        """For each connection with held requests, the function that handles them."""
        self._next_turn: asyncio.Handle | None = None
        self._ready: list[Callable[[], None]] = []
        """For each connection with responses, the function that sends them."""
        self._sending: asyncio.Handle | None = None
        self._is_in_event = False
        self._tasks: set[asyncio.Task[None]] = set()

    def begin_event(self) -> None:
        """Leave responses to `end_event`, which saves them an iteration of the event loop."""
        self._is_in_event = True

    def end_event(self) -> None:
        """Write the staged batches, and send all responses that are ready."""
        try:
            self.context.replicas.settle()
        finally:
            self._is_in_event = False
            if self._ready:
                self.send_responses()

    def add_ready(self, send: Callable[[], None]) -> None:
        """Call `send` at the end of this event, or in the next iteration of the event loop."""
        self._ready.append(send)
        if self._sending is None and not self._is_in_event:
            self._sending = self.loop.call_soon(self.send_responses)

    def send_responses(self) -> None:
        """Send all responses that are ready."""
        if self._sending is not None:
            self._sending.cancel()
            self._sending = None
        ready, self._ready = self._ready, []
        for send in ready:
            send()

    def run(self, handling: Coroutine[Any, Any, None]) -> None:
        """Run the coroutine of a request that gets its response later, as a task."""
        task = self.loop.create_task(handling)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def wait_for_handlers(self) -> None:
        """Return when all coroutines of `run` have ended."""
        while self._tasks:
            await asyncio.wait(self._tasks)

    def add_turn(self, take_turn: Callable[[], None]) -> None:
        """Queue a connection with held requests, to call `take_turn` when it is first."""
        self._turns.append(take_turn)
        self._schedule_turn()

    def _schedule_turn(self) -> None:
        if self._turns and self._next_turn is None:
            self._next_turn = self.loop.call_soon(self._give_turn)

    def _give_turn(self) -> None:
        """Let the first connection in the queue handle held requests.

        There is one turn in each iteration of the event loop, so that new requests wait for at most
        one.
        """
        self._next_turn = None
        take_turn = self._turns.popleft()
        self._schedule_turn()
        take_turn()
