"""One client connection: requests in, responses out in the same order.

    socket -> frames -> decode -> route -> handler -> response     for each request
                                              │
                                              └ produce requests only stage their batches

    end of the event: write the staged batches, one write for each partition,
                      then send all responses that are ready with one system call

An *event* is one read from the socket, which may contain many requests. `Connection` decodes each
one, looks up its handler in `handlers/routes.py` and calls it (`Connection._handle_request`).

**Order.** Requests of a connection run one after the other, as in Kafka: a client can create a
topic and write to it without waiting for the first response. Only consecutive requests that append
to the log run together (`PIPELINED`), so that one write and one flush serve all of them.

**Fairness.** Produce requests, and small ones for fetches and transactions (`AT_ONCE`), run in the
event in which they arrive. Every other request, and everything after `MAX_RUN` pipelined ones, is
held for a later *turn* of the connection. The server gives one turn in each iteration of the event
loop, so a record waits for at most one expensive request, whatever other clients send.

**Flow control.** A connection is not read while it has too many requests without a response, too
many unsent bytes, or no buffer for its next frame, or while a partition has too much unflushed
data.

A request that breaks the protocol closes only its own connection. One log line names the
connection, the API, the version and the byte position.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Coroutine, Iterator
from struct import error as struct_error
from typing import TYPE_CHECKING, Any, cast

from ...protocol.api import api_name
from ...protocol.header import (
    API_VERSIONS_KEY,
    REQUEST_START,
    RequestStart,
    decode_client_id,
    decode_request_start,
)
from ...protocol.primitives import ProtocolError
from ...transport.framing import FrameReceiver
from ...transport.outbox import Chunk, Outbox, SocketOutbox, TransportOutbox
from ..addresses import PLAINTEXT
from ..handlers.exchange import Exchange, Route
from ..handlers.routes import FETCH_KEY, PRODUCE_KEY, find_route, served_until

if TYPE_CHECKING:
    from ..handlers.produce_shortcut import Shortcuts
    from .server import Server


MAX_EXCHANGES = 1000
"""Maximum number of produce requests without a response, per connection."""
MAX_RUN = 250
"""Maximum number of produce requests in one turn. The event loop may read a socket several times in
a row."""
AT_ONCE = frozenset({FETCH_KEY, 24, 25, 26, 27, 28})
"""The APIs whose small requests are handled at once: Fetch and those of transactions, which delay
each commit."""
MAX_AT_ONCE_BYTES = 4 << 10
"""Maximum size of such a request. A larger one names many partitions, and waits for a turn."""
DECODED_FACTOR = 4
"""Estimated bytes of memory that a decoded request takes for each of its encoded bytes."""
MAX_UNSENT_BYTES = 1 << 20
"""Unsent bytes above which a connection handles no further requests."""
HELD_TIMEOUT_S = 330.0
"""Maximum time that requests may wait for an earlier one of their connection. A member that joins a
group may wait for the other members: five minutes by default."""
MAX_LOGGED_CLIENT_ID = 256
log = logging.getLogger("minikafka.connection")


class Connection(asyncio.BufferedProtocol):
    """The broker's side of one client connection."""

    def __init__(
        self, server: "Server", loop: asyncio.AbstractEventLoop, listener: str = PLAINTEXT
    ) -> None:
        self.listener = listener
        self._server = server
        self._loop = loop
        live = server.context.live
        self._receiver = FrameReceiver(
            server.buffers, live.config.socket_request_max_bytes, live.max_request_bytes
        )
        self._exchanges: deque[Exchange] = deque()
        """Requests whose responses are not sent yet, in their order."""
        self._blocking: Exchange | None = None
        """The request for which all later ones wait."""
        self._shortcuts: Shortcuts | None = None
        self._buffer_bytes = 0
        self._run_length = 0
        self._is_paused = False
        self._is_waiting_for_room = False
        self._is_queued = False
        self._has_turn = False
        self._frame_started_at: float | None = None
        self._held_since: float | None = None
        """When requests began to wait for `_blocking`; None if none are waiting."""
        self._unsent_bytes = 0
        """Unsent bytes at the last call of `close_if_overdue`."""
        self.memory_bytes = 0
        """Memory of held requests and unsent responses, as last reported to the server."""
        self._transport: asyncio.Transport
        self._outbox: Outbox
        self.last_active_at = loop.time()
        self.has_ready_responses = False
        self.name, self.peer_host = "?", "?"
        self.descriptor = -1
        self.client_id: str | None = None
        self.local_address = ("", 0)

    def get_buffer(self, sizehint: int) -> memoryview:
        """Called by asyncio: return the buffer for the next bytes of the socket."""
        buffer = self._receiver.get_buffer()
        self._buffer_bytes = len(buffer)
        return buffer

    def buffer_updated(self, nbytes: int) -> None:
        """Called by asyncio when bytes have arrived: handle the requests in them."""
        self.last_active_at = self._loop.time()
        self._handle_frames(self._receiver.received(nbytes))
        if nbytes < self._buffer_bytes:
            self._run_length = 0  # The socket is empty, so other connections are read next.

    def _handle_frames(self, frames: Iterator[memoryview]) -> None:
        """Handle requests, write the batches that they have staged, and send the responses."""
        try:
            for frame in frames:
                self._frame_started_at = None
                if not self._handle_repeated_produce(frame):
                    self._handle_request(frame)
        except ProtocolError as error:
            self.fail(str(error))
        except Exception as error:  # noqa: BLE001 - it closes only this connection
            self.fail_with(error)
        self._server.end_event()
        self._receiver.end_event()
        if self._receiver.has_started_frame and self._frame_started_at is None:
            self._frame_started_at = self.last_active_at
        self._check_flow()

    def _handle_request(self, frame: memoryview) -> None:
        """Decode a request, find its route, call the handler, and take its response."""
        start = decode_request_start(frame)
        api_key, version, correlation_id = start
        if not self._has_turn and not _runs_at_once(api_key, len(frame)):
            self._receiver.put_back()
            return
        route = self._server.find_route(api_key, version)
        if route is None:
            self._handle_unsupported(frame, start)
            return
        try:
            self.client_id, position = decode_client_id(frame, route.has_flexible_request)
            request, _ = route.decode(frame, position)
        except (ProtocolError, struct_error, IndexError) as error:
            raise _located(error, start, len(frame)) from error
        exchange = self._begin_exchange(route, correlation_id)
        if len(frame) > MAX_AT_ONCE_BYTES:
            factor = 1 if api_key == PRODUCE_KEY else DECODED_FACTOR  # Records are not decoded.
            exchange.memory_bytes = len(frame) * factor
        response = route.handle(exchange, request, self._server.context)
        if isinstance(response, Coroutine):
            self._server.run(exchange.answer_with(cast(Coroutine[Any, Any, Any], response)))
        elif response is not None:
            exchange.answer(response)
        if api_key == PRODUCE_KEY and route.is_pipelined:  # Not with a fault of a test.
            self._remember_produce(frame, request, route)

    def _begin_exchange(self, route: Route, correlation_id: int) -> Exchange:
        """Reserve the request's place in the order of responses.

        Later requests are held until this one has its response, unless its API is pipelined.
        """
        exchange = Exchange(self, route, correlation_id)
        self._exchanges.append(exchange)
        if not route.is_pipelined:
            self._blocking = exchange
            self._receiver.is_holding = True
            return exchange
        self._run_length += 1
        if self._run_length >= MAX_RUN:
            self._receiver.is_holding = True
        return exchange

    def _handle_unsupported(self, frame: memoryview, start: RequestStart) -> None:
        """Answer an ApiVersions request of an unknown version; raise ProtocolError for others."""
        self.client_id, _ = decode_client_id(frame, False)
        route = find_route(API_VERSIONS_KEY, 0)
        if start.api_key != API_VERSIONS_KEY or route is None:
            served = served_until(self._server.context.config.chapter).get(start.api_key)
            known = (
                f"the broker supports versions {served[0]} to {served[1]}"
                if served
                else "the broker does not support this API"
            )
            name = api_name(start.api_key)
            raise ProtocolError(f"unsupported request {name} v{start.api_version}: {known}")
        from ..handlers.api_versions import unsupported_version

        self._begin_exchange(route, start.correlation_id).answer(unsupported_version())

    def _handle_repeated_produce(self, frame: memoryview) -> bool:
        """Handle a produce request without decoding it, if it resembles an earlier one.

        Returns False for all other requests. An optimisation, see `handlers/produce_shortcut.py`.
        """
        found = self._shortcuts.find(frame) if self._shortcuts is not None else None
        if found is None:
            return False
        shortcut, batch = found
        exchange = self._begin_exchange(shortcut.route, REQUEST_START.unpack_from(frame)[2])
        shortcut.handle(exchange, batch, self._server.context)
        return True

    def _remember_produce(self, frame: memoryview, request: Any, route: Route) -> None:
        if self._shortcuts is None:
            # Imported late because it makes the start of a node slower.
            from ..handlers.produce_shortcut import Shortcuts

            self._shortcuts = Shortcuts()
        self._shortcuts.remember(frame, request, route, self._server.context)

    def forget_shortcuts(self) -> None:
        """Forget earlier produce requests, so that the next ones use the server's new routes."""
        self._shortcuts = None

    def block(self, exchange: Exchange) -> None:
        """Let all later requests wait until `unblock`, or until this one has its response."""
        self._blocking = exchange
        self._receiver.is_holding = True

    def unblock(self, exchange: Exchange) -> None:
        """Handle the requests that wait for this one, if there are any."""
        if self._blocking is exchange:
            self._blocking = None
            self._check_flow()

    def response_ready(self) -> None:
        """Ask the server to call `send_responses` at the end of the event."""
        if not self.has_ready_responses:
            self.has_ready_responses = True
            self._server.add_ready(self)

    def send_responses(self) -> None:
        """Send the responses that are ready, up to the first request without one."""
        self.has_ready_responses = False
        ready: list[Chunk] = []
        exchanges = self._exchanges
        while exchanges and exchanges[0].chunks is not None:
            exchange = exchanges.popleft()
            ready += exchange.chunks or ()
            if exchange is self._blocking:
                self._blocking = None
        if ready and not self._transport.is_closing():
            self._outbox.send(ready)
        if (self._blocking is None and self._receiver.is_holding) or self._is_paused:
            self._check_flow()

    def take_turn(self) -> None:
        """Handle requests that were held for a later turn of this connection."""
        self._is_queued = False
        self._run_length = 0
        self._held_since = None
        if not self._transport.is_closing() and not self._server.is_stopping:
            self._receiver.is_holding = False
            self._has_turn = True
            self._handle_frames(self._receiver.held())
            self._has_turn = False

    def _check_flow(self) -> None:
        """Stop or resume reading from the socket, and ask for a turn if requests are held."""
        self._report_memory()
        if self._transport.is_closing() or self._server.is_stopping:
            return
        receiver = self._receiver
        if receiver.is_stalled and not receiver.resume():
            self._wait_for_room(self._server.buffers.wait)
        elif self._server.context.replicas.is_full:
            self._wait_for_room(self._server.context.replicas.wait_for_room)
        elif len(self._exchanges) > MAX_EXCHANGES or self._outbox.size_bytes > MAX_UNSENT_BYTES:
            self._pause_reading()
        elif receiver.has_held_frames or self._run_length >= MAX_RUN:
            self._pause_reading()
            if self._blocking is not None:
                self._held_since = self._held_since or self._loop.time()
            elif not self._is_queued:
                self._is_queued = True
                self._server.add_turn(self)
        else:
            receiver.is_holding = self._blocking is not None
            self._resume_reading()

    def _report_memory(self) -> None:
        """Tell the server when the memory used by this connection has changed."""
        memory_bytes = self._receiver.held_bytes + self._outbox.memory_bytes
        if self._blocking is not None:
            memory_bytes += self._blocking.memory_bytes
        if memory_bytes != self.memory_bytes:
            more_bytes = memory_bytes - self.memory_bytes
            self.memory_bytes = memory_bytes
            self._server.add_memory(more_bytes)

    def _wait_for_room(self, call_later: Callable[[Callable[[], None]], None]) -> None:
        """Stop reading from the socket until `call_later` reports free memory."""
        self._pause_reading()
        if not self._is_waiting_for_room:
            self._is_waiting_for_room = True
            call_later(self._has_room)

    def _has_room(self) -> None:
        self._is_waiting_for_room = False
        self._check_flow()

    def _pause_reading(self) -> None:
        if not self._is_paused:
            self._is_paused = True
            self._transport.pause_reading()

    def _resume_reading(self) -> None:
        if self._is_paused:
            self._is_paused = False
            if self._frame_started_at is not None:  # The broker caused the delay, not the client.
                self._frame_started_at = self._loop.time()
            self._transport.resume_reading()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Called by asyncio: prepare the connection, unless the server refuses it."""
        self._transport = cast(asyncio.Transport, transport)
        peer = transport.get_extra_info("peername") or ("?", 0)
        self.name, self.peer_host = f"{peer[0]}:{peer[1]}", peer[0]
        self.local_address = (transport.get_extra_info("sockname") or ("", 0))[:2]
        socket = transport.get_extra_info("socket")
        if socket is not None:
            self.descriptor = socket.fileno()
        if socket is not None and transport.get_extra_info("ssl_object") is None:
            self._outbox = SocketOutbox(
                self._loop, self._transport, self._check_flow, self._server.refused_from
            )
        else:
            self._outbox = TransportOutbox(self._transport, self._check_flow)
        if not self._server.add(self):
            self._transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        """Called by asyncio: cancel the waiting requests, and release all buffers."""
        for exchange in self._exchanges:
            if exchange.cancel is not None:
                exchange.cancel()
        self._outbox.close()
        self._receiver.release()
        self._exchanges.clear()
        self._blocking = None
        self._report_memory()
        self._server.remove(self)

    def pause_writing(self) -> None:
        """Called by asyncio when the buffer of the transport is full."""
        self._outbox.pause()

    def resume_writing(self) -> None:
        """Called by asyncio when the buffer of the transport has space again."""
        self._outbox.resume()

    @property
    def is_closing(self) -> bool:
        """Whether the connection is closed or about to be."""
        return self._transport.is_closing()

    def fail(self, reason: str) -> None:
        """Close the connection at once, and log the reason."""
        if self._transport.is_closing():
            return
        client_id = self.client_id and self.client_id[:MAX_LOGGED_CLIENT_ID]
        log.warning("closing connection %s (client id %r): %s", self.name, client_id, reason)
        self._transport.abort()

    def fail_with(self, error: Exception) -> None:
        """Close the connection because a request handler raised `error`, and log the traceback.

        A request without a response would hold up all later requests of the connection.
        """
        self.fail(f"the request handler raised {type(error).__name__}")
        context = {"message": "a request handler failed", "exception": error}
        self._loop.call_exception_handler(context)

    def close_if_overdue(self, now: float, max_idle_s: float, frame_timeout_s: float) -> None:
        """Close the connection if it is idle, or if a request or a response takes too long.

        A client that reads a response is active. Time during which the broker does not read from
        the socket does not count.
        """
        if self._held_since is not None and now - self._held_since > HELD_TIMEOUT_S:
            self.fail(f"a request blocked all later ones for more than {HELD_TIMEOUT_S:.0f} s")
        unsent_bytes, self._unsent_bytes = self._unsent_bytes, self._outbox.size_bytes
        if self._unsent_bytes != unsent_bytes:
            self.last_active_at = now
        if self._is_paused and not self._unsent_bytes:
            return
        started = None if self._is_paused else self._frame_started_at
        if started is not None and now - started > frame_timeout_s:
            self.fail(f"a request was still incomplete after {frame_timeout_s:.0f} s")
        elif now - self.last_active_at > max_idle_s and (self._unsent_bytes or not self._exchanges):
            reason = "the client does not read its responses" if self._unsent_bytes else "idle"
            log.info("connection %s closed after %.0f s: %s", self.name, max_idle_s, reason)
            self._transport.abort()

    @property
    def is_blocked(self) -> bool:
        """Whether the socket is not read because requests are held behind a waiting one."""
        is_held = self._held_since is not None and not self._transport.is_closing()
        return is_held and self.descriptor >= 0

    def cancel_blocking_request(self) -> None:
        """Cancel the waiting request of a client that has disconnected.

        The requests held behind it were received in time, and still run.
        """
        blocking = self._blocking
        if blocking is not None and blocking.cancel is not None:
            blocking.cancel()
            blocking.answer_nothing()

    def stop_reading(self) -> None:
        """Accept no further requests because the server is stopping or paused."""
        self._pause_reading()

    def resume(self) -> None:
        """Accept requests again, and handle those that were held."""
        self._check_flow()

    def close(self) -> None:
        """Close the connection without waiting for a client that reads its responses slowly."""
        self._transport.close()

    def abort(self) -> None:
        """Close the connection at once, without sending anything."""
        self._transport.abort()


def _runs_at_once(api_key: int, size_bytes: int) -> bool:
    """Whether a request runs in the event in which it arrives, without waiting for a turn."""
    return api_key == PRODUCE_KEY or (api_key in AT_ONCE and size_bytes <= MAX_AT_ONCE_BYTES)


def _located(error: Exception, start: RequestStart, frame_bytes: int) -> ProtocolError:
    """Return `error` as a ProtocolError that names the API and the byte position in the frame."""
    position = getattr(error, "position", None)
    name = f"{api_name(start.api_key)} v{start.api_version}"
    reason = (
        str(error) if position is not None else f"the request is cut short (at byte {frame_bytes})"
    )
    return ProtocolError(f"cannot read {name}: {reason}")
