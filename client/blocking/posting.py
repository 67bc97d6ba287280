"""Passes the records of a blocking producer to the background loop, many at a time.

    caller's thread:  serialize and check ──> Mailbox ──> `send` returns
    background loop:                            └──> encode all that have come ──> accumulator

The caller finds every fault of a record, so each error is raised by the call that caused it. If the
mailbox or the buffer is full, the caller waits until the loop has appended its record.

The caller only adds to a list ("One step" in `__init__.py`). Its wake-up of the loop may still be
missing when another thread or a signal handler makes a call. So each call that must come after the
posted records first takes them: `append`, `flush`, which `close` calls, and the steps of a
transaction. If another thread fills the buffer at the same moment, posted records are appended
beyond its limit.
"""

import functools
import threading
from collections.abc import Callable, Coroutine
from typing import Any, Final, cast

from ..errors import KafkaTimeout
from ..produce.accumulator import ADDED, BatchDelivery
from ..produce.bulk import WIDTH, Checked, Columns, Span
from ..produce.delivery import Delivery
from ..produce.table import Table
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
        self.running = running
        self._on_span = on_span
        self._buffer_bytes = running.accumulator.settings.buffer_memory_bytes
        self._records: list[Any] = []
        """The items of all records; see `Columns.of`."""
        self._size_bytes = 0
        self._is_announced = False

    def post(self, record: Checked) -> bool:
        """Leave a record for the loop; return False if the caller has to wait for room instead."""
        running, room = self.running, record[0]
        # This is read first, because the loop lowers it after it has used the memory.
        size_bytes = self._size_bytes + room
        if (
            size_bytes > MAX_POSTED_BYTES
            or size_bytes + running.accumulator.buffered_bytes > self._buffer_bytes
            or len(self._records) >= MAX_POSTED * WIDTH
            or running.waiting
        ):
            return False
        try:
            self._size_bytes += room
            self._records.extend(record)
            if not self._is_announced:
                self._is_announced = True
                running.network.loop.call_soon_threadsafe(self.take)
        except BaseException:  # "Undo" in `__init__.py`: later records rely on this wake-up.
            running.network.loop.call_soon_threadsafe(self.take)
            raise
        return True

    def take(self) -> None:
        """Append the posted records; if the producer has stopped accepting them, they fail."""
        self._is_announced = False
        if not (posted := self._records.copy()):
            return
        del self._records[: len(posted)]
        records = Columns.of(posted)
        if self.running.sender.refusal is None:
            self.running.append_all(records, self._on_span)
        else:
            self._refuse(records, self.running.sender.refusal)
        # A call between reading and writing the total would let another thread change it.
        size_bytes = sum(records.sizes)
        self._size_bytes = self._size_bytes - size_bytes if self._records else 0

    def _refuse(self, records: Columns, error: BaseException) -> None:
        batch = BatchDelivery(records.topics[0], -1)
        batch.loop = self.running.network.loop
        batch.timestamps.extend(records.timestamps)
        span = Span(batch, 0, records.tags, ADDED)
        for future in records.tags:
            future.refusal = error
        self._on_span(span)
        self.running.sender.fail_delivery(batch, error)


def _after_posted[Method: Callable[..., Coroutine[Any, Any, None]]](
    method: Method, *, ends_transaction: bool = False
) -> Method:
    """Convert a method of `Producer` to one that first takes the posted records."""

    @functools.wraps(method)
    async def run(producer: PostingProducer, *args: Any, **kwargs: Any) -> None:
        # The end is announced before the mailbox is emptied, so that no later record is overlooked.
        producer.ending_count += ends_transaction
        try:
            await producer.take_posted()
            await method(producer, *args, **kwargs)
        finally:
            producer.ending_count -= ends_transaction

    return cast(Method, run)


class PostingProducer(Producer):
    """The producer behind a blocking one. Its async methods run in the loop, the others anywhere.

    The tag of each record is its RecordFuture.
    """

    def __init__(self, *args: Any, **options: Any) -> None:
        """The options are those of a Producer."""
        super().__init__(*args, **options)
        self.mailbox: Mailbox | None = None
        has_functions = self._has_serializers or self._partitioner.is_function
        self.turn = threading.RLock() if has_functions else None
        """Held while the program's functions run; a logging or signal handler may send again.

        A consumer's `Turn` would not do: it polls, and this one is held while the buffer is full.
        """
        self.ending_count = 0
        """The calls in progress that end a transaction."""
        self.has_transactions = self._transactional_id is not None
        self._futures = FutureTracker()

    check = Producer._check
    check_later = Producer._check_later
    delay_topic_for = Producer._delay_topic_for
    due_time = Producer._due_time
    is_plain = Producer._is_plain
    topic_for = Producer._topic_for
    flush_for = _flush_for = _after_posted(Producer._flush_for)
    begin_transaction = _after_posted(Producer.begin_transaction)
    commit_transaction = _after_posted(Producer.commit_transaction, ends_transaction=True)
    abort_transaction = _after_posted(Producer.abort_transaction, ends_transaction=True)
    send_offsets_to_transaction = _after_posted(Producer.send_offsets_to_transaction)

    def wait_for_turn(self, turn: threading.RLock) -> None:
        """Acquire the turn, which another thread has; raises KafkaTimeout."""
        if not turn.acquire(True, min(self._max_block_ms / 1000, threading.TIMEOUT_MAX)):
            raise KafkaTimeout(
                f"another thread has been in `send` for max_block_ms={self._max_block_ms}: the "
                "buffer is full, or a serializer or partitioner waits for a lock"
            )

    async def append(self, record: Checked) -> None:
        """Append a record behind the posted ones, as soon as there is room."""
        await self.take_posted()
        await self._append_one(record, self._futures.follow)

    async def append_table(self, table: Table, sender: RecordFuture) -> list[Span]:
        """Append a table behind the posted records."""
        spans: list[Span] = []

        def note(span: Span) -> None:
            spans.append(span)
            span.batch.note_sender(sender.thread)
            self._futures.watch(span.batch, sender)

        await self.take_posted()
        with self._place_for(table.topic, is_single=False) as place:
            await self._send_all(table, note, place)
        return spans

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

    async def _start(self) -> None:
        if self._running is None:
            await super()._start()
            self.mailbox = Mailbox(self._require_running(), self._futures.follow)
