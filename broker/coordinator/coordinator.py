"""The part of a coordinator that follows the leadership of its internal topic's partitions.

    group or transactional id -> Java's hash of it, modulo the partitions of the topic -> shard

The leader of a partition coordinates the ids that belong to it during its leader epoch: `lead`
starts that, `resign_partition` ends it. Requests find their shard with `_shard_of`, which refuses
them while the shard is loading, is unreadable or belongs to another node. Regular work uses
`_current_shards`. All work that visits each id runs in steps (`runtime/steps.py`).
"""

import asyncio
import logging
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from itertools import count

from ...protocol.errors import ErrorCode
from ...protocol.primitives import ProtocolError
from ..log.files import RETRY_OPEN_S, CorruptLog, OutOfDescriptors, StorageError
from ..peers.leaders import partition_of
from ..replica.partition import Partition
from ..runtime.step_type import Steps
from ..runtime.tasks import restarting, start_task
from .node_parts import NodeParts
from .shard import Done, Shard

log = logging.getLogger("minikafka.coordinator")


class Coordinator[ShardT: Shard](ABC):
    """The shards of an internal topic that this node leads.

    `Coordinators` creates a subclass with one argument, the `NodeParts`.
    """

    def __init__(
        self,
        parts: NodeParts,
        regular_work: Mapping[Callable[[], None], int] | None = None,
        loop: asyncio.AbstractEventLoop | None = None,
    ) -> None:
        """Begin without shards; `loop` runs the timers in place of the node's event loop."""
        self._partition_count = 0
        """The number of partitions of the internal topic; 0 while it does not exist."""
        self._shards: dict[int, ShardT] = {}
        self._replicas = parts.replicas
        self._clock = parts.clock
        self._loop = loop or parts.loop
        self._regular_work = regular_work or {}
        """Functions that run regularly while this node leads a shard, with their interval in ms."""
        self._timers: dict[Callable[[], None], asyncio.TimerHandle] = {}
        """The next run of each of these functions."""
        self._background = parts.background
        self._confirmations = parts.confirmations
        self._sweeps: dict[object, asyncio.Task[None] | None] = {}
        """The last task of `_sweep`, by its function."""

    def lead(self, partition: Partition, partition_count: int) -> None:
        """Coordinate the ids of this partition as soon as their state is loaded.

        Call it again for each new leader epoch. `partition_count` includes partitions led by
        other nodes.
        """
        self._partition_count = partition_count
        present = self._shards.get(partition.index)
        if present is None or present.leader_epoch != partition.leader_epoch:
            self._begin(partition)
        if not self._timers:
            for work in self._regular_work:
                self._run_later(work)

    def resign_partition(self, index: int) -> None:
        """Stop coordinating the ids of this partition, and answer their waiting requests."""
        shard = self._shards.pop(index, None)
        if shard is None:
            return
        shard.is_resigned = True
        if shard.loading is not None:
            shard.loading.cancel()
            shard.loading = None  # The traceback of the cancelled task refers to the shard.
        self._resigned(shard)

    def resign(self) -> None:
        """Stop coordinating: the internal topic was deleted, or the node stops."""
        for index in list(self._shards):
            self.resign_partition(index)
        self._partition_count = 0
        for timer in self._timers.values():
            timer.cancel()
        self._timers.clear()

    def confirm(self, key: str, done: Done, result: ErrorCode) -> None:
        """Pass on a result that comes from the state of `key` alone, if that state is current.

        A former coordinator must not decide: `done` gets NOT_COORDINATOR unless the followers rule
        out a successor. See `replica/lease/confirmation.py`.
        """
        shard = self._shard_of(key)
        if isinstance(shard, ErrorCode):
            done(shard)
            return
        self._confirmations.confirm(
            [shard.partition], lambda leads: done(result if leads else ErrorCode.NOT_COORDINATOR)
        )

    def forget_deleted_topics(self) -> Steps[None]:
        """Delete the state that belongs to topics that no longer exist, if there can be any.

        The node applies no further metadata until this work is done.
        """
        yield from ()

    @abstractmethod
    def _new_shard(self, partition: Partition) -> ShardT:
        """Create the shard for a partition's current leader epoch."""

    @abstractmethod
    def _loaded(self, shard: ShardT) -> Steps[None]:
        """Continue what the loaded state contains, such as timeouts; requests come afterwards."""

    @abstractmethod
    def _resigned(self, shard: ShardT) -> None:
        """Answer the waiting requests of a shard at the end of its leader epoch."""

    def _run_later(self, work: Callable[[], None]) -> None:
        """Run a function after its interval, and again after each further one, until `resign`."""
        interval_s = self._regular_work[work] / 1000
        self._timers[work] = self._loop.call_later(interval_s, self._run, work)

    def _run(self, work: Callable[[], None]) -> None:
        self._run_later(work)
        work()

    def _sweep(self, work_in: Callable[[ShardT], Steps[None]]) -> None:
        """Start work in each current shard, unless that of the last call is still running."""
        last = self._sweeps.get(work_in)
        if last is None or last.done():
            work = (entries for shard in self._current_shards() for entries in work_in(shard))
            self._sweeps[work_in] = self._background.start(work)

    def _shard_of(self, key: str) -> ShardT | ErrorCode:
        """Return the shard of a group or transactional id, or an error for the client."""
        if not self._partition_count:
            return ErrorCode.NOT_COORDINATOR
        shard = self._shards.get(partition_of(key, self._partition_count))
        if shard is None or not shard.partition.is_leader or self._replicas.lacks_metadata():
            return ErrorCode.NOT_COORDINATOR
        if shard.is_outdated:
            shard = self._begin(shard.partition)
        if shard.is_unreadable:
            return ErrorCode.NOT_COORDINATOR
        return shard if shard.is_loaded else ErrorCode.COORDINATOR_LOAD_IN_PROGRESS

    def _current_shards(self) -> Iterator[ShardT]:
        """Yield the shards that may be changed now, and load the outdated ones again."""
        for shard in filter(None, map(self._shards.get, list(self._shards))):
            if shard.is_current:
                yield shard
            elif shard.is_outdated and shard.partition.is_leader:
                self._begin(shard.partition)

    def _listed_shards(self) -> list[ShardT] | ErrorCode:
        """Return the shards for a list of all ids, or COORDINATOR_LOAD_IN_PROGRESS.

        A shard that cannot be loaded is missing, so that the ids of the others can be listed.
        """
        shards = self._shards.values()
        if any(each.loading is not None and not each.loading.done() for each in shards):
            return ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        return [each for each in shards if each.is_loaded]

    def _begin(self, partition: Partition) -> ShardT:
        """Create the shard for this partition's leader epoch, and start to load its state."""
        self.resign_partition(partition.index)
        shard = self._new_shard(partition)
        self._shards[partition.index] = shard
        if shard.is_empty:
            shard.is_loaded = True
        else:
            attempts, name = count(), f"loading {partition}"

            async def load() -> None:
                if next(attempts):  # The last attempt has left the state incomplete.
                    self._load_again(shard)
                else:
                    await self._load(shard)

            shard.loading = start_task(restarting(load, name), name)
        return shard

    async def _load(self, shard: ShardT) -> None:
        try:
            await shard.wait_for_high_watermark()
            await self._background.finish(shard.load())
        except OutOfDescriptors:
            await asyncio.sleep(RETRY_OPEN_S)
            self._load_again(shard)
            return
        except (CorruptLog, ProtocolError, StorageError) as error:
            log.error(
                "cannot load the groups or transactions in %s: %s; they are unavailable until the "
                "partition is repaired or gets another leader",
                shard.partition,
                error,
            )
            shard.is_unreadable = True
            shard.partition.trouble.after_repair = partial(self._load_again, shard)
            return
        await self._background.finish(self._loaded(shard))
        shard.is_loaded = True

    def _load_again(self, shard: ShardT) -> None:
        if not shard.is_resigned:
            self._begin(shard.partition)
