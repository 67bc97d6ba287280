"""A time limit that consists of steps, so that it can be extended while it runs."""

import asyncio
from collections.abc import Awaitable, Iterator


async def wait_in_steps[T](work: Awaitable[T], steps_s: Iterator[float]) -> T:
    """Return the result of `work`; raises TimeoutError when the last step has passed.

    Each step is a time in seconds. The next one is taken from `steps_s` when it has passed, so a
    generator can decide then whether to wait longer.
    """
    # This is not an `asynccontextmanager`: clients also connect while their event loop ends, and
    # asyncio warns of every asynchronous generator that starts then.
    loop = asyncio.get_running_loop()
    timer: asyncio.TimerHandle | None = None

    def take_step() -> None:
        nonlocal timer
        if (step_s := next(steps_s, None)) is None:
            limit.reschedule(loop.time())
        else:
            timer = loop.call_later(step_s, take_step)

    async with asyncio.timeout(None) as limit:
        take_step()
        try:
            return await work
        finally:
            if timer is not None:
                timer.cancel()
