"""Opens what the tasks of a queue need before the first job, and closes it after the last."""

import asyncio
import contextlib
from collections.abc import AsyncGenerator, Callable
from concurrent.futures import Future
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from typing import Final

from ..client.options.signatures import signature_of
from ..client.work.handler import is_async, is_generator

Lifespan = Callable[[], AbstractAsyncContextManager[object] | AbstractContextManager[object]]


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
    shared.user_count += 1
    try:
        await shared.opened()
        yield
    finally:
        shared.user_count -= 1
        if not shared.user_count:
            await _open.pop(key).close()


class _SharedLifespan:
    """Keeps a context manager open for several queues, in an asyncio task of its own.

    Task groups require that one task both enters and exits it.
    """

    def __init__(self, lifespan: Lifespan, loop: asyncio.AbstractEventLoop) -> None:
        self.user_count = 0
        self._opened, self._closing = Future[None](), Future[None]()
        self._running = asyncio.run_coroutine_threadsafe(self._run(lifespan), loop)

    async def opened(self) -> None:
        await asyncio.shield(asyncio.wrap_future(self._opened))

    async def close(self) -> None:
        if not self._opened.done():  # The start of the worker was cancelled.
            self._running.cancel()
            return
        self._closing.set_result(None)
        await asyncio.wrap_future(self._running)

    async def _run(self, lifespan: Lifespan) -> None:
        async with contextlib.AsyncExitStack() as stack:
            try:
                if isinstance(manager := lifespan(), AbstractAsyncContextManager):
                    await stack.enter_async_context(manager)
                else:
                    stack.enter_context(manager)
            except (Exception, SystemExit) as error:  # noqa: BLE001 - `opened` raises it
                self._opened.set_exception(error)
                return
            self._opened.set_result(None)
            await asyncio.shield(asyncio.wrap_future(self._closing))


_open: Final[dict[tuple[Lifespan, asyncio.AbstractEventLoop], _SharedLifespan]] = {}
