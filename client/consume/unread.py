"""Remembers which partitions are newer than the subscription, and still unread. PURE.

    a partition                                        "latest" starts
    was added to a known topic                         at its beginning
    is in a topic that the broker had called unknown   at its beginning
    is in a topic that may only have been hidden       at the time of the last metadata without it

The list of all topics, which a pattern needs, omits those that the client may not see. So an old
topic can appear when an ACL changes, and its records must not be replayed.

A missing offset does not prove that nobody has read the partition. Its owner may never commit, and
the next one would then read a week's records again. So without automatic commits, a partition
counts as new only for as long as the group may need to assign it.
"""

from collections.abc import Collection, Iterable
from re import Pattern

from ...protocol.api.list_offsets import EARLIEST_TIMESTAMP as EARLIEST
from ...protocol.errors import ErrorCode
from ...protocol.topic_partition import TopicPartition
from ..network.metadata import Metadata, TopicInfo


class UnreadPartitions:
    """What a consumer knows about the partitions of its topics, whoever owns them.

    A start is a time as in ListOffsets: EARLIEST, or ms since 1970.
    """

    def __init__(self) -> None:
        self._pattern: Pattern[str] | None = None
        self._topics: dict[str, TopicInfo] = {}
        self._starts: dict[str, int] = {}
        """By topic, the start of the partitions that the metadata has lacked so far."""
        self._pattern_start: int | None = None
        """The start of any further topic that matches the pattern."""
        self._new: dict[TopicPartition, tuple[int, float]] = {}
        """The start of each new partition, and the loop time in ms until which it applies."""

    def keep_only(self, topics: Collection[str], pattern: Pattern[str] | None = None) -> None:
        """Forget all that the consumer no longer subscribes to."""
        if pattern != self._pattern:
            self._pattern, self._pattern_start = pattern, None
        self._topics = {name: each for name, each in self._topics.items() if name in topics}
        self._starts = {name: each for name, each in self._starts.items() if name in topics}
        self.forget([name for name in self._new if name.topic not in topics])

    def note(
        self, topics: Iterable[str], metadata: Metadata, timestamp_ms: int, until_ms: float
    ) -> list[dict[TopicPartition, int]]:
        """Return the starts of the partitions that have appeared, with one dict for each topic.

        The metadata was requested at `timestamp_ms`. The partitions are new until `until_ms`.
        """
        appeared: list[dict[TopicPartition, int]] = []
        for name in topics:
            if name in metadata.topics:
                appeared.append(self._note_topic(metadata.topics[name], until_ms))
            elif name in metadata.errors and self._starts.get(name) != EARLIEST:
                is_unknown = metadata.errors[name] is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
                is_missing = is_unknown and not metadata.has_all_topics
                self._starts[name] = EARLIEST if is_missing else timestamp_ms
        if self._pattern is not None and metadata.has_all_topics:
            self._pattern_start = timestamp_ms
        return [each for each in appeared if each]

    def start_of(self, name: TopicPartition, now_ms: int) -> int | None:
        """Return the start of a new partition; None for an old one."""
        known = self._topics.get(name.topic)
        # The group may assign a new partition before this member's metadata has it.
        if known is None or name.partition >= len(known.partitions):
            return self._starts.get(name.topic, self._pattern_start)
        start, until_ms = self._new.get(name, (None, 0))
        return start if now_ms < until_ms else None

    def forget(self, names: Iterable[TopicPartition]) -> None:
        """Treat these partitions like old ones from now on."""
        for name in names:
            self._new.pop(name, None)

    def _note_topic(self, topic: TopicInfo, until_ms: float) -> dict[TopicPartition, int]:
        known = self._topics.get(topic.name)
        is_recreated = known is not None and known.has_id and topic.has_id and known.id != topic.id
        count = 0 if known is None or is_recreated else len(known.partitions)
        if len(topic.partitions) <= count:  # A broker that lags may report fewer than before.
            return {}
        start = self._starts.get(topic.name, self._pattern_start)
        self._topics[topic.name], self._starts[topic.name] = topic, EARLIEST
        if start is None:
            return {}
        names = [TopicPartition(topic.name, each.index) for each in topic.partitions[count:]]
        self._new |= dict.fromkeys(names, (start, until_ms))
        # In a recreated topic, the partitions keep their owners, which commit the starts.
        return {} if is_recreated else dict.fromkeys(names, start)
