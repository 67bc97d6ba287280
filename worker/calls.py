"""One call of a handler: it has its own context variables, and ends when its work is done.

A decorator hides what kind of function a handler is, so only the result of a call counts:

    an awaitable, or a Future of concurrent.futures     is awaited, in the process's one event loop
    a list or tuple with futures or coroutines          each of these is awaited
    a generator or a generator's context manager        is a failure, because its body has not run
    anything else                                       is the result

The same holds for the result of an awaitable, except that only coroutines and futures, such as a
producer's `Delivery`, are awaited again. The rows of an ORM, for example, may return themselves.
"""

import asyncio
import contextlib
import inspect
import os
import sys
import traceback
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from concurrent.futures import Future
from contextvars import Context, copy_context
from types import AsyncGeneratorType, CoroutineType, GeneratorType
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from weakref import WeakSet

from ..client.lifecycle.threads import in_thread
from ..client.produce.bulk import Results
from ..client.produce.delivery import Delivery
from ..client.record import ConsumerRecord
from ..hosting.system.processes import CAN_FORK, make_pipe_blocking
from .handler import ATTEMPT, Handler, HandlerTimeout
from .stacks import Latest

if TYPE_CHECKING:
    from multiprocessing.connection import Connection

_NOT_RUN: Final[tuple[type, ...]] = (
    GeneratorType,
    AsyncGeneratorType,
    contextlib.ContextDecorator,
    contextlib.AsyncContextDecorator,
)
_UNFINISHED: Final[Any] = (CoroutineType, *_NOT_RUN, Future, asyncio.Future, Coroutine)
_LISTS: Final[frozenset[type]] = frozenset({list, tuple, Results})
_PENDING: Final[Any] = (CoroutineType, Future, asyncio.Future, Delivery)

HANDLER_THREADS: Final = WeakSet[object]()
"""The threads that only call handlers: those of a pool, and the main thread of a child process."""

type Ask = Callable[[], None]
"""Called immediately before the handler; it may block, or raise NotStarted (see starts)."""


def worker_context() -> Context:
    """Return a copy of the caller's context variables, with the attempt number set to 1.

    Each call of the handler starts from this context.
    """
    context = copy_context()
    context.run(ATTEMPT.set, 1)
    return context


def _context_of(base: Context, attempt: int) -> Context:
    """Return a new context for one call."""
    context = base.copy()
    if attempt != 1:
        context.run(ATTEMPT.set, attempt)
    return context


def is_changed(base: Context) -> bool:
    """Return whether a variable of the current context differs from that in `base`."""
    try:
        return copy_context() != base
    except Exception:  # noqa: BLE001 - it compares the user's values, unless they are identical
        return True


def is_unfinished(result: object) -> bool:
    """Return whether a handler's result is an awaitable, a future, a list of them or a generator.

    The handler's work is then not done yet, and the result has to be passed to `finish`.
    """
    return isinstance(result, _UNFINISHED) or inspect.isawaitable(result) or _has_pending(result)


def _has_pending(result: Any) -> bool:
    """Return whether this is a list with futures or coroutines, as the result of `send_many` is."""
    return type(result) in _LISTS and any(issubclass(e, _PENDING) for e in set(map(type, result)))


async def finish(result: object, timeout_s: float | None = None) -> object:
    """Await what a handler has returned, and return its final result.

    Raises the handler's exception, HandlerTimeout after `timeout_s`, and TypeError for a generator.
    """
    if timeout_s is not None:
        return await _finish_within(result, timeout_s)
    while True:
        result = await _awaitable_of(result)
        if result is None or not (
            isinstance(result, _UNFINISHED) or asyncio.isfuture(result) or _has_pending(result)
        ):
            return result


def _awaitable_of(result: Any) -> Awaitable[object]:
    if inspect.isawaitable(result):
        return result
    if isinstance(result, _NOT_RUN):
        raise TypeError("the handler has returned a generator, which has not run: remove `yield`")
    return _finish_each(result) if type(result) in _LISTS else asyncio.wrap_future(result)


async def _finish_each(items: Iterable[object]) -> list[object]:
    """Return the final results; raises the first error, but only when all items have ended."""
    results: list[object] = []
    failure = None
    for item in items:
        try:
            results.append(await finish(item) if isinstance(item, _PENDING) else item)
        except Exception as error:  # noqa: BLE001 - a retry must not overlap with the other items
            failure = error if failure is None else failure
    if failure is not None:
        raise failure
    return results


async def _finish_within(result: object, timeout_s: float) -> object:
    limit = asyncio.timeout(timeout_s)
    try:
        async with limit:
            return await finish(result)
    except TimeoutError as error:
        if not limit.expired():
            raise  # from the handler itself
        where = (error.__context__ or error).__traceback__  # That of the cancellation.
        raise HandlerTimeout(f"timed out after {timeout_s} s").with_traceback(where) from None


def end_if_forked(process_id: int, error: BaseException) -> None:
    """Exit if this process is a fork made by a handler; do nothing in the process `process_id`.

    The fork exits as any program would after `error`. Otherwise its `sys.exit` would count as a
    failed attempt, and it would continue as a second worker.
    """
    if os.getpid() == process_id:
        return
    code = (
        error.code if isinstance(error, SystemExit) else "".join(traceback.format_exception(error))
    )
    status = code if isinstance(code, int) else int(code is not None)
    try:
        if isinstance(code, str):
            print(code, file=sys.stderr, flush=True)
        sys.stdout.flush()
    finally:
        os._exit(status)


