"""Opens what the tasks of a queue need before the first job, and closes it after the last.

A lifespan ends too early if a task in its TaskGroup fails. A worker then enters it again:

    entering ──> open ──interrupted──> closing ──> backoff ──> entering ──> open
        └─fails─> the worker exits                    ^──fails────┘

`interrupted_jobs.py` says what that means for jobs. The test kit does not enter it again, but
raises the error at the end of its run.
"""

import asyncio
import contextlib
import logging
import threading
from asyncio.tasks import sleep
from collections.abc import AsyncGenerator, Callable
from concurrent.futures import Future
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from typing import Final

from ..client.options.signatures import signature_of
from ..hosting.callables import is_async, is_generator
from ..hosting.failure_report import describe, drop_outer_frames
from ..hosting.real_time import monotonic_s
from ..worker import WATCH, LifespanState, LifespanWatch, next_wait_s

log = logging.getLogger("minikafka.worker")

STABLE_S: Final = 10.0
"""A lifespan that ends sooner than this has not recovered, so its backoff keeps growing."""
SLOW_EXIT_S: Final = 1.0

type Lifespan = Callable[[], AbstractAsyncContextManager[object] | AbstractContextManager[object]]


def require_lifespan(lifespan: object) -> None:
    """Raise TypeError unless `lifespan` is a plain function that needs no arguments."""
    with contextlib.suppress(TypeError, ValueError):
        if callable(lifespan) and not (is_generator(lifespan) or is_async(lifespan)):
            signature_of(lifespan).bind()
            return
    raise TypeError(
        "lifespan must be a function without parameters that returns a context manager, as with "
        f"@contextlib.asynccontextmanager, not {lifespan!r}"
    )


@contextlib.asynccontextmanager
async def in_lifespan(
    lifespan: Lifespan | None, loop: asyncio.AbstractEventLoop | None = None
) -> AsyncGenerator[None]:
    """Keep a queue's lifespan, the context manager for its resources, open during the block.

    It runs in `loop`, or by default in the running one. Queues with the same lifespan share it: the
    first one opens it, and the last one closes it.
    """
    if lifespan is None:
        yield
        return
    key = lifespan, loop or asyncio.get_running_loop()
    shared = _open[key] = _open.get(key) or _SharedLifespan(*key)
    shared.add(watch := WATCH.get() or LifespanWatch())
    try:
        await shared.opened()
        yield
    finally:
        if not shared.remove(watch):
            await _open.pop(key).close()


async def let_lifespans_react() -> None:
    """Delay the error of a job until a lifespan that fails for the same reason has reported that.

    A job that waits for a task of a TaskGroup learns of its failure first. The group needs one
    iteration of the event loop to cancel the lifespan, and the lifespan another to wake up.
    """
    if _open:
        with contextlib.suppress(asyncio.CancelledError):  # The job ends anyway, with its error.
            await sleep(0)
            await sleep(0)


class _SharedLifespan:
    """Keeps a context manager open for several queues, whose workers may be in another thread."""

    def __init__(self, lifespan: Lifespan, loop: asyncio.AbstractEventLoop) -> None:
        self._lifespan = lifespan
        self._is_for_worker = WATCH.get() is not None
        self._watches: list[LifespanWatch] = []
        self._state = LifespanState()
        self._lock = threading.Lock()
        self._wait_s = 0.0
        self._is_entering = False
        self._opened, self._closing = Future[None](), Future[None]()
        self._running = asyncio.run_coroutine_threadsafe(self._run(), loop)

    def add(self, watch: LifespanWatch) -> None:
        with self._lock:
            self._watches.append(watch)
            watch.update(self._state)

    def remove(self, watch: LifespanWatch) -> int:
        """Remove the watch of a queue, and return how many are left."""
        with self._lock:
            self._watches.remove(watch)
            return len(self._watches)

    async def opened(self) -> None:
        await asyncio.shield(asyncio.wrap_future(self._opened))

    async def close(self) -> None:
        if not self._opened.done():  # The start of the worker was cancelled.
            self._running.cancel()
            return
        self._closing.set_result(None)
        await asyncio.wrap_future(self._running)

    async def _run(self) -> None:
        closing = asyncio.wrap_future(self._closing)
        while not closing.done():
            error = await self._run_once(closing)
            if not self._opened.done():
                self._opened.set_exception(error or RuntimeError("the lifespan was cancelled"))
                return
            if not (self._is_for_worker and self._state.problem):
                if error is not None:
                    raise error
                return
            if not closing.done():
                self._back_off(error)
                await asyncio.wait([closing], timeout=self._wait_s)
            elif error is not None:
                log.error("a lifespan has failed: %s", describe(error), exc_info=error)

    async def _run_once(self, closing: asyncio.Future[None]) -> BaseException | None:
        """Enter and leave the lifespan, and return its error.

        This needs a new task each time, because a task group cancels the task that has entered it.
        """
        self._is_entering = True
        task = asyncio.create_task(self._live(closing))
        try:
            await asyncio.wait([task, closing], return_when=asyncio.FIRST_COMPLETED)
            if self._is_entering:
                task.cancel()
            await asyncio.wait([task])
        finally:
            if not task.cancelling():
                task.cancel()
        return None if task.cancelled() else task.result()

    async def _live(self, closing: asyncio.Future[None]) -> BaseException | None:
        try:
            with contextlib.ExitStack() as after_exit:
                async with contextlib.AsyncExitStack() as stack:
                    if isinstance(manager := self._lifespan(), AbstractAsyncContextManager):
                        await stack.enter_async_context(manager)
                    else:
                        stack.enter_context(manager)
                    await self._stay_open(closing, after_exit)
        except (Exception, SystemExit, BaseExceptionGroup) as error:  # noqa: BLE001 - see `_run`
            return error
        return None

    async def _stay_open(
        self, closing: asyncio.Future[None], after_exit: contextlib.ExitStack
    ) -> None:
        self._is_entering, opened_s = False, monotonic_s()
        if self._opened.done():
            log.info("the lifespan is open again, and its jobs continue")
            self._publish(self._state._replace(problem=""))
        else:
            self._opened.set_result(None)
        try:
            await asyncio.shield(closing)
        except asyncio.CancelledError:
            # Jobs must stop now, before the clients close. The cause is raised only after that.
            now_s = monotonic_s()
            if now_s - opened_s >= STABLE_S:
                self._wait_s = 0.0
            since_s = self._state.failing_since_s if self._wait_s else now_s
            problem = "a lifespan was interrupted, and jobs wait until it has closed its resources"
            self._publish(LifespanState(problem, since_s, now_s))
            warning = asyncio.get_running_loop().call_later(SLOW_EXIT_S, log.warning, problem)
            after_exit.callback(warning.cancel)
            raise

    def _back_off(self, error: BaseException | None) -> None:
        self._wait_s = next_wait_s(self._wait_s)
        cause = "it ended early, without an exception"
        if error is not None:
            drop_outer_frames(error)
            cause = describe(error)
        self._publish(self._state._replace(problem=f"a lifespan has failed: {cause}"))
        text = "a lifespan has failed, so its jobs wait; entering it again in %.1f s: %s"
        log.error(text, self._wait_s, cause, exc_info=error)

    def _publish(self, state: LifespanState) -> None:
        with self._lock:
            self._state = state
            for watch in self._watches:
                watch.update(state)


_open: Final[dict[tuple[Lifespan, asyncio.AbstractEventLoop], _SharedLifespan]] = {}
