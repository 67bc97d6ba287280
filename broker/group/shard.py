"""The groups of one partition of `__consumer_offsets`.

Groups are created on first use, and removed when they have no members and no offsets.

The partition also contains the offsets that transactions commit, and the markers that end these
transactions. A marker ends the transaction in all groups to which its producer has committed.
"""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from ...protocol.errors import ErrorCode
from ...protocol.primitives import ZERO_UUID
from ..coordinator.shard import CompactedShard, Done, KeyValue
from ..coordinator.table import NO_PRODUCER_ID
from ..metadata.image import Image
from ..replica.manager import ReplicaManager
from ..replica.partition import Partition
from ..runtime.process import WallClock
from . import records
from .classic.group import ClassicGroup
from .classic.records import decode_group
from .kind import AnyGroup
from .offsets import Change, CommittedOffset, Offsets


@dataclass(slots=True)
class _Save:
    """A write of a group's members that is not replicated yet, and the responses that wait."""

    waiting: list[Done] = field(default_factory=list[Done])
    error: ErrorCode = ErrorCode.NONE
    """The result for further responses, after the write has failed or timed out."""


@dataclass(slots=True)
class GroupState:
    """A group, its committed offsets, and when its last member left (wall time, ms)."""

    group: AnyGroup
    empty_since_ms: int
    offsets: Offsets
    is_saved: bool = False
    """Whether the log has, or may get, the group's metadata, so that a deletion must be written."""
    writes: int = 0
    """The number of writes to the log that have no result yet."""
    committing: list[str] = field(default_factory=list[str])
    """The member id of each commit that has no response yet."""
    timer: asyncio.Handle | None = None
    timer_ms: int = 0
    """The time for which `timer` is set; uvloop's handles do not have this attribute."""
    metadata_version: int = -1
    """`NodeParts.metadata_version` when the group last looked at its topics."""
    last_save: _Save | None = None

    def replace_group(self, group: AnyGroup) -> list[bytes]:
        """Change the kind of the group; return the keys that the next write must delete."""
        keys = self.group.stored_keys() if self.is_saved else []
        if self.timer is not None:
            self.timer.cancel()
        self.group, self.timer = group, None
        return keys

    def when_saved(self, done: Done) -> None:
        """Call `done` when all records of `GroupShard.save` are replicated, or with an error."""
        if self.last_save is None:
            done(ErrorCode.NONE)
        elif self.last_save.error:
            done(self.last_save.error)
        else:
            self.last_save.waiting.append(done)

    @property
    def is_unused(self) -> bool:
        """Whether the group has no members, no offsets and no unfinished writes."""
        return self.group.is_vacant and not self.writes and not self.offsets.partitions()


