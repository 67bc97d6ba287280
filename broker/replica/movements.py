"""Records how the offsets of a partition move, while someone watches it.

    WatchPartition ──> WatchedPartitions.read ──> PartitionWatch, which ends WATCH_S after the last
                                                  request
    partition.watchers, partition.end_watchers ──> PartitionWatch.moved ──> one Movement per change

A partition notifies its watchers when records are written and when the high watermark rises. In
between, the leader flushes the records and the followers fetch them. Nothing reports these steps,
so a watch looks for them itself, as long as the high watermark has not reached the log's end.

Without a watch, nothing is registered and no timer runs: producing and fetching cost the same as
without this module.
"""

import asyncio
from collections import deque
from collections.abc import Hashable
from typing import Final, NamedTuple

from ...protocol.control import FollowerOffset, Movement, Movements
from ..runtime.process import WallClock
from .manager import ReplicaManager
from .partition import Partition

WATCH_S: Final = 5.0
"""A partition's offsets are recorded for this long after the last WatchPartition request."""
MAX_WATCHES: Final = 20
"""Maximum number of partitions that are watched at the same time; a new watch ends the oldest."""
MAX_PER_S: Final = 20
"""Maximum number of changes of a watched partition's offsets that are recorded per second. Further
ones are combined into one."""
MAX_MOVEMENTS: Final = 500
"""Number of recorded changes of its offsets that are kept for a watched partition."""
MAX_EPOCHS: Final = 100
"""Number of the newest leader epochs that are reported for a watched partition."""
FIRST_CHECK_S: Final = 0.002
LAST_CHECK_S: Final = 0.1
"""A partition does not report flushes and the fetches of followers, so a watch polls for them. The
interval begins at FIRST_CHECK_S, and doubles up to this value while nothing changes."""


class Offsets(NamedTuple):
    """The offsets of a replica and its followers, and the number of waiting requests."""

    log_end: int
    written: int
    flushed: int
    high_watermark: int
    followers: tuple[FollowerOffset, ...]
    waiting_requests: int


class PartitionWatch:
    """Records each change of one replica's offsets as a `Movement`, until `end` is called."""

    def __init__(
        self,
        partition: Partition,
        replicas: ReplicaManager,
        clock: WallClock,
        loop: asyncio.AbstractEventLoop,
    ) -> None:
        """Start to watch, and record the current offsets as the first entry."""
        self._partition = partition
        self._replicas = replicas
        self._clock = clock
        self._loop = loop
        self._movements: deque[Movement] = deque(maxlen=MAX_MOVEMENTS)
        # As for events: a later watch of this partition continues with higher numbers.
        self._next_sequence = clock.now_ms() * 1000
        self._last = self._offsets()
        self._second_s = loop.time()
        self._count = 0
        """The number of changes recorded in the second that began at `_second_s`, for the rate
        limit."""
        self._is_sampled = False
        """Whether the rate limit was reached, so that the next entry may combine several
        changes."""
        self._check_s = FIRST_CHECK_S
        self._timer: asyncio.TimerHandle | None = None
        self._note(self._last)
        self._wait()

    def moved(self) -> Hashable:
        """Record the partition's new offsets; the partition calls this when they change.

        The `Watcher` protocol asks for a key of the purgatory. No request waits for this one.
        """
        self._check()
        return self

    def end(self) -> None:
        """Stop watching: remove the registrations and the timer."""
        self._partition.watchers.pop(self, None)
        self._partition.end_watchers.pop(self, None)
        if self._timer is not None:
            self._timer.cancel()

    def read(self, from_sequence: int) -> Movements:
        """Return the recorded changes of offsets from this sequence number on.

        The result also has the current leader and ISR, and the sequence number to ask for next.
        """
        partition = self._partition
        return Movements(
            self._next_sequence,
            partition.leader_id,
            partition.leader_epoch,
            partition.isr,
            tuple(each for each in self._movements if each.sequence >= from_sequence),
            partition.log.log_start_offset,
            tuple(partition.epochs.entries[-MAX_EPOCHS:]),
        )

    def _check(self) -> None:
        """Record a movement if the offsets have changed, and wait for the next change."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        now_s = self._loop.time()
        if now_s >= self._second_s + 1:
            self._second_s, self._count = now_s, 0
        if self._count >= MAX_PER_S:
            self._is_sampled = True
            self._timer = self._loop.call_at(self._second_s + 1, self._check)
            return
        offsets = self._offsets()
        if offsets != self._last:
            self._note(offsets)
            self._check_s = FIRST_CHECK_S
        self._wait()

    def _wait(self) -> None:
        """Ask the partition to report its next change, and poll while records are uncommitted.

        Polling is needed because flushes and the fetches of followers are not reported.
        """
        partition = self._partition
        if partition.is_removed:
            return
        partition.watchers[self] = partition.end_watchers[self] = None
        if self._last.high_watermark < self._last.log_end:
            self._timer = self._loop.call_later(self._check_s, self._check)
            self._check_s = min(2 * self._check_s, LAST_CHECK_S)

    def _note(self, offsets: Offsets) -> None:
        now_ms = self._clock.now_ms()
        movement = Movement(self._next_sequence, now_ms, *offsets, is_sampled=self._is_sampled)
        self._movements.append(movement)
        self._next_sequence += 1
        self._count += 1
        self._last, self._is_sampled = offsets, False

    def _offsets(self) -> Offsets:
        partition, log = self._partition, self._partition.log
        followers = in_sync.followers if (in_sync := partition.role.in_sync) is not None else {}
        return Offsets(
            log.log_end_offset,
            log.written_offset,
            log.flushed_offset,
            partition.high_watermark,
            tuple(FollowerOffset(each, followers[each].log_end_offset) for each in followers),
            self._replicas.count_waiting(partition),
        )


class WatchedPartitions:
    """The watched partitions of a node; each watch ends by itself when requests stop."""

    def __init__(
        self, replicas: ReplicaManager, clock: WallClock, loop: asyncio.AbstractEventLoop
    ) -> None:
        self._replicas = replicas
        self._clock = clock
        self._loop = loop
        self._watches: dict[Partition, tuple[PartitionWatch, asyncio.TimerHandle]] = {}
        """Each watch with the timer that ends it; the one that was read last is at the end."""

    def read(self, partition: Partition, from_sequence: int) -> Movements:
        """Return the recorded changes of a partition's offsets, from a sequence number on.

        Recording starts with the first call, and continues until WATCH_S after the last one.
        """
        if partition in self._watches:
            watch, timer = self._watches.pop(partition)
            timer.cancel()
        else:
            if len(self._watches) == MAX_WATCHES:
                self._end(next(iter(self._watches)))
            watch = PartitionWatch(partition, self._replicas, self._clock, self._loop)
        timer = self._loop.call_later(WATCH_S, self._end, partition)
        self._watches[partition] = watch, timer
        return watch.read(from_sequence)

    def _end(self, partition: Partition) -> None:
        watch, timer = self._watches.pop(partition)
        timer.cancel()
        watch.end()
