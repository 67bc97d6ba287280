"""Finds the records that retention has deleted before a share group has delivered them.

A broker skips them without a word. So the worker compares the group's progress with the start of
the log: before its first fetch, and then every CHECK_EVERY_S.

    progress at the last check ──────────────── start of the log
                               └─ deleted, except for the records that this worker has had

The number is exact unless other members have taken records since the last check, or the range has
offsets without a record. Each worker that runs at that time finds the same records.
"""

from collections import defaultdict
from collections.abc import Iterable
from typing import Final, NamedTuple

from ...client.administration import share_offsets
from ...client.group.coordinator import Coordinator
from ...client.network.network import Network
from ...client.network.requests import EARLIEST, LATEST, list_offsets
from ...client.record import ConsumerRecord
from ...protocol.topic_partition import TopicPartition

CHECK_EVERY_S: Final = 5.0
STALLS_AFTER_S: Final = 1.0
"""A queue's worker looks for stalled partitions only while it has had a job for this long."""
TIMEOUT_MS: Final = 5000


class ShareOffsets(NamedTuple):
    """The state of one partition of a share group."""

    offset: int
    """The group's start offset, plus the number of finished records after it."""
    log_start_offset: int
    high_watermark: int

    def is_stalled_by(self, unfinished: ConsumerRecord, window: int) -> bool:
        """Return whether the record `unfinished` holds up the partition.

        The broker delivers only `window` offsets from the oldest unfinished record on. This is True
        if records wait beyond those, and at least half of those are finished.
        """
        end_offset = unfinished.offset + window
        return self.high_watermark > end_offset and self.offset >= end_offset - window // 2


class Backlog:
    """Counts the records that retention deleted before the share group delivered them."""

    def __init__(self) -> None:
        """Prepare to count the records that retention deletes before they are delivered.

        The first call of `check` compares with the group's progress at that time.
        """
        self._taken: defaultdict[tuple[str, int], set[int]] = defaultdict(set)
        """The offsets delivered to this worker since the last check, by topic and partition."""
        self._offsets: dict[TopicPartition, int] = {}

    def take(self, records: Iterable[ConsumerRecord]) -> None:
        """Note records that were delivered to this worker, so that they do not count as missed."""
        for record in records:
            self._taken[record[:2]].add(record.offset)

    def check(self, progress: dict[TopicPartition, ShareOffsets]) -> dict[TopicPartition, int]:
        """Return, by partition, how many records were deleted undelivered since the last call."""
        deleted: dict[TopicPartition, int] = {}
        for name, (offset, log_start_offset, _) in progress.items():
            first = self._offsets.get(name, offset)
            if offset < log_start_offset:  # The broker has not skipped them yet.
                first = max(first, offset)
            own_count = sum(first <= each < log_start_offset for each in self._taken[name])
            if (count := log_start_offset - first - own_count) > 0:
                deleted[name] = count
        self._offsets = {
            name: max(each.offset, each.log_start_offset) for name, each in progress.items()
        }
        # The group may have passed these after its progress was fetched.
        later = {
            name: {each for each in self._taken[name] if each >= offset}
            for name, offset in self._offsets.items()
        }
        self._taken.clear()
        self._taken.update(later.items())
        return deleted


async def fetch_progress(
    network: Network, coordinator: Coordinator, topics: Iterable[str]
) -> dict[TopicPartition, ShareOffsets]:
    """Return a share group's progress, and both ends of the log, for each partition.

    Partitions without a leader, or that the group has not started, are left out. Raises KafkaError.
    """
    known = network.metadata.topics
    names = [TopicPartition(t, index) for t in topics if t in known for index in known[t].available]
    if not names:
        return {}
    ends = await list_offsets(network, dict.fromkeys(names, LATEST), TIMEOUT_MS)
    found = await share_offsets.list_offsets(coordinator, names, TIMEOUT_MS)
    starts = await list_offsets(network, dict.fromkeys(names, EARLIEST), TIMEOUT_MS)
    return {
        name: ShareOffsets(
            start_offset if lag is None else max(start_offset, ends[name].offset - lag),
            starts[name].offset,
            ends[name].offset,
        )
        for name, (start_offset, lag) in found.items()
        if start_offset is not None
    }
