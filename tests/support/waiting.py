"""How tests wait: for a condition, never for a fixed time.

    await until(lambda: log.end_offset == 3)    a condition in this event loop
    block_until(lambda: not node.is_running)    without an event loop

There is one deadline, for these functions and for each timeout that must not expire. It only ends a
test that has already failed, so it is long enough for the slowest machine.
"""

import asyncio
import functools
import os
import signal
import time
from collections.abc import Awaitable, Callable, Generator
from contextlib import contextmanager, suppress
from typing import TypeVar

from minikafka.protocol.errors import (
    BrokerIdNotRegistered,
    InvalidPartitions,
    RequestTimedOut,
    TopicAlreadyExists,
)
from minikafka.sync import AdminClient

DEADLINE_S = float(os.environ.get("TESTS_DEADLINE_S", "120"))
DEADLINE_MS = round(1000 * DEADLINE_S)
TEST_DEADLINE_S = 3 * DEADLINE_S
LOOK_EVERY_S = 0.02
IDLE_S = 0.0003
MAX_ATTEMPTS = 5

T = TypeVar("T")
SEARCH_TIMEOUT_S = 600


async def until(condition: Callable[[], object]) -> None:
    """Run the event loop until a condition holds; check it in each turn of the loop."""
    loop = asyncio.get_running_loop()
    async with asyncio.timeout(DEADLINE_S):
        while not condition():
            if not getattr(loop, "_ready", True):  # The loop is idle: leave the core to others.
                time.sleep(IDLE_S)
            await asyncio.sleep(0)


def with_deadline(test: Callable[..., Awaitable[T]]) -> Callable[..., Awaitable[T]]:
    """Limit a whole async test, so that its own loops need no deadline.

    The traceback of the TimeoutError shows where the test was waiting.
    """

    @functools.wraps(test)
    async def limited(*arguments: object, **fixtures: object) -> T:
        loop, end_s = asyncio.get_running_loop(), time.monotonic() + TEST_DEADLINE_S

        def check() -> None:
            """Ask the real clock: some tests let hours pass in their loop."""
            nonlocal timer
            if (left_s := end_s - time.monotonic()) > 0:
                timer = loop.call_later(left_s, check)
            else:
                timeout.reschedule(loop.time())

        async with asyncio.timeout(None) as timeout:
            timer = loop.call_later(TEST_DEADLINE_S, check)
            try:
                return await test(*arguments, **fixtures)
            finally:
                timer.cancel()

    return limited


def block_until(condition: Callable[[], object], explain: Callable[[], object] = str) -> None:
    """Block until a condition holds; after the deadline, fail with the result of `explain`."""
    end_s = time.monotonic() + DEADLINE_S
    while not condition():
        assert time.monotonic() < end_s, f"still false after {DEADLINE_S:.0f} s {explain()}"
        time.sleep(LOOK_EVERY_S)


def until_complete(admin: AdminClient, transactional_id: str) -> None:
    """Wait for the markers of a transaction, which may follow the response to the producer."""

    def is_complete() -> bool:
        found = admin.describe_transactions([transactional_id])[transactional_id]
        return found.state in ("CompleteCommit", "CompleteAbort")

    block_until(is_complete)


def carry_out(change: Callable[[], object], attempts: int = MAX_ATTEMPTS) -> None:
    """Change a cluster, and try again if another controller takes over.

    A later attempt may find that an earlier one was successful.
    """
    try:
        change()
    except RequestTimedOut:
        if attempts == 1:
            raise
        with suppress(TopicAlreadyExists, InvalidPartitions, BrokerIdNotRegistered):
            carry_out(change, attempts - 1)


@contextmanager
def time_limit() -> Generator[None]:
    """Interrupt a command in this process, like Ctrl-C, if it does not end in time."""
    before = signal.signal(signal.SIGALRM, signal.default_int_handler)
    signal.setitimer(signal.ITIMER_REAL, DEADLINE_S)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)
