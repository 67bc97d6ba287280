"""One client connection: requests in, responses out in the same order.

    socket -> frames -> decode -> hooks -> handler -> response     for each request
                                              │
                                              └ produce requests only stage their batches

    end of the event: write the staged batches, one write for each partition,
                      then send all responses that are ready with one system call

An *event* is one read from the socket, which may contain many requests. `Connection._handle_frames`
is the loop over them. `flow.py` decides when the socket is read and when a request may run, and
`timeouts.py` when the connection has waited too long. The small events of several connections can
share their writes, see `scheduler.py`.

A request that breaks the protocol closes only its own connection. One log line names the
connection, the API, the version and the byte position.
"""

import asyncio
import logging
import re
from collections.abc import Callable, Coroutine, Iterator
from functools import partial
from struct import error as struct_error
from typing import TYPE_CHECKING, Any, cast

from ...hosting.descriptors import first_refused_descriptor
from ...hosting.system.sockets import SOCKETS_ARE_FILES
from ...protocol.api import ApiKey, api_name
from ...protocol.header import REQUEST_START, RequestStart, decode_client_id, decode_request_start
from ...protocol.primitives import ProtocolError
from ...transport.framing import FrameBuffers, FrameReceiver
from ...transport.send_buffer import Chunk, SendBuffer, SocketSendBuffer, TransportSendBuffer
from ..requests.api import RECORDS, SMALL_REQUEST_BYTES
from ..requests.dispatcher import Dispatcher
from ..requests.exchange import Exchange, Route, Session
from ..requests.routes import served_until
from ..runtime.process import stopwatch_s
from .flow import Flow
from .scheduler import Scheduler
from .timeouts import Timeouts

if TYPE_CHECKING:
    from ..handlers.shared.produce_shortcut import Shortcuts

MAX_LOGGED_CLIENT_ID = 256
NODE_CLIENT_ID = re.compile(r"broker-\d+-\w+", re.ASCII)
"""The client ids with which nodes replicate, coordinate and repair. They are no proof, and give a
connection only a place among those that clients cannot take."""
log = logging.getLogger("minikafka.connection")


