"""One request on its way through the node: `handle(exchange, request, context)`.

Session    the client that has sent the request
Origin     where the response goes: a client's connection, or a broker that has forwarded it
Exchange   the request in progress; it takes the response
Route      the decoder, the handler and the encoder of the request's API and version
"""

from collections.abc import Callable, Coroutine
from dataclasses import field
from typing import Any, Protocol

from ...protocol.codec import Decoder, Encoder, encode_in_steps
from ...protocol.header import encode_response
from ...protocol.lazy_dataclass import dataclass
from ...transport.send_buffer import Chunk
from ..replica.implicit_sessions import ImplicitSession
from ..runtime.steps import finish
from .api import Api
from .permissions import FULL_ACCESS, Access

ANONYMOUS = "User:ANONYMOUS"


class Sasl(Protocol):
    """What the two handlers of SASL use of `security/authentication.py::Authentication`."""

    mechanisms: tuple[str, ...]
    lifetime_ms: int

    def start(self, mechanism: str, *, is_raw: bool) -> None:
        """Begin an exchange; raises Refused."""
        ...

    async def answer(self, message: bytes) -> bytes:
        """Return the answer to a message of the client; raises Refused."""
        ...


@dataclass(slots=True)
class Session:
    """The client of a connection. A forwarded request takes it along to the controller."""

    listener: str
    """The name of the listener to which the client has connected."""
    peer_host: str = "?"
    """The IP address of the client."""
    local_address: tuple[str, int] = ("", 0)
    """The address of this node that the client has connected to, if any."""
    client_id: str | None = None
    """The client id in the latest request."""
    software: str = ""
    """The name of the client's library, if it has sent one with ApiVersions (KIP-511)."""
    is_producer: bool = False
    """Whether the client has sent a produce request on this connection."""
    is_forwarded: bool = False
    """Whether the client has connected to another broker."""
    principal: str = ANONYMOUS
    """Who the client is, such as "User:alice". Only authentication sets it."""
    is_node: bool = False
    """Whether the client has proved that it is a node of this cluster, which may do everything."""
    authentication: Sasl | None = None
    """The state of SASL; None if the listener has none."""
    access: Access = FULL_ACCESS
    """What the client may do. The gate sets it before the first request that needs a permission."""
    writable: dict[str | bytes, int] = field(default_factory=dict[str | bytes, int])
    """The version of the ACLs with which the gate last allowed a topic's name or id in Produce."""
    on_close: dict[object, Callable[[], None]] = field(
        default_factory=dict[object, Callable[[], None]]
    )
    """The sessions that end with the connection, each with the function that ends it."""
    implicit_session: ImplicitSession | None = None
    """What the broker remembers of the connection's fetches that request no fetch session."""
    end_share_fetch: Callable[[], None] | None = None
    """Ends the wait of a ShareFetch that lets the later requests of the connection run."""
    member: tuple[str, str] | None = None
    """The group id and member id in the latest heartbeat of a consumer group or share group."""

    @property
    def is_librdkafka(self) -> bool:
        """Whether the software is librdkafka, as far as its name shows; some bindings change it."""
        return "rdkafka" in self.software or self.software.startswith("confluent-kafka")


class Origin(Protocol):
    """`network/connection.py::Connection` or `forwarding.py::ForwardingBroker`."""

    session: Session
    arrived_s: float
    """When the latest bytes arrived, by `process.stopwatch_s`."""

    @property
    def is_closing(self) -> bool:
        """Whether the connection is closed or about to be, so that responses cannot be sent."""
        ...

    def run(self, handling: Coroutine[Any, Any, None]) -> None:
        """Run the coroutine of a request that gets its response later."""
        ...

    def continue_later(self, exchange: Exchange, proceed: Callable[[], None]) -> bool:
        """Call `proceed` in a later turn, ahead of later requests; False if that is impossible."""
        ...

    def block(self, exchange: Exchange) -> None:
        """Let all later requests wait until `unblock`, or until this one has its response."""
        ...

    def unblock(self, exchange: Exchange) -> None:
        """Handle the requests that wait for this one, if there are any."""
        ...

    def response_ready(self) -> None:
        """Send the responses that are ready, in the order of their requests."""
        ...

    def fail(self, reason: str) -> None:
        """Close the connection, and log the reason."""
        ...

    def fail_with(self, error: Exception) -> None:
        """Close the connection because a request handler raised `error`, and log the traceback."""
        ...


