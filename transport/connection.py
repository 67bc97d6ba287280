"""The client side of a connection: sends requests and matches the responses to them.

    submit(request) --encode--> |size|header|body|  ---> broker
        future  <--decode--     |size|correlation id|body|  <---

A connection starts with an ApiVersions request (KIP-511). After that it uses, for each API, the
highest version that client and broker support. Up to MAX_WAITING_REQUESTS requests may be in
flight. Brokers respond in the order of the requests, so each response belongs to the oldest of
them.

Invariants:
- Every future that `submit` returned completes: with the response, with KafkaTimeout, or with
  NetworkException, which is retriable, if the connection breaks. In the last two cases it is
  unknown whether the broker has executed the request.
- A timeout closes the connection, as in Kafka's client, because all later responses would have to
  wait for the missing one.
- If a client exceeds a quota, the broker responds with a `throttle_time_ms`, and reads nothing from
  the connection for that time (KIP-219). The timeout of `submit` then starts when this time ends,
  or after MAX_QUOTA_DELAY_MS. A `request` fails earlier, but does not close the connection earlier.
- On a slow link, the response to a fetch may take longer than its timeout, and a second attempt
  would too. So while records are arriving, the timeout of a fetch counts from the last bytes. The
  requests behind it wait as they do for a quota.
- A frame that is longer than MAX_RESPONSE_BYTES, or has a negative length, closes the connection
  before memory is allocated for it (CVE-2026-10142).

A request needs no task, and no callback except its timer. Clock and sockets are those of the event
loop in use. The receive buffer is reused, so each response has its own copy of the frame; the
record batches of a Fetch are slices of this copy. `lends_buffer` saves the copy.

A broker may limit the lifetime of a SASL session (KIP-368). The first request after RENEW_AFTER of
this time starts a re-authentication. It is held back until the end of that, with all later
requests, and they are then sent in their order. Requests in flight get their responses meanwhile.

Left out: reconnection, see client/network.
"""

import asyncio
import math
from collections import deque
from collections.abc import Awaitable, Callable
from struct import Struct
from typing import Any, Final, NamedTuple

from .. import __version__
from ..protocol.api import ApiKey, api_name
from ..protocol.api.api_versions import ApiVersionsRequest, ApiVersionsResponse
from ..protocol.codec import decode, encode
from ..protocol.errors import ErrorCode, KafkaError
from ..protocol.header import (
    API_VERSIONS_KEY,
    RequestStart,
    encode_request,
    has_flexible_request_header,
    has_flexible_response_header,
)
from ..protocol.lazy_dataclass import dataclass
from ..protocol.primitives import ProtocolError, skip_tags
from ..protocol.schema import schema_of
from .errors import (
    CannotConnect,
    KafkaTimeout,
    LargeRequestLost,
    NetworkException,
    UnsupportedByCluster,
    WrongBroker,
)
from .framing import FrameBuffers, FrameReceiver
from .send_buffer import join_neighbours

MAX_RESPONSE_BYTES: Final = 128 << 20
MAX_WAITING_REQUESTS: Final = 1000
MAX_QUOTA_DELAY_MS: Final = 120_000
"""Maximum time by which a quota extends a timeout, because the broker may fail meanwhile."""
JOINED_BELOW_BYTES: Final = 128 << 10
"""Smaller frames are joined and sent with one system call; for larger ones a copy costs more."""
LARGE_REQUEST_BYTES: Final = 1 << 20
"""Above this size, a lost connection may mean that the broker has refused the request."""
RENEW_AFTER: Final = 0.8
"""The share of its lifetime after which a session is renewed."""
MIN_SESSION_S: Final = 1.0
"""Kafka refuses more frequent re-authentications."""
SOFTWARE_NAME: Final = "minikafka"
SOFTWARE_VERSION: Final = __version__

