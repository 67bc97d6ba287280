"""Saves how far the logs of a node are flushed and committed: regularly, and at a shutdown.

The next start reads a log only from its checkpoint on, and refuses a log that ends before it. Each
regular checkpoint also tries again to open the partitions for which the disk was too full, fills
the reserve of disk space, and forgets idle producers.

First it looks for files that were deleted, or replaced by a copy. Writes and flushes of such an
open file still succeed, so nothing else would keep the node from acknowledging records that no
start can find.

    the data directory is gone or replaced    the node stops, as for a disk that fails
    the directory of a log is gone            the same
    an active segment is gone or replaced     it reports damage; the repair begins a new segment,
                                              and restores the old one from the open file
"""

import asyncio
import logging
from collections.abc import Callable, Mapping
from contextlib import suppress

from ..controller.controller import Controller
from ..log.files import CorruptLog, DiskFull, OutOfDescriptors, StorageError, StorageFailed
from ..log.log import Log
from ..log.recovery import Confirmed
from ..log.topic_partition import TopicPartition
from ..metadata.live_config import LiveConfig
from ..raft.metadata_log import METADATA_LOG
from ..replica.manager import ReplicaManager
from ..replica.partition import Partition
from ..replica.store import PartitionStore
from ..runtime.process import ExpirationClock
from ..runtime.step_type import Steps
from ..runtime.steps import finish
from ..runtime.tasks import start_task
from .data_dir import DataDir
from .replica_host import ReplicaHost

PRODUCERS_PER_STEP = 100

log = logging.getLogger("minikafka.node")


class Checkpointer:
    """Writes the checkpoints of the metadata log and of all partitions.

    `fail` is called if the disk fails during a regular checkpoint.
    """

    def __init__(
        self,
        live: LiveConfig,
        data_dir: DataDir,
        controller: Controller,
        replicas: ReplicaManager,
        store: PartitionStore,
        replica_host: ReplicaHost,
        expiration_clock: ExpirationClock,
        fail: Callable[[StorageFailed], None],
    ) -> None:
        self._live = live
        self._data_dir = data_dir
        self._checkpoints = data_dir.checkpoints
        self._controller = controller
        self._replicas = replicas
        self._store = store
        self._replica_host = replica_host
        self._expiration_clock = expiration_clock
        self._fail = fail
        self._opening: list[TopicPartition] = []
        """The `others` of the latest `save_now`, which a regular checkpoint must not drop."""
        self._is_due = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    @property
    def is_started(self) -> bool:
        """Whether the start has opened the logs, and has called `start`."""
        return self._task is not None

    def start(self) -> None:
        """Start to write checkpoints at regular intervals."""
        self._task = start_task(self._checkpoint_regularly(), "writing checkpoints")

    async def stop(self) -> None:
        """Stop the regular checkpoints."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    def checkpoint_soon(self) -> None:
        """Write the next regular checkpoint without waiting for its time."""
        self._is_due.set()

    async def checkpoint(self) -> None:
        """Write one regular checkpoint."""
        try:
            await finish(self._find_lost_files())
            self._replica_host.retry_unavailable()
            self._replicas.files.at_checkpoint()
            await self._maintain_producers()
            await self._store.save_epochs(self._replicas.partitions.values())
            await self.save()
            if (reserve := self._replicas.files.reserve) is not None:
                with suppress(DiskFull):
                    reserve.fill()
        except StorageFailed as error:
            self._fail(error)
        except OutOfDescriptors:
            return  # `Files` has warned, and the next checkpoint tries again.
        except StorageError as error:
            log.error(
                "cannot write the recovery checkpoints: %s; the next start will read more of the "
                "log",
                error,
            )

    def check_files(self) -> None:
        """Look for deleted or replaced files without waiting for the next checkpoint."""
        try:
            sum(self._find_lost_files())
        except StorageFailed as error:
            self._fail(error)

    def _find_lost_files(self) -> Steps[None]:
        self._check_active_segment(self._controller.log)
        for partition in list(self._replicas.partitions.values()):
            if not partition.is_removed:
                self._check_active_segment(partition.log)
            yield 1

    def _check_active_segment(self, opened: Log) -> None:
        files, active = self._replicas.files, opened.segments[-1]
        is_missing = not files.exists(path := active.path("log"))
        if not is_missing and not active.is_replaced():
            return
        if self._data_dir.is_replaced():
            raise StorageFailed(
                f"the directory {self._store.data_dir} has been replaced by a copy, which may lack "
                "the latest records: stop a node before you move its files"
            )
        for directory in (self._store.data_dir, opened.directory):
            if not files.is_directory(directory):
                raise StorageFailed(f"the directory {directory} has been deleted or moved")
        if active not in opened.suspects:
            reason = "the file is missing" if is_missing else "the file has been replaced"
            opened.report(CorruptLog(path, 0, reason))

    async def _maintain_producers(self) -> None:
        """Forget the idle producers, and write the savepoints and snapshots that are due."""
        before_ms = self._expiration_clock.before_ms(self._live.config.producer_id_expiration_ms)
        count = 0
        for partition in list(self._replicas.partitions.values()):
            if not partition.is_removed:
                count += len(partition.producers) + 1
                partition.producers.expire(before_ms)
                self._store.save_progress(partition)
            if count >= PRODUCERS_PER_STEP:
                count = 0
                await asyncio.sleep(0)

    async def save(self) -> None:
        """Save the offsets of all open logs; raises StorageError."""
        rows, partitions = self._rows(), self._replicas.partitions.items()
        lowered = [
            name
            for name, each in partitions
            if each.truncation.is_planned or self._may_restart_again(each)
        ]
        for name in lowered:
            del rows[name]
        await self._checkpoints.save(rows, [*self._replicas.unserved, *self._opening, *lowered])

    def _may_restart_again(self, partition: Partition) -> bool:
        """Whether a follower has restarted at its leader's log start, and has copied nothing yet.

        Its checkpoint then stays at 0. If the leader deletes more records, the next restart would
        have to lower it again, with flushes that block the event loop. On a slow disk, that takes
        so long that the follower of a busy queue would never catch up.
        """
        own = partition.log
        is_empty = 0 < own.log_start_offset == own.log_end_offset
        if not is_empty or self._live.config.node_id in partition.isr:
            return False
        return not any(self._checkpoints.find(partition.log_name).offsets)

    def save_now(self, others: Mapping[TopicPartition, Confirmed] | None = None) -> None:
        """Like `save`, but block the event loop; `others` are logs that are about to be opened."""
        self._opening = list(others or ())
        self._checkpoints.save_now({**self._rows(), **(others or {})}, self._replicas.unserved)

    async def close_logs(self) -> None:
        """Seal, flush and close all partitions, and save their ends; raises StorageError."""
        partitions = self._replicas.partitions.values()
        for partition in partitions:
            self._store.seal(partition)
        await self._replicas.flush(*partitions)
        await self._store.save_epochs(partitions)
        for partition in partitions:
            partition.log.release_files()
        self.save_now()

    async def _checkpoint_regularly(self) -> None:
        interval_s = self._live.config.log_flush_offset_checkpoint_interval_ms / 1000
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(interval_s):
                    await self._is_due.wait()
            self._is_due.clear()
            await self.checkpoint()

    def _rows(self) -> dict[TopicPartition, Confirmed]:
        partitions = self._replicas.partitions.items()
        rows = {name: partition.confirmed for name, partition in partitions}
        return {METADATA_LOG: self._controller.confirmed, **rows}
