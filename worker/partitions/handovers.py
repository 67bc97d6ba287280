"""Decides when a worker in a cooperative group gives up a partition that has to move. PURE.

    serving    it starts records as usual,   until the handlers that ran at the revocation end
    closed     it starts no more records,    until the handlers that have started since then end
    ready      the consumer gives it up, after a commit

Each wait takes at most `stop_timeout_s`. So a long job delays neither the records behind it nor
other partitions, and is not started again by the next owner. The worker stays in its group and
takes part in further rebalances, which may let it keep the partition after all.

With the consumer protocol (KIP-848), the next owners get no partition until this member has given
up all that move. So it serves them all until the last of them can be closed.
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
    """The partitions that a worker must give up in a rebalance, once their handlers end."""

    def __init__(self, ledger: WorkLedger, timeout_s: float, *, together: bool = False) -> None:
        """Prepare to wind down the partitions that a rebalance takes from this worker.

        `timeout_s` limits each wait for handlers. With `together`, as for KIP-848, all leaving
        partitions are served until the last one can stop.
        """
        self.closed: set[TopicPartition] = set()
        """The partitions being handed over in which the worker must start no more records."""
        self.ready: set[TopicPartition] = set()
        """The partitions in `closed` that wait for no handler, and can be given up now."""
        self._ledger = ledger
        self._timeout_s = timeout_s
        self._together = together
        self._waits: dict[TopicPartition, _Wait] = {}

    def update(self, leaving: Collection[TopicPartition], now_s: float) -> None:
        """Advance the handover of the partitions in `leaving`, which the group wants back.

        Afterwards `closed` has those in which no record may start, and `ready` those that can be
        given up.
        """
        self.forget(self._waits.keys() - set(leaving))
        self.ready.clear()
        running = {
            name: {work for work in self._ledger.unfinished([name]) if work.is_running}
            for name in leaving
        }
        waiting: set[TopicPartition] = set()
        for name in leaving:
            wait = self._waits.setdefault(name, _Wait(running[name], now_s + self._timeout_s))
            wait.works &= running[name]
            if wait.works and now_s < wait.deadline_s:
                waiting.add(name)
        if self._together and not waiting <= self.closed:
            return
        for name in running.keys() - waiting:
            if name not in self.closed:
                self.closed.add(name)
                works = running[name] - self._waits[name].works
                self._waits[name] = _Wait(works, now_s + self._timeout_s)
                if works:
                    continue
            self.ready.add(name)

    def forget(self, names: Collection[TopicPartition]) -> None:
        """Stop tracking partitions that have been given up, or that the worker keeps after all."""
        for name in names:
            self._waits.pop(name, None)
        self.closed.difference_update(names)
        self.ready.difference_update(names)
