"""Runs log compaction for all partitions of a node, beginning with the dirtiest log.

The compactor works for WORK_MS and rests for REST_MS. So it takes a quarter of the event loop's
time at most, and delays requests only briefly. An error ends the round without changing the log,
which is tried again after the next backoff. After an internal error, the log is left alone until
the next start. `broker/log` has the compaction itself.

No compaction begins while the wall clock is not trusted, as after a jump. It would store wrong
times for the removal of tombstones (delete horizons), and followers might copy them.

A client may have ended the compaction of a topic before it wrote the dirty part. So the node first
catches up with the controller, and compacts the log only if its config is still the same.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import closing

from ..log.cleaner import CompactionSteps, Round
from ..log.compaction import (
    KEY_ENTRY_BYTES,
    NO_HOLD,
    CompactionPolicy,
    DirtyPart,
    Hold,
    NewestOffsets,
    Offsets,
    Survival,
    TooManyKeys,
    find_dirty_part,
)
from ..log.files import CorruptLog, Files, StorageError, StorageFailed
from ..log.scan import Gaps
from ..runtime.process import ExpirationClock
from .manager import ReplicaManager
from .partition import Partition

WORK_MS = 2
REST_MS = 6

log = logging.getLogger("minikafka.compactor")


class Compactor:
    """Compacts the logs of a node, one at a time.

    Tombstones and transaction markers are kept up to `replica_wait_ms` longer for replicas that are
    out of sync.
    """

    def __init__(
        self,
        files: Files,
        replicas: ReplicaManager,
        clock: ExpirationClock,
        replica_wait_ms: int,
        catch_up: Callable[[], Awaitable[bool]],
    ) -> None:
        self._files = files
        self._replicas = replicas
        self._clock = clock
        self._replica_wait_ms = replica_wait_ms
        self._catch_up = catch_up
        self._abandoned: set[Partition] = set()
        """The partitions whose compaction ended with an internal error. They are not compacted
        again until the node restarts, because only a start can finish a half-done swap of
        segments."""

    async def compact_dirty_logs(self, dedupe_buffer_bytes: int) -> None:
        """Compact one log after the other, the dirtiest first, until none needs compaction."""
        max_keys = dedupe_buffer_bytes // KEY_ENTRY_BYTES
        tried = set(self._abandoned)
        while found := self._find_dirtiest(tried):
            partition, part = found
            try:
                await self._compact(partition, part, max_keys)
            except StorageFailed as error:
                self._replicas.on_failure(error)
                return
            except CorruptLog as damage:
                partition.log.report(damage)
            except (StorageError, TooManyKeys, OSError) as error:
                log.error("%s: log compaction failed: %s", partition, error)
            except Exception as error:
                self._abandoned.add(partition)
                tried.add(partition)
                message = "%s: log compaction stops until the next start: internal error"
                log.critical(message, partition, exc_info=error)
            if partition.cleaned_offset <= part.start_offset:
                tried.add(partition)  # Compaction failed, or retention deleted the segments.

    def _find_dirtiest(self, tried: set[Partition]) -> tuple[Partition, DirtyPart] | None:
        dirtiest: tuple[Partition, DirtyPart] | None = None
        if not self._clock.wall.is_trusted():
            return None
        for partition in self._replicas.partitions.values():
            if partition in tried or partition.damage:
                continue
            try:
                part = _dirty_part(partition, self._clock)
            except CorruptLog as damage:
                partition.log.report(damage)
                continue
            except (StorageError, OSError) as error:
                log.error("%s: log compaction failed: %s", partition, error)
                tried.add(partition)
                continue
            if part is None or not part.is_due:
                continue
            if dirtiest is None or part.ratio > dirtiest[1].ratio:
                dirtiest = partition, part
        return dirtiest

    async def _compact(self, partition: Partition, part: DirtyPart, max_keys: int) -> None:
        config, truncations = partition.config, partition.log.truncations
        if not await self._catch_up() or partition.config != config:
            return
        # Compaction may remove the first records of an epoch; then only the saved table knows its
        # start.
        await partition.storage.save_epochs([partition])
        if partition.is_removed or partition.damage or partition.log.truncations != truncations:
            return
        if not self._clock.wall.is_trusted():
            return
        partition.is_being_compacted = True
        partition.storage.allow_gaps(partition, Gaps(part.end_offset, 0))
        retention_ms, hold = config.delete_retention_ms, self._hold(partition)
        survival = Survival(
            NewestOffsets(part.start_offset, max_keys),
            partition.producers.last_offsets(),
            self._clock.wall.now_ms(),
            retention_ms,
            hold,
            self._clock.now_ms(retention_ms + hold.duration_ms),
        )
        one_round = Round(partition.log, part, survival)
        one_round.on_purge = partition.note_purged
        await self._run_steps(one_round.steps(), partition)
        if not partition.is_removed and one_round.cleaned_offset > part.start_offset:
            partition.cleaned_offset = one_round.cleaned_offset
            partition.is_being_compacted = False
            message = "%s: compacted the log up to offset %d, which freed %d bytes"
            log.info(message, partition, one_round.cleaned_offset, one_round.removed_bytes)

    def _hold(self, partition: Partition) -> Hold:
        """Return how long compaction must keep tombstones and markers for replicas that lack them.

        If all replicas are in sync, there is no extra wait. Otherwise they stay `replica_wait_ms`
        longer. For a follower that is catching up they stay without a time limit, or else each
        compaction could force it to copy the partition again.
        """
        if len(partition.isr) == len(partition.replicas):
            return NO_HOLD
        in_sync, now_ms = partition.role.in_sync, self._replicas.now_ms()
        return Hold(self._replica_wait_ms, in_sync.slowest_offset(now_ms) if in_sync else None)

    async def _run_steps(self, steps: CompactionSteps, partition: Partition) -> None:
        """Run a compaction with rests between its steps; stop if the partition is removed."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + WORK_MS / 1000
        with closing(steps):
            for files in steps:
                if files:
                    await self._files.flush(files, has_records=True)
                elif loop.time() >= deadline:
                    await asyncio.sleep(REST_MS / 1000)
                else:
                    continue
                if partition.is_removed:
                    return
                deadline = loop.time() + WORK_MS / 1000


def _dirty_part(partition: Partition, clock: ExpirationClock) -> DirtyPart | None:
    """Return the part of the log that needs compaction; None if the topic is not compacted."""
    config, segments = partition.config, partition.log.segments
    if not config.is_compacted:
        return None
    policy = CompactionPolicy(
        config.min_cleanable_dirty_ratio,
        config.min_compaction_lag_ms,
        config.max_compaction_lag_ms,
    )
    offsets = Offsets(partition.cleaned_offset, partition.last_stable_offset)
    return find_dirty_part(segments, offsets, policy, clock.now_ms(policy.min_lag_ms))
