"""The life of an asyncio client: from `start` to `close`, or to the end of its event loop.

    not started ──start──> running ──close, or the end of the loop──> closed ──start──> running

A client runs in one event loop at a time. `asyncio.run` closes the clients that are still open
before it returns, so that their records are delivered; each has END_S seconds. If a program stops
its loop in another way, the records that it leaves behind are logged.
"""

import asyncio
import atexit
import logging
import os
from collections.abc import AsyncGenerator, Awaitable, Callable
from typing import Final

from ..errors import CLOSED, LOOP_ENDED, NOT_STARTED, ClientNotRunning
from .shared_start import SharedStart
from .tasks import require_loop

log = logging.getLogger(__name__)

END_S: Final = 5.0
"""The time to close a client that the program has left open."""


class Lifetime:
    """Starts one client, and closes it if the program does not."""

    def __init__(
        self,
        name: str,
        start: Callable[[], Awaitable[None]],
        end: Callable[[], Awaitable[None]],
        undelivered_count: Callable[[], int] = lambda: 0,
    ) -> None:
        """`name` is for messages. `start` and `end` return at once if there is nothing to do."""
        self._name = name
        self._start = start
        self._end = end
        self._undelivered_count = undelivered_count
        self._starting = SharedStart(self._start_in_loop)
        self._loop: asyncio.AbstractEventLoop | None = None
        self._user_count = 0
        """The calls of `start` that have returned, or still wait."""
        self._reason = NOT_STARTED

    async def start(self) -> None:
        """Start the client unless it runs; raises ClientNotRunning if that is in another loop."""
        self.check_loop()
        self._loop = asyncio.get_running_loop()
        self._user_count += 1
        reason = self._reason
        try:
            await self._starting()
        except BaseException:
            self._user_count -= 1
            # A cancellation may come after the start has succeeded: then no `close` would follow.
            if self._user_count <= 0:
                await self.end()
                self._reason = reason
            raise

    def check_loop(self) -> None:
        """Raise ClientNotRunning if the client runs in another loop than the caller."""
        if self._loop is not None:
            require_loop(self._loop)

    def closed(self) -> None:
        """Note that the client no longer runs."""
        if self._loop in _open:
            _open[self._loop].lifetimes.pop(self, None)
        self._loop, self._user_count, self._reason = None, 0, CLOSED

    def not_running(self) -> ClientNotRunning:
        """Return the error for a call before the start, or after the end."""
        return ClientNotRunning(f"this {self._name} {self._reason}")

    async def end(self, used_s: float = 0.0) -> None:
        """Close the client for the program; log an error, since there is no caller to get it."""
        try:
            async with asyncio.timeout(END_S - used_s):
                await self._end()
        except Exception as error:  # noqa: BLE001 - a rebalance listener may raise anything
            log.warning("the program left a %s open, and closing it failed: %r", self._name, error)
        finally:
            self.closed()
            self._reason = LOOP_ENDED

    def abandon(self) -> None:
        """Log the records that are lost, because the loop will not run again."""
        if count := self._undelivered_count():
            log.error("%d records were not delivered: close the producer in its event loop", count)

    async def _start_in_loop(self) -> None:
        await self._start()
        self._loop = loop = asyncio.get_running_loop()
        if loop not in _open:
            _abandon([each for each in list(_open) if each.is_closed()])
            _open[loop] = _OpenClients()
            await anext(_open[loop].guard)
        _open[loop].lifetimes[self] = None


class _OpenClients:
    """The running clients of one event loop."""

    def __init__(self) -> None:
        self.lifetimes: dict[Lifetime, None] = {}
        self.process_id = os.getpid()
        self.ending = asyncio.Lock()
        """SIGTERM may come during the exit, and must wait for the clients that are closing."""
        self.guard = self._guard()

    async def _guard(self) -> AsyncGenerator[None]:
        """Wait for the end of the loop, which asyncio tells only by closing its generators."""
        try:
            yield
        finally:
            await end_open_clients()


_open: Final[dict[asyncio.AbstractEventLoop, _OpenClients]] = {}


async def end_open_clients(used_s: float = 0.0) -> None:
    """Close all clients of the running loop, within END_S less the time that is used up."""
    if (clients := _open.get(asyncio.get_running_loop())) is not None:
        async with clients.ending:
            await asyncio.gather(*(each.end(used_s) for each in clients.lifetimes))


def _abandon(loops: list[asyncio.AbstractEventLoop]) -> None:
    for loop in loops:
        clients = _open.pop(loop, None)
        if clients is not None and clients.process_id == os.getpid():
            for each in list(clients.lifetimes):
                each.abandon()


atexit.register(lambda: _abandon(list(_open)))
