"""Lets a node apply all metadata that is committed by now, before a decision that it cannot undo.

A node with a slow disk keeps leading its partitions while its metadata is many seconds old. So it
may not know a config whose change was acknowledged before the present request was sent.
"""

import asyncio
from contextlib import suppress

from ...protocol.control import AutoCreateTopics, Done
from ..raft.link import ControllerUnavailable
from .controller import Controller

LIMIT_MS = 30_000
"""Maximum time for one attempt."""
PAUSE_S = 0.5
"""The pause after a failed attempt, which callers may therefore repeat at once."""


class CatchingUp:
    """Makes one attempt at a time; the callers that arrive meanwhile share the next one."""

    def __init__(self, controller: Controller) -> None:
        self._controller = controller
        self._lock = asyncio.Lock()
        self._calls = 0
        self._answered_calls = 0
        """The number of calls before the last attempt began."""
        self._has_succeeded = False

    async def catch_up(self) -> bool:
        """Wait for all changes that were committed before this call; return False on a failure."""
        number = self._calls = self._calls + 1
        async with self._lock:
            if number > self._answered_calls:
                calls = self._calls
                self._has_succeeded = await self._attempt()
                self._answered_calls = calls
            return self._has_succeeded

    async def _attempt(self) -> bool:
        with suppress(TimeoutError, ControllerUnavailable):
            async with asyncio.timeout(LIMIT_MS / 1000):
                answer = await self._controller.send_request(AutoCreateTopics(()), LIMIT_MS)
                if isinstance(answer, Done):
                    await self._controller.wait_until_applied(answer.offset)
                    return True
        await asyncio.sleep(PAUSE_S)
        return False
