"""Faults of requests: an error, a delay, or a closed connection, for the next requests of an API.

While there is such a fault, the server takes the routes of its API from `find_faulty_route`, whose
handler passes each request to the first fault that can apply to it. Without a fault, requests take
their ordinary way.

The requests of followers are exempt. To separate nodes from each other, cut their network.
"""

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Any, ClassVar, Final, NamedTuple, cast

from ...broker.handlers.context import Context
from ...broker.handlers.exchange import Exchange, Route
from ...broker.handlers.produce import note_rejected
from ...broker.handlers.routes import SERVED_VERSIONS, find_route_until
from ...protocol.api import api_name
from ...protocol.api.fetch import FetchRequest, FetchResponse
from ...protocol.api.metadata import MetadataRequest, MetadataResponse
from ...protocol.api.produce import ProduceRequest
from ...protocol.errors import ErrorCode
from .error_response import ERRORS_OF_ALL, error_response
from .fault import Fault, check_integer, check_known

if TYPE_CHECKING:
    from .node import TestedNode

API_KEYS: Final = {api_name(key): key for key in SERVED_VERSIONS}
OF_SESSIONS: Final = ERRORS_OF_ALL["FetchResponse"]
MOMENTS: Final = ["before", "after"]


class Request(NamedTuple):
    """A request, and what its ordinary handler needs."""

    route: Route
    exchange: Exchange
    message: Any
    context: Context

    async def handle(self) -> None:
        """Handle the request in the ordinary way, at any time."""
        route, exchange, message, context = self
        try:
            response = route.handle(exchange, message, context)
            context.replicas.settle()
            if isinstance(response, Coroutine):
                response = await cast(Coroutine[Any, Any, Any], response)
        except Exception as error:  # noqa: BLE001 - it closes only this connection
            exchange.fail(error)
            return
        if response is not None:
            exchange.answer(response)
        if exchange.is_lost and exchange.cancel is not None:
            exchange.cancel()


class LostResponse(Exchange):
    """An exchange that closes its connection instead of sending the response."""

    def __init__(self, exchange: Exchange) -> None:
        super().__init__(exchange._connection, exchange._route, exchange.correlation_id)
        self._exchange = exchange

    def answer(self, response: Any) -> None:
        """Close the connection."""
        self._exchange.close("a test drops the response")

    def when_lost(self, cancel: Callable[[], None]) -> None:
        """Call `cancel` if the client disconnects first."""
        self._exchange.when_lost(cancel)

    def answer_frame(self, frame: bytes) -> None:
        """Close the connection."""
        self.answer(frame)

    def answer_nothing(self) -> None:
        """Close the connection."""
        self.answer(None)


@dataclass(kw_only=True, eq=False)
class RequestFault(Fault):
    """A fault of the next `count` requests of an API; without `count`, of all until it ends."""

    is_exclusive = False
    is_last: ClassVar[bool] = False
    """Whether the fault gets only the requests that no other fault takes."""
    api: str
    count: int | None = None

    def __post_init__(self) -> None:
        check_known("API", self.api, list(API_KEYS))
        if self.count is not None:
            check_integer("count", self.count, 1)

    @property
    def is_over(self) -> bool:
        """Whether the fault has reached its count."""
        return self.count is not None and self.fired >= self.count

    def start(self, node: "TestedNode") -> None:
        """Let requests of the API take their way through the faults."""
        _replace_routes(node, (*node.request_faults, self))

    def end(self, node: "TestedNode") -> None:
        """End the fault."""
        self.withdraw(node)

    def withdraw(self, node: "TestedNode") -> None:
        """Let further requests take their ordinary way, unless there are other faults."""
        _replace_routes(node, tuple(each for each in node.request_faults if each is not self))

    def apply(self, request: Request, node: "TestedNode") -> bool:
        """Answer the request, now or later; return False if the fault does not fit it."""
        self.fire()
        return True


