"""Appends many records at once, for `send_many`, the blocking producer and commands.

    encoded records ──grouped by partition──> Accumulator.extend ──> a Span for each batch

A record is encoded and checked before it comes here, so appending it cannot fail. The rules for
batches then run once for each batch, and not for each record.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import count
from operator import attrgetter
from typing import Any, Final, NamedTuple

from ...protocol.records import PLACE_BYTES
from ..network.metadata import TopicInfo
from .accumulator import BATCH_FULL, Accumulator, BatchDelivery
from .delivery import Delivery
from .partitioner import Partitioner


class Encoded(NamedTuple):
    """A record that is ready for a batch; `BatchBuilder.extend` reads its first two fields."""

    timestamp_ms: int
    content: bytes
    """The result of `encode_content`."""
    topic: str
    partition: int | None
    """None if the sticky partitioner chooses it."""
    tag: Any = None
    """Identifies the record for the caller; see `Span.tags`."""


# Twice as fast as the named tuple's own constructor. The type checker does not know its type.
make_encoded: Callable[[type[Encoded], tuple[int, bytes, str, int | None, Any]], Encoded]
make_encoded = tuple.__new__  # pyright: ignore[reportUnknownMemberType, reportUnknownVariableType]

_CONTENT: Final = attrgetter("content")
_TAG: Final = attrgetter("tag")


class Span(NamedTuple):
    """Records that were appended to one batch, one after the other."""

    batch: BatchDelivery
    first_index: int
    records: list[Encoded]
    result: int
    """ADDED, BATCH_OPENED or BATCH_FULL."""

    def tags(self) -> Iterator[tuple[int, Any]]:
        """Return each record's index in the batch, with its tag."""
        return zip(count(self.first_index), map(_TAG, self.records))

    def delivery(self, number: int = 0) -> Delivery:
        """Return the delivery of the n-th of these records."""
        return Delivery(self.batch, self.first_index + number)


def room_for(records: list[Encoded]) -> int:
    """Return an upper bound for the bytes of these records in their batches."""
    return sum(map(len, map(_CONTENT, records))) + PLACE_BYTES * len(records)


class BulkAppender:
    """Distributes encoded records among the batches of an accumulator."""

    def __init__(
        self,
        accumulator: Accumulator,
        partitioner: Partitioner,
        topics: Mapping[str, TopicInfo],
        now_ms: Callable[[], int],
    ) -> None:
        """`topics` is the producer's metadata, which may change."""
        self._accumulator = accumulator
        self._partitioner = partitioner
        self._topics = topics
        self._now_ms = now_ms

    def append(self, records: Iterable[Encoded]) -> Iterator[Span]:
        """Append records for which there is room, in the order of each partition."""
        groups = defaultdict[tuple[str, int | None], list[Encoded]](list)
        are_sticky = False
        for record in records:
            if (
                record.partition is None
            ) is not are_sticky:  # Both kinds may meet in one partition.
                yield from self._append_groups(groups)
                groups.clear()
                are_sticky = not are_sticky
            groups[record.topic, record.partition].append(record)
        yield from self._append_groups(groups)

    def _append_groups(
        self, groups: Mapping[tuple[str, int | None], list[Encoded]]
    ) -> Iterator[Span]:
        for (topic, partition), records in groups.items():
            while records:
                chosen = self._sticky_partition(topic) if partition is None else partition
                result, batch, added = self._accumulator.extend(
                    topic, chosen, records, self._now_ms
                )
                if result == BATCH_FULL:
                    self._partitioner.batch_full(topic)
                yield Span(batch.delivery, batch.record_count - added, records[:added], result)
                del records[:added]

    def _sticky_partition(self, topic: str) -> int:
        if (known := self._topics.get(topic)) is None:
            return 0  # It was deleted just now. If it is created again, it has this partition.
        return self._partitioner.partition(topic, None, len(known.partitions), known.available)
