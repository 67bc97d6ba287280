"""Lets a node apply all metadata that is committed by now, before a decision that it cannot undo.

A node with a slow disk keeps leading its partitions while its metadata is many seconds old. So it
may not know a config whose change was acknowledged before a record or a request was sent.
"""

import asyncio
from contextlib import suppress

from ...protocol.control import AutoCreateTopics, Done
from ..raft.link import ControllerUnavailable
from .controller import Controller

REQUEST_TIMEOUT_MS = 30_000
PAUSE_S = 0.5
"""The pause after a failed request, which callers may therefore repeat at once."""


class CatchingUp:
    """Sends one request at a time; the callers that arrive meanwhile share the next one."""

    def __init__(self, controller: Controller) -> None:
        self._controller = controller
        self._lock = asyncio.Lock()
        self._calls = 0
        self._answered_calls = 0
        """The number of calls before the last request was sent."""
        self._offset: int | None = None

    async def catch_up(self) -> bool:
        """Wait for all changes that were committed before this call, however slow this node is.

        Returns False if no active controller says which these are.
        """
        number = self._calls = self._calls + 1
        async with self._lock:
            if number > self._answered_calls:
                calls = self._calls
                self._offset = await self._ask_for_offset()
                self._answered_calls = calls
            offset = self._offset
        if offset is not None:
            await self._controller.wait_until_applied(offset)
        return offset is not None

    async def _ask_for_offset(self) -> int | None:
        with suppress(ControllerUnavailable):
            answer = await self._controller.send_request(AutoCreateTopics(()), REQUEST_TIMEOUT_MS)
            if isinstance(answer, Done):
                return answer.offset
        await asyncio.sleep(PAUSE_S)
        return None
