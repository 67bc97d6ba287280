"""How tests wait: for a condition, never for a fixed time.

    await until(lambda: log.end_offset == 3)    a condition in this event loop
    block_until(lambda: not node.is_running)    without an event loop

There is one deadline, for these functions and for each timeout that must not expire. It only ends a
test that has already failed, so it is long enough for the slowest machine.
"""

import asyncio
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress

from minikafka.protocol.errors import (
    BrokerIdNotRegistered,
    InvalidPartitions,
    RequestTimedOut,
    TopicAlreadyExists,
)
from minikafka.sync import AdminClient

DEADLINE_S = float(os.environ.get("TESTS_DEADLINE_S", "120"))
DEADLINE_MS = round(1000 * DEADLINE_S)
LOOK_EVERY_S = 0.02
IDLE_S = 0.0003
MAX_ATTEMPTS = 5

SEARCH_TIMEOUT_S = 600


async def until(condition: Callable[[], object]) -> None:
    """Run the event loop until a condition holds; check it in each turn of the loop."""
    loop = asyncio.get_running_loop()
    async with asyncio.timeout(DEADLINE_S):
        while not condition():
            if not getattr(loop, "_ready", True):  # The loop is idle: leave the core to others.
                time.sleep(IDLE_S)
            await asyncio.sleep(0)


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
    if sys.platform == "win32":  # It has no SIGALRM.
        timer = threading.Timer(DEADLINE_S, signal.raise_signal, [signal.SIGINT])
        timer.start()
        try:
            yield
        finally:
            timer.cancel()
        return
    before = signal.signal(signal.SIGALRM, signal.default_int_handler)
    signal.setitimer(signal.ITIMER_REAL, DEADLINE_S)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)
