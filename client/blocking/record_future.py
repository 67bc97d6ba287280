"""The future that a blocking `send` returns.

    BatchDelivery ──on_done──> _BatchFutures ──weak references──> RecordFuture

A future takes far more memory than a small record, and most programs drop it at once. So the
producer does not keep a future alive, unless it has a callback. The batch logs its own error.
"""

import contextvars
import functools
import threading
import weakref
from collections.abc import Callable
from concurrent.futures import Future, InvalidStateError
from typing import Final, Self

from ..produce.accumulator import BatchDelivery
from ..produce.delivery import Delivery, place_of
from ..record import RecordMetadata
from .background_loop import BackgroundLoop

FUTURE_WAIT_S: Final = 1.0
"""How long the background loop waits for the lock of a future."""
FUTURE_RETRY_S: Final = 0.05


class RecordFuture(Future[RecordMetadata]):
    """The result of a delivery, for which any thread can wait."""

    def __init__(
        self, background: BackgroundLoop, log_error: Callable[[BaseException], None] | None
    ) -> None:
        super().__init__()
        self._background = background
        self._delivery: Delivery | None = None
        self._place: tuple[BatchDelivery, int] | None = None
        """Until the record is written: its batch, and its index before any split."""
        self._is_seen = log_error is None
        """Whether the program sees an error, or need not, because it is of our own log line."""
        self._log_error = log_error
        self._context = contextvars.copy_context()
        """The context variables of the sender, for callbacks and logging."""
        self.set_running_or_notify_cancel()

    def follow(self, delivery: Delivery) -> Self:
        """In the loop: arrange to get the result of this delivery."""
        batch, index = place_of(delivery)
        self._delivery, self._place = delivery, (batch, batch.first_index + index)
        if self._is_seen:
            self._note_seen()
        if not isinstance(futures := batch.on_done, _BatchFutures):
            futures = batch.on_done = _BatchFutures()
            if batch.is_done:
                futures(batch)
        futures.add(batch.first_index + index, self)
        if futures.log_error is None and self._log_error is not None:
            futures.log_error = functools.partial(self._context.run, self._log_error)
        return self

    def add_done_callback(self, fn: Callable[[Future[RecordMetadata]], object]) -> None:
        """Call `fn` in the thread for callbacks, or at once if the record has its result."""

        def call(_: object) -> None:
            self._background.kept_futures.discard(self)
            if self._background.is_current_thread:
                self._background.callbacks.add(functools.partial(fn, self))
            else:
                fn(self)

        self._note_seen()
        self._background.kept_futures.add(self)
        super().add_done_callback(call)

    def result(self, timeout: float | None = None) -> RecordMetadata:
        """Wait for the record's position; raises its error."""
        self._begin_wait(timeout)
        return super().result(timeout)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        """Wait for the record's error, or None."""
        self._begin_wait(timeout)
        return super().exception(timeout)

    def _note_seen(self) -> None:
        """Keep `close` from raising the record's error; `follow` repeats this if it comes later."""
        self._is_seen = True
        if (place := self._place) is not None:
            place[0].seen.add(place[1])

    def _begin_wait(self, timeout: float | None) -> None:
        if timeout != 0 or self.done():
            self._note_seen()
        if not self.done():
            self._background.check_caller()
            if timeout != 0:
                self._background.loop.call_soon_threadsafe(self._note_wait)

    def _note_wait(self) -> None:
        """In the loop, which has appended a posted record by now."""
        if self._delivery is not None:
            # The garbage collector clears weak references before a `__del__` that may wait here.
            self.follow(self._delivery)
            batch, _ = place_of(self._delivery)
            batch.note_wait()

    def copy_result(self, batch: BatchDelivery, index: int) -> None:
        """Complete the future, or try again later if the program keeps a lock that this needs.

        A signal handler can run while a lock is held, and after Ctrl-C it may stay held. The loop
        must still deliver the other records. It waits only for the first of such locks, because
        `futures.wait` takes those of all its futures.
        """
        locked = self._background.locked_futures
        if not self._lock(0 if locked else FUTURE_WAIT_S):
            locked.add(self)
            self._background.loop.call_later(FUTURE_RETRY_S, self.copy_result, batch, index)
            return
        try:
            locked.discard(self)
            self._delivery = None
            if batch.error is None:
                self._place = None
                self._context.run(self.set_result, batch.metadata(index))
            else:
                self._context.run(self.set_exception, batch.error)
        except InvalidStateError:
            pass  # The program has completed it; the rest of the batch still needs its results.
        finally:
            self._condition.release()

    def _lock(self, timeout_s: float) -> bool:
        """Take the future's lock, unless it or the event of a `futures.wait` stays locked."""
        if not self._condition.acquire(timeout=timeout_s):
            return False
        for waiter in self._waiters:
            condition: threading.Condition = vars(waiter.event)["_cond"]
            if not condition.acquire(timeout=timeout_s):
                self._condition.release()
                return False
            condition.release()
        return True


class _BatchFutures:
    """The futures of one batch that are still in use; after a split, those of all its parts."""

    __slots__ = ("_futures", "log_error")

    def __init__(self) -> None:
        self._futures: dict[int, weakref.ref[RecordFuture]] = {}
        self.log_error: Callable[[BaseException], None] | None = None

    def add(self, index: int, future: RecordFuture) -> None:
        # A WeakValueDictionary would run Python code when a future is freed, and lose a Ctrl-C that
        # comes then. The dead reference becomes the default of `pop`.
        self._futures[index] = weakref.ref(future, functools.partial(self._futures.pop, index))

    def __call__(self, batch: BatchDelivery) -> None:
        """Complete the futures of a finished batch, after the sender's current step."""
        batch.loop.call_soon(self._complete, batch)

    def _complete(self, batch: BatchDelivery) -> None:
        batch.on_done = None  # `send_many` may yet add futures, which then need another call.
        batch.is_logged = True
        if batch.error is not None and self.log_error is not None:
            self.log_error(batch.error)
        for index in range(len(batch.timestamps)):
            reference = self._futures.pop(batch.first_index + index, None)
            if reference is not None and (future := reference()) is not None:
                future.copy_result(batch, index)
