"""Notices that a broker is late, long before the request times out.

A node that has lost its power or its network closes no connection. The cluster replaces it within
seconds, but a client would wait for `request_timeout_ms`, and for a join even for minutes. So while
a response or a new connection is late, `Network` does this every LATE_MS:

    refresh the metadata, from another broker if there is one
    close the connection if the metadata has replaced its broker; the caller sends the request again
    look up the broker's name, and close its connections if it has moved to another address
    replace the connection if only it is silent; see `silent_connections`

None of this applies to the changes of an AdminClient, because they are never sent again.
"""

import asyncio
from collections.abc import Callable
from typing import Final

LATE_MS: Final = 1000


class Watch:
    """Calls a function every LATE_MS, until `end` is called or its `with` block ends."""

    __slots__ = ("_loop", "_on_late", "_timer")

    def __init__(
        self, loop: asyncio.AbstractEventLoop, on_late: Callable[[], None], wait_ms: int = 0
    ) -> None:
        """`wait_ms` delays the first call: a broker may hold the request for so long."""
        self._loop = loop
        self._on_late = on_late
        self._timer = loop.call_later((wait_ms + LATE_MS) / 1000, self._repeat)

    def __enter__(self) -> None:
        """Do nothing: the watch has begun."""

    def __exit__(self, *_: object) -> None:
        self.end()

    def end(self, *_: object) -> None:
        """Stop the calls; this can be the callback of a future."""
        self._timer.cancel()

    def _repeat(self) -> None:
        self._timer = self._loop.call_later(LATE_MS / 1000, self._repeat)
        self._on_late()
