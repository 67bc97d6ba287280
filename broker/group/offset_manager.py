"""Commits, deletes and expires the offsets of groups of any kind.

The group decides who may commit, and which topics it uses (`kind.py`). A group ends with its
offsets: it is deleted when it has neither members nor offsets, or on request.

A group that has lost its offsets repeats or skips records, and no age shows that a group will not
return. So unless `offsets.retention.minutes` is set, the number of unused groups is limited instead
of their age. That limit is only for programs that leave a new group behind at each start.
"""

import logging
from collections.abc import Iterable, Sequence

from ...protocol.errors import ErrorCode
from ..coordinator.node_parts import NodeParts
from ..coordinator.shard import Done, Write
from ..log.topic_partition import TopicPartition
from ..runtime.step_type import Steps
from . import records
from .kind import Identity, loggable
from .offsets import Change
from .shard import FindShard, GroupShard, GroupState

OFFSETS_PER_BATCH = 30
"""The number of offsets that are deleted together; names of any length fit into one batch."""
KEPT_GROUPS = 5000
"""The number of groups without members that keep their offsets at any age, in each shard."""
SURPLUS_RETENTION_MS = 7 * 24 * 3_600_000
"""The retention of further groups: Kafka's default, so that none expires sooner than there."""

log = logging.getLogger("minikafka.group")


class OffsetManager:
    """Writes the changes of committed offsets to the log, and applies them after replication."""

    def __init__(self, parts: NodeParts, shard_of: FindShard) -> None:
        self._topic_ids = parts.image.topic_names
        self._loop = parts.group_loop
        self._expiration_clock = parts.expiration_clock
        self._retention_ms = parts.config.offsets_retention_minutes * 60_000
        self._limits_groups = "offsets.retention.minutes" not in parts.config.texts_set()
        self._shard_of = shard_of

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
        error = state.group.check_commit(identity, commits, int(self._loop.time() * 1000))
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

        def answer(error: ErrorCode) -> None:
            state.committing.remove(identity.member_id)
            done(error)

        state.committing.append(identity.member_id)
        shard.append(*_begin_write(shard, state, commits), answer)

    def commit_in_transaction(
        self,
        group_id: str,
        identity: Identity,
        producer: tuple[int, int],
        commits: Sequence[Change],
        done: Done,
    ) -> None:
        """Store offsets that take effect when the producer's transaction commits (KIP-98).

        The producer, given as (id, epoch), must be admitted to the group's partition, so that this
        gets a marker when the transaction ends. `done` is called as in `commit`.
        """
        found = self._find_for_commit(group_id, identity)
        if isinstance(found, ErrorCode):
            done(found)
            return
        shard, state = found
        error = state.group.check_transactional_commit(identity, commits)
        if error:
            done(error)
            return
        producer_id, _ = producer
        # A topic may have been replaced while the producer was being admitted. Its offset counts as
        # deleted with it, and must not overwrite one of the new topic.
        pending = [
            each._replace(producer_id=producer_id)
            for each in commits
            if each.committed is not None and each.committed.topic_id in self._topic_ids
        ]
        if not pending:
            done(ErrorCode.NONE)
            return
        shard.begin_transaction(producer_id, group_id)
        shard.append(*_begin_write(shard, state, pending), done, producer)

    def delete_group(self, group_id: str, done: Done) -> None:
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
        _append(shard, _deletion(shard, state, state.offsets.partitions(), is_end=True), done)

    def delete(self, group_id: str, partitions: Sequence[TopicPartition], done: Done) -> None:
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
        _append(shard, _deletion(shard, state, known), done)

    def forget_deleted_topics(self, shard: GroupShard) -> Steps[None]:
        """Delete the offsets that groups have committed for deleted topics.

        Readers no longer see them. But if one is stored without its topic's id, the next
        coordinator would assign it to a new topic with the same name.
        """

        def visit(group_id: str) -> list[Write]:
            if (state := shard.groups.get(group_id)) is None:
                return []
            gone = state.offsets.of_deleted_topics()
            return _deletion(shard, state, gone) if gone else []

        while deleted := shard.topic_ids.difference(self._topic_ids):
            shard.topic_ids -= deleted
            yield from shard.sweep(shard.groups, visit)

    def expire(self, shard: GroupShard) -> Steps[None]:
        """Delete offsets that were unused for their retention, and groups with nothing left."""
        surplus = (yield from _surplus_groups(shard)) if self._limits_groups else set[str]()
        before_ms = self._expiration_clock.before_ms(self._retention_ms)
        surplus_before_ms = self._expiration_clock.before_ms(SURPLUS_RETENTION_MS)

        def visit(group_id: str) -> list[Write]:
            limit_ms = surplus_before_ms if group_id in surplus else before_ms
            return self._expire(shard, group_id, limit_ms)

        yield from shard.sweep(shard.groups, visit)

    def _expire(self, shard: GroupShard, group_id: str, before_ms: int) -> list[Write]:
        if (state := shard.groups.get(group_id)) is None:
            return []
        group, stored = state.group, state.offsets.partitions()
        # A full disk may have kept `forget_deleted_topics` from deleting these.
        old = state.offsets.of_deleted_topics()
        is_end = False
        if (subscribed := group.subscribed_topics()) is not None:
            # A group that never had members expires each offset by its own age alone.
            empty_since_ms = state.empty_since_ms if group.is_empty and state.is_saved else None
            old.update(state.offsets.expired(before_ms, empty_since_ms, subscribed))
            is_end = old == stored and group.is_vacant
        return _deletion(shard, state, sorted(old), is_end=is_end) if old or is_end else []

    def _find_for_commit(
        self, group_id: str, identity: Identity
    ) -> tuple[GroupShard, GroupState] | ErrorCode:
        """Return the group of a commit; a client that is not a member creates it if necessary."""
        shard = self._shard_of(group_id)
        if isinstance(shard, ErrorCode):
            return shard
        if identity.generation >= 0 and group_id not in shard.groups:
            return ErrorCode.ILLEGAL_GENERATION
        return shard, shard.state_of(group_id)

    def _find_known(self, group_id: str) -> tuple[GroupShard, GroupState] | ErrorCode:
        shard = self._shard_of(group_id)
        if isinstance(shard, ErrorCode):
            return shard
        state = shard.groups.get(group_id)
        return ErrorCode.GROUP_ID_NOT_FOUND if state is None else (shard, state)


