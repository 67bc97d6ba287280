"""Detects a disk that hangs. Such a disk reports no error, so only time reveals it. PURE.

The node calls `check` CHECKS times in `replica.lag.time.max.ms`, with the flushes that are running.
Counting checks instead of seconds keeps a process that was paused from blaming its disk.

    state             when                                      what the node does
    hangs             the flush of one file has lasted for      hands its partitions over to other
                      CHECKS intervals                          replicas, as with a full disk
    blocks_metadata   the disk hangs, and a flush of metadata   ends its lease and its heartbeats,
                      has lasted for one interval               because it cannot learn of changes;
                                                                resigns if it is the controller
    is_suspect        the disk hangs, or did so within the      takes over no partitions from other
                      last SUSPECT_CHECKS checks                faulty brokers

A flush in the event loop needs no watch: it stops the heartbeats too, so the broker is fenced.
"""

from collections.abc import Iterable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ..log.files import RunningFlush

CHECKS = 10
SUSPECT_CHECKS = 3 * CHECKS
"""After a disk has hung, its broker takes over no partitions from other faulty brokers for this
many checks. If all disks are very slow, each hangs again within that time, so leadership does not
rotate among them."""


class DiskWatch:
    """The health of a node's disk, judged by the age of its running flushes."""

    def __init__(self) -> None:
        self.hangs = False
        self.blocks_metadata = False
        self._ages: dict[RunningFlush, int] = {}
        self._checks_until_trusted = 0

    @property
    def is_suspect(self) -> bool:
        """Whether the disk hangs, or has hung recently."""
        return self._checks_until_trusted > 0

    def check(self, running: Iterable[RunningFlush]) -> None:
        """Update `hangs` and the other flags, given the flushes that are still running.

        Call this at a fixed interval. The disk hangs if one flush has lasted for CHECKS intervals.
        """
        ages = self._ages = {flush: self._ages.get(flush, -1) + 1 for flush in running}
        self.hangs = any(age >= CHECKS for age in ages.values())
        self.blocks_metadata = self.hangs and any(
            age > 0 and not flush.has_records for flush, age in ages.items()
        )
        if self.hangs:
            self._checks_until_trusted = SUSPECT_CHECKS
        elif self.is_suspect:
            self._checks_until_trusted -= 1
