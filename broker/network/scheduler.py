"""Shares the event loop among the connections of clients.

An *event* is one read from one socket. `Scheduler.end_event` writes the batches that its requests
have staged, and sends all responses that are ready, on any connection. Responses that become ready
later, after a flush or a timeout, are collected and sent together in the next iteration of the
event loop.

Many producers with small requests would thus cause a write each. So only the first small event that
appends is written at once. The scheduler then *gathers* the batches of further small events, and
writes them together after this iteration's reads. A record that arrives alone never waits for that.

Requests that may not run at once wait in one queue for their *turn*; `flow.py` says which. So does
the rest of a request that has used up its time slice. Between turns, the event loop reads all
sockets and runs its timers, including those of Raft and of the node's heartbeats.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any

from ..requests.context import Context
from ..runtime.time_slice import MAX_AT_ONCE_S, TIME_SLICE_S


class Scheduler:
    """The work that connections have left for later: turns, responses and running handlers."""

    context: Context
    """Set when the node begins to serve."""

    def __init__(self, loop: asyncio.AbstractEventLoop, has_room: Callable[[int], bool]) -> None:
        self.loop = loop
        self.has_room = has_room
        """Returns whether so many more bytes of requests may wait in memory for a turn."""
        self.iteration = 0
        """Counts the iterations of the event loop. Consecutive short ones count as one, which
        saves them a callback."""
        self.is_overloaded = False
        """Whether the events of this iteration have taken more than MAX_AT_ONCE_S."""
        self._at_once_s = 0.0
        self._owed_s = 0.0
        """The time for the next turns: what the last iteration has spent while they waited."""
        self._is_iteration_ending = False
        self._unfinished = 0
        """The number of requests that continue in a later turn."""
        self.is_holding = False
        """Whether no further requests may run, because the server is stopping or paused."""
        self._turns: deque[Callable[[], None]] = deque()
        """For each connection with held requests, the function that handles them."""
        self._next_turn: asyncio.Handle | None = None
        self._ready: list[Callable[[], None]] = []
        """For each connection with responses, the function that sends them."""
        self._sending: asyncio.Handle | None = None
        self._is_in_event = False
        self._gathering: asyncio.Handle | None = None
        self._tasks: set[asyncio.Task[None]] = set()

    def begin_event(self) -> None:
        """Leave responses to `end_event`, which saves them an iteration of the event loop."""
        self._is_in_event = True

    def end_event(self, *, is_small: bool = False) -> None:
        """Write the staged batches, and send all responses that are ready.

        If the event `is_small` and the scheduler `is_gathering`, the write may happen later.
        """
        replicas = self.context.replicas
        begins_gathering = is_small and self._gathering is None and replicas.has_staged
        try:
            if not is_small or self._gathering is None or self._ready:
                replicas.settle()
        finally:
            self._is_in_event = False
            if self._ready:
                self.send_responses()
        if begins_gathering:
            self._gathering = self.loop.call_soon(self._write_gathered)

    @property
    def is_gathering(self) -> bool:
        """Whether the batches of a small event may stay staged, and so need their own memory."""
        return self._gathering is not None

    def _write_gathered(self) -> None:
        self._stop_gathering()
        if self.context.replicas.has_staged or self._ready:
            clock = self.context.clock
            began_s = clock.steady_s()
            self.begin_event()
            self.end_event()
            self.count_event(clock.steady_s() - began_s)

    def _stop_gathering(self) -> None:
        if self._gathering is not None:
            self._gathering.cancel()
            self._gathering = None

    def count_event(self, duration_s: float) -> None:
        """Note how long a connection has run outside of a turn."""
        self._at_once_s += duration_s
        # Half a slice, so that a connection's time in separate iterations never adds up to one.
        if self._at_once_s > TIME_SLICE_S / 2:
            self.is_overloaded = self._at_once_s > MAX_AT_ONCE_S
            if not self._is_iteration_ending:
                self._is_iteration_ending = True
                self.loop.call_soon(self._end_iteration)

    def _end_iteration(self) -> None:
        self.iteration += 1
        self._owed_s = min(self._at_once_s, MAX_AT_ONCE_S) if self._turns else 0.0
        self._at_once_s = 0.0
        self.is_overloaded = self._is_iteration_ending = False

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
        """Return when all coroutines of `run` and all requests of `continue_later` have ended."""
        while self._tasks or self._unfinished or self.is_gathering:
            await (asyncio.wait(self._tasks) if self._tasks else asyncio.sleep(0))

    def continue_later(self, proceed: Callable[[], None]) -> None:
        """Queue the rest of a request. It has begun, so it runs even while `is_holding`."""

        def take_turn() -> None:
            self._unfinished -= 1
            proceed()

        self._unfinished += 1
        self.add_turn(take_turn)

    def abort(self) -> None:
        """Run no further requests, and drop the unfinished ones."""
        self.is_holding = True
        self._stop_gathering()
        self._turns.clear()
        self._unfinished = 0

    def add_turn(self, take_turn: Callable[[], None]) -> None:
        """Queue a connection with held requests, to call `take_turn` when it is first."""
        self._turns.append(take_turn)
        self._schedule_turn()

    def _schedule_turn(self) -> None:
        if self._turns and self._next_turn is None:
            self._next_turn = self.loop.call_soon(self._give_turn)

    def _give_turn(self) -> None:
        """Let the first connection in the queue handle held requests.

        There is usually one turn in each iteration of the event loop, so that new requests wait for
        at most one. But the queue gets as much time as the requests that have run at once, because
        these could otherwise starve it.
        """
        self._next_turn = None
        if self.is_gathering:  # A held request must see the records of those before it.
            self._write_gathered()
        clock = self.context.clock
        ends_s, self._owed_s = clock.steady_s() + self._owed_s, 0.0
        while self._turns:
            take_turn = self._turns.popleft()
            self._schedule_turn()
            take_turn()
            if clock.steady_s() >= ends_s:
                break
