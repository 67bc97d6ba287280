"""The conditions by which a program selects dead letters."""

from typing import NamedTuple

from ...client.network.metadata import TopicInfo
from ...protocol.envelope import call_in
from ...protocol.topic_partition import TopicPartition
from .letter import (
    DeadLetter,
)


class Selection(NamedTuple):
    """The conditions by which dead letters are selected; `error` is a substring, in lower case."""

    partition: int | None
    offsets: range | None
    since_ms: int | None = None
    until_ms: int | None = None
    error: str = ""
    task: str | None = None

    def partitions_of(self, topic: TopicInfo) -> list[TopicPartition]:
        """Return the partitions to read; raises ValueError."""
        names = [TopicPartition(topic.name, each.index) for each in topic.partitions]
        if self.partition is not None:
            if not 0 <= self.partition < len(names):
                raise ValueError(f"topic {topic.name!r} has no partition {self.partition}")
            return [TopicPartition(topic.name, self.partition)]
        if self.offsets is not None and len(names) > 1:
            raise ValueError(
                f"topic {topic.name!r} has {len(names)} partitions: an offset needs a partition"
            )
        return sorted(names)

    def matches(self, letter: DeadLetter) -> bool:
        """Return whether a dead letter meets the conditions on time, error and task."""
        if self.task is not None:
            call = call_in(letter.original_topic, letter.value)
            if call is None or call.task != self.task:
                return False
        return (
            (self.since_ms is None or letter.timestamp >= self.since_ms)
            and (self.until_ms is None or letter.timestamp < self.until_ms)
            and self.error in letter.error.lower()
        )


def select(
    partition: int | None,
    offset: int | range | None,
    since_ms: int | None,
    until_ms: int | None,
    error: str | None,
    task: str | None,
) -> Selection:
    """Return the filter for dead letters with these conditions; raises ValueError for a bad one."""
    offsets = range(offset, offset + 1) if isinstance(offset, int) else offset
    if offsets is not None and not (
        type(offsets) is range and offsets.start >= 0 and offsets.step == 1
    ):
        raise ValueError(f"offset must be 0 or more, or a range without gaps, not {offset!r}")
    if error == "":
        raise ValueError("the error to select is empty: to select all letters, leave it out")
    return Selection(partition, offsets, since_ms, until_ms, (error or "").lower(), task)
