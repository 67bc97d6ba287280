"""The threads in which a worker sends the rows that wait in the outbox."""

import asyncio
import contextlib
import threading
from asyncio.tasks import sleep
from collections.abc import AsyncGenerator, Callable
from functools import partial
from typing import Final

from ...client.lifecycle.threads import new_thread
from ...hosting.real_time import monotonic_s
from .database import APPLICATION_LOOP
from .event_relay import EventRelay
from .relay import Relay

SWEEP_EVERY_S: Final = 1.0
STOP_TIMEOUT_S: Final = 3.0


def sweeping(relay: Relay) -> contextlib.AbstractAsyncContextManager[None]:
    """Return a context in which a thread polls the outbox and sends a queue's waiting jobs."""
    return in_threads(partial(keep_sweeping, relay))


@contextlib.asynccontextmanager
async def in_threads(*functions: Callable[[threading.Event], None]) -> AsyncGenerator[None]:
    """Run each function in a thread during the block; it gets an event that asks it to stop.

    At the end, wait up to STOP_TIMEOUT_S for them, because an interrupted batch would be sent
    again.
    """
    stop, loop = threading.Event(), asyncio.get_running_loop()

    def run(function: Callable[[threading.Event], None]) -> None:
        APPLICATION_LOOP.set(loop)
        function(stop)

    threads = [new_thread(partial(run, each), "minikafka sweeper") for each in functions]
    try:
        for thread in threads:
            thread.start()
        yield
    finally:
        stop.set()
        deadline_s = monotonic_s() + STOP_TIMEOUT_S
        while any(each.is_alive() for each in threads) and monotonic_s() < deadline_s:
            await sleep(0.01)  # Jobs may occupy all threads of `to_thread`.


def keep_sweeping(relay: Relay | EventRelay, stop: threading.Event) -> None:
    """Poll the outbox and send its rows until `stop` is set; log errors and keep trying."""
    with relay.database.with_time_limit():
        while not stop.is_set():
            try:
                has_more = relay.sweep(stop)
                relay.database.release()
                if has_more:
                    continue
            except Exception as error:  # noqa: BLE001 - drivers raise their own; the rows stay
                relay.report("the worker cannot empty the outbox, and keeps trying", error)
                with contextlib.suppress(Exception):
                    relay.database.close()
            # Jobs are sent by the programs that enqueue them, but all events wait for a sweep.
            pause_s = relay.pause_s if isinstance(relay, EventRelay) else SWEEP_EVERY_S
            stop.wait(min(pause_s, SWEEP_EVERY_S))
        relay.close()
