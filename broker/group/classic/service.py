"""The classic group protocol: JoinGroup, SyncGroup, Heartbeat and LeaveGroup.

`ClassicGroups` finds the group of a request, passes the request to the group's state machine
(`group.py`), performs the resulting effects (a response, or a write to the log and the next step),
and runs one timer per group.
"""

import logging
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from ....protocol.errors import ErrorCode
from ...coordinator.node_parts import NodeParts
from ...runtime.events import DECIDED_BY
from ..kind import Identity, loggable
from ..records import group_key
from ..shard import FindShard, GroupShard, GroupState
from ..timers import GroupTimers
from .group import (
    ClassicGroup,
    Effect,
    GroupLimits,
    Join,
    Joined,
    Save,
    Sync,
    Synced,
    member_name,
    partitions_of,
)
from .records import encode_group

MEMBER_ID_BYTES = 16
MAX_PREFIX_CHARACTERS = 1000
"""A member id starts with the client id, and must fit into a string of the protocol."""
WAKE_UP_S = 4.0
"""Time for a heartbeat after the machine was asleep: most clients send one every three seconds."""
log = logging.getLogger("minikafka.group")


class _Found(NamedTuple):
    """A classic group, and where it is stored."""

    shard: GroupShard
    state: GroupState
    group: ClassicGroup


def _as_classic(shard: GroupShard, state: GroupState | None) -> _Found | None:
    if state is None or not isinstance(state.group, ClassicGroup):
        return None
    return _Found(shard, state, state.group)


