"""Retention and compaction: the regular work on the logs of a node, and DeleteRecords.

    every log.retention.check.interval.ms    delete segments that are too old, exceed the size
                                             limit, or end below the log start; free the memory of
                                             segments without readers
    every log.cleaner.backoff.ms             compact the dirtiest logs (see `compactor`)
    every log.verify.interval.ms             look for damage (see `verifier`)
    every second                             notice jumps of the clock (see `ExpirationClock`)
    DeleteRecords                            move the log start, durably

Age and size count only on the leader of a partition: see `deleting`. The new log start is stored
before the segments below it are deleted, so a start can tell that from the loss of a file.

This node may not know yet that a client has raised the retention. So a check finds the expired
records, catches up with the controller, and deletes them only if their config is still the same.
Segments below the log start need no config, so they are also deleted during that wait. A node with
a full disk may need their space to catch up.

Segments are deleted one by one, with a flush in between, during which the event loop can do other
work. A response that is being sent keeps the segment's file open, so its bytes remain available.
Therefore files are removed at once, while Kafka keeps them for `file.delete.delay.ms`.

If all records of a log have expired, a new segment is started first. Before a segment is removed,
the file names of the next ones are durable, and so is the removal of the previous one. Otherwise a
power failure could leave a log without segments, or with a gap, which a start would report as
damage.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Generator, Sequence
from contextlib import suppress
from functools import cached_property, partial
from itertools import takewhile
from typing import TYPE_CHECKING, NamedTuple

from ...hosting.log_limit import LogLimit
from ...protocol.errors import ErrorCode
from ..config.broker import BrokerConfig
from ..config.topic import TopicConfig
from ..log.files import CorruptLog, DiskFull, Files, StorageError, StorageFailed
from ..log.retention import UNLIMITED
from ..log.segment import Segment
from ..runtime.process import ExpirationClock
from ..runtime.tasks import restarting, start_task
from .deleting import (
    delete_records,
    expired_segments,
    has_first_segment_from_future,
    has_segment_below_start,
    move_start,
)
from .manager import ReplicaManager
from .partition import Partition
from .store import PartitionStore

if TYPE_CHECKING:
    from .compactor import Compactor
    from .verifier import Verifier

FIRST_PASS_MS = 1000
"""Time from the node's start to its first background scan of the logs for damage."""
FIRST_CHECK_MS = 30_000
"""Time from the start to the first check of retention: soon, but not while the node starts."""
FREE_INTERVAL_S = 30.0
"""How often a check that waits for the newest configs deletes the segments below the log start."""
WATCH_INTERVAL_S = 1.0
"""How often to look for jumps of the wall clock. The checks of retention are too rare for that: the
clock could jump back and forward again between two of them."""
WARNING_INTERVAL_S = 86_400
"""Time between warnings about timestamps in the future, which can last for years."""

log = logging.getLogger("minikafka.housekeeping")

type _Expired = dict[Partition, set[int]]
"""The base offsets of the segments that one check of retention has found expired."""
type _Plans = dict[Partition, _Plan]


class _Plan(NamedTuple):
    """By this config, the records of a partition have expired up to `end_offset`."""

    config: TopicConfig
    end_offset: int


