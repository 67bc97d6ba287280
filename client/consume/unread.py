"""Remembers where "latest" starts in the partitions that a member has not read yet. PURE.

A member may get a partition without a committed offset long after it has subscribed. If it started
at the end of the log then, it would skip records that are newer than the member itself. So:

    the partition was added after the member subscribed    it starts at its beginning
    it is older, and the member commits automatically      it starts where it ended at that time

A missing offset does not prove that nobody has read the partition. Its owner may never commit, and
the next one would then read a week's records again. So the rules hold only for as long as the group
may need to assign a partition. With automatic commits, the first rule has no time limit.
"""

import math
from collections.abc import Collection, Iterable, Mapping

from ...protocol.topic_partition import TopicPartition
from ..network.metadata import TopicInfo
from .first_assignment import LogEnd


class UnreadPartitions:
    """What one member knows about the partitions of its topics, whoever owns them."""

    def __init__(self, assign_ms: int = 0, *, commits: bool = False) -> None:
        """`assign_ms` is the rules' time limit; `commits` is whether commits are automatic."""
        self._assign_ms = assign_ms
        self._commits = commits
        self._topics: dict[str, TopicInfo] = {}
        self._added_until_ms: dict[TopicPartition, float] = {}
        self._ends: dict[TopicPartition, LogEnd] = {}
        self._ends_until_ms = 0

    def keep_only(self, topics: Collection[str]) -> None:
        """Forget all other topics, to which the member no longer subscribes."""
        self._topics = {name: each for name, each in self._topics.items() if name in topics}
        names = [*self._added_until_ms, *self._ends]
        self.forget(name for name in names if name.topic not in topics)

    def note_topic(self, topic: TopicInfo, now_ms: int) -> list[TopicPartition]:
        """Note the metadata of a subscribed topic; return the partitions that it has gained."""
        known = self._topics.get(topic.name)
        if known is None or known.id != topic.id:
            self._topics[topic.name] = topic
            return []
        indexes = range(len(known.partitions), len(topic.partitions))
        added = [TopicPartition(topic.name, index) for index in indexes]
        if added:  # A broker that lags may report fewer partitions than before.
            self._topics[topic.name] = topic
            until_ms = math.inf if self._commits else now_ms + self._assign_ms
            self._added_until_ms |= dict.fromkeys(added, until_ms)
        return added

    def note_ends(self, ends: Mapping[TopicPartition, LogEnd], now_ms: int) -> None:
        """Note the end offsets at the member's start."""
        if self._commits:
            self._ends.update(ends)
            self._ends_until_ms = now_ms + self._assign_ms

    def is_added(self, name: TopicPartition, now_ms: int) -> bool:
        """Return whether the partition starts at its beginning."""
        known = self._topics.get(name.topic)
        # The group may assign a new partition before this member's metadata has it.
        is_unknown = known is not None and name.partition >= len(known.partitions)
        return is_unknown or now_ms < self._added_until_ms.get(name, -math.inf)

    def end_of(self, name: TopicPartition, now_ms: int) -> LogEnd | None:
        """Return where an older partition starts; None stands for its present end."""
        return self._ends.get(name) if now_ms < self._ends_until_ms else None

    def forget(self, names: Iterable[TopicPartition]) -> None:
        """Apply neither rule to these partitions from now on."""
        for name in names:
            self._added_until_ms.pop(name, None)
            self._ends.pop(name, None)