class Exchange:
    """One request of a client.

    A connection sends responses in the order of its requests: it keeps a response until all earlier
    requests have theirs.
    """

    __slots__ = (
        "__weakref__",
        "_origin",
        "arrived_s",
        "cancel",
        "chunks",
        "correlation_id",
        "memory_bytes",
        "route",
        "version",
    )

    def __init__(self, origin: Origin, route: Route, correlation_id: int) -> None:
        self._origin = origin
        self.route = route
        self.version = route.version
        self.correlation_id = correlation_id
        self.arrived_s = origin.arrived_s
        self.memory_bytes = 0
        """Memory of the decoded request while it waits; 0 for a small one."""
        self.chunks: list[Chunk] | None = None
        """The encoded response; None until there is one."""
        self.cancel: Callable[[], None] | None = None

    @property
    def session(self) -> Session:
        """The client that has sent the request."""
        return self._origin.session

    @property
    def client_id(self) -> str:
        """The client id of the request; empty if it has none."""
        return self._origin.session.client_id or ""

    @property
    def client_host(self) -> str:
        """The IP address of the client that sent the request."""
        return self._origin.session.peer_host

    @property
    def listener(self) -> str:
        """The name of the listener to which the client has connected."""
        return self._origin.session.listener

    @property
    def local_address(self) -> tuple[str, int]:
        """The address of this node that the client has connected to."""
        return self._origin.session.local_address

    @property
    def is_lost(self) -> bool:
        """Whether the client's connection is closed, so that a response cannot be sent."""
        return self._origin.is_closing

    def continue_later(self, proceed: Callable[[], None]) -> bool:
        """Let other clients run, and then call `proceed`, even if this client has disconnected.

        The connection's later requests wait as after `block`. Returns False if there is no memory
        for the request to wait in, or if the server is stopping. The handler must then continue at
        once.
        """
        return self._origin.continue_later(self, proceed)

    def block(self) -> None:
        """Let the later requests of the connection wait until `unblock`, or until the response."""
        self._origin.block(self)

    def unblock(self) -> None:
        """Handle the requests that wait for this one, if there are any."""
        self._origin.unblock(self)

    def answer(self, response: Any) -> None:
        """Encode the response, and send it after those of earlier requests."""
        route = self.route
        chunks: list[Any] = []
        try:
            if route.amend is not None:
                route.amend(response)
            route.encode(response, chunks.append)
            has_flexible_header = route.has_flexible_response
            self.chunks = [*encode_response(chunks, self.correlation_id, has_flexible_header)]
        except Exception as error:  # noqa: BLE001 - the caller may have other requests to answer
            self.fail(error)
            return
        self._origin.response_ready()

    def answer_later(self, response: Coroutine[Any, Any, Any]) -> None:
        """Run a coroutine that returns the response, and send that; it is encoded in steps."""
        self._origin.run(self._answer_with(response))

    async def _answer_with(self, handling: Coroutine[Any, Any, Any]) -> None:
        try:
            response, route = await handling, self.route
            if route.amend is not None:
                route.amend(response)
            body = await finish(encode_in_steps(response, self.version))
            self.chunks = [*encode_response(body, self.correlation_id, route.has_flexible_response)]
            self._origin.response_ready()
        except Exception as error:  # noqa: BLE001 - it is logged
            self.fail(error)

    def answer_frame(self, frame: bytes) -> None:
        """Send a response that is already encoded."""
        self.chunks = [frame]
        self._origin.response_ready()

    def answer_nothing(self) -> None:
        """Finish without a response, as the protocol requires for a produce request with acks=0."""
        self.chunks = []
        self._origin.response_ready()

    def when_lost(self, cancel: Callable[[], None]) -> None:
        """Call `cancel` if the client's connection closes before there is a response."""
        self.cancel = cancel

    def close(self, reason: str) -> None:
        """Close the connection instead of sending a response."""
        self.chunks = []
        self._origin.fail(reason)

    def fail(self, error: Exception) -> None:
        """Close the connection because the handler raised `error`, which is logged."""
        self.chunks = []
        self._origin.fail_with(error)


type Handle = Callable[[Exchange, Any, Any], Any]
"""A request handler: gets the exchange, the request and the `Context`. It returns the response, a
coroutine or `Steps` that returns it, or None if it calls `exchange.answer` later."""


@dataclass(frozen=True, slots=True)
class Route:
    """One version of one API: the decoder, the handler and the encoder."""

    api: Api
    api_key: int
    version: int
    has_flexible_request: bool
    has_flexible_response: bool
    decode: Decoder
    encode: Encoder
    handle: Handle
    amend: Callable[[Any], None] | None = None
    """Changes the response before it is encoded."""