@dataclass(kw_only=True, eq=False)
class ErrorFault(RequestFault):
    """Requests have no effect, and are answered with an error."""

    name = "error"
    error: str

    def __post_init__(self) -> None:
        super().__post_init__()
        check_known("error", self.error, [each.name for each in ErrorCode if each])

    def apply(self, request: Request, node: "TestedNode") -> bool:
        """Answer with the error where clients look for it."""
        message = request.message
        if isinstance(message, FetchRequest) and self._must_name_partitions(message):
            error_code = ErrorCode.FETCH_SESSION_ID_NOT_FOUND
            request.exchange.answer(FetchResponse(error_code=error_code, responses=[]))
            return True
        response = self._response(request)
        if response is None:
            return False
        self.fire()
        if isinstance(message, ProduceRequest):
            for topic in message.topic_data:
                for data in topic.partition_data:
                    note_rejected(topic, data, request.context)
        if isinstance(message, ProduceRequest) and message.acks == 0:
            request.exchange.close(f"a produce request with acks=0 failed: {self.error}")
        else:
            request.exchange.answer(response)
        return True

    def _must_name_partitions(self, message: FetchRequest) -> bool:
        """Whether the request continues a fetch session, and so names only changed partitions.

        The client then starts a new session, and that request gets the error for all partitions.
        """
        return message.session_epoch > 0 and ErrorCode[self.error] not in OF_SESSIONS

    def _response(self, request: Request) -> Any | None:
        error, message, route = ErrorCode[self.error], request.message, request.route
        if isinstance(message, MetadataRequest) and error not in ERRORS_OF_ALL["MetadataResponse"]:
            return _fail_topics(request, error)
        return error_response(route.api_key, route.version, message, error)


@dataclass(kw_only=True, eq=False)
class DelayFault(RequestFault):
    """Requests, and the later ones of their connections, wait before they are handled."""

    name = "delay"
    delay_ms: int

    def __post_init__(self) -> None:
        super().__post_init__()
        check_integer("delay_ms", self.delay_ms, 1)
        self._end = asyncio.Event()

    def apply(self, request: Request, node: "TestedNode") -> bool:
        """Handle the request later."""
        self.fire()
        node.server.run(self._handle_later(request))
        return True

    def end(self, node: "TestedNode") -> None:
        """Handle the waiting requests now."""
        super().end(node)
        self._end.set()

    async def _handle_later(self, request: Request) -> None:
        with suppress(TimeoutError):
            await asyncio.wait_for(self._end.wait(), self.delay_ms / 1000)
        await request.handle()


@dataclass(kw_only=True, eq=False)
class DisconnectFault(RequestFault):
    """The connection closes: before the request has an effect, or after it, without a response."""

    name = "disconnect"
    when: str = "before"

    def __post_init__(self) -> None:
        super().__post_init__()
        check_known("value of when", self.when, MOMENTS)

    def apply(self, request: Request, node: "TestedNode") -> bool:
        """Close the connection now, or when there is a response."""
        self.fire()
        if self.when == "before":
            request.exchange.close("a test closes the connection")
        else:
            node.server.run(request._replace(exchange=LostResponse(request.exchange)).handle())
        return True


def find_faulty_route(node: "TestedNode", api_key: int, version: int) -> Route | None:
    """Return the route of a request, which leads through the faults of its API."""
    route = find_route_until(node.config.chapter)(api_key, version)
    if route is None or all(API_KEYS[each.api] != api_key for each in node.request_faults):
        return route

    def decode(view: memoryview, position: int) -> tuple[Any, int]:
        # The buffer of the connection is reused before a delayed request is handled.
        return route.decode(memoryview(bytearray(view)), position)

    handle = partial(_handle, node, route)
    return replace(route, decode=decode, handle=handle, is_pipelined=False)


def _handle(
    node: "TestedNode", route: Route, exchange: Exchange, message: Any, context: Context
) -> Any:
    """Let the first fault that fits the request answer it."""
    request = Request(route, exchange, message, context)
    for fault in node.request_faults:
        is_candidate = API_KEYS[fault.api] == route.api_key and not _is_from_follower(message)
        if is_candidate and fault.apply(request, node):
            if fault.is_over:
                fault.withdraw(node)
            return None
    return route.handle(exchange, message, context)


def _replace_routes(node: "TestedNode", faults: tuple[RequestFault, ...]) -> None:
    node.request_faults = tuple(sorted(faults, key=lambda each: each.is_last))
    ordinary = find_route_until(node.config.chapter)
    node.server.replace_routes(partial(find_faulty_route, node) if faults else ordinary)


def _is_from_follower(message: Any) -> bool:
    is_fetch = isinstance(message, FetchRequest)
    return is_fetch and max(message.replica_id, message.replica_state.replica_id) >= 0


def _fail_topics(request: Request, error: ErrorCode) -> MetadataResponse | None:
    """Return the ordinary response, with the brokers, but with an error for each topic."""
    message = replace(request.message, allow_auto_topic_creation=False)
    response = request.route.handle(request.exchange, message, request.context)
    if not isinstance(response, MetadataResponse) or not response.topics:
        return None
    for topic in response.topics:
        topic.error_code = error
        topic.partitions = []
    return response
