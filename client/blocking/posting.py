"""Passes the records of a blocking producer to the background loop, many at a time.

    caller's thread:  serialize, choose the partition, encode ──> Mailbox ──> `send` returns
    background loop:                  one wake-up for all that have come └──> accumulator

The caller finds every fault of a record, so each error is raised by the call that caused it. If the
mailbox or the buffer is full, the caller waits until the loop has appended its record.

The caller only adds to a list ("One step" in `__init__.py`). Its wake-up of the loop may still be
missing when another thread or a signal handler makes a call. So each call that must come after the
posted records first takes them: `append`, `flush`, which `close` calls, and the steps of a
transaction. If another thread fills the buffer at the same moment, posted records are appended
beyond its limit.
"""

import contextlib
import functools
from collections.abc import Callable, Coroutine, Generator
from datetime import datetime, timedelta
from typing import Any, Final, cast

from ...protocol.records import PLACE_BYTES
from ..delay.topic import DelayTopic
from ..network.metadata import TopicInfo
from ..produce.accumulator import ADDED, BatchDelivery
from ..produce.bulk import Encoded, Span, room_for
from ..produce.delivery import Delivery
from ..produce.partitioner import FunctionPartitioner
from ..producer import Producer, Running
from ..record import RecordMetadata
from .record_future import FutureTracker, RecordFuture

MAX_POSTED: Final = 1024
"""With so many posted records, `send` waits: a busy caller would keep the GIL from the loop."""
MAX_POSTED_BYTES: Final = 256 << 10
"""The same for large records, which need their memory twice while they are appended."""


class Mailbox:
    """The posted records of a running producer. Only `take` belongs to the loop."""

    def __init__(self, running: Running, on_span: Callable[[Span], None]) -> None:
        """The loop calls `on_span` for the records that it has appended."""
        self.ending_count = 0
        """The calls in progress that end a transaction."""
        self._running = running
        self._on_span = on_span
        self._buffer_bytes = running.accumulator.settings.buffer_memory_bytes
        self._records: list[Encoded] = []
        self._size_bytes = 0
        self._is_announced = False

    def topic(self, name: str, partition: int | None) -> TopicInfo | None:
        """Return a topic; None if the loop has to look it up, or to refuse the record."""
        running = self._running
        known = running.topics.get(name)
        if known is None or running.sender.refusal is not None:
            return None
        if partition is None or (type(partition) is int and 0 <= partition < len(known.partitions)):
            return known
        return None

    def delay_topic(self, name: str) -> DelayTopic | None:
        """Return the delay topic of a topic; None if the loop has to prepare it."""
        return self._running.delay_topics.find(name)

    def post(self, record: Encoded) -> bool:
        """Leave a record for the loop; return False if the caller has to wait for room instead."""
        running, room = self._running, len(record.content) + PLACE_BYTES
        # This is read first, because the loop lowers it after it has used the memory.
        size_bytes = self._size_bytes + room
        if (
            size_bytes > MAX_POSTED_BYTES
            or size_bytes + running.accumulator.buffered_bytes > self._buffer_bytes
            or len(self._records) >= MAX_POSTED
            or running.waiting
        ):
            return False
        try:
            self._size_bytes += room
            self._records.append(record)
            if not self._is_announced:
                self._is_announced = True
                running.network.loop.call_soon_threadsafe(self.take)
        except BaseException:  # "Undo" in `__init__.py`: later records rely on this wake-up.
            running.network.loop.call_soon_threadsafe(self.take)
            raise
        return True

    @property
    def may_refuse(self) -> bool:
        """Whether a record that was posted before now may have missed its transaction."""
        return self.ending_count > 0 or self._running.sender.refusal is not None

    def take(self) -> None:
        """Append the posted records; if the producer has stopped accepting them, they fail."""
        self._is_announced = False
        if not (records := self._records.copy()):
            return
        del self._records[: len(records)]
        if self._running.sender.refusal is None:
            self._running.append_all(records, self._on_span)
        else:
            self._refuse(records, self._running.sender.refusal)
        # A call between reading and writing the total would let another thread change it.
        size_bytes = room_for(records)
        self._size_bytes = self._size_bytes - size_bytes if self._records else 0

    def _refuse(self, records: list[Encoded], error: BaseException) -> None:
        batch = BatchDelivery(records[0].topic, -1)
        batch.loop = self._running.network.loop
        batch.timestamps.extend(record.timestamp_ms for record in records)
        span = Span(batch, 0, records, ADDED)
        for _, future in span.tags():
            future.refusal = error
        self._on_span(span)
        self._running.sender.fail_delivery(batch, error)


