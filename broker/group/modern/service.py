"""Serves the members of consumer groups or share groups: the shell around `ModernGroup`.

A group changes in memory at once. Every response waits until all changes of its group so far are
replicated, so that no member learns what a failover could take back. If a write fails, memory is
ahead of the log, and the shard loads the log again.
"""

import logging
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, cast

from ....protocol.errors import ErrorCode, Refusal
from ...coordinator.node_parts import NodeParts
from ...coordinator.shard import Done
from ...runtime.events import DECIDED_BY
from ..kind import loggable
from ..records import ModernKey
from ..shard import FindShard, GroupShard, GroupState
from ..timers import GroupTimers
from .group import JOIN_EPOCH, Heartbeat, ModernGroup, Reply

WAKE_UP_S = 6.0
"""Time for a heartbeat after the machine was asleep: the usual interval is five seconds."""


log = logging.getLogger("minikafka.group")


class ModernGroups[GroupT: ModernGroup[Any, Any]](ABC):
    """Serves the groups of one kind. `GroupCoordinator.modern` creates it at its first use."""

    group_class: type[GroupT]

    def __init__(self, parts: NodeParts, shard_of: FindShard) -> None:
        self._parts = parts
        self._shard_of = shard_of
        self._timers = GroupTimers(parts.group_loop, WAKE_UP_S)

    @property
    def is_idle(self) -> bool:
        """Whether the groups have no work besides their timers and writes."""
        return True

    @abstractmethod
    def new_group(self, group_id: str) -> GroupT:
        """Return a group without members."""

    def heartbeat(
        self, group_id: str, heartbeat: Heartbeat, answer: Callable[[Reply | Refusal], None]
    ) -> None:
        """Let a member join, stay or leave; `answer` is called once, now or later."""
        shard = self._shard_of(group_id)
        if isinstance(shard, ErrorCode):
            answer(Refusal(shard))
            return
        state = shard.groups.get(group_id)
        group = self._group_for(group_id, state, is_joining=heartbeat.epoch == JOIN_EPOCH)
        if isinstance(group, Refusal):
            answer(group)
            return
        reply = group.heartbeat(heartbeat, self._timers.now_ms())
        replaced: Sequence[bytes] = ()
        if state is None or state.group is not group:
            if isinstance(reply, Refusal):
                answer(reply)
                return
            state = shard.state_of(group_id)
            replaced = self._replace(shard, state, group)
        self.save(shard, state, lambda error: answer(Refusal(error) if error else reply), replaced)

    def find(self, group_id: str) -> GroupT | Refusal:
        """Return a group of this kind, or GROUP_ID_NOT_FOUND or another error."""
        shard = self._shard_of(group_id)
        if isinstance(shard, ErrorCode):
            return Refusal(shard)
        state = shard.groups.get(group_id)
        return self.group_of(state) or self._not_found(state)

    def group_of(self, state: GroupState | None) -> GroupT | None:
        """Return the group, if it exists and is of this kind."""
        group = None if state is None else state.group
        return group if isinstance(group, self.group_class) else None

    def save(
        self,
        shard: GroupShard,
        state: GroupState,
        done: Done | None = None,
        deleted_keys: Sequence[bytes] = (),
    ) -> None:
        """Write the changes of a group, and set its timer.

        `done` is called when these changes and all earlier ones are replicated, or with an error.
        """
        group = cast("GroupT", state.group)
        if changes := group.take_records(self._parts.clock.now_ms()):
            shard.save(state, [*((key, None) for key in deleted_keys), *changes])
        if line := group.take_log_line():
            self._parts.rebalances[group.group_type] += 1
            extra = {DECIDED_BY: group.decided_by}
            log.info("group %s: %s", loggable(group.group_id), line, extra=extra)
        tick = partial(self._tick, shard, state, group)
        self._timers.schedule(shard, state, group.deadline_ms(), tick)
        if done is not None:
            state.when_saved(done)

    def restore(self, state: GroupState, key: ModernKey, value: bytes) -> None:
        """Read the newest record of a key while a shard loads; may raise ProtocolError."""
        group = self.group_of(state) or self.new_group(key.group)
        group.restore(key, value)
        state.group, state.is_saved = group, True
        state.empty_since_ms = group.assigned_at_ms or state.empty_since_ms

    def loaded(self, shard: GroupShard, state: GroupState) -> None:
        """Start the sessions and the timer of a group that was just loaded, if it has this kind."""
        if (group := self.group_of(state)) is not None:
            group.start(self._timers.now_ms())
            self.save(shard, state)

    def resigned(self, shard: GroupShard) -> None:  # noqa: B027 - a subclass may have none
        """End the work for the groups of a shard, if there can be any besides timers and writes."""

    def _group_for(
        self, group_id: str, state: GroupState | None, *, is_joining: bool
    ) -> GroupT | Refusal:
        """Return the group of a request. A new one is not in the shard yet."""
        if state is not None and (group := self.group_of(state)) is not None:
            if state.metadata_version != self._parts.metadata_version:
                state.metadata_version = self._parts.metadata_version
                group.refresh_topics()
            return group
        if not is_joining and state is None and self._parts.is_reset:
            return Refusal(ErrorCode.UNKNOWN_MEMBER_ID)  # GROUP_ID_NOT_FOUND ends most clients.
        if not is_joining:
            return self._not_found(state)
        return self.new_group(group_id) if state is None else self._convert(state)

    def _convert(self, state: GroupState) -> GroupT | Refusal:
        """Return a group that replaces one of another kind if a join succeeds."""
        return self._not_found(state)

    def _replace(self, shard: GroupShard, state: GroupState, group: GroupT) -> list[bytes]:
        """Put a new group into the shard; return the keys of the records that it replaces."""
        del shard
        return state.replace_group(group)

    def _not_found(self, state: GroupState | None) -> Refusal:
        kind = self.group_class.group_type
        message = "the group does not exist" if state is None else f"this is not a {kind} group"
        return Refusal(ErrorCode.GROUP_ID_NOT_FOUND, message)

    def _tick(self, shard: GroupShard, state: GroupState, group: GroupT, now_ms: int) -> None:
        if not shard.is_outdated:
            group.tick(now_ms)
            self.save(shard, state)
