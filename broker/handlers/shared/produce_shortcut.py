"""An optimisation: handle repeated produce requests without decoding them.

A producer's requests with one batch for the same topic differ only in a few fields:

    | key version | correlation id | client id ... topic | partition index | length | batch | tags |
    |--- equal ---|--- differs ----|------- equal -------|------------- differ -------------|- 0 --|

The first request takes the ordinary path (`produce.py::handle`). `Shortcuts.remember` then stores
its equal bytes together with the decoded request. `Shortcuts.find` recognizes the next request by
these bytes, and puts its partition and batch into the stored request, which passes the hooks like
any other (`dispatcher.py`). Only the batch is left to append. The response differs from the first
one in the correlation id, the partition index and three offsets, so it is made from a template that
the ordinary encoder has written.

Both paths admit a batch with `produce.py::find_writable`, and a request that it refuses takes the
ordinary path. They also share the append, the acknowledgements and the responses with errors; a
test compares the responses of both, byte by byte. Only this module handles bytes of the protocol
without the codec. For requests with one record it saves more than half of the broker's CPU time.
Calling the ordinary handler from here would add about a fifth for such requests, and a tenth for
batches of 16 KB.
"""

from dataclasses import replace
from struct import Struct
from struct import error as struct_error
from typing import Any

from ....protocol.api.produce import (
    ProduceRequest,
    ProduceResponse,
    ProduceResponsePartition,
    ProduceResponseTopic,
)
from ....protocol.codec import encode
from ....protocol.errors import ErrorCode
from ....protocol.primitives import (
    ProtocolError,
    decode_compact_length,
    decode_length,
    encode_varint,
)
from ...replica.partition import AppendResult, Partition
from ...requests.context import Context
from ...requests.exchange import Exchange, Route
from ..produce import ALL_REPLICAS, LEADER_ONLY, ProduceWait, find_writable

MAX_REMEMBERED = 64
"""Maximum number of shortcuts for one connection. Each serves all partitions of a topic."""
MAX_LENGTHS = 4
"""Maximum number of different lengths of the start that repeated requests have in common. It
depends mostly on the length of the topic's name."""
FIRST_VERSION = 7
_VERSION_END = 4
_CORRELATION_ID_END = 8
_TAGS_BYTES = 3  # The partition, the topic and the request each end with a count of tagged fields.
_FRAME_START = Struct(">ii")  # frame size, correlation id
_INDEX = Struct(">i")
_RESULT = Struct(">ihqqq")  # index, error code, base offset, log append time, log start offset
_MARKS = (0, 0, 0x0102030405060708, 0x1112131415161718, 0x2122232425262728)
"""Values that are encoded in place of a result, to find its position in the response."""


class Shortcuts:
    """The shortcuts of one connection: produce requests that need no decoding."""

    __slots__ = ("_by_start", "_lengths")

    def __init__(self) -> None:
        self._by_start: dict[bytes, Shortcut] = {}
        self._lengths: list[int] = []

    def find(self, frame: memoryview) -> Shortcut | None:
        """Return the shortcut for a request, with its batch in `data`; None if there is none."""
        for end in self._lengths:
            shortcut = self._by_start.get(_start(frame, end))
            if shortcut is not None:
                return shortcut if shortcut.load(frame, end) else None
        return None

    def remember(
        self, frame: memoryview, request: ProduceRequest, route: Route, context: Context
    ) -> None:
        """Create a shortcut from a decoded request, if it has only one batch, which is admitted."""
        if route.version < FIRST_VERSION or not _is_simple(request):
            return
        topic = request.topic_data[0]
        data = topic.partition_data[0]
        found = find_writable(route.version, request, topic, data.index, data.records, context)
        if not isinstance(found, Partition):
            return
        end = _length_position(frame, request, route.has_flexible_request) - _INDEX.size
        if end not in self._lengths:
            if len(self._lengths) == MAX_LENGTHS:
                return
            self._lengths.append(end)
        if len(self._by_start) == MAX_REMEMBERED:
            self._by_start.clear()
        self._by_start[_start(frame, end)] = Shortcut(request, route, context)