class ThreadCall:
    """Calls a handler in a thread; if the handler is async, the worker's event loop runs it."""

    start_error = None
    lasting_error = None
    lifespan = None

    def __init__(
        self,
        handler: Handler,
        context: Context,
        loop: asyncio.AbstractEventLoop,
        timeout_s: float | None,
    ) -> None:
        """Wrap a handler so that a thread can call it, even if it is async.

        Async handlers run in `loop`. `timeout_s` cancels them, but cannot stop blocking code.
        """
        self._handler = handler
        self._context = context
        self._loop = loop
        self._timeout_s = timeout_s
        # Only the event loop uses these two, so `abandon` cannot miss a call that is just starting.
        self._task: asyncio.Task[Any] | None = None
        self._is_abandoned = False

    def __call__(
        self,
        record: ConsumerRecord,
        attempt: int,
        timeout_s: float | None = None,
        ask: Ask | None = None,
    ) -> object:
        """Call the handler, and return its result when it is done; raises its exception."""
        context = _context_of(self._context, attempt)
        if ask is not None:
            ask()
        result = context.run(self._handler, record)
        if result is None or not is_unfinished(result):
            return result
        finishing = self._finish(result, timeout_s or self._timeout_s)
        waiting = context.run(asyncio.run_coroutine_threadsafe, finishing, self._loop)
        result, error = waiting.result()
        if error is not None:
            raise error
        return result

    def prepare_next(self) -> None:
        """Do nothing: a thread needs no preparation between two calls of the handler."""

    def abandon(self) -> None:
        """Cancel the running handler, and any later one, if it is async; call this in the loop.

        A synchronous handler cannot be stopped.
        """
        self._is_abandoned = True
        if self._task is not None:
            self._task.cancel()

    def close(self) -> None:
        """Do nothing."""

    async def _finish(
        self, result: object, timeout_s: float | None
    ) -> tuple[object, BaseException | None]:
        self._task = asyncio.current_task()
        if self._is_abandoned:
            self.abandon()
        try:
            return await finish(result, timeout_s), None
        except BaseException as error:  # noqa: BLE001 - in a task, SystemExit would end the loop
            return None, error
        finally:
            self._task = None


class LoadedByChild(NamedTuple):
    """A handler that each child process loads for itself, so it need not be picklable."""

    handler: Handler
    load: Callable[[], Handler]

    def __call__(self, record: ConsumerRecord) -> object:
        """Call the handler."""
        return self.handler(record)

    def __reduce__(self) -> tuple[Callable[[], Handler], tuple[()]]:
        return self.load, ()


class HandlerWithLifespan(NamedTuple):
    """A handler with a `lifespan`, a context manager that opens and closes its resources.

    Each child process enters the lifespan once, and makes all its calls inside it.
    """

    handler: Handler
    lifespan: Callable[[], contextlib.AbstractAsyncContextManager[None]]

    def __call__(self, record: ConsumerRecord) -> object:
        """Call the handler."""
        return self.handler(record)


class HandlerCall:
    """Calls a handler in a child process.

    Handlers, the lifespan and the event loop all use the main thread, so that they can share
    objects that belong to a thread. The loop therefore waits while a synchronous handler runs.
    """

    def __init__(self, handler: Handler) -> None:
        """Enter the handler's lifespan (the context manager for its resources), if it has one.

        An event loop is started only for that, or when the handler turns out to be async.
        """
        self._handler = handler
        self._context = worker_context()
        self._process_id = os.getpid()
        self._runner = asyncio.Runner()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._watched: int | None = None
        """The descriptor of the pipe. It stays in the loop's selector, which saves system calls."""
        self._is_idle = False
        self._lifespan = handler.lifespan() if isinstance(handler, HandlerWithLifespan) else None
        if self._lifespan is not None:
            self._loop = self._runner.get_loop()
            self._runner.run(self._lifespan.__aenter__())

    def __call__(self, record: ConsumerRecord, attempt: int = 1) -> object:
        """Call the handler, and return its result when it is done; raises its exception."""
        context = _context_of(self._context, attempt)
        result = context.run(self._handler, record)
        if result is None or not is_unfinished(result):
            return result
        Latest.coroutine, self._loop = result, self._runner.get_loop()
        return self._runner.run(finish(result), context=context)

    def run_loop_until_readable(self, pipe: Connection) -> None:
        """Let background work continue between two calls; return at once without an event loop."""
        loop = self._loop
        if loop is None or loop.is_closed():
            return
        if not CAN_FORK:  # On Windows, an event loop cannot watch such a pipe.
            with contextlib.suppress(OSError):  # The next read reports that it is closed.
                loop.run_until_complete(in_thread(lambda: pipe.poll(None)))
            return
        if self._watched is None:
            self._watched = pipe.fileno()
            loop.add_reader(self._watched, self._end_idling, loop)
            make_pipe_blocking(self._watched)  # uvloop changes that.
        self._is_idle = True
        while self._is_idle:
            loop.run_forever()

    def _end_idling(self, loop: asyncio.AbstractEventLoop) -> None:
        if self._is_idle:
            self._is_idle = False
            loop.stop()

    def close(self) -> None:
        """Exit the context manager for the handler's resources, and close any event loop."""
        # A fork that a handler has made shares the selector, and must leave it as it is.
        if self._loop and self._watched is not None and os.getpid() == self._process_id:
            self._loop.remove_reader(self._watched)
        with contextlib.closing(self._runner):
            if self._lifespan is not None:
                self._runner.run(self._lifespan.__aexit__(None, None, None))
