"""The share coordinator: stores the state of share partitions in `__share_group_state` (KIP-932).

    group coordinator          initialize, delete, summarize
    leader of the partition    read, write

A change takes effect when its record is replicated. Until then, other changes of the same share
partition wait. Most of them are retries of a slow change. A quick refusal would restore the short
time limit of their sender, whose attempts would then all time out (see `peers/brokers.py`).

Reads and writes append a record even if they change nothing. So a coordinator that has been
replaced neither returns an old state nor confirms a former leader.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from ...protocol.errors import ErrorCode
from ..coordinator.coordinator import Coordinator
from ..coordinator.node_parts import NodeParts
from ..coordinator.shard import CompactedShard, Write
from ..replica.partition import Partition
from ..runtime.outcome import outcome
from ..runtime.step_type import Steps
from ..runtime.steps import release
from . import records
from .records import Stored
from .state import SharePartitionKey, ShareState, ShareSummary, StateBatch

CLEAN_UP_INTERVAL_MS = 600_000
"""How often the states of deleted topics are deleted, in case the first attempt has failed."""

type Result = ShareState | ErrorCode
type _Change = Callable[[Stored | None], Stored | ErrorCode | None]
"""Returns the next state of a share partition, or an error; None stands for no state."""


class ShareShard(CompactedShard):
    """The share partitions of one partition of `__share_group_state`."""

    def __init__(self, partition: Partition, parts: NodeParts) -> None:
        super().__init__(partition, parts.replicas, parts.clock, parts.loop)
        self.states: dict[SharePartitionKey, Stored] = {}
        self.writing: dict[SharePartitionKey, asyncio.Event] = {}
        """The share partitions with a pending append, and an event for its end."""

    def restore(self, key: bytes, value: bytes, producer_id: int) -> None:
        """Restore a snapshot or an update; may raise ProtocolError."""
        del producer_id
        records.restore(self.states, key, value)

    def begin_write(self, key: SharePartitionKey, stored: Stored | None) -> Write:
        """Return the records that store a state, or delete it with None; append them at once."""

        def appended(error: ErrorCode) -> None:
            self.writing.pop(key).set()
            if error:
                return
            if stored is None:
                self.states.pop(key, None)
            else:
                self.states[key] = stored

        self.writing[key] = asyncio.Event()
        if stored is None:
            return Write(records.tombstones(key), appended)
        return Write([records.encode(key, stored, self._clock.now_ms())], appended)


class ShareCoordinator(Coordinator[ShareShard]):
    """Keeps the states of the share partitions for which this node is responsible.

    As in Kafka, the error for a share partition without a state is INVALID_REQUEST.
    """

    def __init__(self, parts: NodeParts) -> None:
        super().__init__(parts, {self._clean_up: CLEAN_UP_INTERVAL_MS})
        self._parts = parts

    async def initialize(
        self, key: SharePartitionKey, state_epoch: int, start_offset: int
    ) -> ErrorCode:
        """Start a state epoch, in which all records from `start_offset` on are available."""

        def change(stored: Stored | None) -> Stored | ErrorCode:
            if stored is None:
                return Stored(ShareState(state_epoch, start_offset=start_offset))
            return _replaced(stored, stored.state.initialized(state_epoch, start_offset))

        return _error_of(await self._change(key, change))

    async def read(self, key: SharePartitionKey, leader_epoch: int) -> Result:
        """Return the state to a leader, and fence its predecessors; NO_EPOCH writes nothing."""

        def change(stored: Stored | None) -> Stored | ErrorCode:
            if stored is None:
                return ErrorCode.INVALID_REQUEST
            state = stored.state.read_by(leader_epoch)
            return stored if state is stored.state else _replaced(stored, state)

        return await self._change(key, change)

    async def write(
        self,
        key: SharePartitionKey,
        state_epoch: int,
        leader_epoch: int,
        start_offset: int,
        batches: Sequence[StateBatch],
    ) -> ErrorCode:
        """Store a leader's changes; return NONE when they are replicated."""

        def change(stored: Stored | None) -> Stored | ErrorCode:
            if stored is None:
                return ErrorCode.INVALID_REQUEST
            error = stored.state.refuse_write(state_epoch, leader_epoch)
            return error or stored.updated(start_offset, batches)

        return _error_of(await self._change(key, change))

    async def delete(self, key: SharePartitionKey) -> ErrorCode:
        """Delete a state, if there is one."""
        return _error_of(await self._change(key, lambda _: None))

    async def summarize(self, key: SharePartitionKey) -> ShareSummary | ErrorCode:
        """Return the epochs and the progress of a share partition, also of one without a state."""
        shard = self._find_shard(key)
        if isinstance(shard, ErrorCode):
            return shard
        stored = shard.states.get(key)
        return ShareSummary() if stored is None else stored.state.summary()

    def loaded_states(self) -> Iterator[tuple[SharePartitionKey, ShareState]]:
        """Yield the states that this node coordinates, except those that are still loading."""
        for shard in self._current_shards():
            for key, stored in shard.states.copy().items():
                yield key, stored.state

    def is_loading(self) -> bool:
        """Return whether `loaded_states` will have further states soon."""
        return isinstance(self._listed_shards(), ErrorCode)

    def forget_deleted_topics(self) -> Steps[None]:
        """Start to delete the states of deleted topics. A new topic has another id: none waits."""
        self._clean_up()
        yield from ()

    def _clean_up(self) -> None:
        self._sweep(self._loaded)

    def _find_shard(self, key: SharePartitionKey) -> ShareShard | ErrorCode:
        if not key.group_id or key.partition < 0:
            return ErrorCode.INVALID_REQUEST
        if not self._parts.image.has_partition(key.topic_id, key.partition):
            return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        return self._shard_of(key.coordinator_key)

    async def _change(self, key: SharePartitionKey, change: _Change) -> Result:
        """Store a change; return the state after it, NONE if there is no state, or an error."""
        shard = self._find_shard(key)
        while not isinstance(shard, ErrorCode) and key in shard.writing:
            await shard.writing[key].wait()
            shard = self._find_shard(key)  # The append may have ended with the leader epoch.
        if isinstance(shard, ErrorCode):
            return shard
        before = shard.states.get(key)
        after = change(before)
        if isinstance(after, ErrorCode):
            return after
        if after is not before:
            write = shard.begin_write(key, after)
            error: ErrorCode = await outcome(partial(shard.append, *write))
            if error:
                return error
        return ErrorCode.NONE if after is None else after.state

    def _new_shard(self, partition: Partition) -> ShareShard:
        return ShareShard(partition, self._parts)

    def _loaded(self, shard: ShareShard) -> Steps[None]:
        def visit(key: SharePartitionKey) -> list[Write]:
            is_obsolete = key.topic_id not in self._parts.image.topic_names and key in shard.states
            return (
                [shard.begin_write(key, None)] if is_obsolete and key not in shard.writing else []
            )

        return shard.sweep(shard.states, visit)

    def _resigned(self, shard: ShareShard) -> None:
        """Requests wait only for appends, which end with the leader epoch."""
        states, shard.states = shard.states, {}
        self._background.start(release(states))


def _replaced(stored: Stored, result: Result) -> Stored | ErrorCode:
    return result if isinstance(result, ErrorCode) else stored.replaced(result)


def _error_of(result: Result) -> ErrorCode:
    return result if isinstance(result, ErrorCode) else ErrorCode.NONE