class Shortcut:
    """A decoded request and a response template, for any batch and any partition of one topic."""

    __slots__ = (
        "_after",
        "_before",
        "_context",
        "_partition",
        "_size",
        "_topic",
        "acks",
        "data",
        "is_flexible",
        "request",
        "route",
    )

    def __init__(self, request: ProduceRequest, route: Route, context: Context) -> None:
        topic = request.topic_data[0]
        self._context = context
        self._partition: Partition
        self.route = route
        self.acks = request.acks
        self.is_flexible = route.has_flexible_request
        self.data = replace(topic.partition_data[0], records=None)
        """The partition's part of `request`; it has records only while they are handled."""
        self._topic = replace(topic, partition_data=[self.data])
        self.request = replace(request, topic_data=[self._topic])
        encoded = b"".join(map(bytes, encode(self._marked_response(), route.version)))
        before, _, self._after = encoded.partition(_RESULT.pack(*_MARKS))
        self._before = (b"\0" if route.has_flexible_response else b"") + before
        self._size = 4 + len(self._before) + _RESULT.size + len(self._after)

    def load(self, frame: memoryview, position: int) -> bool:
        """Take the partition index at `position`, and the batch; False unless they are admitted."""
        batch = _batch(frame, position + _INDEX.size, self.is_flexible)
        if batch is None:
            return False
        (index,) = _INDEX.unpack_from(frame, position)
        version = self.route.version
        found = find_writable(version, self.request, self._topic, index, batch, self._context)
        if not isinstance(found, Partition):
            return False
        self._partition, self.data.index, self.data.records = found, index, batch
        return True

    def handle(self, exchange: Exchange, request: ProduceRequest, context: Context) -> None:
        """Pass the batch to its partition, and respond when it is acknowledged."""
        replicas, partition = context.replicas, self._partition
        batch: Any = self.data.records
        result = replicas.append(partition, batch, context.clock.now_ms(), self.acks)
        wait = ShortcutWait(exchange, self, partition, result)
        replicas.finish_after_write(wait, request.timeout_ms)

    def answer(self, exchange: Exchange, partition: Partition, result: AppendResult) -> None:
        """Send the response to a successful request, made from the template."""
        fields = _RESULT.pack(
            partition.index,
            0,
            result.base_offset,
            result.log_append_time_ms,
            partition.log.log_start_offset,
        )
        start = _FRAME_START.pack(self._size, exchange.correlation_id)
        exchange.answer_frame(start + self._before + fields + self._after)

    def answer_failure(
        self, exchange: Exchange, partition: Partition, result: AppendResult
    ) -> None:
        """Send the response to a failed request, made by the ordinary encoder."""
        wait = ProduceWait(exchange, self.acks, self._context)
        results = wait.add_topic(self._topic.name, self._topic.topic_id)
        results.append((partition.index, partition, result))
        wait.finish()

    def _marked_response(self) -> ProduceResponse:
        index, error_code, base_offset, log_append_time_ms, log_start_offset = _MARKS
        partition = ProduceResponsePartition(
            index=index,
            error_code=error_code,
            base_offset=base_offset,
            log_append_time_ms=log_append_time_ms,
            log_start_offset=log_start_offset,
        )
        topic = ProduceResponseTopic(
            name=self._topic.name, topic_id=self._topic.topic_id, partition_responses=[partition]
        )
        return ProduceResponse(responses=[topic])


class ShortcutWait:
    """Waits for the write and the acknowledgements of a request with a shortcut."""

    __slots__ = ("_exchange", "_partition", "_result", "_shortcut")

    def __init__(
        self, exchange: Exchange, shortcut: Shortcut, partition: Partition, result: AppendResult
    ) -> None:
        self._exchange = exchange
        self._shortcut = shortcut
        self._partition = partition
        self._result = result

    def partitions(self) -> list[Partition]:
        """Return the partition whose changes may end the wait, as a list."""
        return [self._partition]

    def is_ready(self) -> bool:
        """Whether the batch is acknowledged or has failed."""
        if self._shortcut.acks == LEADER_ONLY:
            return True
        return self._partition.acks_outcome(self._result) is not None

    def finish(self) -> None:
        """Send the response; a batch that is not acknowledged by now has timed out."""
        shortcut, result = self._shortcut, self._result
        outcome: ErrorCode | None = result.error_code
        if shortcut.acks == ALL_REPLICAS:
            outcome = self._partition.acks_outcome(result)
        if outcome is ErrorCode.NONE:
            shortcut.answer(self._exchange, self._partition, result)
        else:
            shortcut.answer_failure(self._exchange, self._partition, result)

    def fail(self, error: Exception) -> None:
        """Close the connection because the response could not be created."""
        self._exchange.fail(error)


def _start(frame: memoryview, end: int) -> bytes:
    """Return the bytes up to `end` without the correlation id: equal in similar requests."""
    return frame[:_VERSION_END].tobytes() + frame[_CORRELATION_ID_END:end]


def _length_position(frame: memoryview, request: ProduceRequest, is_flexible: bool) -> int:
    """Return the position in the frame at which the length of the only batch is encoded."""
    batch_bytes = len(request.topic_data[0].partition_data[0].records or b"")
    if not is_flexible:
        return len(frame) - batch_bytes - 4
    return len(frame) - _TAGS_BYTES - batch_bytes - len(encode_varint(batch_bytes + 1))


def _batch(frame: memoryview, position: int, is_flexible: bool) -> memoryview | None:
    """Return the batch whose length is encoded at `position`; None unless the frame ends there."""
    end = len(frame)
    try:
        if not is_flexible:
            length, position = decode_length(frame, position)
        else:
            length, position = decode_compact_length(frame, position)
            end -= _TAGS_BYTES
            if frame[end] or frame[end + 1] or frame[end + 2]:  # There are tagged fields.
                return None
        if length != end - position:
            return None
    except ProtocolError, struct_error, IndexError:
        return None  # The ordinary path reports the error.
    return frame[position:end]


def _is_simple(request: ProduceRequest) -> bool:
    """Return whether a request has one batch and no transactional id, and expects a response."""
    if request.acks not in (LEADER_ONLY, ALL_REPLICAS) or request.transactional_id is not None:
        return False
    return len(request.topic_data) == 1 and len(request.topic_data[0].partition_data) == 1
