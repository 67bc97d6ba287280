"""Faults of the disk: it is full, or slow to flush.

The node gives its files a `ReplaceableCalls` object, whose functions a fault replaces.
"""

import errno
import os
import threading
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import NoReturn

from ...broker.log.log import FlushMode
from ...broker.log.system_calls import SYSTEM_CALLS
from ...broker.replica.partition import Partition
from ...protocol.primitives import Buffer
from .fault import Fault, check_integer
from .node import TestedNode


@dataclass(kw_only=True, eq=False)
class DiskFullFault(Fault):
    """Every write to a file fails with ENOSPC."""

    name = "disk_full"

    def start(self, node: TestedNode) -> None:
        """Refuse all writes."""
        node.system_calls.override("writev", self._refuse)

    def end(self, node: TestedNode) -> None:
        """Let the broker write again."""
        node.system_calls.restore("writev")

    def _refuse(self, descriptor: int, chunks: Sequence[Buffer]) -> NoReturn:
        self.fire()
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


@dataclass(kw_only=True, eq=False)
class SlowFsyncFault(Fault):
    """Every flush of records takes `delay_ms` longer, or until the fault ends.

    Flushes that would block the event loop, and so the test port, are not delayed.
    """

    name = "slow_fsync"
    delay_ms: int

    def __post_init__(self) -> None:
        check_integer("delay_ms", self.delay_ms, 1)
        self._end = threading.Event()
        self._unflushed: list[Partition] = []

    def start(self, node: TestedNode) -> None:
        """Delay all flushes. With `--flush os`, first let acknowledgements wait for flushes."""
        partitions = node.parts.replicas.partitions.values()
        self._unflushed = [each for each in partitions if each.log.options.flush_mode == "os"]
        _set_flush_mode(self._unflushed, "fsync")
        for name in ("fdatasync", "fsync"):
            node.system_calls.override(name, self._delayed(getattr(SYSTEM_CALLS, name)))

    def end(self, node: TestedNode) -> None:
        """Let the waiting flushes continue."""
        for name in ("fdatasync", "fsync"):
            node.system_calls.restore(name)
        _set_flush_mode(self._unflushed, "os")
        self._end.set()

    def _delayed(self, flush: Callable[[int], None]) -> Callable[[int], None]:
        def flush_later(descriptor: int) -> None:
            if threading.current_thread() is not threading.main_thread():
                self.fire()
                self._end.wait(self.delay_ms / 1000)
            flush(descriptor)

        return flush_later


def _set_flush_mode(partitions: Iterable[Partition], mode: FlushMode) -> None:
    for partition in partitions:
        partition.log.options = replace(partition.log.options, flush_mode=mode)
