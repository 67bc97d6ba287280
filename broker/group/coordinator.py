"""The coordinator of the consumer groups that this node is responsible for.

`GroupCoordinator` has the groups, in one shard for each partition of `__consumer_offsets` that this
node leads. Requests go to one of its parts: `classic`, `consumer` or `share` for the members of
that kind of group, `offsets` for the committed offsets of all groups.

When this node stops leading a partition of `__consumer_offsets`, the waiting requests of its groups
are answered with NOT_COORDINATOR, which makes clients look for the new coordinator. Unfinished
operations count only if their records are in the log, which the next coordinator reads.
"""

from functools import cached_property, partial
from itertools import chain
from typing import TYPE_CHECKING, Any

from ...protocol.errors import ErrorCode
from ..coordinator.coordinator import Coordinator
from ..coordinator.node_parts import NodeParts
from ..coordinator.shard import Done
from ..replica.partition import Partition
from ..runtime.outcome import outcome
from ..runtime.step_type import Steps
from ..runtime.steps import release
from .classic.service import ClassicGroups
from .offset_manager import OffsetManager
from .records import GROUP_TYPES, ModernKey
from .shard import GroupShard, GroupState

if TYPE_CHECKING:
    from .consumer.service import ConsumerGroups
    from .modern.service import ModernGroups
    from .share.service import ShareGroups

ENTRIES_PER_WRITE = 8
"""An append of its own takes as long as this many entries of a step."""
_EVICTIONS = (
    ErrorCode.UNKNOWN_MEMBER_ID,
    ErrorCode.ILLEGAL_GENERATION,
    ErrorCode.FENCED_INSTANCE_ID,
    ErrorCode.FENCED_MEMBER_EPOCH,
    ErrorCode.STALE_MEMBER_EPOCH,
    ErrorCode.GROUP_ID_NOT_FOUND,
)
"""The errors after which a member gives up its partitions, its commit or its transaction."""


class GroupCoordinator(Coordinator[GroupShard]):
    """Coordinates all consumer groups for which this node is responsible."""

    def __init__(self, parts: NodeParts) -> None:
        regular_work = {self.expire: parts.config.offsets_retention_check_interval_ms}
        super().__init__(parts, regular_work, parts.group_loop)
        self.classic = ClassicGroups(parts, self._shard_of)
        self.offsets = OffsetManager(parts, self._shard_of)
        self._parts = parts
        self._modern: dict[str, ModernGroups[Any]] = {}
        """The parts that were needed so far, by the type of their groups."""

    @cached_property
    def consumer(self) -> ConsumerGroups:
        """Serves the members of consumer groups."""
        from .consumer.service import ConsumerGroups  # Imported on use, for a fast start.

        groups = self._modern["consumer"] = ConsumerGroups(self._parts, self._shard_of)
        return groups

    @cached_property
    def share(self) -> ShareGroups:
        """Serves the members of share groups."""
        from .share.service import ShareGroups  # Imported on use, for a fast start.

        groups = self._modern["share"] = ShareGroups(self._parts, self._shard_of)
        return groups

    def classic_of(self, group_id: str) -> ClassicGroups | ConsumerGroups:
        """Return the part that serves a request of the classic protocol for this group."""
        if "consumer" in self._modern:
            state = self.find(group_id)
            if isinstance(state, GroupState) and self.consumer.group_of(state) is not None:
                return self.consumer
        return self.classic

    def confirm_eviction(self, group_id: str, done: Done, result: ErrorCode) -> None:
        """Pass on the result of a member's request; confirm one that takes its partitions away."""
        if result in _EVICTIONS:
            self.confirm(group_id, done, result)
        else:
            done(result)

    def log_of(self, group_id: str) -> Partition | ErrorCode:
        """Return the partition of `__consumer_offsets` that stores a group, or an error."""
        shard = self._shard_of(group_id) if group_id else ErrorCode.INVALID_GROUP_ID
        return shard if isinstance(shard, ErrorCode) else shard.partition

    def find(self, group_id: str) -> GroupState | ErrorCode | None:
        """Return a group; None if it does not exist, an error if it is loading or not led here."""
        shard = self._shard_of(group_id)
        return shard if isinstance(shard, ErrorCode) else shard.groups.get(group_id)

    def groups(self) -> list[GroupState] | ErrorCode:
        """Return all groups that this node coordinates, or COORDINATOR_LOAD_IN_PROGRESS."""
        shards = self._listed_shards()
        if isinstance(shards, ErrorCode):
            return shards
        return [*chain.from_iterable(shard.groups.values() for shard in shards)]

    def loaded_groups(self) -> list[GroupState]:
        """Return the groups that this node coordinates, except those that are still loading."""
        return [*chain.from_iterable(shard.groups.values() for shard in self._current_shards())]

    async def delete(self, group_id: str) -> ErrorCode:
        """Delete a group without members, and all that is stored for it."""
        delete_records = partial(self.offsets.delete_group, group_id)
        state = self.find(group_id)
        if isinstance(state, GroupState) and state.group.summarize().group_type == "share":
            return await self.share.delete_group(group_id, delete_records)
        return await outcome(delete_records)

    def is_idle(self) -> bool:
        """Return whether all groups are loaded, and all their changes are replicated."""
        if not self._background.is_idle:
            return False
        groups = self.groups()
        is_saved = not isinstance(groups, ErrorCode) and not any(each.writes for each in groups)
        return is_saved and all(each.is_idle for each in self._modern.values())

    def forget_deleted_topics(self) -> Steps[None]:
        """Delete the offsets that groups have committed for topics that no longer exist."""
        for shard in list(self._shards.values()):
            if shard.is_loaded:
                yield from self.offsets.forget_deleted_topics(shard)

    def expire(self) -> None:
        """Start to delete expired committed offsets, and groups without members and offsets."""
        self._sweep(self.offsets.expire)

    def _new_shard(self, partition: Partition) -> GroupShard:
        image, new_group, restore = self._parts.image, self.classic.new_group, self._restore_modern
        shard = GroupShard(
            partition, self._replicas, image, self._clock, self._loop, new_group, restore
        )
        partition.on_transaction_end = shard.end_transaction
        return shard

    def _restore_modern(self, state: GroupState, key: ModernKey, value: bytes) -> None:
        groups = self.share if GROUP_TYPES[key.record_type] == "share" else self.consumer
        groups.restore(state, key, value)

    def _loaded(self, shard: GroupShard) -> Steps[None]:
        yield from self.offsets.forget_deleted_topics(shard)
        for is_empty in True, False:  # Sessions start last, just before heartbeats are accepted.
            for state in list(shard.groups.values()):
                if state.group.is_empty == is_empty:
                    for groups in self.classic, *self._modern.values():
                        groups.loaded(shard, state)
                yield 1 + ENTRIES_PER_WRITE * state.writes
        yield from self.offsets.forget_deleted_topics(shard)  # Those of the meantime.

    def _resigned(self, shard: GroupShard) -> None:
        shard.partition.on_transaction_end = None
        for group_id, state in list(shard.active.items()):
            shard.forget(group_id)
            self.classic.resigned(shard, state)
        idle, shard.groups = shard.groups, {}
        self._background.start(release(idle))
        for groups in self._modern.values():
            groups.resigned(shard)