_HANDSHAKE_VERSION: Final = 3  # the first with the client's name
_IDENTITY_VERSION: Final = 5  # the first with the expected broker
_RESPONSE_START: Final = Struct(">ih")  # correlation id; in ApiVersions also the error code
_CORRELATION_ID: Final = Struct(">i")
_SASL_KEYS: Final = (ApiKey.SASL_HANDSHAKE, ApiKey.SASL_AUTHENTICATE)
_FETCH_KEYS: Final = (ApiKey.FETCH, ApiKey.SHARE_FETCH)
_MAX_CORRELATION_ID: Final = 2**31 - 1
_UNSUPPORTED_VERSION: Final = int(ErrorCode.UNSUPPORTED_VERSION)

type LogIn = Callable[[Connection, int], Awaitable[int]]
"""Authenticates within a timeout in ms; returns the lifetime of the session in ms, or 0."""


class BrokerIdentity(NamedTuple):
    """The broker that a new connection is meant to reach."""

    cluster_id: str
    node_id: int


@dataclass(slots=True, eq=False)
class _PendingRequest:
    """A request that waits for its response."""

    correlation_id: int
    response_class: type[Any]
    version: int
    future: asyncio.Future[Any]
    timer: asyncio.TimerHandle | None = None
    size_bytes: int = 0

    @property
    def is_fetch(self) -> bool:
        """Whether the response contains records."""
        return schema_of(self.response_class).key in _FETCH_KEYS