class GroupShard(CompactedShard):
    """The groups of one partition; `new_group(group_id)` creates a classic group.

    `restore_modern` reads a record of a consumer group or share group.
    """

    def __init__(
        self,
        partition: Partition,
        replicas: ReplicaManager,
        image: Image,
        clock: WallClock,
        loop: asyncio.AbstractEventLoop,
        new_group: Callable[[str], ClassicGroup],
        restore_modern: Callable[[GroupState, records.ModernKey, bytes], None],
    ) -> None:
        super().__init__(partition, replicas, clock, loop)
        self.groups: dict[str, GroupState] = {}
        self.active: dict[str, GroupState] = {}
        """The groups that may have members or a timer; most groups of an old cluster have none."""
        self.topic_ids: set[bytes] = set()
        """The topics for which a group may have offsets."""
        self._image = image
        topics = () if self.is_empty else image.topics.values()
        self._first_topic_ids = {each.name: each.topic_id for each in topics}
        """The topics before the load, during which one may be deleted and created again."""
        self._transactions: dict[int, set[str]] = {}
        """The ids of the groups with pending offsets of a producer, by producer id."""
        self._new_group = new_group
        self._restore_modern = restore_modern

    def state_of(self, group_id: str) -> GroupState:
        """Return the group with this id, and create a classic one if there is none."""
        state = self.groups.get(group_id)
        if state is None:
            offsets = Offsets(self._image.topic_names)
            state = GroupState(self._new_group(group_id), self._clock.now_ms(), offsets)
            self.groups[group_id] = state
        return state

    def forget(self, group_id: str) -> None:
        """Remove a group from memory and cancel its timer."""
        self.active.pop(group_id, None)
        state = self.groups.pop(group_id, None)
        if state is not None and state.timer is not None:
            state.timer.cancel()
            state.timer = None

    def save(self, state: GroupState, entries: Sequence[KeyValue]) -> None:
        """Write changes that a group has made in memory; a failure makes the shard outdated."""
        state.writes += 1
        state.is_saved = True
        state.empty_since_ms = self._clock.now_ms()
        state.last_save = save = _Save()

        def appended(error: ErrorCode) -> None:
            state.writes -= 1
            self.is_outdated |= bool(error)
            if state.last_save is save and not self.is_outdated:
                state.last_save = None

        def answer(error: ErrorCode) -> None:
            # These records may build on earlier ones that are not in the log.
            lost = ErrorCode.COORDINATOR_NOT_AVAILABLE if self.is_outdated else ErrorCode.NONE
            save.error = error or lost
            for done in save.waiting:
                done(save.error)

        def part_appended(error: ErrorCode) -> None:
            self.is_outdated |= bool(error)

        # Only the assignment of a very large group needs several batches.
        *parts, last = self.batches(entries, lambda entry: [entry])
        for part in parts:
            self.append(part, part_appended)
        self.append(last, appended, answer)

    def begin_transaction(self, producer_id: int, group_id: str) -> None:
        """Note that a producer commits offsets of this group in its transaction."""
        self._transactions.setdefault(producer_id, set()).add(group_id)

    def end_transaction(self, producer_id: int, is_commit: bool) -> None:
        """Commit or discard the pending offsets of a producer, whose marker is replicated."""
        for group_id in self._transactions.pop(producer_id, ()):
            state = self.groups.get(group_id)
            if state is not None:
                state.offsets.end_transaction(producer_id, is_commit=is_commit)

    def replay_marker(self, producer_id: int, *, is_commit: bool) -> None:
        """End a transaction, also if its offsets are restored already."""
        super().replay_marker(producer_id, is_commit=is_commit)
        self.end_transaction(producer_id, is_commit)

    def restore(self, key: bytes, value: bytes, producer_id: int) -> None:
        """Restore an offset or a group's metadata; may raise ProtocolError."""
        match records.decode_key(key):
            case records.OffsetCommitKey(group=group_id, topic=topic, partition=partition):
                committed = self._with_topic_id(topic, records.decode_offset(value))
                change = Change((topic, partition), committed, producer_id)
                self.state_of(group_id).offsets.apply(change)
                self.topic_ids.add(committed.topic_id)
                if producer_id != NO_PRODUCER_ID:
                    self.begin_transaction(producer_id, group_id)
            case records.GroupMetadataKey(group=group_id):
                self._replay_group(group_id, value)
            case records.ModernKey() as modern:
                self._restore_modern(self.state_of(modern.group), modern, value)
            case None:
                pass

    def _with_topic_id(self, topic: str, stored: CommittedOffset) -> CommittedOffset:
        """Assign a stored offset to the topic of its name, unless it has an id of this cluster.

        Offsets from releases up to 0.12.0 have no id. Those in files that were copied from Apache
        Kafka have the ids of Kafka's topics.
        """
        topic_id, image = stored.topic_id, self._image
        if topic_id in image.topic_names:
            return stored
        if topic_id != ZERO_UUID and image.may_have_deleted(topic_id):
            return stored
        return stored._replace(topic_id=self._first_topic_ids.get(topic, ZERO_UUID))

    def _replay_group(self, group_id: str, value: bytes) -> None:
        saved = decode_group(value)
        state = self.state_of(group_id)
        state.group = group = self._new_group(group_id)
        group.replay(saved, int(self._loop.time() * 1000))
        state.is_saved = True
        if saved.current_state_timestamp >= 0:
            state.empty_since_ms = saved.current_state_timestamp


type FindShard = Callable[[str], GroupShard | ErrorCode]
"""Returns the shard of a group id, or an error for the client."""
