"""The one event loop of a process for the async code of Django's tasks.

By itself, `async_to_sync` makes a loop for each call, so that jobs could share no lock or client.
Under ASGI, it finds the server's loop in a variable of the thread. A job sets the same variable.
Its coroutine then runs in the shared loop, and its queries still run in the job's own thread.
"""

import asyncio
import contextlib
import os
import threading
from collections.abc import Generator
from typing import Final

from asgiref.sync import SyncToAsync

_loops: Final[dict[int, asyncio.AbstractEventLoop]] = {}
"""By process, because a fork copies no thread."""
_LOCK: Final = threading.Lock()


def shared_loop() -> asyncio.AbstractEventLoop:
    """Return the loop of this process, which runs in a thread of its own."""
    with _LOCK:
        if os.getpid() not in _loops:
            loop = asyncio.new_event_loop()
            threading.Thread(target=_run, args=[loop], name="minikafka tasks", daemon=True).start()
            _loops[os.getpid()] = loop
        return _loops[os.getpid()]


@contextlib.contextmanager
def using_shared_loop() -> Generator[None]:
    """Let `async_to_sync` use that loop, unless this thread works for another one, as in `arun`."""
    local = SyncToAsync.threadlocal
    outer = getattr(local, "main_event_loop", None)
    if outer is None or not outer.is_running():
        local.main_event_loop, local.main_event_loop_pid = shared_loop(), os.getpid()
    try:
        yield
    finally:
        local.main_event_loop = outer


def _run(loop: asyncio.AbstractEventLoop) -> None:
    while True:
        with contextlib.suppress(KeyboardInterrupt, SystemExit):  # from a task that a job started
            loop.run_forever()
