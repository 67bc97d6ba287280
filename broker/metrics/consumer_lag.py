"""How far consumer groups and share groups are behind, in records and in seconds.

    committed offset                high watermark
    |                               |
    | first unread record ......... |
      its age: lag in seconds         their distance: lag in records

A share group has a start offset instead; the records that it has finished above it do not count.
Its share coordinator knows both, also while the group has no members.

The leader of a partition knows its high watermark. If that is another broker, this node asks it.

The search for the first unread record reads one batch after the other. Each takes a system call, or
a request if this node has no replica. So while the committed offset stays the same, the next search
continues where the last one ended, and a timestamp is remembered for a while.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

from ...hosting.exposition import Family, Page, format_labels
from ...protocol.batch import HEADER_BYTES, read_header
from ..group.lag import lag_of
from ..group.shard import GroupState
from ..log.files import CorruptLog, StorageError
from ..log.index import NO_TIMESTAMP
from ..log.log import OffsetOutOfRange
from ..log.topic_partition import TopicPartition
from ..replica.manager import ReplicaManager
from ..replica.partition import Partition
from . import families
from .other_leaders import OtherLeaders
from .unread import Batch, first_unread_timestamp

if TYPE_CHECKING:
    from ..share.state import SharePartitionKey, ShareState

MAX_BATCHES: Final = 200
"""Number of batches that one measurement reads for a committed offset."""
REMEMBER_MS: Final = 60_000
"""Limited, because retention or compaction may remove the record."""

type Position = tuple[TopicPartition, int]
"""A partition and an offset."""


class Kind(NamedTuple):
    """The label for the group id, and the metrics, of groups that store their progress alike."""

    label: str
    offset: Family
    lag: Family
    lag_seconds: Family


COMMITTED: Final = Kind(
    "consumergroup", families.GROUP_OFFSET, families.GROUP_LAG, families.GROUP_LAG_SECONDS
)
SHARED: Final = Kind(
    "group", families.SHARE_START_OFFSET, families.SHARE_LAG, families.SHARE_LAG_SECONDS
)
SUMS: Final = {
    families.GROUP_OFFSET: families.GROUP_OFFSET_SUM,
    families.GROUP_LAG: families.GROUP_LAG_SUM,
}


class Reader(NamedTuple):
    """A group in one partition."""

    kind: Kind
    group_id: str
    topic_id: bytes
    position: Position
    finished: int = 0
    """The number of records above the position that the group has finished."""


class _Search(NamedTuple):
    """How far the search for the first unread record has come."""

    offset: int
    """There is no unread record below this offset."""
    timestamp: int = NO_TIMESTAMP
    expires_ms: int = 0


class ConsumerLag:
    """Measures the lag of the groups whose progress this node stores."""

    def __init__(self, replicas: ReplicaManager, leaders: OtherLeaders) -> None:
        self._replicas = replicas
        self._leaders = leaders
        self._searches: dict[tuple[bytes, Position], _Search] = {}
        """The results of the last measurement, by topic id and committed offset."""

    async def add(self, page: Page, readers: Sequence[Reader], now_ms: int) -> None:
        """Add the offsets and the lag of these readers; `now_ms` is wall clock time."""
        partitions: set[TopicPartition] = set()
        for reader in readers:
            partitions.add(reader.position[0])
            await page.pause()
        ends = await self._end_offsets(partitions)
        searches: dict[tuple[bytes, Position], _Search] = {}
        sums = Counter[tuple[Family, str, str]]()
        for kind, group_id, topic_id, position, finished in readers:
            (topic, index), offset = position
            row: dict[Family, float] = {kind.offset: offset}
            end_offset = ends.get((topic, index))
            if end_offset is not None:
                row[kind.lag] = lag_of(offset, end_offset, finished)
                if (key := (topic_id, position)) not in searches:
                    last = self._searches.get(key)
                    searches[key] = await self._search(page, position, last, end_offset, now_ms)
                search = searches[key]
                timestamp = search.timestamp if search.offset < end_offset else now_ms
                if timestamp != NO_TIMESTAMP:
                    row[kind.lag_seconds] = max(now_ms - timestamp, 0) / 1000
            labels = format_labels(**{kind.label: group_id}, topic=topic, partition=str(index))
            page.add_row(row, labels)
            for family in row.keys() & SUMS.keys():
                sums[SUMS[family], group_id, topic] += int(row[family])
            await page.pause()
        for (family, group_id, topic), total in sums.items():
            page.add(family, total, format_labels(consumergroup=group_id, topic=topic))
            await page.pause()
        self._searches = searches

    async def _end_offsets(self, partitions: set[TopicPartition]) -> dict[TopicPartition, int]:
        """Return the high watermarks that the leaders know, as far as they can be reached."""
        led_here = {
            each: partition
            for each in partitions
            if (partition := self._replicas.find(*each)) is not None and partition.is_leader
        }
        known = {
            each: partition.high_watermark
            for each, partition in led_here.items()
            if partition.is_high_watermark_known
        }
        return known | await self._leaders.end_offsets(partitions - led_here.keys())

    async def _search(
        self, page: Page, position: Position, last: _Search | None, end_offset: int, now_ms: int
    ) -> _Search:
        """Search for the first unread record from a committed offset on."""
        name, offset = position
        partition = self._replicas.find(*name)
        if partition is not None:
            offset = max(offset, partition.log.log_start_offset)
        if last is not None and offset <= last.offset <= end_offset:
            if now_ms < last.expires_ms:
                return last
            offset = last.offset
        for _ in range(MAX_BATCHES):
            if offset >= end_offset or (batch := await self._batch_at(name, offset)) is None:
                break
            try:
                timestamp = first_unread_timestamp(batch, offset)
            except StorageError:
                break
            if timestamp is not None:
                may_be_aborted = batch.header.is_transactional
                return _Search(offset, timestamp, 0 if may_be_aborted else now_ms + REMEMBER_MS)
            offset = batch.header.next_offset
            await page.pause()
        return _Search(offset)

    async def _batch_at(self, name: TopicPartition, offset: int) -> Batch | None:
        partition = self._replicas.find(*name)
        batch = None if partition is None else _read_batch(partition, offset)
        return batch or await self._leaders.batch_at(name, offset)


async def committed_readers(page: Page, groups: Iterable[GroupState]) -> list[Reader]:
    """Return the committed offsets of these groups."""
    readers: list[Reader] = []
    for state in groups:
        readers += [
            Reader(COMMITTED, state.group.group_id, found.topic_id, ((topic, index), found.offset))
            for topic, indexes in state.offsets.by_topic().items()
            for index in indexes
            if (found := state.offsets.find(topic, index)) is not None
        ]
        await page.pause()
    return readers


async def share_readers(
    page: Page,
    states: Iterable[tuple[SharePartitionKey, ShareState]],
    topic_names: Mapping[bytes, str],
) -> list[Reader]:
    """Return the start offsets in these states, except where a group has not fetched yet."""
    readers: list[Reader] = []
    for key, state in states:
        if state.start_offset >= 0 and key.topic_id in topic_names:
            position = (topic_names[key.topic_id], key.partition), state.start_offset
            finished = state.summary().delivery_complete_count
            readers.append(Reader(SHARED, key.group_id, key.topic_id, position, finished))
        await page.pause()
    return readers


def _read_batch(partition: Partition, offset: int) -> Batch | None:
    """Return the batch with `offset`, or else the next one; None if this replica lacks it."""
    try:
        found = partition.read(offset, 1, at_least_one=True)
        if found is None:
            return None
        header = read_header(found.file.pread(HEADER_BYTES, found.position))
    except OffsetOutOfRange, CorruptLog, StorageError:
        return None
    aborted = partition.log.aborted.between(header.base_offset, header.next_offset)
    read = partial(found.file.pread, header.size_bytes, found.position)
    return Batch(header, {each.producer_id for each in aborted}, read)
