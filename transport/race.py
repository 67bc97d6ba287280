"""Tries several servers or addresses in turn, without waiting for a silent one (RFC 8305)."""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from functools import partial
from typing import Any


async def first_success[Choice, Result](
    attempt: Callable[[Choice], Coroutine[Any, Any, Result]],
    choices: Sequence[Choice],
    step_s: float,
    is_final: Callable[[BaseException], bool],
    discard: Callable[[Result], object] = lambda _: None,
) -> Result:
    """Return the result of the first attempt that succeeds, and cancel the others.

    The next choice is tried when an attempt fails, or after `step_s`. A slow attempt continues
    meanwhile. Raises the first error that `is_final`, or else the last one. `discard` gets the
    results that come too late.
    """
    if len(choices) == 1:
        return await attempt(choices[0])
    untried, running = list(choices), list[asyncio.Task[Result]]()
    try:
        while True:
            if untried:
                running.append(asyncio.create_task(attempt(untried.pop(0))))
            timeout_s = step_s if untried else None
            await asyncio.wait(running, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
            for task in [each for each in running if each.done()]:
                running.remove(task)
                error = task.exception()
                if error is None or is_final(error) or not (untried or running):
                    return task.result()
    finally:
        for task in running:
            task.cancel()
            task.add_done_callback(partial(_discard_result, discard))


def _discard_result[Result](
    discard: Callable[[Result], object], task: asyncio.Task[Result]
) -> None:
    if not task.cancelled() and task.exception() is None:
        discard(task.result())
