"""The coordinator of the consumer groups that this node is responsible for.

`GroupCoordinator` finds the group of a request, passes the request to the group's state machine,
performs the resulting effects (a response, or a write to the log and the next step), and runs one
timer per group.

When this node stops leading a partition of `__consumer_offsets`, the waiting requests of its groups
are answered with NOT_COORDINATOR, which makes clients look for the new coordinator. Unfinished
operations count only if their records are in the log, which the next coordinator reads.
"""

import logging
from collections.abc import Iterable, Iterator, Sequence

from ...protocol.consumer_protocol import CONSUMER_PROTOCOL_TYPE
from ...protocol.errors import ErrorCode
from ..coordinator.coordinator import Coordinator
from ..coordinator.node_parts import NodeParts
from ..coordinator.shard import Done
from ..events import DECIDED_BY
from ..replica.partition import Partition
from . import records
from .group import (
    Effect,
    Group,
    GroupLimits,
    Identity,
    Join,
    Joined,
    Save,
    State,
    Sync,
    Synced,
    loggable,
    member_name,
    partitions_of,
    topics_of,
)
from .offsets import Change, TopicPartition
from .shard import GroupShard, GroupState

MEMBER_ID_BYTES = 16
OFFSETS_PER_BATCH = 30
"""The number of offsets that are deleted together; names of any length fit into one batch."""
MAX_LATE_MS = 100
"""A timer that runs later than this shows that the process stood still."""
CATCH_UP_S = 0.2
"""Time after a standstill in which members can still show that they are alive."""
MIN_SLEEP_MS = 5000
"""A timer that runs later than this shows that the machine was asleep, probably with the members.

On macOS, the clock of uvloop includes the time asleep.
"""
WAKE_UP_S = 4.0
"""Replaces CATCH_UP_S after a sleep: most clients send a heartbeat every three seconds."""
log = logging.getLogger("minikafka.group")


