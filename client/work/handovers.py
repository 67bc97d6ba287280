"""Decides when a worker in a cooperative group gives up a partition that has to move. PURE.

    serving    it starts records as usual,   until the handlers that ran at the revocation end
    closed     it starts no more records,    until the handlers that have started since then end
    ready      the consumer gives it up, after a commit

Each wait takes at most `stop_timeout_s`. So a long job delays neither the records behind it nor
other partitions, and is not started again by the next owner. The worker stays in its group and
takes part in further rebalances, which may let it keep the partition after all.
"""

from collections.abc import Collection
from dataclasses import dataclass

from ...protocol.topic_partition import TopicPartition
from .ledger import OffsetWork, WorkLedger


@dataclass(slots=True)
class _Wait:
    works: set[OffsetWork]
    deadline_s: float


class Handovers:
    """The partitions that one worker has to hand over."""

    def __init__(self, ledger: WorkLedger, timeout_s: float) -> None:
        """Start without such partitions."""
        self.closed: set[TopicPartition] = set()
        """The worker must start no records of these."""
        self.ready: set[TopicPartition] = set()
        """Those of them that wait for no handler."""
        self._ledger = ledger
        self._timeout_s = timeout_s
        self._waits: dict[TopicPartition, _Wait] = {}

    def update(self, leaving: Collection[TopicPartition], now_s: float) -> None:
        """Set `closed` and `ready`, given the partitions that the group wants back."""
        self.forget(self._waits.keys() - set(leaving))
        self.ready.clear()
        for name in leaving:
            running = {work for work in self._ledger.unfinished([name]) if work.is_running}
            wait = self._waits.setdefault(name, _Wait(running, now_s + self._timeout_s))
            wait.works &= running
            if wait.works and now_s < wait.deadline_s:
                continue
            if name not in self.closed:
                self.closed.add(name)
                wait = self._waits[name] = _Wait(running - wait.works, now_s + self._timeout_s)
                if wait.works:
                    continue
            self.ready.add(name)

    def forget(self, names: Collection[TopicPartition]) -> None:
        """Remove partitions that are given up, or stay."""
        for name in names:
            self._waits.pop(name, None)
        self.closed.difference_update(names)
        self.ready.difference_update(names)