class Connection(asyncio.BufferedProtocol):
    """The broker's side of one client connection."""

    def __init__(
        self,
        listener: str,
        scheduler: Scheduler,
        dispatcher: Dispatcher,
        buffers: FrameBuffers,
        refused_from: int,
        *,
        on_open: Callable[[Connection], bool],
        on_first_request: Callable[[Connection], bool],
        on_close: Callable[[Connection], None],
        on_memory: Callable[[int], None],
    ) -> None:
        """`on_open` and `on_first_request` return False to refuse the connection.

        `on_memory` gets changes in bytes.
        """
        self.session = Session(listener)
        self.name = "?"
        self.descriptor = -1
        self.is_from_node = False
        """Whether the first request had a NODE_CLIENT_ID."""
        self.arrived_s = 0.0
        self._scheduler, self._dispatcher, self._loop = scheduler, dispatcher, scheduler.loop
        self._refused_from = refused_from
        self._on_open, self._on_close = on_open, on_close
        self._on_first_request: Callable[[Connection], bool] | None = on_first_request
        live = scheduler.context.live
        self._receiver = FrameReceiver(
            buffers, live.config.socket_request_max_bytes, live.max_request_bytes
        )
        self._timeouts = Timeouts(self._loop.time())
        self.flow = Flow(scheduler, buffers, self._receiver, self._timeouts, on_memory)
        self._shortcuts: Shortcuts | None = None
        self._buffer_bytes = 0
        self._has_ready_responses = False
        self._transport: asyncio.Transport
        self._send_buffer: SendBuffer

    def get_buffer(self, sizehint: int) -> memoryview:
        """Called by asyncio: return the buffer for the next bytes of the socket."""
        buffer = self._receiver.get_buffer()
        self._buffer_bytes = len(buffer)
        return buffer

    def buffer_updated(self, nbytes: int) -> None:
        """Called by asyncio when bytes have arrived: handle the requests in them."""
        self._timeouts.last_active_at = self._loop.time()
        self.arrived_s = stopwatch_s()
        is_small = nbytes <= SMALL_REQUEST_BYTES and not self._receiver.has_started_frame
        frames = self._receiver.received(nbytes)
        if is_small and self._scheduler.is_gathering:  # The next read overwrites the buffer.
            frames = map(memoryview, map(bytearray, frames))
        self._handle_frames(frames, is_small=is_small)
        if nbytes < self._buffer_bytes:
            self.flow.run_length = 0  # The socket is empty, so other connections are read next.

    def _handle_held_frames(self) -> None:
        self._handle_frames(self._receiver.held())

    def _handle_frames(self, frames: Iterator[memoryview], *, is_small: bool = False) -> None:
        """Handle requests, write the batches that they have staged, and send the responses."""
        timeouts = self._timeouts
        self._scheduler.begin_event()
        self.flow.begin_event()
        is_first = True
        try:
            for frame in frames:
                if not is_first and self.flow.hold_if_late():
                    self._receiver.put_back()
                    continue
                is_first, timeouts.frame_started_at = False, None
                self._handle_request(frame)
        except ProtocolError as error:
            self.fail(str(error))
        except Exception as error:  # noqa: BLE001 - it closes only this connection
            self.fail_with(error)
        self._scheduler.end_event(is_small=is_small)
        self._receiver.end_event()
        self.flow.end_event()
        if self._receiver.has_started_frame and timeouts.frame_started_at is None:
            timeouts.frame_started_at = timeouts.last_active_at
        self.flow.check()

    def _handle_request(self, frame: memoryview) -> None:
        """Recognize or decode a request, and dispatch it; or hold it for a turn."""
        shortcut = self._shortcuts and self._shortcuts.find(frame)
        if shortcut is not None:
            route, request, handle = shortcut.route, shortcut.request, shortcut.handle
        elif decoded := self._decode(frame):
            route, request = decoded
            handle = route.handle
        else:
            return
        _, _, correlation_id = REQUEST_START.unpack_from(frame)
        exchange = Exchange(self, route, correlation_id)
        self.flow.begin(exchange)
        if len(frame) > SMALL_REQUEST_BYTES:
            exchange.memory_bytes = len(frame) * route.api.scheduling.memory_factor
        self._dispatcher.dispatch(exchange, request, handle, self._scheduler.context)
        if shortcut is not None:
            shortcut.data.records = None  # They would keep the frame's buffer in memory.

    def _decode(self, frame: memoryview) -> tuple[Route, Any] | None:
        """Return the route and the request; None if it is held, refused or already answered."""
        start = decode_request_start(frame)
        route = self._dispatcher.find_route(start.api_key, start.api_version)
        if route is None:
            self._handle_unsupported(frame, start)
            return None
        scheduling = route.api.scheduling
        if len(frame) > scheduling.at_once_bytes and not self.flow.has_turn:
            self._receiver.put_back()
            return None
        try:
            self.session.client_id, position = decode_client_id(frame, route.has_flexible_request)
            request, _ = route.decode(frame, position)
        except (ProtocolError, struct_error, IndexError) as error:
            raise _located(error, start, len(frame)) from error
        if self._on_first_request is not None and not self._identify(self._on_first_request):
            return None
        if scheduling is RECORDS:
            self._remember_produce(frame, request, route)
        return route, request

    def _identify(self, on_first_request: Callable[[Connection], bool]) -> bool:
        """Tell a node from a client; return whether the server keeps the connection."""
        self.is_from_node = bool(NODE_CLIENT_ID.fullmatch(self.session.client_id or ""))
        if not on_first_request(self):
            return False
        self._on_first_request = None
        if self.is_from_node and isinstance(self._send_buffer, SocketSendBuffer):
            self._send_buffer.refused_from = first_refused_descriptor(for_node=True)
        return True

    def _handle_unsupported(self, frame: memoryview, start: RequestStart) -> None:
        """Answer an ApiVersions request of an unknown version; raise ProtocolError for others."""
        if not self.flow.has_turn:
            self._receiver.put_back()
            return
        self.session.client_id, _ = decode_client_id(frame, False)
        route = self._dispatcher.find_route(ApiKey.API_VERSIONS, 0)
        if start.api_key != ApiKey.API_VERSIONS or route is None:
            raise _unsupported(start, self._scheduler.context.config.chapter)
        from ..handlers.api_versions import unsupported_version

        exchange = Exchange(self, route, start.correlation_id)
        self.flow.begin(exchange)
        exchange.answer(unsupported_version())

    def _remember_produce(self, frame: memoryview, request: Any, route: Route) -> None:
        if self._shortcuts is None:
            # Imported late because it makes the start of a node slower.
            from ..handlers.shared.produce_shortcut import Shortcuts

            self._shortcuts = Shortcuts()
        self._shortcuts.remember(frame, request, route, self._scheduler.context)

    def run(self, handling: Coroutine[Any, Any, None]) -> None:
        """Run the coroutine of a request that gets its response later, as a task."""
        self._scheduler.run(handling)

    def continue_later(self, exchange: Exchange, proceed: Callable[[], None]) -> bool:
        """Call `proceed` in a later turn, ahead of later requests; False if that is impossible."""
        if self._scheduler.is_holding:  # The server may no longer be waiting for its handlers.
            return False
        if not self._scheduler.has_room(exchange.memory_bytes - self.flow.memory_bytes):
            return False
        self.flow.block(exchange)
        self._scheduler.continue_later(partial(self._continue, proceed))
        return True

    def _continue(self, proceed: Callable[[], None]) -> None:
        self._scheduler.begin_event()
        try:
            proceed()
        except Exception as error:  # noqa: BLE001 - it closes only this connection
            self.fail_with(error)
        self._scheduler.end_event()

    def block(self, exchange: Exchange) -> None:
        """Let all later requests wait until `unblock`, or until this one has its response."""
        self.flow.block(exchange)

    def unblock(self, exchange: Exchange) -> None:
        """Handle the requests that wait for this one, if there are any."""
        self.flow.unblock(exchange)

    def response_ready(self) -> None:
        """Ask the scheduler to call `send_responses` at the end of the event."""
        if not self._has_ready_responses:
            self._has_ready_responses = True
            self._scheduler.add_ready(self.send_responses)

    def send_responses(self) -> None:
        """Send the responses that are ready, up to the first request without one."""
        self._has_ready_responses = False
        ready: list[Chunk] = []
        flow, hooks = self.flow, self._dispatcher.after
        exchanges = flow.exchanges
        while exchanges and exchanges[0].chunks is not None:
            exchange = exchanges.popleft()
            for hook in hooks:
                hook(exchange)
            ready += exchange.chunks or ()
            if exchange is flow.blocking:
                flow.blocking = None
        if ready and not self._transport.is_closing():
            self._send_buffer.send(ready)
        if (flow.blocking is None and self._receiver.is_holding) or flow.is_paused:
            flow.check()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Called by asyncio: prepare the connection, unless the server refuses it."""
        self._transport = cast(asyncio.Transport, transport)
        peer = transport.get_extra_info("peername") or ("?", 0)
        self.name, self.session.peer_host = f"{peer[0]}:{peer[1]}", peer[0]
        self.session.local_address = (transport.get_extra_info("sockname") or ("", 0))[:2]
        socket = transport.get_extra_info("socket")
        if socket is not None:
            self.descriptor = socket.fileno()
        has_tls = transport.get_extra_info("ssl_object") is not None
        if socket is not None and SOCKETS_ARE_FILES and not has_tls:
            self._send_buffer = SocketSendBuffer(
                self._loop, self._transport, self.flow.check, self._refused_from
            )
        else:
            self._send_buffer = TransportSendBuffer(self._transport, self.flow.check)
        self.flow.open(self._transport, self._send_buffer, self._handle_held_frames)
        if not self._on_open(self):
            self._transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        """Called by asyncio: cancel the waiting requests, and release all buffers."""
        self.flow.close()
        while self.session.on_close:
            self.session.on_close.popitem()[1]()
        self._on_close(self)

    def pause_writing(self) -> None:
        """Called by asyncio when the buffer of the transport is full."""
        self._send_buffer.pause()

    def resume_writing(self) -> None:
        """Called by asyncio when the buffer of the transport has space again."""
        self._send_buffer.resume()

    @property
    def is_closing(self) -> bool:
        """Whether the connection is closed or about to be."""
        return self._transport.is_closing()

    def fail(self, reason: str) -> None:
        """Close the connection at once, and log the reason."""
        if self._transport.is_closing():
            return
        client_id = self.session.client_id and self.session.client_id[:MAX_LOGGED_CLIENT_ID]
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
        """Close the connection if it is idle, or if a request or a response takes too long."""
        flow, timeouts, unsent_bytes = self.flow, self._timeouts, self._send_buffer.size_bytes
        is_waiting = flow.is_paused or bool(flow.exchanges)
        if reason := timeouts.why_stuck(now, frame_timeout_s, is_read=not flow.is_paused):
            self.fail(reason)
        elif reason := timeouts.why_idle(now, max_idle_s, unsent_bytes, is_waiting=is_waiting):
            log.info("connection %s closed after %.0f s: %s", self.name, max_idle_s, reason)
            self._transport.abort()

    @property
    def is_blocked(self) -> bool:
        """Whether the socket is not read because requests are held behind a waiting one."""
        is_held = self._timeouts.held_since is not None and not self._transport.is_closing()
        return is_held and self.descriptor >= 0

    def cancel_blocking_request(self) -> None:
        """Cancel the waiting request of a client that has disconnected.

        The requests held behind it were received in time, and still run.
        """
        if self.session.end_share_fetch is not None:  # It can wait ahead of the blocking request.
            self.session.end_share_fetch()
        blocking = self.flow.blocking
        if blocking is not None and blocking.cancel is not None:
            blocking.cancel()
            blocking.answer_nothing()

    def close(self) -> None:
        """Close the connection without waiting for a client that reads its responses slowly."""
        self._transport.close()

    def abort(self) -> None:
        """Close the connection at once, without sending anything."""
        self._transport.abort()


def _unsupported(start: RequestStart, chapter: int) -> ProtocolError:
    """Return the error for a request without a route."""
    api = served_until(chapter).get(start.api_key)
    known = (
        f"the broker supports versions {api.versions[0]} to {api.versions[1]}"
        if api
        else "the broker does not support this API"
    )
    name = api_name(start.api_key)
    return ProtocolError(f"unsupported request {name} v{start.api_version}: {known}")


def _located(error: Exception, start: RequestStart, frame_bytes: int) -> ProtocolError:
    """Return `error` as a ProtocolError that names the API and the byte position in the frame."""
    position = getattr(error, "position", None)
    name = f"{api_name(start.api_key)} v{start.api_version}"
    reason = (
        str(error) if position is not None else f"the request is cut short (at byte {frame_bytes})"
    )
    return ProtocolError(f"cannot read {name}: {reason}")
