"""Serves the members of consumer groups (KIP-848), and changes groups between the two protocols.

`GroupCoordinator.classic_of` sends the classic requests for a consumer group here. A group without
members always takes the protocol of its next member. With members, the broker option
`group.consumer.migration.policy` decides.
"""

import logging
from collections.abc import Sequence
from typing import cast

from ....protocol.errors import ErrorCode, Refusal
from ...coordinator.node_parts import NodeParts
from ...coordinator.shard import Done
from ..classic.group import ClassicGroup, Join, Joined, Sync, Synced
from ..classic.records import encode_group
from ..classic.service import ClassicGroups
from ..kind import Identity, loggable
from ..modern.group import Settings
from ..modern.service import ModernGroups
from ..records import group_key
from ..shard import FindShard, GroupShard, GroupState
from .mixed import MixedGroup, protocols_of

log = logging.getLogger("minikafka.group")


class ConsumerGroups(ModernGroups[MixedGroup]):
    """Serves the members of the consumer groups that this node coordinates."""

    group_class = MixedGroup

    def __init__(self, parts: NodeParts, shard_of: FindShard) -> None:
        super().__init__(parts, shard_of)
        self.assignors = parts.config.group_consumer_assignors.split(",")
        """The assignors that members may choose; the first is the default."""
        self._policy = parts.config.group_consumer_migration_policy
        self._classic = ClassicGroups(parts, shard_of)

    def new_group(self, group_id: str) -> MixedGroup:
        """Return a group without members."""

        def settings() -> Settings:
            config = self._parts.group_config(group_id)
            return Settings(
                config.consumer_session_timeout_ms,
                config.consumer_heartbeat_interval_ms,
                self._parts.config.group_consumer_max_size,
            )

        return MixedGroup(group_id, self._parts.image, settings, self.assignors)

    def save(
        self,
        shard: GroupShard,
        state: GroupState,
        done: Done | None = None,
        deleted_keys: Sequence[bytes] = (),
    ) -> None:
        """Write the changes of a group; it becomes classic if it has only classic members."""
        super().save(shard, state, done, deleted_keys)
        group = self.group_of(state)
        if group is None or self._policy not in ("bidirectional", "downgrade"):
            return
        if len(group.members) <= self._parts.config.group_max_size and group.can_downgrade():
            self._downgrade(shard, state, group)

    def join(self, group_id: str, join: Join) -> None:
        """As `ClassicGroups.join`."""
        shard, state, group = self._classic_target(group_id)
        if group.is_empty:
            self._downgrade(shard, state, group)
            self._classic.join(group_id, join)
        elif self._policy == "disabled" and not group.knows(join):
            join.handle(Joined(join.handle, ErrorCode.INCONSISTENT_GROUP_PROTOCOL, join.member_id))
        else:
            joined = group.join(join, self._classic.new_id, self._timers.now_ms())

            def saved(error: ErrorCode) -> None:
                join.handle(Joined(join.handle, error, join.member_id) if error else joined)

            self.save(shard, state, saved)

    def sync(self, group_id: str, sync: Sync) -> None:
        """As `ClassicGroups.sync`."""
        shard, state, group = self._classic_target(group_id)
        synced = group.sync(sync, self._timers.now_ms())
        self.save(
            shard, state, lambda error: sync.handle(Synced(sync.handle, error) if error else synced)
        )

    def classic_heartbeat(self, group_id: str, identity: Identity) -> ErrorCode:
        """As `ClassicGroups.classic_heartbeat`."""
        shard, state, group = self._classic_target(group_id)
        error = group.classic_heartbeat(identity, self._timers.now_ms())
        self.save(shard, state)
        return error

    def leave(self, group_id: str, leaving: Sequence[Identity]) -> list[ErrorCode]:
        """As `ClassicGroups.leave`."""
        shard, state, group = self._classic_target(group_id)
        errors = [group.leave(each, self._timers.now_ms()) for each in leaving]
        self.save(shard, state)
        return errors

    def _classic_target(self, group_id: str) -> tuple[GroupShard, GroupState, MixedGroup]:
        """Return the consumer group that `GroupCoordinator.classic_of` has just found."""
        shard = cast("GroupShard", self._shard_of(group_id))
        state = shard.groups[group_id]
        return shard, state, cast("MixedGroup", self._group_for(group_id, state, is_joining=False))

    def _convert(self, state: GroupState) -> MixedGroup | Refusal:
        classic = state.group
        if not isinstance(classic, ClassicGroup):
            return self._not_found(state)
        if not classic.is_empty and self._policy not in ("bidirectional", "upgrade"):
            message = f"the group is classic, and group.consumer.migration.policy={self._policy}"
            return Refusal(ErrorCode.GROUP_ID_NOT_FOUND, message)
        group = self.new_group(classic.group_id)
        return group.upgrade(classic, self._timers.now_ms()) or group

    def _replace(self, shard: GroupShard, state: GroupState, group: MixedGroup) -> list[bytes]:
        classic = state.group
        keys = super()._replace(shard, state, group)
        if isinstance(classic, ClassicGroup) and not classic.is_empty:
            log.info("group %s: changes to the consumer protocol", loggable(group.group_id))
            self._classic.retire(shard, state, classic)
        return keys

    def _downgrade(self, shard: GroupShard, state: GroupState, group: MixedGroup) -> None:
        saved, classic = group.downgraded(), self._classic.new_group(group.group_id)
        classic.replay(saved, self._timers.now_ms())
        for member_id, member in classic.roster.members.items():
            member.protocols = tuple(protocols_of(group.members[member_id]).items())
        tombstones = [(key, None) for key in state.replace_group(classic)]
        value = encode_group(saved, self._parts.clock.now_ms())
        shard.save(state, [*tombstones, (group_key(group.group_id), value)])
        if group.members:
            log.info("group %s: changes to the classic protocol", loggable(group.group_id))
            self._classic.take_over(shard, state, classic)
