"""Serves share groups: `ModernGroups`, and the work with the share coordinator.

Each group does one piece of such work at a time, in a task that ends with the group's shard:

    in the background   completes the deletions and initializations that the group has stored
    on request          changes or deletes the start offsets of an empty group, or deletes the group

A leader may still have the old state in memory after such a request. It notices that when the next
member's session begins, because the share coordinator refuses its write.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Coroutine, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from ....protocol.errors import ErrorCode, Refusal
from ....protocol.primitives import NO_EPOCH
from ...coordinator.node_parts import NodeParts
from ...coordinator.shard import Done
from ...runtime.outcome import outcome
from ...share.persister import Persister
from ...share.state import SharePartitionKey, ShareState, ShareSummary
from ..kind import loggable
from ..modern.group import Settings
from ..modern.records import PartitionId
from ..modern.service import ModernGroups
from ..shard import FindShard, GroupShard, GroupState
from .group import ShareGroup

FIRST_STATE_EPOCH = 0
"""With this epoch, an initialization never replaces a state, however late it arrives."""
RETRY_S = 1.0


log = logging.getLogger("minikafka.group")


class _Found(NamedTuple):
    """A share group, and where it is stored."""

    shard: GroupShard
    state: GroupState
    group: ShareGroup


class ShareGroups(ModernGroups[ShareGroup]):
    """Serves the share groups that this node coordinates."""

    group_class = ShareGroup

    def __init__(self, parts: NodeParts, shard_of: FindShard) -> None:
        super().__init__(parts, shard_of)
        self._persister = Persister(parts)
        self._tasks: dict[asyncio.Task[Any], GroupShard] = {}
        self._turns = WeakKeyDictionary[ShareGroup, asyncio.Lock]()
        self._completing: set[ShareGroup] = set()
        """The groups that have a task in the background."""

    @property
    def is_idle(self) -> bool:
        """Whether no state is being initialized, reset or deleted."""
        return not self._tasks

    def new_group(self, group_id: str) -> ShareGroup:
        """Return a group without members."""
        return ShareGroup(group_id, self._parts.image, partial(self._settings, group_id))

    def save(
        self,
        shard: GroupShard,
        state: GroupState,
        done: Done | None = None,
        deleted_keys: Sequence[bytes] = (),
    ) -> None:
        """Write the changes of a group, and start the work with the share coordinator."""
        super().save(shard, state, done, deleted_keys)
        group = self.group_of(state)
        if group and group.has_work and group not in self._completing:
            self._completing.add(group)
            task = self._start(shard, self._complete(_Found(shard, state, group)))
            task.add_done_callback(lambda _: self._completing.discard(group))

    def resigned(self, shard: GroupShard) -> None:
        """Cancel the work for the groups of a shard; the next coordinator completes it."""
        for task, owner in self._tasks.items():
            if owner is shard:
                task.cancel()

    async def summarize(self, group_id: str, partition: PartitionId) -> ShareSummary | ErrorCode:
        """Return the progress of a group in a partition."""
        return await self._persister.summarize(SharePartitionKey(group_id, *partition))

    async def read(self, group_id: str, partition: PartitionId) -> ShareState | ErrorCode:
        """Return the state of a group in a partition, without fencing its leader."""
        return await self._persister.read(SharePartitionKey(group_id, *partition), NO_EPOCH)

    async def alter_offsets(
        self, group_id: str, offsets: Mapping[PartitionId, int]
    ) -> dict[PartitionId, ErrorCode] | Refusal:
        """Let an empty or new group start at these offsets, with no deliveries counted."""
        shard = self._shard_of(group_id)
        if not isinstance(shard, ErrorCode) and group_id not in shard.groups:
            state, group = shard.state_of(group_id), self.new_group(group_id)
            state.replace_group(group)
            group.raise_epoch()
            self.save(shard, state)

        async def alter(found: _Found) -> dict[PartitionId, ErrorCode] | Refusal:
            error = await self._delete_states(found)
            if not error:
                found.group.begin_initialization(offsets)
                error = await self._saved(found)
            if error:
                return Refusal(error)
            results = await _for_each(
                group_id, offsets, lambda key: self._persister.reset(key, offsets[key[1:]])
            )
            if altered := [each for each, error in results.items() if not error]:
                found.group.end_initialization(altered)
                names = found.group.names_of(altered)
                log.info("group %s: the start offset of %s is reset", loggable(group_id), names)
            return Refusal(error) if (error := await self._saved(found)) else results

        return await self._administer(group_id, alter)

    async def delete_offsets(
        self, group_id: str, topic_ids: Collection[bytes]
    ) -> set[bytes] | Refusal:
        """Delete an empty group's states of these topics; return the topics that had any."""

        async def delete(found: _Found) -> set[bytes] | Refusal:
            known = found.group.state_topic_ids().intersection(topic_ids)
            found.group.begin_deletion(known)
            error = await self._delete_states(found)
            return Refusal(error) if error else known

        return await self._administer(group_id, delete)

    async def delete_group(
        self, group_id: str, delete_records: Callable[[Done], None]
    ) -> ErrorCode:
        """Delete the states of an empty group, and then its records."""

        async def delete(found: _Found) -> ErrorCode:
            found.group.begin_deletion(found.group.state_topic_ids())
            return await self._delete_states(found) or await outcome(delete_records)

        result = await self._administer(group_id, delete)
        return result.error_code if isinstance(result, Refusal) else result

    def _settings(self, group_id: str) -> Settings:
        config = self._parts.group_config(group_id)
        return Settings(
            config.share_session_timeout_ms,
            config.share_heartbeat_interval_ms,
            self._parts.config.group_share_max_size,
        )

    def _start[T](self, shard: GroupShard, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        task = self._parts.loop.create_task(work)
        self._tasks[task] = shard
        task.add_done_callback(self._tasks.pop)
        return task

    def _turn(self, group: ShareGroup) -> asyncio.Lock:
        return self._turns.setdefault(group, asyncio.Lock())

    async def _administer[T](
        self, group_id: str, work: Callable[[_Found], Awaitable[T]]
    ) -> T | Refusal:
        """Do work for an empty group, which admits no member until the work is complete."""
        shard = self._shard_of(group_id)
        if isinstance(shard, ErrorCode):
            return Refusal(shard)
        state = shard.groups.get(group_id)
        group = self.group_of(state)
        if state is None or group is None:
            return self._not_found(state)

        async def in_turn() -> T | Refusal:
            async with self._turn(group):
                if shard.groups.get(group_id) is not state:  # It was deleted in the meantime.
                    return Refusal(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
                if group.members:
                    return Refusal(ErrorCode.NON_EMPTY_GROUP, "the group has members: stop them")
                group.is_closed = True
                try:
                    return await work(_Found(shard, state, group))
                finally:
                    group.is_closed = False

        task = self._start(shard, in_turn())
        await asyncio.wait([task])  # The work goes on if the client disconnects.
        return Refusal(ErrorCode.NOT_COORDINATOR) if task.cancelled() else task.result()

    async def _complete(self, found: _Found) -> None:
        """Delete and initialize states until the group has no such work left."""
        shard, _, group = found
        while group.has_work and not shard.is_outdated:
            async with self._turn(group):
                error = await self._delete_states(found) or await self._initialize_states(found)
            if error:
                message = "group %s: cannot change the state of its partitions, trying again: %s"
                log.warning(message, loggable(group.group_id), error.name)
                await asyncio.sleep(RETRY_S)

    async def _initialize_states(self, found: _Found) -> ErrorCode:
        group, partitions = found.group, found.group.initializing | found.group.unchecked
        if not partitions:
            return ErrorCode.NONE
        if error := await self._saved(found):
            return error
        results = await _for_each(
            group.group_id,
            partitions,
            lambda key: self._persister.initialize(
                key, FIRST_STATE_EPOCH, group.start_offset(key[1:])
            ),
        )
        failed = _failed(results)
        group.end_initialization(results.keys() - failed.keys())
        self.save(found.shard, found.state)
        return next(iter(failed.values()), ErrorCode.NONE)

    async def _delete_states(self, found: _Found) -> ErrorCode:
        group, topic_ids = found.group, set(found.group.deleting)
        if not topic_ids:
            return ErrorCode.NONE
        if error := await self._saved(found):
            return error
        topics = filter(None, map(self._parts.image.topic_by_id, topic_ids))
        partitions = [(topic.topic_id, index) for topic in topics for index in topic.partitions]
        if failed := _failed(await _for_each(group.group_id, partitions, self._persister.delete)):
            return next(iter(failed.values()))
        group.end_deletion(topic_ids)
        if names := group.names_of(partitions):
            log.info("group %s: the state of %s is deleted", loggable(group.group_id), names)
        return await self._saved(found)

    async def _saved(self, found: _Found) -> ErrorCode:
        """Write the changes of a group, and wait until they are replicated."""
        return await outcome(partial(self.save, found.shard, found.state))


async def _for_each(
    group_id: str,
    partitions: Collection[PartitionId],
    call: Callable[[SharePartitionKey], Awaitable[ErrorCode]],
) -> dict[PartitionId, ErrorCode]:
    calls = (call(SharePartitionKey(group_id, *each)) for each in partitions)
    return dict(zip(partitions, await asyncio.gather(*calls), strict=True))


def _failed(results: Mapping[PartitionId, ErrorCode]) -> dict[PartitionId, ErrorCode]:
    """Return the errors, except for partitions that have a later state or no longer exist."""
    done = ErrorCode.NONE, ErrorCode.FENCED_STATE_EPOCH, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    return {partition: error for partition, error in results.items() if error not in done}
