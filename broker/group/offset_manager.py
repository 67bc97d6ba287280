"""Commits, deletes and expires the offsets of groups of any kind.

The group decides who may commit, and which topics it uses (`kind.py`). A group ends with its
offsets: it is deleted when it has neither members nor offsets, or on request.
"""

import logging
from collections.abc import Sequence

from ...protocol.errors import ErrorCode
from ..coordinator.node_parts import NodeParts
from ..coordinator.shard import Done
from ..log.topic_partition import TopicPartition
from . import records
from .kind import Identity, loggable
from .offsets import Change
from .shard import FindShard, GroupShard, GroupState

OFFSETS_PER_BATCH = 30
"""The number of offsets that are deleted together; names of any length fit into one batch."""

log = logging.getLogger("minikafka.group")


class OffsetManager:
    """Writes the changes of committed offsets to the log, and applies them after replication."""

    def __init__(self, parts: NodeParts, shard_of: FindShard) -> None:
        self._topics = parts.image.topics
        self._loop = parts.group_loop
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
        shard.begin_transaction(producer_id, group_id)
        pending = [each._replace(producer_id=producer_id) for each in commits]
        self._write(shard, state, pending, done, producer=producer)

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
        self._delete_offsets(shard, state, [*state.offsets.partitions()], done, is_end=True)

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
        self._delete_offsets(shard, state, known, done)

    def forget_deleted_topics(self, shard: GroupShard) -> None:
        """Delete the offsets that groups have committed for topics that no longer exist.

        Otherwise, consumers of a new topic with the same name would start from these offsets.
        """
        for state in list(shard.groups.values()):
            gone = [each for each in state.offsets.partitions() if each[0] not in self._topics]
            if gone:
                self._delete_offsets(shard, state, gone, _log_failure)

    def expire(self, shard: GroupShard, before_ms: int) -> None:
        """Delete offsets that are unused since `before_ms`, and groups that have nothing left."""
        for state in list(shard.groups.values()):
            self._expire_group(shard, state, before_ms)

    def _expire_group(self, shard: GroupShard, state: GroupState, before_ms: int) -> None:
        group = state.group
        subscribed = group.subscribed_topics()
        if subscribed is None:
            return
        # A group that never had members expires each offset by its own age alone.
        empty_since_ms = state.empty_since_ms if group.is_empty and state.is_saved else None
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
            entries += ((key, None) for key in state.group.stored_keys())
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


def _log_failure(error: ErrorCode) -> None:
    """Log that a clean-up of offsets or groups has failed: no client waits for its result."""
    if error:
        log.warning("cannot delete obsolete committed offsets, trying again later: %s", error.name)
