"""The results of a worker: commits, dead letters and statistics.

`WorkCommits` commits only offsets below which all records are done:

    begin     regular commits, in the background. A rebalancing group refuses commits until its
              members poll, so the worker must not wait for one.
    finish    the last commit for partitions that are given up. It ends the one in the background
              first.

The metadata of each offset lists the records beyond it that are done (work/finished). If it is too
large, the commit goes without it.

Commits run one after the other, so that an older one never overwrites a newer one. Each has a task
of its own: a caller that stops waiting leaves no commit half-way. Only `close` ends them all.

A consumer that uses assign() is no member of its group, and the coordinator deletes old offsets of
a group without members. So every COMMIT_ALL_MS, the offsets of partitions without new records are
committed again. This is a commit of its own: if it fails, because a topic was deleted for example,
the others still succeed.

`DeadLetters` writes the records that could not be processed to a topic. Key, value and headers are
those of the record. These headers, in UTF-8, are added:

    dead-letter.topic, .partition, .offset     the place of the record
    dead-letter.timestamp                      its timestamp; the dead letter has its own, because
                                               retention starts there
    dead-letter.error                          type and message of the last failure, cut off at
                                               MAX_ERROR_BYTES
    dead-letter.attempts                       how often the handler was called

`Durations` counts durations in 400 buckets, each 5 % wider than the previous one, from a
microsecond to five minutes. So percentiles are accurate within 5 % in constant memory; average and
maximum are exact.
"""

import asyncio
import contextlib
import logging
import math
from collections.abc import Callable, Collection, Coroutine
from dataclasses import dataclass, field
from typing import Final

from ....protocol.errors import ErrorCode, KafkaError
from ....protocol.records import RecordHeader
from ....protocol.topic_partition import TopicPartition
from ...consume.commits import COMMIT_ALL_MS
from ...consumer import Consumer
from ...group.offsets import OffsetAndMetadata
from ...producer import Producer
from ...record import ConsumerRecord, ProducerRecord
from ..dead_letters.creation import MAX_RECORD_BYTES, AnyConsumer, DeadLetterSetup
from ..queue import Work
from .finished import encode
from .ledger import WorkLedger

log = logging.getLogger(__name__)

_NOT_A_MEMBER: Final = frozenset(
    {
        ErrorCode.ILLEGAL_GENERATION,
        ErrorCode.UNKNOWN_MEMBER_ID,
        ErrorCode.REBALANCE_IN_PROGRESS,
    }
)
"""Errors of a member that has lost its partitions; their next owner commits for them."""

MAX_METADATA_BYTES: Final = 4096
"""The default of offset.metadata.max.bytes."""
ABORT_S: Final = 0.5
"""The time in which a worker that closes tries to abort its transaction."""


