"""Measures two causes of late calls: the garbage collector of this process, and a slow disk.

A broker does not tell its clients how long a flush took. So a thread flushes a small file on the
same disk at short intervals: a disk that stalls delays this flush too.
"""

import asyncio
import gc
import os
import threading
import time
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

FLUSH_INTERVAL_S: Final = 0.1


class Pauses:
    """The longest garbage collection and the longest flush while `watching`."""

    def __init__(self) -> None:
        self.collection_s = self.flush_s = 0.0
        self._collection_began_s = 0.0

    @asynccontextmanager
    async def watching(self, directory: Path) -> AsyncGenerator[None]:
        """Measure during the block, with a file in `directory`; raises OSError."""
        is_over = threading.Event()
        flushing = asyncio.create_task(asyncio.to_thread(self._flush, directory, is_over))
        gc.callbacks.append(self._time_collection)
        try:
            yield
        finally:
            gc.callbacks.remove(self._time_collection)
            is_over.set()
            await flushing

    def _time_collection(self, phase: str, details: object) -> None:
        if phase == "start":
            self._collection_began_s = time.monotonic()
        elif self._collection_began_s:  # Another thread may have been collecting already.
            self.collection_s = max(self.collection_s, time.monotonic() - self._collection_began_s)

    def _flush(self, directory: Path, is_over: threading.Event) -> None:
        with (directory / "flushed").open("ab", buffering=0) as file:
            while True:
                file.write(b".")
                began_s = time.monotonic()
                os.fsync(file.fileno())
                self.flush_s = max(self.flush_s, time.monotonic() - began_s)
                if is_over.wait(FLUSH_INTERVAL_S):
                    return
