"""Who reads a consumer, and the rule that `enable_auto_commit=True` allows one reader at a time.

With that option, asking for records acknowledges the earlier ones. If a second task or thread
asked, it would acknowledge a record that the first one is still processing. So a call is refused

- while another call waits for records, and
- while a `for` loop of another task or thread has a record.

Separate calls that follow each other may come from anywhere, as those of `asyncio.to_thread` do.
They cannot be told from a program that passes its consumer on.
"""

import asyncio
import threading
import weakref
from asyncio.tasks import sleep
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Generator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Final, NamedTuple

from .ends import Ends

type Reader = asyncio.Task[Any] | threading.Thread

CANCEL_STEPS: Final = 10
"""The turns of the event loop that a cancelled reader gets to leave, before the next is refused."""

_looping: Final[ContextVar[weakref.ref[Reader] | None]] = ContextVar("looping", default=None)
"""The task with an `async for`. The tasks that `wait_for` or `gather` start for it inherit this."""


class Loop:
    """One `for` or `async for` over a consumer."""

    def __init__(self, starter: Reader) -> None:
        self.starter = starter
        self.iterator: Callable[[], object] = lambda: None
        """A weak reference. Python reports no `break`, but it drops the iterator."""


class Call(NamedTuple):
    """A call for records."""

    reader: Reader
    loop: Loop | None = None
    ends: Ends | None = None


class SoleReader:
    """Admits the calls of one reader at a time."""

    def __init__(self) -> None:
        self.waiting: asyncio.Task[Any] | None = None
        """The task that waits for records."""
        self._loop: Loop | None = None

    async def admit(self, call: Call, has_records: bool) -> None:
        """Raise RuntimeError beside another reader; `has_records` if some are open."""
        for _ in range(CANCEL_STEPS):
            rival = self.waiting or (self._other_looper(call) if has_records else None)
            if rival is None:
                is_own = call.loop is not None and call.loop.starter is call.reader
                self._loop = call.loop if is_own else None
                return
            if not (isinstance(rival, asyncio.Task) and rival.cancelling()):
                break
            await sleep(0)
        raise RuntimeError(
            "another task or thread is reading from this consumer, and enable_auto_commit=True "
            "would commit the records that it has not finished: use max_unacknowledged and "
            "acknowledge() instead, or a Worker, or a consumer for each reader"
        )

    def _other_looper(self, call: Call) -> Reader | None:
        loop = self._loop
        if loop is None or loop is call.loop or loop.iterator() is None or has_ended(loop.starter):
            return None
        if call.loop is not None:
            reader = call.loop.starter
        else:
            reader = inherited() if (inherited := _looping.get()) else None
        return None if loop.starter in (reader, call.reader) else loop.starter


class AsyncLoop[T](AsyncIterator[T]):
    """An iterator that goes on after an exception, where a generator would seem to have ended.

    Its generator has to run inside `going_on`.
    """

    # `__anext__` holds the generator's own method. A method of this class would be a call more for
    # each record.
    __slots__ = ("__anext__", "__weakref__", "_generate", "_generator", "_loop")

    def __init__(self, generate: Callable[[Loop], AsyncGenerator[T]]) -> None:
        """Begin a loop of the calling task."""
        self._generate = generate
        self._loop = Loop(current_reader())
        self._loop.iterator = weakref.ref(self)
        # On a free-threaded build, new threads would inherit the mark of a thread.
        if isinstance(self._loop.starter, asyncio.Task):
            _looping.set(weakref.ref(self._loop.starter))
        self.restart()

    def __aiter__(self) -> AsyncIterator[T]:
        return AsyncLoop(self._generate)  # The `async for` may be in another task.

    def restart(self) -> None:
        """Take the next values from a new generator."""
        self._generator = self._generate(self._loop)
        self.__anext__ = self._generator.__anext__

    async def aclose(self) -> None:
        """End the loop, as for `contextlib.aclosing`."""
        await self._generator.aclose()


@contextmanager
def going_on(loop: Loop) -> Generator[None]:
    """Replace the generator of an `AsyncLoop` if an exception ends it."""
    try:
        yield
    except GeneratorExit:
        raise
    except BaseException:
        # No variable keeps the iterator, because the traceback would then hide a `break`.
        getattr(loop.iterator(), "restart", lambda: None)()
        raise


def current_reader() -> Reader:
    """Return the calling task, or the calling thread if that has no event loop."""
    try:
        return asyncio.current_task() or threading.current_thread()
    except RuntimeError:
        return threading.current_thread()


def has_ended(reader: Reader) -> bool:
    """Return whether a task or thread has ended."""
    # Not `isinstance(reader, Thread)`: gevent may have replaced that class since the thread began.
    return (
        reader.done() if isinstance(reader, asyncio.Task) else reader not in threading.enumerate()
    )


def runs_beside(reader: Reader | None) -> bool:
    """Return whether the caller is another task or thread than this one, which still runs."""
    callers = current_reader(), threading.current_thread()
    return reader is not None and reader not in callers and not has_ended(reader)
