"""The waits of a stopping worker: each has a deadline, and `cut_short` shortens all of them."""

import asyncio
import contextlib
import math
from collections.abc import AsyncGenerator
from typing import Final

SHORT_WAIT_S: Final = 1.0
"""The longest wait after `cut_short`: enough for a request to a broker that works."""


class Waits:
    """Limits the time of `async with` blocks."""

    def __init__(self) -> None:
        """Create a set of timed waits, which `cut_short` can shorten when the worker stops."""
        self._longest_s = math.inf
        self._limits: set[asyncio.Timeout] = set()

    @contextlib.asynccontextmanager
    async def until(self, deadline_s: float = math.inf) -> AsyncGenerator[None]:
        """Cancel the `async with` block at `deadline_s`, in loop time, without raising an error."""
        limit = asyncio.timeout(None)
        try:
            async with limit:
                self._limits.add(limit)
                self._shorten(limit, deadline_s)
                yield
        except TimeoutError:
            if not limit.expired():
                raise
        finally:
            self._limits.discard(limit)

    def cut_short(self) -> None:
        """Limit each running or future `until` block to SHORT_WAIT_S more, for a quick stop."""
        self._longest_s = SHORT_WAIT_S
        for limit in self._limits:
            if not limit.expired():
                self._shorten(limit, limit.when() or math.inf)

    def shortened(self, wait_s: float) -> float:
        """Return `wait_s`, or at most SHORT_WAIT_S once `cut_short` was called."""
        return min(wait_s, self._longest_s)

    def _shorten(self, limit: asyncio.Timeout, deadline_s: float) -> None:
        deadline_s = min(deadline_s, asyncio.get_running_loop().time() + self._longest_s)
        if deadline_s < math.inf:
            limit.reschedule(deadline_s)
