"""Forwarding: any broker accepts the requests that only the active controller can handle (KIP-590).

    client -> any broker -> Forward -> active controller: decodes, handles, encodes
    client <- that broker, once it has applied the change <- Forwarded

The controller handles the request as if the client had sent it there: with the client's session,
and through the same hooks. So both nodes check the client's permissions.

The response waits until the client's broker has applied the change, for
at most 15 s, so that the client finds a new topic there.

Without an active controller the broker tries again for a while. As in Kafka, a request may
therefore run twice: the client learns that the topic it creates exists. After the timeout the
handler runs on this broker and returns NOT_CONTROLLER for each part; clients then retry. The
timeout does not apply to a controller that has the request and is only slow.
"""

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from struct import error as struct_error
from typing import Any, cast

from ...protocol.api import response_class
from ...protocol.codec import decode, encode
from ...protocol.control import Forward, Forwarded, Refused
from ...protocol.errors import ErrorCode
from ...protocol.primitives import ProtocolError
from ..controller.controller import ControllerUnavailable
from ..raft.messages import NO_NODE
from ..runtime.process import stopwatch_s
from .context import Context
from .dispatcher import Dispatcher
from .exchange import Exchange, Handle, Session

FORWARD_TIMEOUT_S = 15.0
"""Maximum time to find a controller; shorter than the request timeout of most clients."""
RETRY_S = 0.1


def controller_of(context: Context) -> int:
    """Return the broker that clients should use as the controller: the controller if it is alive.

    Any other broker will do, since each one forwards such requests. So a controller that has just
    lost its contact is not named: librdkafka would wait for that broker until it returns, and try
    no other one.
    """
    controller, own_id = context.controller, context.config.node_id
    image = controller.image
    named = image.controller_id if controller.has_leader else own_id
    candidates = (named, own_id, *sorted(image.brokers))
    return next((each for each in candidates if image.is_alive(each)), NO_NODE)


def forwarding(handle_here: Handle) -> Handle:
    """Return a handler that forwards a client's requests unless this is the active controller."""

    def handle(exchange: Exchange, request: Any, context: Context) -> Any:
        if context.controller.is_active or exchange.session.is_forwarded:
            return handle_here(exchange, request, context)
        return _forward(handle_here, exchange, request, context)

    return handle


async def _forward(handle_here: Handle, exchange: Exchange, request: Any, context: Context) -> Any:
    """Send a request to the active controller; return its response once it is applied here."""
    controller, api_key, version = context.controller, exchange.route.api_key, exchange.version
    body = b"".join(map(bytes, encode(request, version)))
    client = exchange.session
    question = Forward(
        api_key,
        version,
        exchange.client_id,
        client.peer_host,
        body,
        client.listener,
        client.principal,
    )
    loop = asyncio.get_running_loop()
    deadline_s = loop.time() + FORWARD_TIMEOUT_S
    while not controller.is_active and not exchange.is_lost and loop.time() < deadline_s:
        try:
            timeout_ms = int((deadline_s - loop.time()) * 1000)
            answer = await controller.request_decision(question, timeout_ms)
        except ControllerUnavailable:
            answer = None
        if isinstance(answer, Forwarded):
            with suppress(TimeoutError):  # The change is committed, so the client may know it.
                applied = controller.wait_until_applied(answer.offset)
                await asyncio.wait_for(applied, FORWARD_TIMEOUT_S)
            response = cast(type[Any], response_class(api_key))
            return decode(response, memoryview(answer.response), version)[0]
        if isinstance(answer, Refused) and answer.error == ErrorCode.INVALID_REQUEST.name:
            break  # A retry would be refused too.
        await asyncio.sleep(RETRY_S)
    result = handle_here(exchange, request, context)
    return await cast(Coroutine[Any, Any, Any], result) if isinstance(result, Coroutine) else result


async def answer_forwarded(
    question: Forward, dispatcher: Dispatcher, context: Context
) -> Forwarded | Refused:
    """Handle a request that another broker has forwarded to this node, the active controller."""
    route = dispatcher.find_route(question.api_key, question.api_version)
    if route is None or not route.api.is_forwarded:
        return _refuse(f"API {question.api_key} version {question.api_version} cannot be forwarded")
    try:
        request, _ = route.decode(memoryview(question.request), 0)
    except (ProtocolError, struct_error, IndexError) as error:
        return _refuse(f"cannot read the forwarded request: {error}")
    origin = ForwardingBroker(question)
    exchange = Exchange(origin, route, correlation_id=0)
    dispatcher.dispatch(exchange, request, route.handle, context)
    await origin.wait_for_response()
    for hook in dispatcher.after:
        hook(exchange)
    if origin.refusal is not None:
        return _refuse(origin.refusal)
    _header, *body = cast(list[bytes], exchange.chunks)
    return Forwarded(b"".join(body), context.controller.committed_offset)


def _refuse(message: str) -> Refused:
    return Refused(ErrorCode.INVALID_REQUEST.name, message)


class ForwardingBroker:
    """The `Origin` of one forwarded request."""

    def __init__(self, question: Forward) -> None:
        self.session = Session(
            question.listener,
            question.client_host,
            client_id=question.client_id,
            is_forwarded=True,
            principal=question.principal,
        )
        self.arrived_s = stopwatch_s()
        self.refusal: str | None = None
        """Why there is no response."""
        self._handling: Coroutine[Any, Any, None] | None = None
        self._error: Exception | None = None
        self._has_ended = asyncio.Event()

    async def wait_for_response(self) -> None:
        """Return when the exchange is answered or closed; raises the exception of a handler."""
        if self._handling is not None:
            await self._handling
        await self._has_ended.wait()
        if self._error is not None:
            raise self._error

    @property
    def is_closing(self) -> bool:
        """Whether the request has been refused."""
        return self.refusal is not None

    def run(self, handling: Coroutine[Any, Any, None]) -> None:
        """Leave the coroutine to `wait_for_response`, so that it ends with the control port."""
        self._handling = handling

    def continue_later(self, exchange: Exchange, proceed: Callable[[], None]) -> bool:
        """Return False: the control port has no turns."""
        return False

    def block(self, exchange: Exchange) -> None:
        """Do nothing: the client's later requests wait at its broker."""

    def unblock(self, exchange: Exchange) -> None:
        """Do nothing, as `block`."""

    def response_ready(self) -> None:
        """End the wait."""
        self._has_ended.set()

    def fail(self, reason: str) -> None:
        """End the wait without a response."""
        self.refusal = reason
        self._has_ended.set()

    def fail_with(self, error: Exception) -> None:
        """End the wait with an exception."""
        self._error = error
        self._has_ended.set()