class WorkCommits:
    """Commits the offsets of one worker; does nothing if its consumer has no group."""

    def __init__(
        self, consumer: Consumer, ledger: WorkLedger, on_refused: Callable[[BaseException], None]
    ) -> None:
        """`on_refused` is called with an error that is neither retriable nor due to a rebalance."""
        self._consumer = consumer
        self._ledger = ledger
        self._on_refused = on_refused
        self._background: asyncio.Task[None] | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._lock = asyncio.Lock()
        self._is_closed = False
        self._repeat_at_ms = 0.0
        self._max_metadata_bytes = MAX_METADATA_BYTES

    async def start(self) -> None:
        """Allow commits, also after `close` and in another event loop."""
        self._lock = asyncio.Lock()
        self._is_closed = False

    async def close(self) -> None:
        """Cancel all commits, and begin no others."""
        self._is_closed = True
        while self._tasks:  # The first cancellation makes a transaction abort, which may take long.
            for task in self._tasks:
                task.cancel()
            await asyncio.wait(self._tasks, timeout=ABORT_S)

    def begin(self) -> None:
        """Commit in the background, unless a commit is running."""
        if not self._tasks:
            self._background = self._start_task(self._commit_in_background())

    async def finish(self, names: Collection[TopicPartition]) -> None:
        """Wait for earlier commits to end, then commit the offsets of these partitions."""
        if not self._is_closed:
            self._start_task(self._commit_all(names))
        await self.wait()

    async def wait(self) -> None:
        """Wait until no commit is running."""
        while self._tasks:
            self._end_background()
            await asyncio.wait(self._tasks)

    def _end_background(self) -> None:
        if self._background is not None:
            self._background.cancel()

    def _start_task(self, commit: Coroutine[None, None, None]) -> "asyncio.Task[None]":
        task = asyncio.create_task(commit)
        self._tasks.add(task)
        task.add_done_callback(self._task_ended)
        return task

    def _task_ended(self, task: "asyncio.Task[None]") -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self._on_refused(error)

    async def _commit_in_background(self) -> None:
        await self._commit_all(self._ledger.partitions.keys())
        now_ms = asyncio.get_running_loop().time() * 1000
        if now_ms < self._repeat_at_ms:
            return
        self._repeat_at_ms = now_ms + COMMIT_ALL_MS
        if not self._consumer.subscription():
            async with self._lock:
                await self._commit(self._ledger.committed_positions(self._consumer.positions()))

    async def _commit_all(self, names: Collection[TopicPartition]) -> None:
        async with self._lock:
            await self._commit_changed(names)

    async def _commit_changed(self, names: Collection[TopicPartition]) -> None:
        offsets = self._changed()
        await self._commit({name: offsets[name] for name in names if name in offsets})

    def _changed(self) -> dict[TopicPartition, int]:
        return self._ledger.changed()

    async def _commit(self, offsets: dict[TopicPartition, int]) -> None:
        group_id = self._consumer.group_id
        if group_id is None or not offsets:
            return
        finished = {name: self._ledger.partitions[name].finished for name in offsets}
        texts = {
            name: text
            for name, offset in offsets.items()
            if (text := encode(finished[name], offset, group_id, name.partition))
            and len(text) <= self._max_metadata_bytes
        }
        listed = {name: OffsetAndMetadata(offsets[name], text) for name, text in texts.items()}
        try:
            await self._consumer.commit(offsets | listed)
        except KafkaError as error:
            if error.code is ErrorCode.OFFSET_METADATA_TOO_LARGE and texts:
                self._max_metadata_bytes = max(map(len, texts.values())) * 3 // 4
                await self._commit_changed(offsets.keys())
            else:
                self._failed(error)
        else:
            self._ledger.committed(offsets, {name: finished[name] for name in texts})

    def _failed(self, error: KafkaError) -> None:
        """Log an error after which the next commit may succeed; stop the worker after others."""
        if error.retriable or error.code in _NOT_A_MEMBER:
            log.warning("commit failed: %s", error)
        else:
            self._on_refused(error)


MAX_ERROR_BYTES: Final = 4096
COMPRESSION: Final = "gzip"
"""The worker's own producers compress: some records fit only compressed. All clients read gzip."""
CREATE_AGAIN_S: Final = 1.0


class DeadLetters:
    """Writes records that could not be processed to a topic."""

    def __init__(
        self, topic: DeadLetterSetup, consumer: AnyConsumer, producer: Producer | None
    ) -> None:
        """Write with `producer`; with None, create one for the consumer's cluster."""
        self._topic = topic
        self._is_own = producer is None
        self._producer = producer or Producer(
            bootstrap_servers=consumer.bootstrap_servers,
            connector=consumer.connector,
            compression_type=COMPRESSION,
            max_request_bytes=MAX_RECORD_BYTES,
        )

    async def start(self) -> None:
        """Start the producer, unless it is the user's."""
        if self._is_own:
            await self._producer.start()

    async def close(self) -> None:
        """Close the producer, unless it is the user's; does not wait for unfinished letters."""
        if self._is_own:
            with contextlib.suppress(KafkaError):  # Their records are not committed.
                await self._producer.close(timeout=0)

    async def send(self, work: Work, error: str) -> None:
        """Write a record, and wait until it is written.

        Raises KafkaError, TypeError if the consumer deserialized the record and the producer has no
        serializers for the result, or the exception of a serializer.
        """
        while not await self._has_topic():
            await asyncio.sleep(CREATE_AGAIN_S)
        letter = dead_letter(self._topic.name, work.record, error, work.failures + 1)
        await self._producer.send_and_wait(*letter)

    async def _has_topic(self) -> bool:
        try:
            await self._topic.prepare()
        except KafkaError as error:
            log.warning("a dead letter waits for the topic %s: %s", self._topic.name, error)
            return False
        return True


