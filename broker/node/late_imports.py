"""Makes sure that the imports of a running node find a file descriptor.

A node imports most of its modules at their first use, in the middle of a request or of background
work. If that failed for lack of a descriptor, the connection would close, or the node would stop.
An import cannot wait without blocking the event loop, which is what closes descriptors. So the
process keeps some spare ones, and gives them up for the time of an import.
"""

import asyncio
import os
import sys
import time
from contextlib import suppress

from ..log.spares import NO_DESCRIPTOR
from ..runtime.tasks import guarded

SPARE_DESCRIPTORS = 4
"""An import needs one at a time, but a thread that flushes may take one too."""
RETRY_S = 0.1
MAX_RETRIES = 300
"""If even the spare descriptors do not help, the cause is outside of this process: the limit of the
system, or a limit that was lowered. The import then blocks for at most this many retries."""


class LateImports:
    """A finder for `sys.meta_path`, which frees descriptors and leaves the search to the others."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._spares: list[int] = []

    def install(self) -> None:
        """Take part in all further imports. Call this only in a node's own process."""
        self._open_spares()
        sys.meta_path.insert(0, self)

    def find_spec(self, *_: object) -> None:
        """Called by Python before it reads a module: return when a descriptor is free."""
        for _retry in range(MAX_RETRIES):
            if _has_free_descriptor():
                return
            if spares := self._spares:
                self._spares = []
                for each in spares:
                    os.close(each)
                self._loop.call_soon_threadsafe(guarded(self._open_spares, "keeping descriptors"))
            else:
                time.sleep(RETRY_S)

    def _open_spares(self) -> None:
        with suppress(OSError):
            while len(self._spares) < SPARE_DESCRIPTORS:
                self._spares.append(os.open(os.devnull, os.O_RDONLY))
            return
        self._loop.call_later(RETRY_S, guarded(self._open_spares, "keeping descriptors"))


def _has_free_descriptor() -> bool:
    try:
        os.close(os.open(os.devnull, os.O_RDONLY))
    except OSError as error:
        return error.errno not in NO_DESCRIPTOR
    return True
