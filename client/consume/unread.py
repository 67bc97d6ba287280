"""Remembers which partitions were added to a member's topics, and are still unread. PURE.

All records of such a partition are newer than the member, so "latest" starts at its beginning. A
partition that existed before never starts earlier because of this.

A missing offset does not prove that nobody has read the partition. Its owner may never commit, and
the next one would then read a week's records again. So without automatic commits, a partition
counts as added only for as long as the group may need to assign it.
"""

import math
from collections.abc import Collection, Iterable

from ...protocol.topic_partition import TopicPartition
from ..network.metadata import TopicInfo


class UnreadPartitions:
    """What one member knows about the partitions of its topics, whoever owns them."""

    def __init__(self) -> None:
        """Begin without topics."""
        self._topics: dict[str, TopicInfo] = {}
        self._added_until_ms: dict[TopicPartition, float] = {}

    def keep_only(self, topics: Collection[str]) -> None:
        """Forget all other topics, to which the member no longer subscribes."""
        self._topics = {name: each for name, each in self._topics.items() if name in topics}
        self.forget([name for name in self._added_until_ms if name.topic not in topics])

    def note_topic(self, topic: TopicInfo, until_ms: float) -> list[TopicPartition]:
        """Return the partitions that a topic has gained; they count as added until `until_ms`."""
        known = self._topics.get(topic.name)
        if known is None or known.id != topic.id:
            self._topics[topic.name] = topic
            return []
        indexes = range(len(known.partitions), len(topic.partitions))
        added = [TopicPartition(topic.name, index) for index in indexes]
        if added:  # A broker that lags may report fewer partitions than before.
            self._topics[topic.name] = topic
            self._added_until_ms |= dict.fromkeys(added, until_ms)
        return added

    def is_added(self, name: TopicPartition, now_ms: int) -> bool:
        """Return whether the partition starts at its beginning."""
        known = self._topics.get(name.topic)
        # The group may assign a new partition before this member's metadata has it.
        is_unknown = known is not None and name.partition >= len(known.partitions)
        return is_unknown or now_ms < self._added_until_ms.get(name, -math.inf)

    def forget(self, names: Iterable[TopicPartition]) -> None:
        """Treat these partitions like old ones from now on."""
        for name in names:
            self._added_until_ms.pop(name, None)