def dead_letter(topic: str, record: ConsumerRecord, error: str, attempts: int) -> ProducerRecord:
    """Return the copy of a record for the dead-letter topic."""
    headers = (*record.headers, *reasons(record, error, attempts))
    return ProducerRecord(topic, record.value, record.key, headers)


def reasons(record: ConsumerRecord, error: str, attempts: int) -> list[RecordHeader]:
    """Return the headers of a dead letter: the record's position, the error and the attempts."""
    texts = {
        "topic": record.topic,
        "partition": str(record.partition),
        "offset": str(record.offset),
        "timestamp": str(record.timestamp),
        "error": error,
        "attempts": str(attempts),
    }
    return [
        (f"dead-letter.{name}", text.encode(errors="replace")[:MAX_ERROR_BYTES])
        for name, text in texts.items()
    ]


BUCKETS: Final = 400
SMALLEST_S: Final = 1e-6
GROWTH: Final = 1.05
_SCALE: Final = 1 / math.log(GROWTH)


class Durations:
    """The distribution of many durations."""

    __slots__ = ("_buckets", "_sum_s", "count", "max_s")

    def __init__(self) -> None:
        """Start without durations."""
        self._buckets = [0] * BUCKETS
        self._sum_s = 0.0
        self.count = 0
        self.max_s = 0.0

    def add(self, duration_s: float) -> None:
        """Count a duration."""
        self.count += 1
        self._sum_s += duration_s
        if duration_s > self.max_s:
            self.max_s = duration_s
        steps = int(math.log(duration_s / SMALLEST_S) * _SCALE) if duration_s > SMALLEST_S else 0
        self._buckets[min(steps, BUCKETS - 1)] += 1

    @property
    def average_ms(self) -> float:
        """Return the arithmetic mean; 0 without durations."""
        return self._sum_s * 1000 / self.count if self.count else 0.0

    def percentile_ms(self, percent: float) -> float:
        """Return what `percent` of the durations do not exceed, within 5 %; 0 without durations."""
        if not 0 < percent <= 100:
            raise ValueError(f"percent must be above 0 and at most 100, not {percent}")
        wanted = self.count * percent / 100
        seen = 0
        for index, count in enumerate(self._buckets):
            seen += count
            if count and seen >= wanted:
                upper_s = SMALLEST_S * GROWTH ** (index + 1)
                # The last bucket has no upper bound; the maximum may be below that of the others.
                is_last = index == BUCKETS - 1
                return (self.max_s if is_last else min(upper_s, self.max_s)) * 1000
        return 0.0


@dataclass(slots=True)
class WorkStatistics:
    """The counters of one worker."""

    in_flight: int = 0
    """Records that wait or are being processed."""
    done: int = 0
    """Records that the handler processed."""
    failed: int = 0
    """Records whose last attempt failed: dead letters, or the one that stopped the worker."""
    retried: int = 0
    """Failed attempts that are repeated."""
    overdue: int = 0
    """Attempts that exceeded their time limit; each was logged once."""
    wait: Durations = field(default_factory=Durations)
    """Time from reading a record to the start of its first attempt."""
    work: Durations = field(default_factory=Durations)
    """Duration of each attempt."""
