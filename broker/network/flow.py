"""When a client connection is read, and when its requests run.

**Order.** Requests of a connection run one after the other, as in Kafka: a client can create a
topic and write to it without waiting for the first response. Only consecutive requests that append
to the log run together, so that one write and one flush serve all of them. A task
queue's ShareFetch also lets later requests run while it waits (`share/fetch.py`).

**Fairness.** Produce requests, and small ones for fetches, commits and transactions, run in the
event in which they arrive (`requests/api.py::Scheduling`). Every other request is held for a later
*turn* of the connection (`scheduler.py`). So are all requests in these cases:

    the connection has run MAX_RUN pipelined requests in a row
    it is *busy*: it has used up a time slice, and has not finished a turn in time since
    all connections together have used up the time of this iteration of the event loop

Busy connections thus wait for each other, while a quiet one waits only for the current turn. If
memory for held requests is short, a busy connection handles what has been read, and its next read
waits for the turn instead.

**Flow control.** A connection is not read while it has too many requests without a response, too
many unsent bytes, or no buffer for its next frame, or while a partition has too much unflushed
data.
"""

import asyncio
from collections import deque
from collections.abc import Callable

from ...transport.framing import FrameBuffers, FrameReceiver
from ...transport.send_buffer import SendBuffer
from ..requests.exchange import Exchange
from ..runtime.time_slice import TIME_SLICE_S
from .scheduler import Scheduler
from .timeouts import Timeouts

MAX_EXCHANGES = 1000
"""Maximum number of produce requests without a response, per connection."""
MAX_RUN = 250
"""Maximum number of produce requests in one turn. The event loop may read a socket several times in
a row."""
MAX_UNSENT_BYTES = 1 << 20
"""Unsent bytes above which a connection handles no further requests."""


