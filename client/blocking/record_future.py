"""The future that a blocking `send` returns.

    RecordFuture ──index──> BatchDelivery ──on_done──> _Waiting ──> the futures that are in use

The state of a `Future`, with its lock, costs more time and memory than a small record, and most
programs drop the future at once. So a RecordFuture only knows its place in a batch, and reads its
result there. It gets that state when it is *used*: by a wait, a callback, or a function such as
`concurrent.futures.wait`. From then on the loop completes it, like any other future.
"""

import contextvars
import functools
import threading
from collections.abc import Callable
from concurrent.futures import Future, InvalidStateError
from typing import TYPE_CHECKING, Any, Final

from ..produce.accumulator import BatchDelivery
from ..produce.bulk import Span
from ..record import RecordMetadata
from .background_loop import BackgroundLoop, log

FUTURE_WAIT_S: Final = 1.0
"""How long the background loop waits for the lock of a future."""
FUTURE_RETRY_S: Final = 0.05

_STATE_NAMES: Final = frozenset(vars(Future[None]())) - {"__orig_class__"}
_DATA_NAMES: Final = _STATE_NAMES - {"_condition"}


class RecordFuture(Future[RecordMetadata]):
    """The result of a delivery, for which any thread can wait.

    The caller sets a flag and then reads `batch`; the loop sets `batch` and then reads the flags.
    So at least one of them calls `tell_batch`, which may run twice.
    """

    index: int
    refusal: BaseException | None = None
    """Why the loop has not accepted the record after it was posted."""

    def __init__(self, background: BackgroundLoop, is_quiet: bool = False) -> None:
        self.batch: BatchDelivery | None = None
        """The batch to which the loop has appended the record, at `index`."""
        self.is_quiet = is_quiet
        """Whether the record's error is not logged."""
        self.is_seen = is_quiet
        """Whether the program sees an error, so that `flush` and `close` need not raise it."""
        self.is_used = False
        self._background = background
        self.context = contextvars.copy_context()
        """The context variables of the sender, for callbacks and logging."""
        self.thread = threading.current_thread()

    if not TYPE_CHECKING:  # They would accept any attribute.

        def __getattr__(self, name: str) -> Any:
            if name not in _STATE_NAMES:
                raise AttributeError(f"a future has no attribute {name!r}")
            self._use()
            return vars(self)[name]

    def sibling(self, batch: BatchDelivery, index: int) -> RecordFuture:
        """Return the future of another record from the same call."""
        future = RecordFuture(self._background)
        future.context, future.batch, future.index = self.context, batch, index
        return future

    def _use(self) -> None:
        """Take over the state of a plain future; threads that do this at once get the same."""
        plain: Future[RecordMetadata] = Future()
        plain.set_running_or_notify_cancel()
        if (outcome := self._outcome()) is not None:
            _set_outcome(plain, *outcome)
        fields = vars(self)
        state: dict[str, Any] = fields.setdefault("_initial", vars(plain))
        for name in _DATA_NAMES:
            fields.setdefault(name, state[name])
        self.is_used = True
        if outcome is None or state is not vars(plain):
            self.tell_batch()
        # Each use begins with the lock, so it comes last ("Undo" in `__init__.py`).
        fields.setdefault("_condition", state["_condition"])
        fields.pop("_initial", None)

    def _outcome(self) -> tuple[BatchDelivery, int] | None:
        """Return the record's batch and its index there, if that batch is finished."""
        if self.batch is None:
            return None
        place = self.batch.locate(self.index)
        return place if place[0].is_done else None

    def tell_batch(self) -> None:
        """Let the batch know that its result is needed, and that the program sees an error."""
        if (batch := self.batch) is None:
            return
        if self.is_seen:
            batch.seen.add(self.index)
        if self.is_used and isinstance(waiting := batch.on_done, _Waiting):
            waiting.futures[self.index] = self
            if (outcome := self._outcome()) is not None:  # The loop may have missed this future.
                batch.loop.call_soon_threadsafe(waiting.complete, outcome[0])

    def done(self) -> bool:
        """Return whether the record was written or has failed."""
        return super().done() if self.is_used else self._outcome() is not None

    def add_done_callback(self, fn: Callable[[Future[RecordMetadata]], object]) -> None:
        """Call `fn` in the thread for callbacks, or at once if the record has its result."""

        def call(_: object) -> None:
            if self._background.is_current_thread:
                self._background.callbacks.add(functools.partial(fn, self))
            else:
                fn(self)

        self._note_seen()
        if not self.is_used:
            self._use()  # This is faster than the failed look-up that leads to `__getattr__`.
        super().add_done_callback(call)

    def result(self, timeout: float | None = None) -> RecordMetadata:
        """Wait for the record's position; raises its error."""
        if not self.is_used and (outcome := self._outcome()) and outcome[0].error is None:
            return outcome[0].metadata(outcome[1])
        if (error := self.exception(timeout)) is not None:
            raise error.with_traceback(None)  # The records of a batch share their error.
        return super().result()

    def exception(self, timeout: float | None = None) -> BaseException | None:
        """Wait for the record's error, or None."""
        if not self.is_used and (outcome := self._outcome()):
            return outcome[0].error_of(outcome[1])
        if timeout != 0 or self.done():
            self._note_seen()
        if not self.done():
            self._background.check_caller()
            if timeout != 0:
                self._background.loop.call_soon_threadsafe(self._note_wait)
        return super().exception(timeout)

    def _note_seen(self) -> None:
        self.is_seen = True
        if self.batch is not None:
            self.batch.seen.add(self.index)

    def _note_wait(self) -> None:
        """In the loop, which has appended a posted record by now."""
        if self.batch is not None:
            self.batch.locate(self.index)[0].note_wait()

    def copy_result(self, batch: BatchDelivery, index: int) -> None:
        """Complete the future, or try again later if the program keeps a lock that this needs.

        The loop must still deliver the other records ("Held locks" in `__init__.py`). It waits only
        for the first of such locks, because `futures.wait` takes those of all its futures.
        """
        locked = self._background.locked_futures
        if not self._lock(0 if locked else FUTURE_WAIT_S):
            locked.add(self)
            self._background.loop.call_later(FUTURE_RETRY_S, self.copy_result, batch, index)
            return
        try:
            locked.discard(self)
            self.context.copy().run(_set_outcome, self, batch, index)
        except InvalidStateError:
            pass  # It is complete already; the rest of the batch still needs its results.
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