def _surplus_groups(shard: GroupShard) -> Steps[set[str]]:
    """Return the groups without members, except the KEPT_GROUPS that have committed last."""
    if len(shard.groups) <= KEPT_GROUPS:
        return set()
    last_commits_ms: dict[str, int] = {}
    for state in list(shard.groups.values()):
        offsets = state.offsets.newest().values()
        if offsets and state.group.is_empty:
            last_commits_ms[state.group.group_id] = max(each.timestamp_ms for each in offsets)
        yield 1 + len(offsets)
    surplus = sorted(last_commits_ms, key=last_commits_ms.__getitem__)[:-KEPT_GROUPS]
    if surplus:
        log.warning(
            "a partition of __consumer_offsets has more than %d groups without members, so those "
            "with the oldest commits, such as %s, lose their offsets after 7 days without use: "
            "delete abandoned groups, or set offsets.retention.minutes",
            KEPT_GROUPS,
            loggable(surplus[0]),
        )
    return set(surplus)


def _append(shard: GroupShard, writes: Sequence[Write], done: Done) -> None:
    """Append several batches. They are written together, so the last result holds for all."""
    *others, last = writes
    for write in others:
        shard.append(*write)
    if last.entries:
        shard.append(*last, done)
    else:
        last.done(ErrorCode.NONE)
        done(ErrorCode.NONE)


def _deletion(
    shard: GroupShard,
    state: GroupState,
    partitions: Iterable[TopicPartition],
    *,
    is_end: bool = False,
) -> list[Write]:
    """Call `_begin_write` for the tombstones of these offsets, several times if they are many."""
    changes = [Change(partition, None) for partition in partitions]
    writes: list[Write] = []
    while len(changes) > OFFSETS_PER_BATCH:
        writes.append(_begin_write(shard, state, changes[:OFFSETS_PER_BATCH]))
        changes = changes[OFFSETS_PER_BATCH:]
    return [*writes, _begin_write(shard, state, changes, is_end=is_end)]


def _begin_write(
    shard: GroupShard, state: GroupState, changes: Sequence[Change], *, is_end: bool = False
) -> Write:
    """Note changes of a group's offsets, and return their records, which the caller must append.

    `is_end` also deletes the group, unless it is in use again when the tombstone is in the log.
    """
    group_id = state.group.group_id
    entries = [
        (records.offset_key(group_id, *partition),
         None if committed is None else records.encode_offset(committed))
        for partition, committed, _ in changes
    ]  # fmt: skip
    if is_end and state.is_saved:
        entries += ((key, None) for key in state.group.stored_keys())
    state.writes += 1
    for change in changes:
        state.offsets.begin(change)
        if change.committed is not None:
            shard.topic_ids.add(change.committed.topic_id)

    def appended(error: ErrorCode) -> None:
        state.writes -= 1
        for change in changes:
            state.offsets.end(change, is_safe=not error)
        if is_end and not error and state.is_unused:
            shard.forget(group_id)

    return Write(entries, appended)