class Flow:
    """The requests in progress of one connection, and whether further ones may run."""

    def __init__(
        self,
        scheduler: Scheduler,
        buffers: FrameBuffers,
        receiver: FrameReceiver,
        timeouts: Timeouts,
        on_memory: Callable[[int], None],
    ) -> None:
        self._scheduler = scheduler
        self._buffers = buffers
        self._receiver = receiver
        self._timeouts = timeouts
        self._on_memory = on_memory
        self.exchanges: deque[Exchange] = deque()
        """Requests whose responses are not sent yet, in their order."""
        self.blocking: Exchange | None = None
        """The request for which all later ones wait."""
        self.run_length = 0
        """Pipelined requests since other connections last had the chance to run."""
        self._used_s = 0.0
        """The time that the connection has used in this turn, or else in `_iteration`."""
        self._began_s = 0.0
        self._iteration = -1
        self._is_busy = False
        self._steady_s = scheduler.context.clock.steady_s
        self.has_turn = False
        self.is_paused = False
        self.ignores_hold = False
        """Whether requests may run although the scheduler is holding."""
        self.memory_bytes = 0
        """Memory of held requests and unsent responses, as last reported to the server."""
        self._is_waiting_for_room = False
        self._is_queued = False
        self._transport: asyncio.Transport
        self._send_buffer: SendBuffer
        self._handle_held: Callable[[], None] | None = None

    def open(
        self, transport: asyncio.Transport, send_buffer: SendBuffer, handle_held: Callable[[], None]
    ) -> None:
        """Begin to control a socket; `handle_held` is called in each turn."""
        self._transport, self._send_buffer, self._handle_held = transport, send_buffer, handle_held

    def close(self) -> None:
        """Cancel the waiting requests of a closed connection, and release all buffers."""
        for exchange in self.exchanges:
            if exchange.cancel is not None:
                exchange.cancel()
        self._send_buffer.close()
        self._receiver.release()
        self.exchanges.clear()
        self.blocking = None
        self._report_memory()
        self._handle_held = None  # A reference cycle would keep the connection's memory.

    def begin_event(self) -> None:
        """Start to time a read or a turn, and hold its requests if others have to run first."""
        scheduler = self._scheduler
        self._began_s = self._steady_s()
        if self.has_turn or self._iteration != scheduler.iteration:
            self._iteration, self._used_s = scheduler.iteration, 0.0
        if self.has_turn:
            self._is_busy = False
        elif self._is_busy or scheduler.is_overloaded:
            self._wait_for_turn()

    def hold_if_late(self) -> bool:
        """Hold further requests if the time slice is used up; return whether they are held."""
        if self._used_s + self._steady_s() - self._began_s > TIME_SLICE_S:
            self._wait_for_turn()
        return self._receiver.is_holding

    def end_event(self) -> None:
        """Count the time since `begin_event`, which includes the write and the responses."""
        duration_s = self._steady_s() - self._began_s
        self._used_s += duration_s
        if self._used_s > TIME_SLICE_S:
            self._is_busy = True
        if not self.has_turn:
            self._scheduler.count_event(duration_s)

    def _wait_for_turn(self) -> None:
        if self._scheduler.has_room(0):
            self._receiver.is_holding = True
        else:
            self._ask_for_turn()

    def _ask_for_turn(self) -> None:
        if not self._is_queued:
            self._is_queued = True
            self._scheduler.add_turn(self._take_turn)

    def begin(self, exchange: Exchange) -> None:
        """Reserve the request's place in the order of responses.

        Later requests are held until this one has its response, unless its API is pipelined.
        """
        self.exchanges.append(exchange)
        if not exchange.route.api.scheduling.is_pipelined:
            self.blocking = exchange
            self._receiver.is_holding = True
            return
        self.run_length += 1
        if self.run_length >= MAX_RUN:
            self._receiver.is_holding = True

    def block(self, exchange: Exchange) -> None:
        """Let all later requests wait until `unblock`, or until this one has its response."""
        self.blocking = exchange
        self._receiver.is_holding = True

    def unblock(self, exchange: Exchange) -> None:
        """Handle the requests that wait for this one, if there are any."""
        if self.blocking is exchange:
            self.blocking = None
            self.run_length += 1
            self.check()

    def _take_turn(self) -> None:
        self._is_queued = False
        self.run_length = 0
        self._timeouts.held_since = None
        is_held = self._scheduler.is_holding and not self.ignores_hold
        may_run = not self._transport.is_closing() and not is_held
        if may_run and self._handle_held is not None:
            self._receiver.is_holding = self.blocking is not None
            self.has_turn = True
            self._handle_held()
            self.has_turn = False

    def check(self) -> None:
        """Stop or resume reading from the socket, and ask for a turn if requests are held."""
        self._report_memory()
        if self._transport.is_closing() or (self._scheduler.is_holding and not self.ignores_hold):
            return
        receiver = self._receiver
        if receiver.is_stalled and not receiver.resume():
            self._wait_for_room(self._buffers.wait)
        elif self._scheduler.context.replicas.is_full:
            self._wait_for_room(self._scheduler.context.replicas.wait_for_room)
        elif len(self.exchanges) > MAX_EXCHANGES or self._send_buffer.size_bytes > MAX_UNSENT_BYTES:
            self.pause_reading()
        elif receiver.has_held_frames or self.run_length >= MAX_RUN or self._is_queued:
            self.pause_reading()
            if self.blocking is not None:
                timeouts = self._timeouts
                timeouts.held_since = timeouts.held_since or self._scheduler.loop.time()
            else:
                self._ask_for_turn()
        else:
            receiver.is_holding = self.blocking is not None
            if self.is_paused:
                self._resume_reading()

    def _report_memory(self) -> None:
        """Tell the server when the memory used by this connection has changed."""
        memory_bytes = self._receiver.held_bytes + self._send_buffer.memory_bytes
        if self.blocking is not None:
            memory_bytes += self.blocking.memory_bytes
        if memory_bytes != self.memory_bytes:
            more_bytes = memory_bytes - self.memory_bytes
            self.memory_bytes = memory_bytes
            self._on_memory(more_bytes)

    def _wait_for_room(self, call_later: Callable[[Callable[[], None]], None]) -> None:
        """Stop reading from the socket until `call_later` reports free memory."""
        self.pause_reading()
        if not self._is_waiting_for_room:
            self._is_waiting_for_room = True
            call_later(self._has_room)

    def _has_room(self) -> None:
        self._is_waiting_for_room = False
        self.check()

    def pause_reading(self) -> None:
        """Stop reading from the socket until `check` finds no reason for it."""
        if not self.is_paused:
            self.is_paused = True
            self._transport.pause_reading()

    def _resume_reading(self) -> None:
        self.is_paused = False
        if self._timeouts.frame_started_at is not None:
            # The broker caused the delay, not the client.
            self._timeouts.frame_started_at = self._scheduler.loop.time()
        self._transport.resume_reading()