def _set_outcome(future: Future[RecordMetadata], batch: BatchDelivery, index: int) -> None:
    if batch.error is None:
        future.set_result(batch.metadata(index))
    else:
        future.set_exception(batch.error)


class FutureTracker:
    """Connects the futures of a producer to their batches, and logs the errors of these."""

    def __init__(self) -> None:
        self._logged: BaseException | None = None

    def follow(self, span: Span) -> None:
        """In the loop: give the futures that are the tags of these records their places."""
        batch, futures = span.batch, span.tags
        self.watch(batch, next((each for each in futures if not each.is_quiet), None))
        for thread in {each.thread for each in futures}:
            batch.note_sender(thread)
        for index, future in enumerate(futures, span.first_index):
            future.index = index
            future.batch = batch
            if future.is_seen or future.is_used:
                future.tell_batch()

    def watch(self, batch: BatchDelivery, sender: RecordFuture | None) -> None:
        """In the loop: prepare a batch for futures, and log its error in the context of one."""
        if not isinstance(waiting := batch.on_done, _Waiting):
            waiting = batch.on_done = _Waiting()
        if waiting.log_error is None and sender is not None:
            waiting.log_error = functools.partial(sender.context.run, self._log)

    def _log(self, error: BaseException) -> None:
        """Log an error only once, even if it has ended several batches."""
        if error is not self._logged:
            self._logged = error
            log.warning("records were not delivered: %s", error)


class _Waiting:
    """The futures of one batch that are in use; after a split, those of all its parts."""

    __slots__ = ("futures", "log_error")

    def __init__(self) -> None:
        self.futures: dict[int, RecordFuture] = {}
        self.log_error: Callable[[BaseException], None] | None = None

    def __call__(self, batch: BatchDelivery) -> None:
        """Complete the futures of a finished batch, after the sender's current step."""
        batch.loop.call_soon(self.complete, batch)

    def complete(self, batch: BatchDelivery) -> None:
        """Log the batch's error, and complete its futures in the order of their records."""
        if batch.error is not None and self.log_error is not None and not batch.is_logged:
            self.log_error(batch.error)
        batch.is_logged = True
        for index in sorted(self.futures.copy()):
            if 0 <= index - batch.first_index < len(batch.timestamps):
                self.futures.pop(index).copy_result(batch, index - batch.first_index)
