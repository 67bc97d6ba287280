"""The future that a blocking `send` returns."""

import functools
import threading
from collections.abc import (
    Callable,
)
from concurrent.futures import Future
from typing import Final, Self

from ..produce.delivery import Delivery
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
        self._log_error = log_error
        self.set_running_or_notify_cancel()

    def follow(self, delivery: Delivery) -> Self:
        """In the loop: arrange to get the result of this delivery."""
        delivery.add_done_callback(self._copy_result)
        return self

    def add_done_callback(self, fn: Callable[[Future[RecordMetadata]], object]) -> None:
        """Call `fn` in the thread for callbacks, or at once if the record has its result."""

        def call(_: object) -> None:
            if self._background.is_current_thread:
                self._background.callbacks.add(functools.partial(fn, self))
            else:
                fn(self)

        super().add_done_callback(call)

    def result(self, timeout: float | None = None) -> RecordMetadata:
        """Wait for the record's position; raises its error."""
        if not self.done():
            self._background.check_caller()
        return super().result(timeout)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        """Wait for the record's error, or None."""
        if not self.done():
            self._background.check_caller()
        return super().exception(timeout)

    def _copy_result(self, delivery: Delivery) -> None:
        """Complete the future, or try again later if the program keeps a lock that this needs.

        A signal handler can run while a lock is held, and after Ctrl-C it may stay held. The loop
        must still deliver the other records. It waits only for the first of such locks, because
        `futures.wait` takes those of all its futures.
        """
        locked = self._background.locked_futures
        if not self._lock(0 if locked else FUTURE_WAIT_S):
            locked.add(self)
            self._background.loop.call_later(FUTURE_RETRY_S, self._copy_result, delivery)
            return
        try:
            locked.discard(self)
            self._complete(delivery)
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

    def _complete(self, delivery: Delivery) -> None:
        error = delivery.exception()
        if error is None:
            self.set_result(delivery.result())
            return
        if self._log_error is not None:
            self._log_error(error)
        self.set_exception(error)