class Housekeeping:
    """Runs retention and compaction for all partitions, with the options currently in force."""

    def __init__(
        self,
        config_now: Callable[[], BrokerConfig],
        files: Files,
        replicas: ReplicaManager,
        store: PartitionStore,
        clock: ExpirationClock,
        catch_up: Callable[[], Awaitable[bool]],
    ) -> None:
        self._config_now = config_now
        self._files = files
        self._replicas = replicas
        self._store = store
        self._clock = clock
        self._catch_up = catch_up
        self._compactor: Compactor | None = None
        self._tasks: list[asyncio.Task[None]] = []
        self._future_warnings = LogLimit(WARNING_INTERVAL_S)
        self.verify_node: Callable[[], Generator[int]] | None = None
        """A generator function that checks the node's files outside the partitions for damage. The
        background scan runs it step by step; each step yields the number of bytes that it has
        read."""
        self.first_check_ms = FIRST_CHECK_MS
        """Maximum time from `start` to the first check of retention."""

    def start(self) -> None:
        """Start to run retention and compaction at regular intervals."""
        jobs = {
            "log retention": self._delete_regularly,
            "log verification": self._verify_regularly,
            "watching the clock": self._watch_clock,
        }
        if self._config.log_cleaner_enable:
            jobs["log compaction"] = self._compact_regularly
        self._tasks = [start_task(restarting(job, name), name) for name, job in jobs.items()]

    async def stop(self) -> None:
        """Stop retention and compaction; no log is being changed on return."""
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)

    async def delete_records(self, wanted: Sequence[tuple[Partition, int]]) -> list[ErrorCode]:
        """Move the start of each log to an offset, durably; retention deletes the segments later.

        Returns an error code for each partition. Raises StorageError if the new log starts cannot
        be saved; they then apply only until the node restarts.
        """
        answers = [delete_records(partition, offset) for partition, offset in wanted]
        try:
            await self._store.save_log_starts(partition for partition, _ in wanted)
        finally:
            for partition, _ in wanted:
                self._replicas.start_moved(partition)
        return answers

    async def delete_old_segments(self) -> None:
        """Delete the segments that retention no longer keeps, in all partitions."""
        partitions = list(self._replicas.partitions.values())
        plans: _Plans = {}
        expired: _Expired = {}
        try:
            await self._for_each(partitions, partial(self._plan, plans))
            if plans and await self._wait_for_configs():
                await self._for_each(list(plans), partial(self._apply_retention, expired, plans))
            await self._free_space(expired)
            if self._future_warnings.is_due(self._clock.wall.steady_s()):
                await self._for_each(partitions, self._warn_of_future)
        except StorageFailed as error:
            self._replicas.on_failure(error)
        except StorageError as error:
            log.error("retention cannot delete old segments: %s", error)

    async def _plan(self, plans: _Plans, partition: Partition) -> None:
        if expired := self._expired_segments(partition):
            plans[partition] = _Plan(partition.config, expired[-1].next_offset)

    async def _wait_for_configs(self) -> bool:
        """Catch up with the controller, and free space meanwhile; return whether that succeeded."""
        attempt = asyncio.ensure_future(self._catch_up())
        try:
            while True:
                await asyncio.wait([attempt], timeout=FREE_INTERVAL_S)
                if attempt.done():
                    return attempt.result()
                await self._free_space({})
        finally:
            attempt.cancel()

    async def _free_space(self, expired: _Expired) -> None:
        partitions = list(self._replicas.partitions.values())
        await self._save_starts(partitions)  # One write instead of one for each partition.
        await self._for_each(partitions, partial(self._delete_below_start, expired))

    async def _save_starts(self, partitions: Sequence[Partition]) -> None:
        with suppress(DiskFull):  # `PartitionStore.before_deletion` does without the space.
            await self._store.save_log_starts(partitions)

    async def _for_each(
        self, partitions: Sequence[Partition], step: Callable[[Partition], Awaitable[None]]
    ) -> None:
        """Run `step` for each partition; an error in one is reported, and the others still run.

        StorageFailed is the exception: it is raised at once.
        """
        for partition in partitions:
            try:
                if not partition.is_removed:
                    await step(partition)
            except StorageFailed:
                raise
            except CorruptLog as damage:
                partition.log.report(damage)
            except (StorageError, OSError) as error:
                log.error("%s: retention cannot delete old segments: %s", partition, error)
            await asyncio.sleep(0)

    async def compact_dirty_logs(self) -> None:
        """Compact one log after the other, the dirtiest first, until none needs compaction."""
        if any(each.config.is_compacted for each in self._replicas.partitions.values()):
            if self._compactor is None:
                from .compactor import Compactor  # Imported on use: many nodes never compact.

                wait_ms = self._config.log_cleaner_replica_wait_ms
                self._compactor = Compactor(
                    self._files, self._replicas, self._clock, wait_ms, self._catch_up
                )
            await self._compactor.compact_dirty_logs(self._config.log_cleaner_dedupe_buffer_size)

    @cached_property
    def verifier(self) -> Verifier:
        """The background scan that reads all logs to find damage; created at its first use."""
        from .verifier import Verifier  # Imported on use, for a fast start.

        return Verifier(self._config_now, self._replicas, self._store, self.verify_node)

    async def _verify_regularly(self) -> None:
        await asyncio.sleep(FIRST_PASS_MS / 1000)
        await self.verifier.run()

    @property
    def _config(self) -> BrokerConfig:
        return self._config_now()

    async def _watch_clock(self) -> None:
        while True:
            self._clock.watch()
            await asyncio.sleep(WATCH_INTERVAL_S)

    async def _delete_regularly(self) -> None:
        interval_ms = self._config.log_retention_check_interval_ms
        await asyncio.sleep(min(interval_ms, self.first_check_ms) / 1000)
        while True:
            await self.delete_old_segments()
            await asyncio.sleep(interval_ms / 1000)

    async def _apply_retention(self, found: _Expired, plans: _Plans, partition: Partition) -> None:
        """Move the start of a leader's log past the segments that are too old or too many."""
        expired = self._expired_segments(partition)
        if unchecked := [each for each in expired if not (each.is_verified or each.holes)]:
            await self.verifier.verify_now(partition, unchecked)  # A time index may be wrong.
            expired = self._expired_segments(partition)
        expired = list(takewhile(lambda each: each.is_verified or each.holes, expired))
        config, end_offset = plans[partition]
        if partition.config != config:
            return
        expired = [each for each in expired if each.next_offset <= end_offset]
        while expired and expired[-1].holes:
            expired.pop()  # The age of a hole is unknown, so it expires with the next segment.
        if expired:
            found[partition] = {each.base_offset for each in expired}
            move_start(partition, expired[-1].next_offset)
            self._replicas.start_moved(partition)

    def _expired_segments(self, partition: Partition) -> list[Segment]:
        may_delete = partition.is_leader and self._replicas.lease.is_valid
        return expired_segments(partition, self._clock) if may_delete else []

    async def _delete_below_start(self, expired: _Expired, partition: Partition) -> None:
        while has_segment_below_start(partition):
            first = partition.log.segments[0]
            if len(partition.log.segments) == 1:
                partition.log.roll()
            await self._replicas.flush(partition)
            await self._save_starts([partition])
            if not has_segment_below_start(partition) or len(partition.log.segments) == 1:
                continue  # The log was removed or truncated in the meantime.
            if partition.log.segments[0] is not first:
                continue  # Compaction has replaced the segment.
            size_bytes = first.size_bytes  # It may have to look at the file.
            self._store.before_deletion([partition])
            partition.log.delete_oldest()
            has_expired = first.base_offset in expired.get(partition, ())
            _log_deletion(partition, first, size_bytes, has_expired)
        partition.log.warm.rest_unread()

    async def _warn_of_future(self, partition: Partition) -> None:
        """Log a warning if wrong timestamps keep retention from deleting."""
        if not has_first_segment_from_future(partition, self._clock.wall.now_ms()):
            return
        self._future_warnings.admit(self._clock.wall.steady_s())  # All of one check are logged.
        log.warning(
            "%s: retention.ms cannot delete the records from offset %d on, because some have "
            "timestamps in the future: a clock was wrong. Set retention.bytes for the topic, or "
            "delete these records with DeleteRecords",
            partition,
            partition.log.log_start_offset,
        )

    async def _compact_regularly(self) -> None:
        while True:
            await asyncio.sleep(self._config.log_cleaner_backoff_ms / 1000)
            await self.compact_dirty_logs()


def _log_deletion(partition: Partition, first: Segment, size_bytes: int, has_expired: bool) -> None:
    """Log that the first segment was deleted, and why."""
    values = partition, first.base_offset, first.next_offset - 1, size_bytes
    if has_expired:
        log.info("%s: retention deleted the records from offset %d to %d (%d bytes)", *values)
    elif partition.config.retention_ms == partition.config.retention_bytes == UNLIMITED:
        log.info(
            "%s: freed the space of offsets %d to %d (%d bytes), which a client had deleted",
            *values,
        )
    else:  # A replica does not know why its leader, or an earlier one, has moved the log start.
        log.info(
            "%s: freed the space of offsets %d to %d (%d bytes), which had expired or been deleted",
            *values,
        )
