"""Which records beyond the committed offset are finished, and how a commit stores that. PURE.

    offset       10   11   12   13   14   15
                done  run done wait done  (not read yet)
                       └─ committed: 11     read: 11 to 14     unfinished: 11, 13

A record is finished if a worker has read it and it is not listed as unfinished. So there is nothing
to note when a handler ends, and offsets without a record take no room.

To skip the wrong record would lose it, and an offset does not identify a record. So these have to
match as well, or the record and all later ones count as new:

    topic id       differs if the topic was created again
    leader epoch   differs if the log was truncated and written again (KIP-101)
    timestamp      is later than all that were read, if a restored backup has the same epoch

The metadata of a commit is `minikafka.finished.1 TOPIC_ID OFFSET CHECKSUM DATA`. DATA is base64 of
deflated JSON: [newest timestamp, [[epoch, first, last], ...], [steps between unfinished offsets]].
The checksum also covers group and partition, because other programs may copy metadata.
"""

import base64
import json
import zlib
from collections.abc import Iterable, Sequence
from itertools import accumulate, groupby, pairwise
from operator import attrgetter, index
from typing import Final, NamedTuple

from ...client.record import FINISHED_PREFIX, ConsumerRecord, OffsetAndMetadata

NO_TOPIC_ID: Final = bytes(16)
MAX_DATA_BYTES: Final = 1 << 20
"""The limit of the JSON text; more than any that fits into a commit."""

_EPOCH: Final = attrgetter("leader_epoch")
_TIMESTAMP: Final = attrgetter("timestamp")


class Span(NamedTuple):
    """The offsets that were read in one leader epoch; `last` is included."""

    epoch: int
    first: int
    last: int


class Finished(NamedTuple):
    """Which records of a partition were already processed beyond its committed offset.

    These are the offsets in `spans`, except those in `unfinished`.
    """

    topic_id: bytes
    newest_ms: int
    spans: tuple[Span, ...]
    unfinished: tuple[int, ...]
    """The offsets within `spans` that are not finished, in ascending order."""

    @property
    def size(self) -> int:
        """Return how many offsets beyond the commit are processed, or have no record."""
        return sum(each.last - each.first + 1 for each in self.spans) - len(self.unfinished)

    def epoch_at(self, offset: int) -> int | None:
        """Return the leader epoch in which this offset was read; None if it was not."""
        return next((epoch for epoch, first, last in self.spans if first <= offset <= last), None)


def union(one: Finished | None, other: Finished | None) -> Finished | None:
    """Merge two lists of the records processed beyond the same committed offset.

    A record is finished if either says so. If their topic ids differ, the first list is returned.
    """
    if one is None or other is None or one.topic_id != other.topic_id:
        return one or other
    if one.spans[-1].last < other.spans[-1].last:
        one, other = other, one
    left = set(other.unfinished)
    unfinished = (o for o in one.unfinished if o in left or one.epoch_at(o) != other.epoch_at(o))
    return one._replace(unfinished=tuple(unfinished))


