"""Lets a coroutine wait for an operation that reports its result to a callback."""

import asyncio
from collections.abc import Callable


def outcome[T](start: Callable[[Callable[[T], None]], None]) -> asyncio.Future[T]:
    """Call `start` with a callback, and return the future of the callback's argument.

    Cancelling the future does not end the operation.
    """
    future: asyncio.Future[T] = asyncio.get_running_loop().create_future()

    def done(result: T) -> None:
        if not future.done():
            future.set_result(result)

    start(done)
    return future
