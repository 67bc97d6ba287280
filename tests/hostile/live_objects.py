"""Measures the live objects of a node's process, which loads this file as its `sitecustomize`.

Resident memory does not show a leak reliably. After 10,000 connections, Python keeps up to 35 MiB
of free blocks, because it returns an arena only when no object is left in it.
"""

import gc
import os
import shutil
import signal
import sys
import time
from pathlib import Path

RESULT = "live-bytes"
DEADLINE_S = 60


class LiveObjects:
    """Asks a process that was started with `environment` for the size of its live objects."""

    def __init__(self, directory: Path) -> None:
        shutil.copy(__file__, directory / "sitecustomize.py")
        self.environment = {"PYTHONPATH": str(directory)}
        self._result = directory / RESULT

    def size_bytes(self, pid: int) -> int:
        """Return `size_of_live_objects` in that process."""
        self._result.write_text("", "utf-8")
        os.kill(pid, signal.SIGUSR2)
        deadline_s = time.monotonic() + DEADLINE_S
        while not (text := self._result.read_text("utf-8")):
            assert time.monotonic() < deadline_s, "the process does not report its objects"
            time.sleep(0.05)
        return int(text)


def size_of_live_objects() -> int:
    """Return the bytes of all objects that the collector tracks, or that these refer to."""
    gc.collect()
    seen, size_bytes = set[int](), 0
    waiting = [sys.modules, *gc.get_objects()]  # Frozen objects are not listed.
    seen.add(id(seen))
    while waiting:
        if id(each := waiting.pop()) not in seen:
            seen.add(id(each))
            size_bytes += sys.getsizeof(each, 0)
            waiting += gc.get_referents(each)
    return size_bytes


def _report(*_: object) -> None:
    Path(__file__).with_name(RESULT).write_text(str(size_of_live_objects()), "utf-8")


if __name__ == "sitecustomize":
    signal.signal(signal.SIGUSR2, _report)