class Connection(asyncio.BufferedProtocol):
    """One connection to one broker, from `Connector.connect`; it cannot be opened again."""

    def __init__(self, loop: asyncio.AbstractEventLoop, address: str, client_id: str) -> None:
        """`address` is HOST:PORT, for messages."""
        self.address = address
        self.host, self.ip_addresses = "", list[str]()
        """The host, and the addresses that it had when this connection opened."""
        self.versions: dict[int, tuple[int, int]] = {}
        """The lowest and highest supported version of each API, by API key."""
        self.features: dict[str, int] = {}
        """The finalized level of each feature of the cluster, when this connection opened."""
        self.features_epoch = -1
        """Increases with each change of the features; -1 if there are none (KIP-584)."""
        self.opened_s = loop.time()
        self.heard_s = self.opened_s
        """When the last bytes arrived, in the time of the event loop."""
        self.throttled_until_s = -math.inf
        """Until when a quota keeps the broker from reading requests."""
        self.is_wrong_broker = False
        """Whether the handshake has reached another broker than the expected one."""
        self.grace_end_s = -math.inf
        """Until this time, a request that times out leaves the connection open."""
        self.on_lost: Callable[[], None] | None = None
        self.lost_with: Exception | None = None
        """The error of the socket or of TLS that has ended the connection."""
        self.on_writable: Callable[[], None] | None = None
        self.lends_buffer = False
        """Whether responses refer to the receive buffer, and are valid only until the next one.

        This suits a caller with one request at a time, which is done with a response by then.
        """
        self._is_paused = False
        self._has_posted = False
        self._log_in: LogIn | None = None
        """None unless the session has a lifetime."""
        self._renew_at_s = math.inf
        self._renewal: asyncio.Task[None] | None = None
        self._held: list[tuple[bytes, _PendingRequest | None]] = []
        """The frames that wait for the renewal, each with its request if it has a response."""
        self._closes_after_renewal = False
        self._write_timer: asyncio.TimerHandle | None = None
        self._loop = loop
        self._client_id = client_id
        self._transport: asyncio.Transport | None = None
        self._receiver = FrameReceiver(FrameBuffers(MAX_RESPONSE_BYTES), MAX_RESPONSE_BYTES)
        self._pending: deque[_PendingRequest] = deque()
        self._next_correlation_id = 0
        self._records_heard_s = -math.inf
        """When a part of an incomplete response to a fetch last arrived."""
        self._close_reason: str | None = None
        self._lost: asyncio.Future[None] = loop.create_future()

    async def negotiate_versions(
        self, timeout_ms: int, expected: BrokerIdentity | None = None, *, strict: bool = True
    ) -> None:
        """Get the supported versions; retry with a lower version if necessary (KIP-511).

        If the broker says that it is not the `expected` one (KIP-1242), this raises WrongBroker.
        Without `strict`, it only sets `is_wrong_broker`.
        """
        version = _HANDSHAKE_VERSION if expected is None else _IDENTITY_VERSION
        response = await self._request_versions(version, timeout_ms, expected)
        if expected is not None and response.error_code == int(ErrorCode.REBOOTSTRAP_REQUIRED):
            if strict:
                raise WrongBroker(
                    f"the broker at {self.address} is not broker {expected.node_id} of cluster "
                    f"{expected.cluster_id}"
                )
            self.is_wrong_broker = True
            response = await self._request_versions(_HANDSHAKE_VERSION, timeout_ms)
        if response.error_code == _UNSUPPORTED_VERSION:
            listed = [api for api in response.api_keys if api.api_key == API_VERSIONS_KEY]
            lower = min(listed[0].max_version, version - 1, _HANDSHAKE_VERSION) if listed else 0
            response = await self._request_versions(max(lower, 0), timeout_ms)
        if response.error_code:
            code = KafkaError.of(response.error_code)
            raise CannotConnect(f"{self.address} rejected the handshake: {code}")
        self.versions = {
            api.api_key: (api.min_version, api.max_version) for api in response.api_keys
        }
        self.features = {each.name: each.max_version_level for each in response.finalized_features}
        self.features_epoch = response.finalized_features_epoch

    async def authenticate(self, log_in: LogIn, timeout_ms: int) -> None:
        """Call `log_in` now, and again before each end of the session; raises its errors."""
        lifetime_s = await log_in(self, timeout_ms) / 1000
        self._log_in = log_in if lifetime_s > 0 else None
        self._renew_at_s = self._loop.time() + max(RENEW_AFTER * lifetime_s, MIN_SESSION_S)

    @property
    def can_check_identity(self) -> bool:
        """Whether the broker refuses a handshake that expects another broker (KIP-1242)."""
        return self.versions.get(API_VERSIONS_KEY, (0, 0))[1] >= _IDENTITY_VERSION

    @property
    def is_writable(self) -> bool:
        """Whether requests are being sent; otherwise further ones would fill the memory."""
        return not self._is_paused and not self._held

    @property
    def is_closed(self) -> bool:
        """Whether the connection has closed, so that no more requests can be sent."""
        return self._close_reason is not None

    @property
    def waiting_count(self) -> int:
        """The number of requests without a response."""
        return len(self._pending) + len(self._held)

    def version_of(self, request_class: type, max_version: int | None = None) -> int:
        """Return the highest version of the API that both sides support.

        `max_version` excludes versions with fields that the caller cannot fill. Raises
        UnsupportedByCluster.
        """
        schema = schema_of(request_class)
        lowest, highest = self.versions.get(schema.key, (0, -1))
        highest = min(highest, schema.versions.last)
        if max_version is not None:
            highest = min(highest, max_version)
        if highest < max(lowest, schema.versions.first):
            raise self._unsupported(schema.key, schema.versions.first, schema.versions.last)
        return highest

    def serves(self, request_class: type) -> bool:
        """Whether the broker supports a compatible version of the API."""
        try:
            self.version_of(request_class)
        except UnsupportedByCluster:
            return False
        return True

    async def request[T](
        self, request: object, response_class: type[T], timeout_ms: int, version: int | None = None
    ) -> T:
        """Send a request and return the response; see the module for errors.

        Raises KafkaTimeout after `timeout_ms` even if a quota delays the response.
        """
        return await self.submit(
            request, response_class, timeout_ms, version, waits_for_quota=False
        )

    def submit[T](
        self,
        request: object,
        response_class: type[T],
        timeout_ms: int,
        version: int | None = None,
        *,
        waits_for_quota: bool = True,
    ) -> asyncio.Future[T]:
        """Send a request and return a future for the response.

        Raises immediately if the request cannot be sent: UnsupportedByCluster, ValueError for a
        value that the version cannot represent, or NetworkException if the connection is closed.
        """
        if len(self._pending) + len(self._held) >= MAX_WAITING_REQUESTS:
            raise NetworkException(
                f"too many requests are waiting for {self.address} (limit {MAX_WAITING_REQUESTS})"
            )
        version = self.version_of(type(request)) if version is None else version
        future: asyncio.Future[T] = self._loop.create_future()
        pending = _PendingRequest(self._next_correlation_id, response_class, version, future)
        self._write(request, version, timeout_ms, pending)
        sent_s = self._loop.time()
        pending.timer = self._loop.call_at(
            sent_s + timeout_ms / 1000, self._time_out, pending, sent_s, timeout_ms, waits_for_quota
        )
        return future

    def post(self, request: object, timeout_ms: int, version: int | None = None) -> None:
        """Send a request without a response: Produce with acks 0.

        The connection closes if the socket takes no data for `timeout_ms`.
        """
        version = self.version_of(type(request)) if version is None else version
        self._write(request, version, timeout_ms, None)
        self._has_posted = True
        if self._is_paused and self._write_timer is None:
            self._check_writing(timeout_ms)

    def close(self) -> None:
        """Close after sending all written data; pending requests fail with NetworkException."""
        if any(pending is None for _, pending in self._held):
            self._closes_after_renewal = True  # Their records count as delivered.
            return
        is_busy = bool(self._pending) and not self._has_posted
        self._fail_pending("closed by this client")
        if self._transport is None or self._transport.is_closing():
            return
        if is_busy and self._transport.get_extra_info("ssl_object"):
            self._transport.abort()  # TLS would wait for the broker, which may be in a long poll.
        else:
            self._transport.close()

    def abort(self, reason: str) -> None:
        """Close immediately; pending requests fail with an error that contains `reason`."""
        self._fail_pending(reason)
        if self._transport is not None:
            self._transport.abort()

    async def wait_closed(self, timeout_ms: int = 1000) -> None:
        """After close(): wait until all data is sent and the socket is closed, with a timeout."""
        if self._transport is None:
            return
        await asyncio.wait((self._lost,), timeout=timeout_ms / 1000)
        if not self._lost.done():
            self.abort("closed by this client")

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Called by asyncio when the socket is connected."""
        self._transport = transport  # pyright: ignore[reportAttributeAccessIssue]
        if self.is_closed and self._transport is not None:
            self._transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        """Called by asyncio when the socket is closed."""
        self.lost_with = exc
        self._fail_pending(f"{exc}" if exc else "the broker closed the connection", is_lost=True)
        self._receiver.release()
        if not self._lost.done():
            self._lost.set_result(None)

    def pause_writing(self) -> None:
        """Called by asyncio when much written data waits for the socket."""
        self._is_paused = True

    def resume_writing(self) -> None:
        """Called by asyncio when the socket has taken most of it."""
        self._is_paused = False
        self._stop_write_timer()
        if self.on_writable is not None:
            self.on_writable()

    def get_buffer(self, sizehint: int) -> memoryview:
        """Called by asyncio: return the buffer for the next bytes from the socket."""
        return self._receiver.get_buffer()

    def buffer_updated(self, nbytes: int) -> None:
        """Called by asyncio: `nbytes` bytes have arrived."""
        self.heard_s = self._loop.time()
        try:
            for frame in self._receiver.received(nbytes):
                if not self.is_closed:
                    self._handle_response(frame if self.lends_buffer else memoryview(bytes(frame)))
            self._receiver.end_event()
            if self._pending and self._receiver.has_started_frame and self._pending[0].is_fetch:
                self._records_heard_s = self.heard_s
        except ProtocolError as error:
            self.abort(f"invalid response from the broker: {error}")

    def _write(
        self, request: object, version: int, timeout_ms: int, pending: _PendingRequest | None
    ) -> None:
        """Send a request frame, or hold it back until the session is renewed."""
        if self._transport is None or self._close_reason is not None:
            raise NetworkException(f"connection to {self.address}: {self._close_reason}")
        request_class = type(request)
        correlation_id = self._next_correlation_id
        start = RequestStart(schema_of(request_class).key, version, correlation_id)
        flexible = has_flexible_request_header(request_class, version)
        chunks = encode_request(encode(request, version), start, self._client_id, flexible)
        self._next_correlation_id = (correlation_id + 1) & _MAX_CORRELATION_ID
        size_bytes = sum(map(len, chunks))
        if pending is not None:
            pending.size_bytes = size_bytes
        if (self._log_in or self._held) and start.api_key not in _SASL_KEYS:
            if self._log_in and not self._held and self._loop.time() >= self._renew_at_s:
                self._renewal = self._loop.create_task(self._renew(self._log_in, timeout_ms))
                self._renewal.add_done_callback(self._send_held)
            if self._renewal is not None:
                self._held.append((b"".join(chunks), pending))
                return
        if pending is not None:
            self._pending.append(pending)
        if size_bytes < JOINED_BELOW_BYTES:
            self._transport.write(b"".join(chunks))
        else:
            for piece in join_neighbours(chunks):
                self._transport.write(piece)

    async def _renew(self, log_in: LogIn, timeout_ms: int) -> None:
        async with asyncio.timeout(timeout_ms / 1000):
            await self.authenticate(log_in, timeout_ms)

    def _send_held(self, renewal: asyncio.Task[None]) -> None:
        """Go on after a renewal. If it has failed, the next connection reports the reason."""
        self._renewal = None
        error = "it was cancelled" if renewal.cancelled() else renewal.exception()
        if self._transport is None or self.is_closed:
            return
        if error is not None:
            self.abort(f"cannot authenticate again: {str(error) or 'it timed out'}")
            return
        held, self._held = self._held, []
        for frame, pending in held:
            if pending is not None:
                self._pending.append(pending)
            self._transport.write(frame)
        if self._closes_after_renewal:
            self.close()
        elif self.on_writable is not None:
            self.on_writable()

    def _handle_response(self, frame: memoryview) -> None:
        """Complete the oldest pending request with this response."""
        if len(frame) < _CORRELATION_ID.size:
            raise ProtocolError(f"a response of {len(frame)} bytes is too short")
        (correlation_id,) = _CORRELATION_ID.unpack_from(frame)
        if not self._pending or self._pending[0].correlation_id != correlation_id:
            raise ProtocolError(f"the response to request {correlation_id} is out of order")
        # Decode before removing the request, so that it also fails if the response is invalid.
        response = _decode_response(self._pending[0], frame)
        pending = self._pending.popleft()
        if pending.timer is not None:
            pending.timer.cancel()
        if throttle_ms := getattr(response, "throttle_time_ms", 0):
            until_s = self._loop.time() + throttle_ms / 1000
            self.throttled_until_s = max(self.throttled_until_s, until_s)
        if not pending.future.done():
            pending.future.set_result(response)

    def _time_out(
        self, pending: _PendingRequest, sent_s: float, timeout_ms: int, waits_for_quota: bool
    ) -> None:
        """Fail a request without a response, and close the connection unless it is delayed."""
        delayed_until_s = min(self.throttled_until_s, sent_s + MAX_QUOTA_DELAY_MS / 1000)
        transfer_end_s = self._records_heard_s + timeout_ms / 1000
        now_s, end_s = self._loop.time(), max(delayed_until_s + timeout_ms / 1000, transfer_end_s)
        is_delayed = now_s < end_s
        waits = is_delayed if waits_for_quota else pending.is_fetch and now_s < transfer_end_s
        name = api_name(schema_of(pending.response_class).key)
        message = f"{self.address} did not answer {name} within {timeout_ms} ms"
        if not waits and not pending.future.done():
            pending.future.set_exception(KafkaTimeout(message))
        if is_delayed or now_s < self.grace_end_s:
            end_s = end_s if is_delayed else self.grace_end_s
            pending.timer = self._loop.call_at(
                end_s, self._time_out, pending, sent_s, timeout_ms, waits_for_quota
            )
        else:
            self.abort(message)

    def _check_writing(self, timeout_ms: int, before_bytes: float = math.inf) -> None:
        """Close the connection if the socket has taken no data since the last check."""
        if self._transport is None:
            return
        left_bytes = self._transport.get_write_buffer_size()
        if left_bytes >= before_bytes:
            self.abort(f"{self.address} accepted no more data for {timeout_ms} ms")
            return
        self._write_timer = self._loop.call_later(
            timeout_ms / 1000, self._check_writing, timeout_ms, left_bytes
        )

    def _stop_write_timer(self) -> None:
        if self._write_timer is not None:
            self._write_timer.cancel()
            self._write_timer = None

    def _fail_pending(self, reason: str, *, is_lost: bool = False) -> None:
        """Mark the connection as closed and fail all pending requests."""
        if self._close_reason is not None:
            return
        self._close_reason = reason
        self._stop_write_timer()
        if self._renewal is not None:
            self._renewal.cancel()
        self._pending.extend(pending for _, pending in self._held if pending is not None)
        self._held.clear()
        while self._pending:
            pending = self._pending.popleft()
            if pending.timer is not None:
                pending.timer.cancel()
            if not pending.future.done():
                error = NetworkException(f"connection to {self.address}: {reason}")
                if is_lost and pending.size_bytes > LARGE_REQUEST_BYTES:
                    error = LargeRequestLost(
                        f"{error}; the request had {pending.size_bytes} bytes, which may exceed "
                        "a limit of the broker, such as socket.request.max.bytes"
                    )
                pending.future.set_exception(error)
        if self.on_lost is not None:
            self.on_lost()

    async def _request_versions(
        self, version: int, timeout_ms: int, expected: BrokerIdentity | None = None
    ) -> ApiVersionsResponse:
        request = ApiVersionsRequest(
            client_software_name=SOFTWARE_NAME, client_software_version=SOFTWARE_VERSION
        )
        if expected is not None:
            request.cluster_id, request.node_id = expected
        return await self.request(request, ApiVersionsResponse, timeout_ms, version)

    def _unsupported(self, key: int, first: int, last: int) -> UnsupportedByCluster:
        served = self.versions.get(key)
        theirs = f"versions {served[0]} to {served[1]}" if served else "no version"
        needed = f"this client needs one of {first} to {last}"
        return UnsupportedByCluster(
            f"{self.address} supports {theirs} of {api_name(key)}; {needed}"
        )


def _decode_response(pending: _PendingRequest, frame: memoryview) -> Any:
    """Decode the response header and the message; raises ProtocolError."""
    version, position = pending.version, _CORRELATION_ID.size
    if schema_of(pending.response_class).key == API_VERSIONS_KEY:
        if len(frame) < _RESPONSE_START.size:
            raise ProtocolError("an ApiVersions response has no error code")
        if _RESPONSE_START.unpack_from(frame)[1] == _UNSUPPORTED_VERSION:
            return _decode_unsupported_version(frame, position)
    elif has_flexible_response_header(pending.response_class, version):
        try:
            position, _ = skip_tags(frame, position)
        except IndexError as error:
            raise ProtocolError("a response header is cut short", len(frame)) from error
    return decode(pending.response_class, frame, version, position)[0]


def _decode_unsupported_version(frame: memoryview, position: int) -> ApiVersionsResponse:
    """Decode an UNSUPPORTED_VERSION response, which always has version 0 (KIP-511).

    Some servers, such as the mock brokers of librdkafka, use another format. The supported versions
    are then unknown.
    """
    try:
        return decode(ApiVersionsResponse, frame, 0, position)[0]
    except ProtocolError:
        return ApiVersionsResponse(error_code=_UNSUPPORTED_VERSION, api_keys=[])