class ClassicGroups:
    """Serves the members of the classic groups that this node coordinates."""

    def __init__(self, parts: NodeParts, shard_of: FindShard) -> None:
        config = parts.config
        self._limits = GroupLimits(config.group_max_size, config.group_initial_rebalance_delay_ms)
        self._clock = parts.clock
        self._random = parts.random
        self._rebalances = parts.rebalances
        self._timers = GroupTimers(parts.group_loop, WAKE_UP_S)
        self._shard_of = shard_of

    def new_group(self, group_id: str) -> ClassicGroup:
        """Return a group without members."""
        return ClassicGroup(group_id, self._limits, self.new_id)

    def join(self, group_id: str, join: Join) -> None:
        """Add a member to a group; `join.handle` is called with the resulting `Joined`."""
        shard = self._shard_of(group_id) if group_id else ErrorCode.INVALID_GROUP_ID
        if isinstance(shard, ErrorCode):
            join.handle(Joined(join.handle, shard, join.member_id))
        elif join.member_id and group_id not in shard.groups:
            join.handle(Joined(join.handle, ErrorCode.UNKNOWN_MEMBER_ID, join.member_id))
        elif (found := _as_classic(shard, shard.state_of(group_id))) is None:
            join.handle(Joined(join.handle, ErrorCode.INCONSISTENT_GROUP_PROTOCOL, join.member_id))
        else:
            self._perform(found, found.group.join(join, self._timers.now_ms()))

    def sync(self, group_id: str, sync: Sync) -> None:
        """Request a member's assignment; `sync.handle` is called with the resulting `Synced`."""
        found = self._find_joined(group_id)
        if isinstance(found, ErrorCode):
            sync.handle(Synced(sync.handle, found))
            return
        self._perform(found, found.group.sync(sync, self._timers.now_ms()))

    def classic_heartbeat(self, group_id: str, identity: Identity) -> ErrorCode:
        """Extend a member's session; the error code says whether it must join again."""
        found = self._find_joined(group_id)
        if isinstance(found, ErrorCode):
            return found
        return found.group.heartbeat(identity, self._timers.now_ms())

    def leave(self, group_id: str, leaving: Sequence[Identity]) -> ErrorCode | list[ErrorCode]:
        """Remove members from a group.

        Returns one error for the whole request, or a result for each member.
        """
        found = self._find_joined(group_id)
        if found is ErrorCode.UNKNOWN_MEMBER_ID:
            return [found for _ in leaving]
        if isinstance(found, ErrorCode):
            return found
        errors: list[ErrorCode] = []
        for identity in leaving:
            error, effects = found.group.leave(identity, self._timers.now_ms())
            self._perform(found, effects)
            errors.append(error)
        return errors

    def connection_lost(self, group_id: str, handle: object) -> None:
        """Report that the client of the waiting join with this `handle` has disconnected."""
        found = self._find_joined(group_id)
        if not isinstance(found, ErrorCode):
            found.group.connection_lost(handle, self._timers.now_ms())
            self._schedule_tick(found)

    def disconnected(self, group_id: str, member_id: str) -> None:
        """Report that a connection of a prompt member has closed."""
        found = self._find_joined(group_id)
        if not isinstance(found, ErrorCode):
            found.group.disconnected(member_id, self._timers.now_ms())
            self._schedule_tick(found)

    def loaded(self, shard: GroupShard, state: GroupState) -> None:
        """Start the sessions and the timer of a group that was just loaded, if it is classic."""
        if (found := _as_classic(shard, state)) is not None:
            found.group.extend_sessions(self._timers.now_ms())
            self._schedule_tick(found)

    def resigned(self, shard: GroupShard, state: GroupState) -> None:
        """Answer the waiting requests of a group with NOT_COORDINATOR."""
        if (found := _as_classic(shard, state)) is not None:
            self._perform(found, found.group.resign())

    def retire(self, shard: GroupShard, state: GroupState, group: ClassicGroup) -> None:
        """Ask the waiting members of a group that has become a consumer group to join again."""
        self._perform(_Found(shard, state, group), group.resign(ErrorCode.REBALANCE_IN_PROGRESS))

    def take_over(self, shard: GroupShard, state: GroupState, group: ClassicGroup) -> None:
        """Serve a group that was a consumer group."""
        self._perform(_Found(shard, state, group), group.elect_leader(self._timers.now_ms()))

    def _find_joined(self, group_id: str) -> _Found | ErrorCode:
        """Return the group of a request that names a member, or an error.

        The empty group id is an error, because such a group has no members.
        """
        shard = self._shard_of(group_id) if group_id else ErrorCode.INVALID_GROUP_ID
        if isinstance(shard, ErrorCode):
            return shard
        return _as_classic(shard, shard.groups.get(group_id)) or ErrorCode.UNKNOWN_MEMBER_ID

    def new_id(self, prefix: str) -> str:
        """Return a new member id."""
        number = self._random.getrandbits(8 * MEMBER_ID_BYTES).to_bytes(MEMBER_ID_BYTES, "big")
        text, prefix = number.hex(), prefix[:MAX_PREFIX_CHARACTERS]
        return f"{prefix}-{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}"

    def _perform(self, found: _Found, effects: Iterable[Effect]) -> None:
        for effect in effects:
            match effect:
                case Save():
                    self._save(found, effect)
                case Joined() | Synced():
                    effect.handle(effect)
        if line := found.group.take_log_line():
            self._rebalances["classic"] += 1
            log.info(
                "group %s: %s",
                loggable(found.group.group_id),
                line,
                extra={DECIDED_BY: ClassicGroup.tick},
            )
        self._schedule_tick(found)

    def _save(self, found: _Found, save: Save) -> None:
        state, now_ms = found.state, self._clock.now_ms()
        state.writes += 1
        state.is_saved = True
        state.empty_since_ms = now_ms

        def appended(_: ErrorCode) -> None:
            state.writes -= 1

        def answer(error: ErrorCode) -> None:
            self._perform(found, save.then(error, self._timers.now_ms()))

        if log.isEnabledFor(logging.DEBUG):
            for member in save.group.members:
                if (partitions := partitions_of(member.assignment)) is not None:
                    text = ", ".join(partitions) or "no partitions"
                    log.debug(
                        "group %s: %s gets %s",
                        loggable(found.group.group_id),
                        member_name(member.member_id, member.group_instance_id),
                        loggable(text),
                    )
        key = group_key(found.group.group_id)
        found.shard.append([(key, encode_group(save.group, now_ms))], appended, answer)

    def _schedule_tick(self, found: _Found) -> None:
        def tick(now_ms: int) -> None:
            found.group.keep_waiting_members(found.state.committing, now_ms)
            self._perform(found, found.group.tick(now_ms))

        if found.state.group is found.group:
            self._timers.schedule(found.shard, found.state, found.group.deadline_ms(), tick)