class ReadRecords:
    """The records of a partition that this worker or an earlier one has read."""

    __slots__ = ("_newest_ms", "_spans", "_to_repeat", "topic_id")

    def __init__(self, finished: Finished | None = None) -> None:
        """Start to track which records of a partition were read and processed.

        Start with the finished records that an earlier worker's commit lists, if any.
        """
        self.topic_id, self._newest_ms, spans, unfinished = finished or (NO_TOPIC_ID, -1, (), ())
        self._spans: list[Span] = list(spans)
        self._to_repeat: set[int] = set(unfinished)
        """The offsets that were read, but are neither finished nor being processed now."""

    @property
    def end(self) -> int:
        """Return the offset after the last record that was read; 0 if there is none."""
        return self._spans[-1].last + 1 if self._spans else 0

    def read(self, records: Sequence[ConsumerRecord], topic_id: bytes) -> Sequence[ConsumerRecord]:
        """Note fetched records as read, and return those that are not finished or in progress.

        `records` must be in ascending order, and not empty.
        """
        if topic_id not in (self.topic_id, NO_TOPIC_ID):
            self.topic_id = topic_id
            self.forget_from(0)
        if records[0].offset >= self.end:
            self._extend(records)
            return records
        wanted = [each for each in records if not self._is_known(each) or self._take(each.offset)]
        end = self.end
        if new := [each for each in wanted if each.offset >= end]:
            self._extend(new)
        return wanted

    def repeat(self, offset: int) -> None:
        """Note that this record is given back unfinished, and must be handled when read again."""
        if offset < self.end:
            self._to_repeat.add(offset)

    def finish(self, record: ConsumerRecord, topic_id: bytes) -> None:
        """Note that a record that was given back has finished after all, and needs no repeat."""
        if topic_id == self.topic_id and self._has(record):
            self._to_repeat.discard(record.offset)

    def forget_from(self, offset: int) -> None:
        """Forget that the records from `offset` on were read, so that they count as new."""
        spans = [each for each in self._spans if each.first < offset]
        self._spans = [each._replace(last=min(each.last, offset - 1)) for each in spans]
        self._to_repeat = {each for each in self._to_repeat if each < offset}

    def finished(self, offset: int, in_work: Iterable[int]) -> Finished | None:
        """Return the finished records from `offset` on, or None; `in_work` are in progress."""
        spans = tuple(
            each._replace(first=max(each.first, offset))
            for each in self._spans
            if each.last >= offset
        )
        offsets = self._to_repeat.union(in_work)
        unfinished = sorted(o for _, first, last in spans for o in offsets if first <= o <= last)
        finished = Finished(self.topic_id, self._newest_ms, spans, tuple(unfinished))
        return finished if finished.size else None

    def forget_below(self, offset: int) -> None:
        """Drop the state of the records below `offset`, which is committed."""
        self._spans = [each for each in self._spans if each.last >= offset]
        self._to_repeat = {each for each in self._to_repeat if each >= offset}

    def _is_known(self, record: ConsumerRecord) -> bool:
        """Return whether this same record was read before.

        If another record was read at its offset, forget that one and all later ones.
        """
        if record.offset >= self.end:
            return False
        if self._has(record):
            return True
        self.forget_from(record.offset)
        return False

    def _has(self, record: ConsumerRecord) -> bool:
        return record.timestamp <= self._newest_ms and any(
            epoch == record.leader_epoch and first <= record.offset <= last
            for epoch, first, last in self._spans
        )

    def _take(self, offset: int) -> bool:
        is_unfinished = offset in self._to_repeat
        self._to_repeat.discard(offset)
        return is_unfinished

    def _extend(self, records: Sequence[ConsumerRecord]) -> None:
        self._newest_ms = max(self._newest_ms, max(map(_TIMESTAMP, records)))
        spans = self._spans
        has_one_epoch = records[0].leader_epoch == records[-1].leader_epoch
        for run in [records] if has_one_epoch else [[*run] for _, run in groupby(records, _EPOCH)]:
            epoch = run[0].leader_epoch
            first = spans.pop().first if spans and spans[-1].epoch == epoch else run[0].offset
            spans.append(Span(epoch, first, run[-1].offset))


def encode_finished(finished: Finished | None, offset: int, group_id: str, partition: int) -> str:
    """Return the commit metadata that lists the finished records beyond `offset`.

    It is empty if there are none, or if the topic has no id.
    """
    if finished is None or finished.topic_id == NO_TOPIC_ID:
        return ""
    steps = [after - before for before, after in pairwise((offset, *finished.unfinished))]
    text = json.dumps([finished.newest_ms, finished.spans, steps], separators=(",", ":"))
    data = base64.b64encode(zlib.compress(text.encode())).decode()
    return _metadata(finished.topic_id, offset, data, group_id, partition)


def decode_finished(commit: OffsetAndMetadata, group_id: str, partition: int) -> Finished | None:
    """Return the finished records that a commit's metadata lists beyond its offset.

    Returns None unless `encode_finished` made the metadata for this group, partition and offset.
    """
    try:
        _, topic_hex, _, _, data = commit.metadata.split(" ")
        topic_id = bytes.fromhex(topic_hex)
        if commit.metadata != _metadata(topic_id, commit.offset, data, group_id, partition):
            return None
        text = zlib.decompressobj().decompress(base64.b64decode(data), MAX_DATA_BYTES)
        newest_ms, spans, steps = json.loads(text)
        return Finished(
            topic_id,
            index(newest_ms),
            tuple(Span(*map(index, each)) for each in spans),
            tuple(accumulate(map(index, steps), initial=commit.offset))[1:],
        )
    except ValueError, TypeError, RecursionError, zlib.error:
        return None


def _metadata(topic_id: bytes, offset: int, data: str, group_id: str, partition: int) -> str:
    head = f"{FINISHED_PREFIX}1 {topic_id.hex()} {offset}"
    checksum = zlib.crc32(f"{head} {data} {group_id} {partition}".encode())
    return f"{head} {checksum:08x} {data}"
