"""Remembers where a member of a group should start, until it gets its first partitions. PURE.

A member gets partitions only while the program asks for records, which may be long after `start`.
Two things from before that time decide where a partition without a committed offset starts:

    the end offsets at the start       so that "latest" includes the records written since then
    a seek to a time or to either end  which had no partitions to apply to yet

Neither applies to later assignments. In a group that never commits, a member that takes over a
partition after a week would otherwise read that week's records again.

If such a seek contradicts a committed offset, the read raises NoOffset (`positions`).
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Final, NamedTuple

from ...protocol.api.list_offsets import EARLIEST_TIMESTAMP as EARLIEST
from ...protocol.primitives import ZERO_UUID
from ...protocol.topic_partition import TopicPartition
from ..record import OffsetAndMetadata

HANDOVER_MS: Final = 30_000
"""How long after an empty assignment the next one still counts as the first.

With KIP-429 and KIP-848, a new member has no partitions until the others have given them up."""


class LogEnd(NamedTuple):
    """The end offset of a partition, with the topic and the leader epoch that it belongs to."""

    topic_id: bytes
    offset: int
    leader_epoch: int

    def start_in(self, topic_id: bytes) -> OffsetAndMetadata | int:
        """Return this offset; EARLIEST if the topic was created again since."""
        if self.topic_id == topic_id or ZERO_UUID in (self.topic_id, topic_id):
            return OffsetAndMetadata(self.offset, leader_epoch=self.leader_epoch)
        return EARLIEST


class Start(NamedTuple):
    """What was noted for one partition; `seek_time` is as in ListOffsets."""

    seek_time: int | None = None
    end: LogEnd | None = None
    lacks_end: bool = False
    """Whether the lookup of the end offset has failed."""


class FirstAssignment:
    """The start positions of one member; each can be taken once."""

    def __init__(self) -> None:
        self.seek_time: int | None = None
        self._ends: dict[TopicPartition, LogEnd] = {}
        self._is_complete = True
        self._until_ms: int | None = None
        self._starts: dict[TopicPartition, Start] = {}

    @property
    def is_pending(self) -> bool:
        """Whether the member has had no assignment yet, not even an empty one."""
        return self._until_ms is None

    def seek(self, time: int) -> None:
        """Note a seek of all partitions, which replaces all that was noted before."""
        self.seek_time, self._ends = time, {}

    def note_ends(self, ends: Mapping[TopicPartition, LogEnd], *, is_complete: bool = True) -> None:
        """Note end offsets; a partition that already has one keeps it."""
        self._ends = {**ends, **self._ends}
        self._is_complete = is_complete

    def assign(self, owned: Collection[TopicPartition], now_ms: int) -> None:
        """Note an assignment; `owned` are all partitions of the member."""
        if self._until_ms is None:
            self._until_ms = now_ms + HANDOVER_MS
        if owned and now_ms < self._until_ms:
            for name in owned:
                end = self._ends.get(name)
                self._starts[name] = Start(self.seek_time, end, not (end or self._is_complete))
            self._until_ms, self._ends = now_ms, {}
        self.forget(self._starts.keys() - owned)

    def forget(self, names: Iterable[TopicPartition]) -> None:
        """Drop the starts of these partitions."""
        for name in names:
            self.take(name)

    def contradicts(self, name: TopicPartition, committed: int) -> bool:
        """Return whether a seek that is still to be applied may lead away from this offset."""
        seek_time = self._starts.get(name, Start()).seek_time
        return seek_time is not None and (seek_time, committed) != (EARLIEST, 0)

    def take(self, name: TopicPartition) -> Start:
        """Return the start of a partition, and drop it; it is empty if there is none."""
        return self._starts.pop(name, Start())
