"""A background scan that reads the logs, to find damage before the records are needed.

The first pass begins soon after the node's start, with the logs that this process has not written.
After that, all logs are read every `log.verify.interval.ms`. The scan pauses between its steps, so
that it stays below `log.verify.max.bytes.per.second`. `log/verification.py` has the checks, and
`broker/repair` repairs what they find.
"""

import asyncio
import logging
from collections.abc import Callable, Generator, Sequence
from contextlib import closing

from ..config.broker import BrokerConfig
from ..log.files import CorruptLog, StorageError, StorageFailed
from ..log.segment import Segment
from ..log.verification import Verification
from .manager import ReplicaManager
from .partition import Partition
from .store import PartitionStore

log = logging.getLogger("minikafka.verifier")


class Verifier:
    """Verifies the files of all replicas on a node, one after the other."""

    def __init__(
        self,
        config_now: Callable[[], BrokerConfig],
        replicas: ReplicaManager,
        store: PartitionStore,
        verify_node: Callable[[], Generator[int]] | None,
    ) -> None:
        self._verify_node = verify_node
        self._config_now = config_now
        self._replicas = replicas
        self._store = store
        self._loop = asyncio.get_running_loop()

    @property
    def _config(self) -> BrokerConfig:
        return self._config_now()

    async def run(self) -> None:
        """Scan the node's files for damage at regular intervals, until the task is cancelled."""
        is_first = True
        while True:
            began_s = self._loop.time()
            await self.verify_all(only_unchecked=is_first)
            is_first = False
            interval_s = self._config.log_verify_interval_ms / 1000
            await asyncio.sleep(max(began_s + interval_s - self._loop.time(), 0))

    async def verify_all(self, *, only_unchecked: bool = False) -> None:
        """Make one pass over the checkpoints, the node's own files and the replicas."""
        await self._run_steps(self._verify_checkpoints(), None)
        if self._verify_node is not None:
            await self._run_steps(self._verify_node(), None)
        for partition in list(self._replicas.partitions.values()):
            if not only_unchecked or not all(each.is_verified for each in partition.log.segments):
                await self._run_steps(self._verify(partition), partition)
        self._replicas.faults.passes += 1

    async def verify_now(self, partition: Partition, segments: Sequence[Segment]) -> None:
        """Verify some segments of a replica, without the limit of the rate."""
        verification = Verification(partition.log, self._count_repair)
        for segment in segments:
            await self._run_steps(verification.of_segment(segment), partition, is_limited=False)

    def _verify_checkpoints(self) -> Generator[int]:
        self._store.checkpoints.verify()
        yield 0

    def _verify(self, partition: Partition) -> Generator[int]:
        verification = Verification(partition.log, self._count_repair)
        # A compaction that has begun goes on, even if `cleanup.policy` has changed since.
        is_compacted = partition.config.is_compacted or partition.is_being_compacted
        yield from verification.of_log(is_compacted=is_compacted)
        self._store.verify(partition)
        yield 0

    def _count_repair(self) -> None:
        self._store.rebuilt_files += 1

    async def _run_steps(
        self,
        steps: Generator[int, None, object],
        owner: Partition | None,
        *,
        is_limited: bool = True,
    ) -> None:
        """Run a verification step by step, and stop early if the partition `owner` is removed.

        Each step yields the bytes that it has read. With `is_limited`, pauses between the steps
        keep the rate below `log.verify.max.bytes.per.second`.
        """
        try:
            with closing(steps):
                while owner is None or not owner.is_removed:
                    began_s = self._loop.time()
                    if (work_bytes := next(steps, None)) is None:
                        return
                    self._replicas.faults.verified_bytes += work_bytes
                    rate = self._config.log_verify_max_bytes_per_second
                    rest_s = began_s + work_bytes / rate - self._loop.time()
                    await asyncio.sleep(max(rest_s, 0) if is_limited else 0)
        except CorruptLog:
            return  # The log has reported it.
        except StorageFailed as error:
            self._replicas.on_failure(error)
        except StorageError as error:
            log.warning("cannot verify %s: %s", owner or "the files of the node", error)
