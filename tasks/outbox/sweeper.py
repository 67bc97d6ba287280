"""The thread in which a worker sends the rows that their senders have left in the outbox."""

import asyncio
import contextlib
import threading
from collections.abc import AsyncGenerator
from typing import Final

from ...client.work.real_time import monotonic_s
from .relay import Relay

SWEEP_EVERY_S: Final = 1.0
PURGE_EVERY_S: Final = 60.0
STOP_TIMEOUT_S: Final = 3.0


@contextlib.asynccontextmanager
async def sweeping(relay: Relay) -> AsyncGenerator[None]:
    """Sweep during the block. Then let the last batch finish, which would be sent again."""
    stop = threading.Event()
    thread = threading.Thread(
        target=keep_sweeping, args=[relay, stop], name="minikafka sweeper", daemon=True
    )
    thread.start()
    try:
        yield
    finally:
        stop.set()
        deadline_s = monotonic_s() + STOP_TIMEOUT_S
        while thread.is_alive() and monotonic_s() < deadline_s:
            await asyncio.sleep(0.01)  # Jobs may occupy all threads of `to_thread`.


def keep_sweeping(relay: Relay, stop: threading.Event) -> None:
    """Sweep in this thread until `stop` is set, through any outage."""
    purge_at_s = 0.0
    while not stop.is_set():
        try:
            if relay.sweep(stop):
                continue
            if monotonic_s() >= purge_at_s:
                purge_at_s = monotonic_s() + PURGE_EVERY_S
                relay.purge()
            relay.store.release()
        except Exception as error:  # noqa: BLE001 - drivers raise their own; the rows stay
            relay.report("the worker cannot empty the outbox, and keeps trying", error)
            with contextlib.suppress(Exception):
                relay.store.close()
        stop.wait(SWEEP_EVERY_S)
    relay.store.close()