class GroupCoordinator(Coordinator[GroupShard]):
    """Coordinates all consumer groups for which this node is responsible."""

    def __init__(self, parts: NodeParts) -> None:
        config = parts.config
        regular_work = {self.expire: config.offsets_retention_check_interval_ms}
        super().__init__(parts, regular_work, parts.group_loop)
        self._expiration_clock = parts.expiration_clock
        self._random = parts.random
        self._limits = GroupLimits(config.group_max_size, config.group_initial_rebalance_delay_ms)
        self._retention_ms = config.offsets_retention_minutes * 60_000
        self._topics = parts.image.topics

    def join(self, group_id: str, join: Join) -> None:
        """Add a member to a group; `join.handle` is called with the resulting `Joined`."""
        found = self._find(group_id) if group_id else ErrorCode.INVALID_GROUP_ID
        if isinstance(found, ErrorCode):
            join.handle(Joined(join.handle, found, join.member_id))
            return
        shard, state = found
        if state is None:
            if join.member_id:
                error = ErrorCode.UNKNOWN_MEMBER_ID
                join.handle(Joined(join.handle, error, join.member_id))
                return
            state = shard.state_of(group_id)
        self._perform(shard, state, state.group.join(join, self._now_ms()))

    def sync(self, group_id: str, sync: Sync) -> None:
        """Request a member's assignment; `sync.handle` is called with the resulting `Synced`."""
        found = self._find_joined(group_id)
        if isinstance(found, ErrorCode):
            sync.handle(Synced(sync.handle, found))
            return
        shard, state = found
        self._perform(shard, state, state.group.sync(sync, self._now_ms()))

    def heartbeat(self, group_id: str, identity: Identity) -> ErrorCode:
        """Extend a member's session; the error code says whether it must join again."""
        found = self._find_joined(group_id)
        if isinstance(found, ErrorCode):
            return found
        return found[1].group.heartbeat(identity, self._now_ms())

    def leave(self, group_id: str, leaving: Sequence[Identity]) -> ErrorCode | list[ErrorCode]:
        """Remove members from a group.

        Returns one error for the whole request, or a result for each member.
        """
        found = self._find_joined(group_id)
        if found is ErrorCode.UNKNOWN_MEMBER_ID:
            return [found for _ in leaving]
        if isinstance(found, ErrorCode):
            return found
        shard, state = found
        errors: list[ErrorCode] = []
        for identity in leaving:
            error, effects = state.group.leave(identity, self._now_ms())
            self._perform(shard, state, effects)
            errors.append(error)
        return errors

    def connection_lost(self, group_id: str, handle: object) -> None:
        """Report that the client of the waiting join with this `handle` has disconnected."""
        found = self._find_joined(group_id)
        if not isinstance(found, ErrorCode):
            found[1].group.connection_lost(handle, self._now_ms())
            self._schedule_tick(*found)

    def commit(
        self, group_id: str, identity: Identity, commits: Sequence[Change], done: Done
    ) -> None:
        """Store committed offsets. `done` is called with NONE after replication, or with the error.

        There must be at least one. Any client may commit for a group without members, also for the
        empty group id.
        """
        found = self._find_for_commit(group_id, identity)
        if isinstance(found, ErrorCode):
            done(found)
            return
        shard, state = found
        error = state.group.check_commit(identity, self._now_ms())
        if error:
            done(error)
            return
        if log.isEnabledFor(logging.DEBUG):
            offsets = (
                f"{topic}-{index} at {committed.offset}"
                for (topic, index), committed, _ in commits
                if committed is not None
            )
            log.debug("group %s: commits %s", loggable(group_id), loggable(", ".join(offsets)))
        self._write(shard, state, commits, done)

    def commit_in_transaction(
        self,
        group_id: str,
        identity: Identity,
        producer: tuple[int, int],
        commits: Sequence[Change],
        done: Done,
    ) -> None:
        """Store offsets that take effect when the producer's transaction commits (KIP-98).

        The producer, given as (id, epoch), must be admitted to the partition from `log_of`, so that
        this gets a marker when the transaction ends. `done` is called as in `commit`.
        """
        found = self._find_for_commit(group_id, identity)
        if isinstance(found, ErrorCode):
            done(found)
            return
        shard, state = found
        error = state.group.check_transactional_commit(identity)
        if error:
            done(error)
            return
        producer_id, _ = producer
        shard.begin_transaction(producer_id, group_id)
        pending = [each._replace(producer_id=producer_id) for each in commits]
        self._write(shard, state, pending, done, producer=producer)

    def log_of(self, group_id: str) -> Partition | ErrorCode:
        """Return the partition of `__consumer_offsets` that stores a group, or an error."""
        shard = self._shard_of(group_id) if group_id else ErrorCode.INVALID_GROUP_ID
        return shard if isinstance(shard, ErrorCode) else shard.partition

    def find(self, group_id: str) -> GroupState | ErrorCode | None:
        """Return a group; None if it does not exist, an error if it is loading or not led here."""
        found = self._find(group_id)
        return found if isinstance(found, ErrorCode) else found[1]

    def groups(self) -> Iterator[GroupState] | ErrorCode:
        """Return all groups that this node coordinates, or COORDINATOR_LOAD_IN_PROGRESS."""
        shards = self._listed_shards()
        if isinstance(shards, ErrorCode):
            return shards
        return (state for shard in shards for state in shard.groups.values())

    def loaded_groups(self) -> list[GroupState]:
        """Return the groups that this node coordinates, except those that are still loading."""
        return [state for shard in self._current_shards() for state in shard.groups.values()]

    def delete(self, group_id: str, done: Done) -> None:
        """Delete a group without members, and its committed offsets."""
        found = self._find_known(group_id)
        if isinstance(found, ErrorCode):
            done(found)
            return
        shard, state = found
        error = state.group.delete()
        if error:
            done(error)
            return
        self._delete_offsets(shard, state, [*state.offsets.partitions()], done, is_end=True)

    def delete_offsets(
        self, group_id: str, partitions: Sequence[TopicPartition], done: Done
    ) -> None:
        """Delete a group's committed offsets for these partitions.

        The caller checks that the group does not use these topics.
        """
        found = self._find_known(group_id)
        if isinstance(found, ErrorCode):
            done(found)
            return
        shard, state = found
        stored = state.offsets.partitions()
        known = [each for each in dict.fromkeys(partitions) if each in stored]
        self._delete_offsets(shard, state, known, done)

    def forget_deleted_topics(self) -> None:
        """Delete the offsets that groups have committed for topics that no longer exist.

        Otherwise, consumers of a new topic with the same name would start from these offsets.
        """
        for shard in self._shards.values():
            if shard.is_loaded:  # The others do this when they are loaded.
                self._forget_deleted_topics(shard)

    def subscribed_topics(self, group: Group) -> set[str] | None:
        """Return the topics that the members subscribe to; None if they are not consumers.

        None also stands for subscriptions in an unknown format.
        """
        if group.roster.protocol_type != CONSUMER_PROTOCOL_TYPE:
            return None
        topics: set[str] = set()
        for view in group.roster.views():
            wanted = topics_of(view.subscription)
            if wanted is None:
                return None
            topics |= wanted
        return topics

    def expire(self) -> None:
        """Delete expired committed offsets, and groups without members and offsets."""
        before_ms = self._expiration_clock.before_ms(self._retention_ms)
        for shard in self._current_shards():
            for state in list(shard.groups.values()):
                self._expire_group(shard, state, before_ms)
            self._forget_deleted_topics(shard)  # Again, if a full disk has prevented it.

    def _forget_deleted_topics(self, shard: GroupShard) -> None:
        for state in list(shard.groups.values()):
            gone = [each for each in state.offsets.partitions() if each[0] not in self._topics]
            if gone:
                self._delete_offsets(shard, state, gone, _log_failure)

    def _expire_group(self, shard: GroupShard, state: GroupState, before_ms: int) -> None:
        group = state.group
        is_empty = group.state is State.EMPTY
        subscribed = set[str]() if is_empty else self.subscribed_topics(group)
        if subscribed is None:
            return
        # A group that never had members expires each offset by its own age alone.
        empty_since_ms = state.empty_since_ms if is_empty and state.is_saved else None
        old = state.offsets.expired(before_ms, empty_since_ms, subscribed)
        is_end = group.is_vacant and len(old) == len(state.offsets.partitions())
        if old or is_end:
            self._delete_offsets(shard, state, old, _log_failure, is_end=is_end)

    def _delete_offsets(
        self,
        shard: GroupShard,
        state: GroupState,
        partitions: Sequence[TopicPartition],
        done: Done,
        *,
        is_end: bool = False,
    ) -> None:
        """Write tombstones, in several batches if there are many; `done` is called after the last.

        They are written together, so the last result holds for all. `is_end` as in `_write`.
        """
        changes = [Change(partition, None) for partition in partitions]
        while len(changes) > OFFSETS_PER_BATCH:
            self._write(shard, state, changes[:OFFSETS_PER_BATCH], lambda _: None)
            changes = changes[OFFSETS_PER_BATCH:]
        self._write(shard, state, changes, done, is_end=is_end)

    def _write(
        self,
        shard: GroupShard,
        state: GroupState,
        changes: Sequence[Change],
        done: Done,
        *,
        producer: tuple[int, int] | None = None,
        is_end: bool = False,
    ) -> None:
        """Write changes of a group's offsets to the log; `done` is called after replication.

        `is_end` also deletes the group, unless it is in use again when the tombstone is in the log.
        """
        group_id = state.group.group_id
        entries = [
            (records.offset_key(group_id, *partition),
             None if committed is None else records.encode_offset(committed))
            for partition, committed, _ in changes
        ]  # fmt: skip
        if is_end and state.is_saved:
            entries.append((records.group_key(group_id), None))
        state.writes += 1
        for change in changes:
            state.offsets.begin(change)

        def appended(error: ErrorCode) -> None:
            state.writes -= 1
            for change in changes:
                state.offsets.end(change, is_safe=not error)
            if is_end and not error and state.is_unused:
                shard.forget(group_id)

        if entries:
            shard.append(entries, appended, done, producer)
        else:
            appended(ErrorCode.NONE)
            done(ErrorCode.NONE)

    def _new_shard(self, partition: Partition) -> GroupShard:
        shard = GroupShard(partition, self._replicas, self._clock, self._loop, self._new_group)
        partition.on_transaction_end = shard.end_transaction
        return shard

    def _loaded(self, shard: GroupShard) -> None:
        for state in shard.groups.values():
            self._schedule_tick(shard, state)
        self._forget_deleted_topics(shard)

    def _resigned(self, shard: GroupShard) -> None:
        for group_id, state in list(shard.groups.items()):
            shard.forget(group_id)
            self._perform(shard, state, state.group.resign())

    def _find(self, group_id: str) -> tuple[GroupShard, GroupState | None] | ErrorCode:
        shard = self._shard_of(group_id)
        return shard if isinstance(shard, ErrorCode) else (shard, shard.groups.get(group_id))

    def _find_for_commit(
        self, group_id: str, identity: Identity
    ) -> tuple[GroupShard, GroupState] | ErrorCode:
        """Return the group of a commit; a client that is not a member creates it if necessary."""
        found = self._find(group_id)
        if isinstance(found, ErrorCode):
            return found
        shard, state = found
        if state is None and identity.generation >= 0:
            return ErrorCode.ILLEGAL_GENERATION
        return shard, state or shard.state_of(group_id)

    def _find_known(self, group_id: str) -> tuple[GroupShard, GroupState] | ErrorCode:
        found = self._find(group_id)
        if isinstance(found, ErrorCode):
            return found
        shard, state = found
        return ErrorCode.GROUP_ID_NOT_FOUND if state is None else (shard, state)

    def _find_joined(self, group_id: str) -> tuple[GroupShard, GroupState] | ErrorCode:
        """Return the group of a request that names a member, or an error.

        The empty group id is an error, because such a group has no members.
        """
        if not group_id:
            return ErrorCode.INVALID_GROUP_ID
        found = self._find_known(group_id)
        return ErrorCode.UNKNOWN_MEMBER_ID if found is ErrorCode.GROUP_ID_NOT_FOUND else found

    def _now_ms(self) -> int:
        """Return the current monotonic time, by which members and rebalances time out."""
        return int(self._loop.time() * 1000)

    def _new_group(self, group_id: str) -> Group:
        return Group(group_id, self._limits, self._new_id)

    def _new_id(self, prefix: str) -> str:
        number = self._random.getrandbits(8 * MEMBER_ID_BYTES).to_bytes(MEMBER_ID_BYTES, "big")
        text = number.hex()
        return f"{prefix}-{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}"

    def _perform(self, shard: GroupShard, state: GroupState, effects: Iterable[Effect]) -> None:
        for effect in effects:
            match effect:
                case Save():
                    self._save(shard, state, effect)
                case Joined() | Synced():
                    effect.handle(effect)
        if news := state.group.take_news():
            log.info(
                "group %s: %s", loggable(state.group.group_id), news, extra={DECIDED_BY: Group.tick}
            )
        self._schedule_tick(shard, state)

    def _save(self, shard: GroupShard, state: GroupState, save: Save) -> None:
        now_ms = self._clock.now_ms()
        state.writes += 1
        state.is_saved = True
        state.empty_since_ms = now_ms

        def appended(error: ErrorCode) -> None:
            state.writes -= 1
            self._perform(shard, state, save.then(error, self._now_ms()))

        if log.isEnabledFor(logging.DEBUG):
            for member in save.group.members:
                if (partitions := partitions_of(member.assignment)) is not None:
                    text = ", ".join(partitions) or "no partitions"
                    log.debug(
                        "group %s: %s gets %s",
                        loggable(state.group.group_id),
                        member_name(member.member_id, member.group_instance_id),
                        loggable(text),
                    )
        key = records.group_key(state.group.group_id)
        shard.append([(key, records.encode_group(save.group, now_ms))], appended)

    def _schedule_tick(self, shard: GroupShard, state: GroupState) -> None:
        """Set a timer for the group's next timeout. An earlier timer stays: it calls this again."""
        deadline_ms = state.group.deadline_ms()
        if deadline_ms is None or shard.is_resigned:
            return
        if state.timer is not None:
            if state.timer_ms <= deadline_ms:
                return
            state.timer.cancel()
        when_s = deadline_ms / 1000
        state.timer = self._loop.call_at(when_s, self._tick, shard, state, deadline_ms)
        state.timer_ms = deadline_ms

    def _tick(
        self, shard: GroupShard, state: GroupState, deadline_ms: int, is_postponed: bool = False
    ) -> None:
        late_ms = self._now_ms() - deadline_ms
        if not is_postponed and late_ms > MAX_LATE_MS:
            # This process stood still. First read the heartbeats that have arrived meanwhile.
            delay_s = WAKE_UP_S if late_ms > MIN_SLEEP_MS else CATCH_UP_S
            state.timer = self._loop.call_later(
                delay_s, self._tick, shard, state, deadline_ms, True
            )
            return
        state.timer = None
        # After rounding, the clock may be just short of the deadline that has triggered this call.
        now_ms = max(self._now_ms(), deadline_ms)
        self._perform(shard, state, state.group.tick(now_ms))


def _log_failure(error: ErrorCode) -> None:
    """Log that a clean-up of offsets or groups has failed: no client waits for its result."""
    if error:
        log.warning("cannot delete obsolete committed offsets, trying again later: %s", error.name)
