"""Lets a blocking `send` return before the background loop has its record.

    caller's thread:  post ──> returns
    background loop:   └─────> append to the accumulator, as with any other record

A record is *posted* if the asyncio `send` would neither wait nor raise for it, and would call no
function of the program. For any other record, the blocking `send` runs that method in the loop and
waits for it. So each error is still raised by the call that caused it. Pure serializers have run in
the caller's thread before, so their records can be posted too.

The loop runs posted records and other calls in the order of their arrival. So a later `send`,
`flush` or `close` finds the record in the buffer, and so does the end of the process. If another
thread fills the buffer at the same moment, the posted records are appended beyond its limit.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final, NamedTuple

from ...protocol.records import RecordHeader
from ..produce.accumulator import BATCH_FULL, record_bytes
from ..produce.buffers import header_pairs
from ..produce.delivery import Delivery
from ..produce.partitioner import FunctionPartitioner
from ..producer import MAX_TIMESTAMP_MS, NO_TIMESTAMP, Producer
from ..serializers import is_pure

MAX_POSTED: Final = 256
"""With so many posted records, `send` waits: a busy caller would keep the GIL from the loop."""
MAX_POSTED_RECORD_BYTES: Final = 16 << 10
"""Each posted record counts as this much buffer memory, so that threads need no shared total."""

_IMMUTABLE: Final = (bytes, type(None))
"""The program could change a bytearray before the loop has copied it."""

OnAppended = Callable[[Delivery], object]


class _Serialized(NamedTuple):
    """Takes the place of a value, so that `send` does not serialize the record again."""

    key: Any
    value: Any


class PostingProducer(Producer):
    """The producer behind a blocking one."""

    def __init__(self, *args: Any, **options: Any) -> None:
        """The options are those of a Producer."""
        super().__init__(*args, **options)
        self._posted: set[OnAppended] = set()
        """The callbacks of the posted records that the loop has not appended yet."""
        are_pure = is_pure(self._key_serializer) and is_pure(self._value_serializer)
        self._serializes_in_caller = self._serializes and are_pure
        has_functions = not are_pure or isinstance(self._partitioner, FunctionPartitioner)
        # Another thread could commit the transaction while a posted record is on its way.
        self._can_post = not has_functions and self._transactional_id is None

    async def close_for_caller(self, timeout: float | None, raises_unseen: bool) -> None:
        """Like `close`; only the caller's thread knows whether it is raising an exception."""
        self._prepare_close(raises_unseen=raises_unseen)
        await self.close(timeout)

    def prepare(self, key: Any, value: Any) -> tuple[Any, Any]:
        """Return the key and value for `post` or `send_prepared`; runs pure serializers."""
        return super()._serialize(key, value) if self._serializes_in_caller else (key, value)

    async def send_prepared(self, topic: str, value: Any, key: Any, *rest: Any) -> Delivery:
        """Like `send`, for a key and a value from `prepare`."""
        if self._serializes_in_caller:
            value = _Serialized(key, value)
        return await self.send(topic, value, key, *rest)

    def _serialize(self, key: Any, value: Any) -> tuple[bytes | None, bytes | None]:
        return value if type(value) is _Serialized else super()._serialize(key, value)

    def post(
        self,
        topic: str,
        value: Any,
        key: Any,
        headers: Any,
        partition: int | None,
        timestamp_ms: int | None,
        on_appended: OnAppended,
    ) -> bool:
        """Pass a prepared record to the loop from any thread; False if it needs `send_prepared`.

        The loop calls `on_appended` with the record's delivery, in the caller's context.
        """
        running = self._running
        if not self._can_post or running is None or running.sender.refusal is not None:
            return False
        known, pairs = running.topics.get(topic), _copy_of(headers)
        is_immutable = type(key) in _IMMUTABLE and type(value) in _IMMUTABLE
        if known is None or pairs is None or not is_immutable:
            return False
        # The count is read first, because the loop lowers it after it has used the memory.
        count, settings = len(self._posted) + 1, self._settings
        free_bytes = settings.buffer_memory_bytes - running.accumulator.buffered_bytes
        max_bytes = min(MAX_POSTED_RECORD_BYTES, settings.max_record_bytes)
        partition_count = len(known.partitions)
        if (
            running.waiting
            or count > min(MAX_POSTED, free_bytes // MAX_POSTED_RECORD_BYTES)
            or record_bytes(key, value, pairs) > max_bytes
            or not _is_within(0 if partition is None else partition, 0, partition_count - 1)
        ):
            return False
        # The clock is read last, because `send` reads it too, and a test's clock may count calls.
        if timestamp_ms is None:
            timestamp_ms = int(self._wall_clock() * 1000)
        if not _is_within(timestamp_ms, NO_TIMESTAMP, MAX_TIMESTAMP_MS):
            return False

        def append() -> None:
            if (chosen := partition) is None:
                chosen = self._partitioner.partition(topic, key, partition_count, known.available)
            record = (topic, chosen, timestamp_ms, key, value, pairs)
            result, delivery = running.sender.append_posted(record)
            self._posted.discard(on_appended)
            if result == BATCH_FULL:
                self._partitioner.batch_full(topic)
            on_appended(delivery)

        self._posted.add(on_appended)
        running.network.loop.call_soon_threadsafe(append)
        return True


def _copy_of(headers: Any) -> Sequence[RecordHeader] | None:
    """Return a copy of the headers; None unless they can certainly be encoded."""
    if type(headers) not in (dict, list, tuple):  # An iterator can be read only once.
        return () if headers is None else None
    try:
        pairs = header_pairs(headers)
    except (TypeError, ValueError):
        return None
    # Not every string outside ASCII can be encoded.
    return pairs if all(type(name) is str and name.isascii() for name, _ in pairs) else None


def _is_within(number: object, first: int, last: int) -> bool:
    return type(number) is int and first <= number <= last
