"""Ends a copy that makes no progress, for the option --timeout."""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager
from typing import Final

from .run import CopyFailed

CHECK_EVERY_S: Final = 0.25


@asynccontextmanager
async def failing_if_stalled(
    timeout_s: int | None, progress: Callable[[], object]
) -> AsyncGenerator[None]:
    """Cancel the block and raise CopyFailed if `progress()` stays the same for `timeout_s`."""
    if timeout_s is None:
        yield
        return
    loop, limit = asyncio.get_running_loop(), asyncio.timeout(None)

    async def watch() -> None:
        last, changed_s = progress(), loop.time()
        while loop.time() - changed_s < timeout_s:
            await asyncio.sleep(CHECK_EVERY_S)
            if (present := progress()) != last:
                last, changed_s = present, loop.time()
        limit.reschedule(loop.time())

    watcher = asyncio.create_task(watch())
    try:
        async with limit:
            yield
    except TimeoutError as error:
        if not limit.expired():
            raise
        raise CopyFailed(
            f"the copy has made no progress for {timeout_s} s: check that both clusters are "
            "running, and run the command again to resume it"
        ) from error
    finally:
        watcher.cancel()
