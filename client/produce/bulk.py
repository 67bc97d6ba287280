"""Appends many records at once, for `send_many`, the blocking producer and commands.

    Columns ──encode, hash the keys──> grouped by partition ──Accumulator.extend──> Spans

Each step is done for a whole column, which takes half the time of doing all steps for one record
after the other. A record is checked before it comes here, so appending it cannot fail.
"""

from collections import UserList, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final, NamedTuple, Self

from ...protocol.records import encode_contents
from ..network.metadata import TopicInfo
from .accumulator import BATCH_FULL, RECORD_OVERHEAD_BYTES, Accumulator, BatchDelivery
from .delivery import Delivery
from .partitioner import Partitioner, murmur2_all

OVERHEAD_BYTES: Final = RECORD_OVERHEAD_BYTES - 1
"""What a record needs besides its key, its value and its encoded headers, which have a count."""

type Checked = tuple[int, str, int, int | None, int, bytes | None, bytes | None, bytes, Any]
"""One record, with an item for each of the `Columns`."""


class Columns(NamedTuple):
    """Records that are checked, and cannot change."""

    sizes: Sequence[int]
    """An upper bound for the bytes of each record in its batch."""
    topics: Sequence[str]
    partition_counts: Sequence[int]
    partitions: Sequence[int | None]
    """None if the sticky partitioner chooses it."""
    timestamps: Sequence[int]
    keys: Sequence[bytes | None]
    values: Sequence[bytes | None]
    headers: Sequence[bytes]
    """The results of `encode_record_headers`."""
    tags: Sequence[Any]
    """They identify the records for the caller."""

    @classmethod
    def of(cls, items: Sequence[Any]) -> Self:
        """Return the columns of `Checked` records whose items follow each other in one sequence.

        With a tuple for each waiting record, the garbage collector would run twice as often.
        """
        return cls._make([items[first::WIDTH] for first in range(WIDTH)])


WIDTH: Final = len(Columns._fields)


class Span(NamedTuple):
    """Records that were appended to one batch, one after the other."""

    batch: BatchDelivery
    first_index: int
    tags: Sequence[Any]
    result: int
    """ADDED, BATCH_OPENED or BATCH_FULL."""

    def done(self) -> bool:
        """Return whether the whole batch has its outcome."""
        return not self.batch.open_count

    def delivery(self, number: int = 0) -> Delivery:
        """Return the delivery of the n-th of these records."""
        return Delivery(self.batch, self.first_index + number)


class Results[Result](UserList[Result]):
    """The list that `send_many` returns. Most programs drop it, so its first use fills it."""

    _spans: list[Span]
    _make: Callable[[BatchDelivery, int], Result]

    @classmethod
    def of(cls, spans: list[Span], make: Callable[[BatchDelivery, int], Result]) -> Self:
        """Return a list with one result for each record of `spans`, in the order of their tags.

        The tags count from 0. `make` builds a result from a record's batch and its index there.
        """
        results = cls()
        del results.data
        results._spans, results._make = spans, make
        return results

    @cached_property
    def data(self) -> list[Result]:  # pyright: ignore[reportIncompatibleVariableOverride]
        """The results, in the order of their records."""
        found: list[Any] = [None] * sum(len(each.tags) for each in self._spans)
        for batch, first_index, tags, _ in self._spans:
            for index, number in enumerate(tags, first_index):
                found[number] = self._make(batch, index)
        return vars(self).setdefault("data", found)  # Another thread may have been faster.

    def __copy__(self) -> Self:
        return self.copy()  # The inherited method would not fill the list.

    def __iter__(self) -> Iterator[Result]:
        return iter(self.data)


@dataclass(frozen=True)
class BulkAppender:
    """Distributes checked records among the batches of an accumulator."""

    _accumulator: Accumulator
    _partitioner: Partitioner
    _topics: Mapping[str, TopicInfo]
    """The producer's metadata, which may change."""
    _now_ms: Callable[[], int]

    def append(self, records: Columns) -> Iterator[Span]:
        """Append records for which there is room, in the order of each partition."""
        contents = encode_contents(records.keys, records.values, records.headers)
        columns = records.timestamps, contents, records.tags
        topics, partitions = records.topics, self._partitions(records)
        has_one_topic = topics.count(topics[0]) == len(topics)
        if has_one_topic and partitions.count(partitions[0]) == len(partitions):
            yield from self._append_to(topics[0], partitions[0], *columns)
            return
        groups = defaultdict[object, list[int]](list)
        names = partitions if has_one_topic else zip(topics, partitions, strict=True)
        for index, name in enumerate(names):
            groups[name].append(index)
        for indexes in groups.values():
            chosen: list[Any] = [[column[index] for index in indexes] for column in columns]
            yield from self._append_to(topics[indexes[0]], partitions[indexes[0]], *chosen)

    def _partitions(self, records: Columns) -> Sequence[int | None]:
        """Return the partitions; all are None if they change whenever a batch is full."""
        _, topics, counts, given, _, keys, *_ = records
        if (open_count := given.count(None)) == 0 or open_count == keys.count(None) == len(keys):
            return given
        hashes = murmur2_all(key for key in keys if key is not None)
        return [
            partition
            if partition is not None
            else self._sticky_partition(topic)
            if key is None
            else (hashes[key] & 0x7FFFFFFF) % count
            for topic, count, partition, key in zip(topics, counts, given, keys, strict=True)
        ]

    def _append_to(
        self,
        topic: str,
        partition: int | None,
        timestamps: Sequence[int],
        contents: Sequence[bytes],
        tags: Sequence[Any],
    ) -> Iterator[Span]:
        while contents:
            chosen = self._sticky_partition(topic) if partition is None else partition
            result, batch, added = self._accumulator.extend(
                topic, chosen, timestamps, contents, self._now_ms
            )
            if result == BATCH_FULL:
                self._partitioner.batch_full(topic)
            yield Span(batch.delivery, batch.record_count - added, tags[:added], result)
            timestamps, contents, tags = timestamps[added:], contents[added:], tags[added:]

    def _sticky_partition(self, topic: str) -> int:
        if (known := self._topics.get(topic)) is None:
            return 0  # It was deleted just now. If it is created again, it has this partition.
        return self._partitioner.partition(topic, None, len(known.partitions), known.available)