def _after_posted[Method: Callable[..., Coroutine[Any, Any, None]]](method: Method) -> Method:
    """Convert a method of `Producer` to one that first takes the posted records."""

    @functools.wraps(method)
    async def run(producer: PostingProducer, *args: Any, **kwargs: Any) -> None:
        await producer.take_posted()
        await method(producer, *args, **kwargs)

    return cast(Method, run)


class PostingProducer(Producer):
    """The producer behind a blocking one. Its async methods run in the loop, the others anywhere.

    The tag of each record is its RecordFuture.
    """

    def __init__(self, *args: Any, **options: Any) -> None:
        """The options are those of a Producer."""
        super().__init__(*args, **options)
        self.mailbox: Mailbox | None = None
        serializes = self._key_serializer is not None or self._value_serializer is not None
        self.has_functions = serializes or isinstance(self._partitioner, FunctionPartitioner)
        """Whether a record needs code of the program."""
        self.has_transactions = self._transactional_id is not None
        self._futures = FutureTracker()

    encode = Producer._encode
    encode_later = Producer._encode_later
    topic_for = Producer._topic_for
    topics_for_later = Producer._topics_for_later
    flush = _after_posted(Producer.flush)
    begin_transaction = _after_posted(Producer.begin_transaction)
    send_offsets_to_transaction = _after_posted(Producer.send_offsets_to_transaction)

    @property
    def max_block_ms(self) -> int:
        """The limit of each wait of `send`."""
        return self._max_block_ms

    def due_time(self, delay_s: float | timedelta | None, at: datetime | None) -> tuple[int, int]:
        """Return when a delayed record is due, and the present time, in ms since 1970."""
        return self._due_time(delay_s, at)

    async def append(self, record: Encoded) -> None:
        """Append a record behind the posted ones, as soon as there is room."""
        await self.take_posted()
        await self._append_one(record, self._futures.follow)

    async def result_of(self, future: RecordFuture) -> RecordMetadata:
        """Wait for a record in the loop, which is faster than a wait for its future."""
        await self.take_posted()
        return await Delivery(cast(BatchDelivery, future.batch), future.index)

    async def take_posted(self) -> None:
        """Return when each record that was posted so far is appended or refused."""
        if self.mailbox is not None:
            self.mailbox.take()

    async def close_for_caller(self, timeout: float | None, raises_unseen: bool) -> None:
        """Like `close`; only the caller's thread knows whether it is raising an exception."""
        self._prepare_close(raises_unseen=raises_unseen)
        await self.close(timeout)

    async def commit_transaction(self) -> None:
        """Commit all sent records; see `minikafka.Producer.commit_transaction`."""
        with self._ending_transaction():
            await super().commit_transaction()

    async def abort_transaction(self) -> None:
        """Abort all sent records; see `minikafka.Producer.abort_transaction`."""
        with self._ending_transaction():
            await super().abort_transaction()

    @contextlib.contextmanager
    def _ending_transaction(self) -> Generator[None]:
        """Announce the end before the mailbox is emptied, so that no later record is overlooked."""
        if (mailbox := self.mailbox) is None:
            raise self._lifetime.not_running()
        mailbox.ending_count += 1
        try:
            mailbox.take()
            yield
        finally:
            mailbox.ending_count -= 1

    async def _start(self) -> None:
        if self._running is None:
            await super()._start()
            self.mailbox = Mailbox(self._require_running(), self._futures.follow)
