"""Faults of requests: an error, a delay, or a closed connection, for the next requests of an API.

From its first such fault on, a node has the hooks of `FaultHooks` in its dispatcher. They pass each
request to the first fault that can apply to it.

The requests of followers are exempt. To separate nodes from each other, cut their network. So are
forwarded requests, which have passed the faults of the client's broker, and the request with which
the test kit's own producer gets its id: a fault of InitProducerId is meant for another program.
"""

import asyncio
from contextlib import suppress
from dataclasses import dataclass, replace
from types import GeneratorType
from typing import Any, ClassVar, Final, NamedTuple, cast
from weakref import WeakSet

from ...broker.handlers.produce import note_rejected
from ...broker.log.steps import run_through
from ...broker.network.server import Server
from ...broker.requests.context import Context
from ...broker.requests.error_response import ERRORS_OF_ALL, error_response
from ...broker.requests.exchange import Exchange
from ...broker.requests.routes import APIS
from ...broker.runtime.step_type import Steps
from ...broker.share.request import Request as ShareRequest
from ...protocol.api import api_name
from ...protocol.api.fetch import FetchRequest, FetchResponse
from ...protocol.api.init_producer_id import InitProducerIdRequest
from ...protocol.api.metadata import MetadataRequest, MetadataResponse
from ...protocol.api.produce import ProduceRequest
from ...protocol.errors import ErrorCode, Refusal
from ..json_server import BadInput
from ..own_client import CLIENT_ID
from .fault import Fault, check_integer, check_known
from .node import TestedNode
from .request_topics import TOPIC_FIELDS, names_topic
from .share_errors import OF_WHOLE_REQUESTS, fail_partitions

API_KEYS: Final = {api_name(key): key for key in APIS}
OF_SESSIONS: Final = ERRORS_OF_ALL["FetchResponse"]
MOMENTS: Final = ["before", "after"]


class Request(NamedTuple):
    """A request that a fault may take."""

    exchange: Exchange
    message: Any
    context: Context
    hooks: FaultHooks

    def handle(self) -> None:
        """Handle the request as if there were no faults, at any time."""
        exchange = self.exchange
        try:
            self.hooks.dispatch_past_faults(self)
            self.context.replicas.settle()
        except Exception as error:  # noqa: BLE001 - it closes only this connection
            exchange.fail(error)
            return
        if exchange.is_lost and exchange.cancel is not None:
            exchange.cancel()


@dataclass(kw_only=True, eq=False)
class RequestFault(Fault):
    """A fault of the next `count` requests of an API; without `count`, of all until it ends."""

    is_exclusive = False
    is_last: ClassVar[bool] = False
    """Whether the fault gets only the requests that no other fault takes."""
    api: str
    count: int | None = None
    topic: str | None = None
    """Limits the fault to requests that name this topic."""

    def __post_init__(self) -> None:
        check_known("API", self.api, list(API_KEYS))
        if self.count is not None:
            check_integer("count", self.count, 1)
        if self.topic is not None:
            check_known("API for the option topic", self.api, TOPIC_FIELDS)
            if type(self.topic) is not str:
                raise BadInput(f"topic must be the name of a topic, not {self.topic!r}")

    @property
    def is_over(self) -> bool:
        """Whether the fault has reached its count."""
        return self.count is not None and self.fired >= self.count

    def start(self, node: TestedNode) -> None:
        """Let requests of the API take their way through the faults."""
        FaultHooks.of(node.server).add(self)

    def end(self, node: TestedNode) -> None:
        """End the fault."""
        FaultHooks.of(node.server).remove(self)

    def take(self, request: Request) -> bool:
        """Apply the fault if the request has its API and topic; return whether it is taken."""
        exchange = request.exchange
        if API_KEYS[self.api] != exchange.route.api_key:
            return False
        if self.topic is not None and not names_topic(self.api, self.topic, *request[:3]):
            return False
        fired = self.fired
        is_taken = self.apply(request)
        if exchange.client_id == CLIENT_ID:
            self.fired_by_fixture += self.fired - fired
        return is_taken

    def apply(self, request: Request) -> bool:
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

    def apply(self, request: Request) -> bool:
        """Answer with the error where clients look for it."""
        message = request.message
        if isinstance(message, FetchRequest) and self._must_name_partitions(message):
            error_code = ErrorCode.FETCH_SESSION_ID_NOT_FOUND
            request.exchange.answer(FetchResponse(error_code=error_code, responses=[]))
            return True
        error = ErrorCode[self.error]
        if isinstance(message, ShareRequest) and error not in OF_WHOLE_REQUESTS:
            is_answered = fail_partitions(request.exchange, message, request.context, error)
            return is_answered and super().apply(request)
        response = self._response(request)
        if response is None:
            return False
        self.fire()
        if isinstance(message, ProduceRequest):
            for topic in message.topic_data:
                for data in topic.partition_data:
                    note_rejected(topic, data, error, request.context)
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
        error, message, route = ErrorCode[self.error], request.message, request.exchange.route
        if isinstance(message, MetadataRequest) and error not in ERRORS_OF_ALL["MetadataResponse"]:
            return _fail_topics(request, error)
        failure = Refusal(error, "a test has injected this error")
        return error_response(route.api_key, route.version, message, failure)


