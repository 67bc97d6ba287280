"""The machine: its description, its preparation, and how busy other programs keep it."""

import ctypes
import mmap
import os
import platform
import time
from collections import defaultdict
from contextlib import suppress
from pathlib import Path
from typing import Final

from minikafka.hosting.system.sockets import raise_descriptor_limit

BUSY_CORES: Final = 0.15
"""If other programs use more CPU time than this share of one core, the machine is busy."""
TOUCHED_BYTES: Final = 8 << 30
"""More than the files and brokers of one suite need."""
_KERNEL_THREADS: Final = 2  # The process id of their parent.
_SET_CHILD_SUBREAPER: Final = 36  # prctl(2)


def describe() -> str:
    """Return the hardware, the kernel and the version of Python."""
    names = [
        line.partition(":")[2].strip()
        for line in Path("/proc/cpuinfo").read_text().splitlines()
        if line.startswith("model name")
    ]
    memory_gib = os.sysconf("SC_PHYS_PAGES") * mmap.PAGESIZE / (1 << 30)
    return (
        f"{os.cpu_count()} cores of {names[0] if names else platform.machine()}, "
        f"{memory_gib:.0f} GiB, Linux {platform.release().partition('-')[0]}, "
        f"Python {platform.python_version()}"
    )


def prepare() -> None:
    """Allow many open files, and adopt orphans, so that their CPU time counts as ours."""
    raise_descriptor_limit()
    ctypes.CDLL(None).prctl(_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def touch_memory() -> None:
    """Allocate and free a large part of the free memory.

    In a virtual machine, the host allocates a page when it is first used. This makes the first
    write to the page cache seven times slower than later ones, which would be unfair to the broker
    that is measured first.
    """
    free_bytes = os.sysconf("SC_AVPHYS_PAGES") * mmap.PAGESIZE
    flags = mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | mmap.MAP_POPULATE
    mmap.mmap(-1, min(TOUCHED_BYTES, free_bytes // 2), flags=flags).close()


class ForeignLoad:
    """Measures the CPU time of all programs except this one, its descendants and the kernel."""

    def __init__(self) -> None:
        self._began_s, self._before_s = time.monotonic(), _foreign_s()

    def cores(self) -> float:
        """Return how many cores they have used on average since this object was created."""
        return max(0.0, _foreign_s() - self._before_s) / (time.monotonic() - self._began_s)


def _foreign_s() -> float:
    user, nice, system = map(int, Path("/proc/stat").read_text().split()[1:4])
    children: defaultdict[int, list[int]] = defaultdict(list)
    ticks: dict[int, int] = {}
    for path in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # The process has ended.
            fields = (path / "stat").read_text().rpartition(")")[2].split()
            children[int(fields[1])].append(int(path.name))
            ticks[int(path.name)] = sum(map(int, fields[11:15]))  # Also of its ended children.
    ours = [os.getpid()]
    with suppress(OSError):  # A container does not see the kernel's threads.
        if Path(f"/proc/{_KERNEL_THREADS}/comm").read_text() == "kthreadd\n":
            ours.append(_KERNEL_THREADS)
    for pid in ours:
        ours += children[pid]
    return (user + nice + system - sum(ticks[pid] for pid in ours)) / os.sysconf("SC_CLK_TCK")
