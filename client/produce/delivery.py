"""The return value of `send`: an awaitable for the offset of a record.

    Delivery  ──index of the record──>  BatchDelivery  ──>  base offset, or the error
    one per record, two fields          one per batch

A Delivery works like an asyncio future (`asyncio.isfuture` returns True): await it any number of
times, pass it to gather, wait or wait_for, call done(), result() and exception(), add callbacks. A
real future for each record would cost more than encoding the record. Kafka's Java client has the
same pair: FutureRecordMetadata and ProduceRequestResult.

Cancelling a Delivery ends the waiting; the record is sent anyway. If a record fails and its error
is never retrieved, the error is logged, as asyncio does for futures, and `flush` or `close`
raises it.
"""

import asyncio
from collections.abc import Callable, Generator
from contextvars import Context, copy_context
from typing import Any, Final

from ..record import RecordMetadata
from .accumulator import BatchDelivery

# Python 3.14's `shield` adds this callback when its wait is cancelled. It would retrieve the error
# only to log it, and `close` would then raise nothing.
_LOGGER_OF_SHIELD: Final[object] = getattr(asyncio.tasks, "_log_on_exception", None)


class Delivery:
    """The pending result of one `send`; await it for the record's offset.

    After `delivery_timeout_ms`, it raises KafkaTimeout. If the message says "may have been
    written", sending the record again can create a duplicate.

    If the program stops waiting, as with `asyncio.wait_for`, the record is still sent. To give up a
    record sooner, lower `request_timeout_ms` and `delivery_timeout_ms`.
    """

    __slots__ = ("_batch", "_index")

    # asyncio recognises futures by this attribute, and sets it to False when a task waits for one.
    _asyncio_future_blocking = property(lambda self: True, lambda self, value: None)
    _cancel_message = None  # `asyncio.gather` reads it after a cancellation.

    def __init__(self, batch: BatchDelivery, index: int) -> None:
        """Refer to the record with this index in its batch."""
        self._batch = batch
        self._index = index

    def __await__(self) -> Generator[Any, None, RecordMetadata]:
        """Wait until the record is written; raises its error."""
        if not self.done():
            self._batch.note_wait()
            yield self
        return self.result()

    def __repr__(self) -> str:
        """Return the partition and the state."""
        batch = self._batch
        state = "done" if self.done() else "on its way"
        return f"<Delivery to {batch.topic}-{batch.partition}, {state}>"

    def done(self) -> bool:
        """Return whether the record was written or has failed, or this was cancelled."""
        return self.cancelled() or self._batch.is_done

    def cancelled(self) -> bool:
        """Return whether this was cancelled; the record may be written anyway."""
        self._follow_split()
        return self._index in self._batch.cancelled

    def result(self) -> RecordMetadata:
        """Return offset and timestamp; raises its error, CancelledError, or InvalidStateError."""
        error = self.exception()
        if error is not None:
            raise error.with_traceback(None)
        return self._batch.metadata(self._index)

    def exception(self) -> BaseException | None:
        """Return the record's error or None; raises CancelledError or InvalidStateError."""
        if self.cancelled():
            raise asyncio.CancelledError
        if not self._batch.is_done:
            raise asyncio.InvalidStateError(
                "the record has not been delivered yet: await the Delivery first"
            )
        return self._batch.error_of(self._index)

    def cancel(self, msg: object = None) -> bool:
        """Cancel the waiting for this record, which is sent anyway; return False if it is done."""
        if self.done():
            self._batch.error_of(self._index)  # The program no longer wants to know.
            return False
        self._batch.cancel(self._index)
        return True

    def _make_cancelled_error(self) -> asyncio.CancelledError:
        """Called by `asyncio.gather` after a cancellation."""
        return asyncio.CancelledError()

    def add_done_callback(
        self, callback: Callable[[Delivery], object], /, *, context: Context | None = None
    ) -> None:
        """Call `callback(self)` in the event loop once this is done."""
        if callback is _LOGGER_OF_SHIELD:
            return
        loop, context = self.get_loop(), copy_context() if context is None else context

        def schedule() -> object:
            return loop.call_soon(callback, self, context=context)

        if self.done():
            schedule()
        else:
            self._batch.waiting.setdefault(self._index, []).append((callback, schedule))

    def remove_done_callback(self, callback: Callable[[Delivery], object], /) -> int:
        """Remove a callback; return how often it was registered."""
        self._follow_split()
        callbacks = self._batch.waiting.pop(self._index, [])
        kept = [each for each in callbacks if each[0] != callback]
        if kept:
            self._batch.waiting[self._index] = kept
        return len(callbacks) - len(kept)

    def get_loop(self) -> asyncio.AbstractEventLoop:
        """Return the producer's loop: asyncio refuses to wait for this in any other."""
        return self._batch.loop or asyncio.get_running_loop()

    def _follow_split(self) -> None:
        """After a split of the batch, refer to the part that has this record.

        Every method calls this before it reads the batch, most of them through `cancelled`.
        """
        if self._batch.parts:
            self._batch, self._index = self._batch.locate(self._index)