@dataclass(kw_only=True, eq=False)
class DelayFault(RequestFault):
    """Requests, and the later ones of their connections, wait before they are handled."""

    name = "delay"
    delay_ms: int

    def __post_init__(self) -> None:
        super().__post_init__()
        check_integer("delay_ms", self.delay_ms, 1)
        self._end = asyncio.Event()

    def apply(self, request: Request) -> bool:
        """Handle the request later."""
        self.fire()
        request.hooks.run(self._handle_later(request._replace(message=_copy(request.message))))
        return True

    def end(self, node: TestedNode) -> None:
        """Handle the waiting requests now."""
        super().end(node)
        self._end.set()

    async def _handle_later(self, request: Request) -> None:
        with suppress(TimeoutError):
            await asyncio.wait_for(self._end.wait(), self.delay_ms / 1000)
        request.handle()


@dataclass(kw_only=True, eq=False)
class DisconnectFault(RequestFault):
    """The connection closes: before the request has an effect, or after it, without a response."""

    name = "disconnect"
    when: str = "before"

    def __post_init__(self) -> None:
        super().__post_init__()
        check_known("value of when", self.when, MOMENTS)

    def apply(self, request: Request) -> bool:
        """Close the connection now, or when there is a response."""
        self.fire()
        if self.when == "before":
            request.exchange.close("a test closes the connection")
        else:
            request.hooks.drop_response(request.exchange)
            request.handle()
        return True


class FaultHooks:
    """The request faults of one node. The object is a before hook, and `_after` an after hook."""

    def __init__(self, server: Server) -> None:
        self.run = server.scheduler.run
        self._server = server
        self._faults: list[RequestFault] = []
        """The faults that apply to the next requests, in the order in which they get them."""
        self._passing: Exchange | None = None
        self._dropped = WeakSet[Exchange]()
        server.dispatcher.before.append(self)
        server.dispatcher.after.append(self._after)

    @classmethod
    def of(cls, server: Server) -> FaultHooks:
        """Return the hooks of a node; install them at the first call."""
        installed = (each for each in server.dispatcher.before if isinstance(each, cls))
        return next(installed, None) or cls(server)

    def add(self, fault: RequestFault) -> None:
        """Let a fault get the next requests of its API."""
        self._faults = sorted([*self._faults, fault], key=lambda each: each.is_last)

    def remove(self, fault: RequestFault) -> None:
        """Let a fault get no further requests."""
        self._faults = [each for each in self._faults if each is not fault]

    def __call__(self, exchange: Exchange, message: Any) -> bool:
        """Let the first fault that fits the request take it."""
        if exchange is self._passing or _is_exempt(exchange, message):
            return False
        if any(each.session is exchange.session for each in self._dropped):
            exchange.block()  # The connection is about to close, so this request has no effect.
            return True
        for fault in self._faults:
            if fault.take(Request(exchange, message, self._server.context, self)):
                if fault.is_over:
                    self.remove(fault)
                exchange.block()  # Later produce requests must not overtake this one.
                return True
        return False

    def dispatch_past_faults(self, request: Request) -> None:
        """Dispatch a request again that a fault has taken."""
        exchange, message, context, _ = request
        self._passing = exchange
        try:
            self._server.dispatcher.dispatch(exchange, message, exchange.route.handle, context)
        finally:
            self._passing = None

    def drop_response(self, exchange: Exchange) -> None:
        """Close the connection instead of sending the response."""
        self._dropped.add(exchange)

    def _after(self, exchange: Exchange) -> None:
        if exchange in self._dropped:
            exchange.close("a test drops the response")


def _copy(message: Any) -> Any:
    """Return a request that stays valid when the connection reuses its buffer."""
    if not isinstance(message, ProduceRequest):
        return message
    topics = [replace(topic) for topic in message.topic_data]
    for topic in topics:
        topic.partition_data = [
            replace(data, records=data.records and memoryview(bytearray(data.records)))
            for data in topic.partition_data
        ]
    return replace(message, topic_data=topics)


def _is_exempt(exchange: Exchange, message: Any) -> bool:
    if exchange.session.is_forwarded:
        return True
    if isinstance(message, FetchRequest):
        return max(message.replica_id, message.replica_state.replica_id) >= 0
    return isinstance(message, InitProducerIdRequest) and exchange.client_id == CLIENT_ID


def _fail_topics(request: Request, error: ErrorCode) -> MetadataResponse | None:
    """Return the ordinary response, with the brokers, but with an error for each topic."""
    message = replace(request.message, allow_auto_topic_creation=False)
    response = request.exchange.route.handle(request.exchange, message, request.context)
    if isinstance(response, GeneratorType):
        response = run_through(cast(Steps[object], response))
    if not isinstance(response, MetadataResponse) or not response.topics:
        return None
    for topic in response.topics:
        topic.error_code = error
        topic.partitions = []
    return response
