"""Records that wait to be sent: an ordered queue of batches for each partition. PURE.

    Accumulator      the queues, and the rules for what may be sent
    ProducerBatch    records of one partition that are sent together
    BatchDelivery    the outcome of a batch, for the deliveries of its records

    append ──> topic-0: [in flight][in flight][waiting][open]      sent from the left
               topic-1: [open]                                     appended at the right

    open ──full, lingered, flushed──> waiting ──take──> in flight ──acknowledged──> gone
                                         ↑                  │
                                         └──────retry───────┘──refused, expired──> gone

Batches of a partition are sent in the order of their records. Without idempotence only one is in
flight at a time, which keeps the order. `append` never waits; it returns NO_ROOM when the encoded
records would exceed `buffer_memory_bytes`. Eight bytes a record, and an eighth of the total for
growth, come on top.

A batch gets the next sequence number of its partition when it is taken for the first time (KIP-98).
It is encoded then, and every retry sends the same bytes with the same producer id, epoch and
sequence number: so the broker recognises a batch that it already has. Only a batch that the broker
has certainly not written can get another number. The refusal of a former leader does not show
that: see `network/former_leaders.py`.

A broker remembers five batches of a producer, and accepts any first number from a producer that it
does not know. Two rules make that safe:

- A batch gets no number while it would be more than MAX_IN_FLIGHT - 1 batches ahead of the oldest
  unacknowledged one. That one may have been written, and the broker must still remember it.
- Until a partition has acknowledged a batch, only one of its batches has a number.

One case remains, as in Kafka's Java client. A broker also forgets a producer when the topic is
created again, or after `producer.id.expiration.ms` without a batch. If it then refuses only the
first of several batches, that one is written last.

If a numbered batch is dropped (refused for good, or expired), the sequence has a gap, and the
broker refuses all later batches. Then the partition needs a new producer epoch (KIP-360):

    1. No batch gets a number. Those that have one are retried until their outcome is known:
       written, refused as out of order (so not written: it loses its number), or expired.
    2. When none has a number, the next epoch begins, with sequences that start at 0.

A refusal proves nothing if the expired batch and the refused one both had a request without a
response. These requests may still arrive, so the refused batch fails too (`may_be_written_late`).

So no record is written twice, unless it was reported as failed and the user sent it again. Other
partitions keep their epochs, and do not wait.

In three cases, both steps concern all partitions, and `is_id_spent` is true:

- After the last epoch, the sender gets a new producer id.
- With `is_gapless`, the sender stops at step 2. So the records that a partition got are the first
  ones that were sent to it, without a gap. This also holds if the dropped batch had no number.
- A transactional producer has to abort its transaction. `TransactionalSender` gets an id or epoch
  for the next.

A batch that the broker refuses as too large is split, and its parts share its sequence numbers
(KIP-126). They, and all later batches of the partition, have at most half the refused size. Sizes
are those before compression, so no estimate of the compression ratio is needed.

Apache Kafka may have written the whole batch before its limit was lowered. It refuses the parts
as out of order, and they fail (`may_be_written_whole`). If an earlier record has failed, its gap
explains that refusal too. The parts then get new numbers, and may be written twice after all.

A BatchDelivery does not refer to its batch, so a delivery that the user keeps does not hold the
records in memory. When its last reference is gone, failed records whose error was never retrieved
are logged. After a split, each part has a BatchDelivery of its own; `locate` finds that of a
record.
"""

import logging
from array import array
from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from itertools import accumulate, pairwise
from struct import pack
from typing import Any, Final
from weakref import WeakSet, ref

from ...protocol.batch import MAX_SEQUENCE, BatchHeader, read_header, write_header
from ...protocol.errors import KafkaError
from ...protocol.primitives import NO_EPOCH
from ...protocol.records import PLACE_BYTES, BatchBuilder, RecordHeader, iterate
from ...protocol.topic_partition import TopicPartition
from ..record import RecordMetadata

log = logging.getLogger(__name__)

MAX_EPOCH: Final = 2**15 - 1
MAX_IN_FLIGHT: Final = 5  # a broker remembers as many batches per producer and partition
RECORD_OVERHEAD_BYTES: Final = 25  # the maximum for lengths, deltas, attributes and header count
HEADER_OVERHEAD_BYTES: Final = 10
NO_SEQUENCE: Final = -1
NO_OFFSET: Final = -1
NEVER_MS: Final = 2**63
_INT64: Final = "l" if array("l").itemsize == 8 else "q"  # Appending is faster with "l".


@dataclass(frozen=True, slots=True)
class AccumulatorSettings:
    """The producer's options for batches."""

    batch_size_bytes: int
    max_record_bytes: int
    buffer_memory_bytes: int
    linger_ms: int
    delivery_timeout_ms: int
    compression: int
    is_idempotent: bool
    is_transactional: bool = False
    renews_id: bool = False
    """Whether to get a new producer id after an outage; see `Sender._check_producer_id`."""
    is_gapless: bool = False
    may_skip_linger: bool = False
    """Whether the batches of a lone caller are sent at once; see `linger.py`."""


class BatchState(Enum):
    """The states of a batch; the module's docstring explains them."""

    OPEN = auto()
    WAITING = auto()
    IN_FLIGHT = auto()


# Faster than reading them from the enum, which takes as long as a function call.
OPEN: Final = BatchState.OPEN
WAITING: Final = BatchState.WAITING
IN_FLIGHT: Final = BatchState.IN_FLIGHT


class ProducerBatch:
    """Records of one partition that are sent together."""

    def __init__(
        self, topic: str, partition: int, settings: AccumulatorSettings, now_ms: int
    ) -> None:
        """Open a batch at `now_ms`."""
        self.topic = topic
        self.partition = partition
        self.created_ms = now_ms
        self.deadline_ms = now_ms + settings.delivery_timeout_ms
        self.builder = BatchBuilder(settings.compression, transactional=settings.is_transactional)
        self.delivery = BatchDelivery(topic, partition)
        self.encoded = bytearray()
        self.size_bytes = 0
        self.state = OPEN
        self.base_sequence = NO_SEQUENCE
        self.ordinal = 0
        """Its position among the numbered batches of its partition, while it has a number."""
        self.attempts = 0
        self.retry_at_ms = now_ms
        self.leader: int | None = None
        """The broker that it was last sent to."""
        self.leader_epoch = NO_EPOCH
        """The leader epoch that the producer knew at that time."""
        self.last_error: KafkaError | None = None
        """The error of the last attempt."""
        self.is_full = False
        """Whether `extend` has filled it; the next records may have gone to another partition."""
        self.is_in_doubt = False
        """Whether the broker may have written it without acknowledging it."""
        self.is_part_in_doubt = False
        """Whether it has its sequence numbers from a batch that was split while in doubt."""
        self.is_too_large = False
        """Whether it is known to exceed the limit of its topic; see `size_limits`."""

    @property
    def record_count(self) -> int:
        """Return the number of records."""
        return self.builder.record_count

    @property
    def has_number(self) -> bool:
        """Return whether the batch has a sequence number."""
        return self.base_sequence != NO_SEQUENCE

    def encode(self, producer_id: int, producer_epoch: int, base_sequence: int) -> None:
        """Encode the batch, or encode it again with other numbers."""
        self.base_sequence = base_sequence
        if not self.encoded:
            self.encoded = self.builder.build(
                producer_id=producer_id, producer_epoch=producer_epoch, base_sequence=base_sequence
            )
            return
        # Change a copy: a closing connection may still have the old bytes in its queue.
        self.encoded = bytearray(self.encoded)
        header: BatchHeader = read_header(self.encoded)
        write_header(
            self.encoded,
            header._replace(
                producer_id=producer_id, producer_epoch=producer_epoch, base_sequence=base_sequence
            ),
        )

    def drop_number(self) -> None:
        """Drop the sequence number of a batch that the broker has certainly not written."""
        self.base_sequence = NO_SEQUENCE
        self.is_in_doubt = self.is_part_in_doubt = False


class _Queue:
    """The batches of one partition, oldest first."""

    def __init__(self, batch_size_bytes: int, producer_epoch: int) -> None:
        self.batches: deque[ProducerBatch] = deque()
        self.batch_size_bytes = batch_size_bytes
        """The size at which a batch is full; lowered when the broker refuses one as too large."""
        self.small_bytes = 0
        """The bytes sent in batches that were not full, since these last counted as a full one."""
        self.begin_epoch(producer_epoch)

    def begin_epoch(self, producer_epoch: int) -> None:
        """Use this epoch, with sequences that start at 0."""
        self.producer_epoch = producer_epoch
        self.next_sequence = 0
        self.numbered_count = 0
        """How many batches have got a sequence number in this epoch."""
        self.acknowledged_count = 0
        """How many of them the broker has acknowledged."""
        self.has_gap = False
        self.may_close_gap = False
        """Whether the broker may have, or still get, a batch that was given up in this epoch."""


class Accumulator:
    """The queues of one producer; times are those of the event loop, in ms."""

    def __init__(self, settings: AccumulatorSettings, loop: Any = None) -> None:
        """Start empty; an idempotent producer needs a producer id before the first `take`.

        `loop` is only passed on to the deliveries.
        """
        self.settings = settings
        self._loop = loop
        self.on_wait: Callable[[BatchDelivery], object] | None = None
        """Passed on to the deliveries."""
        self.buffered_bytes = 0
        self._queues: dict[tuple[str, int], _Queue] = {}
        self._filled: dict[tuple[str, int], _Queue] = {}
        """The queues that have batches; idle partitions must not slow down the others."""
        self._producer_id = -1
        self._producer_epoch = -1
        self.is_id_spent = settings.is_idempotent
        """Whether the current producer id and epoch cannot be used for further batches."""

    def append(
        self,
        topic: str,
        partition: int,
        timestamp: int,
        key: bytes | None,
        value: bytes | None,
        headers: bytes,
        room: int,
        now_ms: Callable[[], int],
    ) -> tuple[int, ProducerBatch | None]:
        """Append a checked record of at most `room` bytes; return the result and its batch.

        The result is ADDED, BATCH_OPENED or BATCH_FULL; or NO_ROOM, without a batch. Small batches
        with the bytes of a full one also count as BATCH_FULL (KIP-794). The headers are encoded.
        After an exception, nothing is appended.

        This runs for every record: it calls few functions, and reads the clock only to open a
        batch.
        """
        limit_bytes = self.settings.buffer_memory_bytes
        if self.buffered_bytes + room > limit_bytes and not self.has_room(room):
            return NO_ROOM, None
        result, queue = ADDED, self._filled.get((topic, partition))
        if (
            queue is None
            or (batch := queue.batches[-1]).state is not OPEN
            or batch.size_bytes + room > queue.batch_size_bytes
        ):
            result, batch, queue = self._batch_for(topic, partition, room, now_ms)
        timestamps = batch.delivery.timestamps
        try:
            timestamps.append(timestamp)
            size_bytes = batch.builder.append(timestamp, key, value, headers)
        except BaseException:
            del timestamps[batch.record_count :]
            if not timestamps:
                self._remove(batch)
            raise
        self.buffered_bytes += size_bytes - batch.size_bytes
        batch.size_bytes = size_bytes
        if size_bytes >= queue.batch_size_bytes:
            batch.state = WAITING
            result = BATCH_FULL
        return result, batch

    def has_room(self, size_bytes: int) -> bool:
        """Return whether so many bytes may be added; if not, stop lingering to free memory."""
        if self.buffered_bytes and (
            self.buffered_bytes + size_bytes > self.settings.buffer_memory_bytes
        ):
            self.close_open()
            return False
        return True

    def extend(
        self,
        topic: str,
        partition: int,
        timestamps: Sequence[int],
        contents: Sequence[bytes],
        now_ms: Callable[[], int],
    ) -> tuple[int, ProducerBatch, int]:
        """Append as many records as fit into one batch; return the result, the batch and how many.

        The records are as for `BatchBuilder.extend`. The caller has checked sizes and memory.
        """
        room = len(contents[0]) + PLACE_BYTES
        result, batch, queue = self._batch_for(topic, partition, room, now_ms)
        count = batch.builder.extend(timestamps, contents, queue.batch_size_bytes)
        # This takes a third of the time of `array.extend`.
        batch.delivery.timestamps.frombytes(pack(f"{count}q", *timestamps[:count]))
        self.buffered_bytes += batch.builder.size_bytes - batch.size_bytes
        batch.size_bytes = batch.builder.size_bytes
        if count < len(contents) or batch.size_bytes >= queue.batch_size_bytes:
            batch.state, batch.is_full, result = WAITING, True, BATCH_FULL
        return result, batch, count

    def _batch_for(
        self, topic: str, partition: int, room: int, now_ms: Callable[[], int]
    ) -> tuple[int, ProducerBatch, _Queue]:
        """Return an open batch with so much room, or a new one, with the result of appending."""
        queue = self._queues.get((topic, partition))
        if queue is None:
            queue = _Queue(self.settings.batch_size_bytes, self._producer_epoch)
            self._queues[topic, partition] = queue
        if queue.batches and (batch := queue.batches[-1]).state is OPEN:
            if batch.size_bytes + room <= queue.batch_size_bytes:
                return ADDED, batch, queue
            opened = self._open(queue, topic, partition, now_ms())
            batch.state = WAITING
            return BATCH_FULL, opened, queue
        opened = self._open(queue, topic, partition, now_ms())
        if queue.small_bytes < self.settings.batch_size_bytes:
            return BATCH_OPENED, opened, queue
        queue.small_bytes = 0
        return BATCH_FULL, opened, queue

    def close_open(self, created_before_ms: int = NEVER_MS) -> None:
        """Make the open batches that were created before this time ready; by default, all."""
        for queue in self._filled.values():
            if (batch := queue.batches[-1]).state is OPEN and batch.created_ms < created_before_ms:
                batch.state = WAITING

    def batches(self) -> Iterable[ProducerBatch]:
        """Return every batch without an outcome."""
        return (batch for queue in self._filled.values() for batch in queue.batches)

    def ready(self, now_ms: int) -> list[TopicPartition]:
        """Return the partitions that have a batch to take."""
        return [
            TopicPartition(*name)
            for name, queue in self._filled.items()
            if self._ready_at_ms(queue) <= now_ms
        ]

    def next_ms(self, now_ms: int) -> int | None:
        """Return when the next batch becomes ready or expires; None if there is none.

        Batches that are ready now do not count: they wait for something else, such as a connection.
        """
        next_ms = NEVER_MS
        for queue in self._filled.values():
            batch = _first_not_in_flight(queue)
            if batch is not None:  # those behind it are younger
                ready_at_ms = self._ready_at_ms(queue)
                next_ms = min(next_ms, batch.deadline_ms)
                next_ms = min(next_ms, ready_at_ms) if ready_at_ms > now_ms else next_ms
        return None if next_ms == NEVER_MS else next_ms

    def next_batch(self, partition: TopicPartition) -> ProducerBatch | None:
        """Return the next batch of the partition, whether or not it is ready."""
        return self._next_batch(self._queues[partition])

    def take(self, partition: TopicPartition) -> ProducerBatch:
        """Take the next batch, which must be ready, in flight; number and encode it if needed."""
        queue = self._queues[partition]
        batch = self._next_batch(queue)
        if batch is None:
            raise LookupError(f"no batch of {partition} is ready")
        if not self.settings.is_idempotent:
            if not batch.encoded:
                batch.encode(-1, -1, -1)
        elif not batch.has_number:
            if queue.has_gap:
                queue.begin_epoch(queue.producer_epoch + 1)
            batch.encode(self._producer_id, queue.producer_epoch, queue.next_sequence)
            queue.next_sequence = (queue.next_sequence + batch.record_count) & MAX_SEQUENCE
            batch.ordinal = queue.numbered_count
            queue.numbered_count += 1
        batch.state = IN_FLIGHT
        batch.attempts += 1
        if batch is queue.batches[-1] and not batch.is_full:  # Other full ones have a successor.
            queue.small_bytes += batch.size_bytes
        return batch

    def acknowledge(self, batch: ProducerBatch) -> None:
        """Remove a batch that the broker has written."""
        self._queues[batch.topic, batch.partition].acknowledged_count += 1
        self._remove(batch)

    def retry(self, batch: ProducerBatch, at_ms: int, *, in_doubt: bool) -> None:
        """Schedule a retry at `at_ms`; `in_doubt` if the broker may have written the batch."""
        batch.state = WAITING
        batch.retry_at_ms = at_ms
        batch.is_in_doubt |= in_doubt

    def out_of_order(self, batch: ProducerBatch, at_ms: int) -> None:
        """Schedule a retry for a batch that the broker refused because an earlier one is missing.

        If the earlier one is still queued, both are sent again. Otherwise the partition needs a new
        epoch.
        """
        self.retry(batch, at_ms, in_doubt=False)
        if not self.is_behind_another(batch):
            batch.drop_number()
            self._note_gap(self._queues[batch.topic, batch.partition])

    def is_behind_another(self, batch: ProducerBatch) -> bool:
        """Return whether an earlier numbered batch, which may be missing, will be sent again."""
        queue = self._queues[batch.topic, batch.partition]
        return next(each for each in queue.batches if each.has_number) is not batch

    def may_be_written_late(self, batch: ProducerBatch) -> bool:
        """Return whether a batch that is refused as out of order must not get another number.

        A request on a lost connection can arrive after its retry. If it follows one that closes the
        gap, the broker writes it, and would then write the renumbered batch as well.
        """
        return batch.is_in_doubt and self._queues[batch.topic, batch.partition].may_close_gap

    def may_be_written_whole(self, part: ProducerBatch) -> bool:
        """Return whether a part that is refused as out of order must not get another number.

        If no earlier batch is missing, the broker has probably written it before the split.
        """
        queue = self._queues[part.topic, part.partition]
        return part.is_part_in_doubt and queue.acknowledged_count >= part.ordinal

    def split(self, batch: ProducerBatch) -> None:
        """Replace a batch that the broker refused as too large by smaller ones (KIP-126).

        It must have at least two records. The parts take its place in the queue and share its
        sequence numbers, so later batches keep theirs.
        """
        queue = self._queues[batch.topic, batch.partition]
        place = queue.batches.index(batch)
        self._remove(batch)
        queue.batch_size_bytes = min(queue.batch_size_bytes, batch.size_bytes // 2)
        parts = self._parts_of(batch, queue.batch_size_bytes)
        deliveries = batch.delivery.split([part.record_count for part in parts])
        if batch.has_number:
            self._share_sequence(queue, batch, parts)
        for number, (part, delivery) in enumerate(zip(parts, deliveries, strict=True)):
            part.delivery, part.is_in_doubt = delivery, batch.is_in_doubt
            self.buffered_bytes += part.size_bytes
            queue.batches.insert(place + number, part)
        self._filled[batch.topic, batch.partition] = queue

    def _parts_of(self, batch: ProducerBatch, max_bytes: int) -> list[ProducerBatch]:
        """Return waiting batches with the same records, each up to this size or with one record."""
        parts: list[ProducerBatch] = []
        for _, timestamp, key, value, headers in iterate(batch.encoded):
            room = record_bytes(key, value, headers)
            if not parts or parts[-1].size_bytes + room > max_bytes:
                part = ProducerBatch(batch.topic, batch.partition, self.settings, batch.created_ms)
                part.state, part.deadline_ms = WAITING, batch.deadline_ms
                parts.append(part)
            parts[-1].size_bytes = parts[-1].builder.append(timestamp, key, value, headers)
        return parts

    def _share_sequence(
        self, queue: _Queue, batch: ProducerBatch, parts: list[ProducerBatch]
    ) -> None:
        """Divide the sequence numbers of the batch among its parts; renumber the ordinals."""
        added = len(parts) - 1
        for later in queue.batches:
            if later.has_number and later.ordinal > batch.ordinal:
                later.ordinal += added
        queue.numbered_count += added
        sequence = batch.base_sequence
        for number, part in enumerate(parts):
            part.encode(self._producer_id, queue.producer_epoch, sequence)
            part.ordinal = batch.ordinal + number
            part.is_part_in_doubt = batch.is_in_doubt
            sequence = (sequence + part.record_count) & MAX_SEQUENCE

    def fail(self, batch: ProducerBatch) -> None:
        """Remove a batch that was refused for good, or that expired."""
        queue = self._queues[batch.topic, batch.partition]
        if batch.has_number or self.settings.is_gapless:
            self._note_gap(queue)
        self._remove(batch)
        if self.settings.is_gapless:
            # The other parts of a split batch have numbers already. Without them, they are not
            # sent: a broker that does not know the producer would accept them, and leave a gap.
            for each in queue.batches:
                if not each.attempts:
                    each.drop_number()

    def give_up(self, batch: ProducerBatch) -> None:
        """Remove a batch whose outcome may be unknown; see `may_be_written_late`."""
        self._queues[batch.topic, batch.partition].may_close_gap |= batch.is_in_doubt
        self.fail(batch)

    def _note_gap(self, queue: _Queue) -> None:
        """Let no batch of the partition, or of the producer, get a number in this epoch."""
        queue.has_gap = True
        settings, is_last = self.settings, queue.producer_epoch == MAX_EPOCH
        self.is_id_spent |= settings.is_gapless or settings.is_transactional or is_last

    def expire(self, now_ms: int) -> list[ProducerBatch]:
        """Remove and return the expired batches, except those in flight.

        Also close the batches that could not be sent for a tenth of the time limit. Otherwise a
        record that is added to one of them would expire too early.
        """
        settings = self.settings
        self.close_open(now_ms - settings.linger_ms - settings.delivery_timeout_ms // 10)
        expired: list[ProducerBatch] = []
        for queue in list(self._filled.values()):
            while (batch := _first_not_in_flight(queue)) and batch.deadline_ms <= now_ms:
                self.give_up(batch)
                expired.append(batch)
        return expired

    @property
    def needs_producer_id(self) -> bool:
        """Return whether the producer has to get a new producer id now."""
        if not self.is_id_spent or self.settings.is_transactional:
            return False
        return not any(batch.has_number for batch in self.batches())

    def give_up_id(self, *, drops_numbers: bool) -> None:
        """Need a new producer id; with `drops_numbers`, also for batches that wait for a retry."""
        self.is_id_spent = True
        for batch in self.batches():
            if drops_numbers and batch.state is not IN_FLIGHT:
                batch.drop_number()

    def set_producer(self, producer_id: int, producer_epoch: int) -> None:
        """Use this producer id, with sequences that start at 0."""
        self._producer_id, self._producer_epoch = producer_id, producer_epoch
        self.is_id_spent = False
        for queue in self._queues.values():
            queue.begin_epoch(producer_epoch)

    def _open(self, queue: _Queue, topic: str, partition: int, now_ms: int) -> ProducerBatch:
        batch = ProducerBatch(topic, partition, self.settings, now_ms)
        batch.delivery.loop, batch.delivery.on_wait = self._loop, self.on_wait
        queue.batches.append(batch)
        self._filled[topic, partition] = queue
        return batch

    def _ready_at_ms(self, queue: _Queue) -> int:
        """Return when the next batch can be taken; NEVER_MS if it has to wait for a response."""
        batch = self._next_batch(queue)
        if batch is None or not self._may_send(queue, batch):
            return NEVER_MS
        if batch.state is OPEN:
            return batch.created_ms + self.settings.linger_ms
        return batch.retry_at_ms

    def _next_batch(self, queue: _Queue) -> ProducerBatch | None:
        """Return the oldest batch that is not in flight; after a gap, first the numbered ones."""
        if self.is_id_spent or queue.has_gap:
            numbered = [each for each in queue.batches if each.has_number]
            if numbered or self.is_id_spent:
                return next((each for each in numbered if each.state is not IN_FLIGHT), None)
        return _first_not_in_flight(queue)

    def _may_send(self, queue: _Queue, batch: ProducerBatch) -> bool:
        """Return whether the rules for order and sequence numbers allow to send the batch now."""
        oldest = queue.batches[0]
        if not self.settings.is_idempotent:
            return oldest.state is not IN_FLIGHT
        ordinal = batch.ordinal if batch.has_number else queue.numbered_count
        window = MAX_IN_FLIGHT if queue.acknowledged_count else 1
        return not oldest.has_number or ordinal - oldest.ordinal < window

    def _remove(self, batch: ProducerBatch) -> None:
        batches = self._queues[batch.topic, batch.partition].batches
        batches.remove(batch)
        if not batches:
            del self._filled[batch.topic, batch.partition]
        self.buffered_bytes -= batch.size_bytes


NO_ROOM: Final = 0
ADDED: Final = 1
BATCH_OPENED: Final = 2
BATCH_FULL: Final = 3


def _first_not_in_flight(queue: _Queue) -> ProducerBatch | None:
    """Return the oldest batch that is not in flight."""
    return next((batch for batch in queue.batches if batch.state is not IN_FLIGHT), None)


def record_bytes(key: bytes | None, value: bytes | None, headers: Sequence[RecordHeader]) -> int:
    """Return an upper bound for the record's size."""
    size_bytes = RECORD_OVERHEAD_BYTES + len(key or b"") + len(value or b"")
    for name, data in headers:
        size_bytes += HEADER_OVERHEAD_BYTES + 4 * len(name) + len(data or b"")
    return size_bytes


type Callback = Callable[..., object]
type Schedule = Callable[[], object]


def _nobody() -> None:
    """Stand in for a weak reference whose object is gone."""


class BatchDelivery:
    """The outcome of a batch: its base offset, or an error."""

    def __init__(self, topic: str, partition: int) -> None:
        """Start without an outcome."""
        self.topic = topic
        self.partition = partition
        self.loop: Any = None
        """The event loop of the producer, in which the records can be awaited."""
        self.timestamps = array(_INT64)
        """The timestamp of each record."""
        self.is_done = False
        self.is_logged = False
        """Whether the error was logged, or the program gets it from `close` or its transaction."""
        self.parts: tuple[BatchDelivery, ...] = ()
        """The deliveries that replace this one after its batch was split."""
        self.first_index = 0
        """For a part, the index that its first record had before any split."""
        self.on_done: Callable[[BatchDelivery], object] | None = None
        """Called with this delivery when it has its outcome, or with each of its parts."""
        self.on_free: Callable[[BatchDelivery], object] | None = None
        """Called when the last reference is gone, so that the program cannot see an error."""
        self.on_wait: Callable[[BatchDelivery], object] | None = None
        """Called by `note_wait`, until the batch is done or split."""
        self.base_offset = NO_OFFSET
        self.append_time_ms = -1
        """The broker's timestamp for all records, if the topic uses LogAppendTime; otherwise -1."""
        self.error: BaseException | None = None
        self.cancelled: frozenset[int] = frozenset()
        """The indexes of the cancelled deliveries."""
        self.seen: set[int] = set()
        """The records whose errors the program sees, by their indexes before any split.

        The parts share this set, so another thread can add to it while the batch is split.
        """
        self.waiting: dict[int, list[tuple[Callback, Schedule]]] = {}
        """For each record's index its callbacks, each with the function that schedules it."""
        self.senders: WeakSet[object] = WeakSet()
        """The tasks or threads that have sent the records; the parts share this set too."""
        self.last_sender: Callable[[], object] = _nobody
        """A weak reference to one of these, for which `send` can skip `note_sender`."""

    def note_sender(self, sender: object) -> None:
        """Note that this task or thread has added a record, so that its flush raises the error."""
        if sender is not None:
            self.senders.add(sender)
            self.last_sender = ref(sender)

    @property
    def open_count(self) -> int:
        """Return how many records have no outcome yet, also after a split."""
        if self.parts:
            return sum(part.open_count for part in self.parts)
        return 0 if self.is_done else len(self.timestamps)

    def note_wait(self) -> None:
        """Tell the sender that a caller begins to wait for one of the records."""
        if self.on_wait is not None:
            self.on_wait(self)

    def succeed(self, base_offset: int, append_time_ms: int) -> None:
        """Mark the records as written; `base_offset` is NO_OFFSET if it is unknown (acks=0)."""
        self.base_offset = base_offset
        self.append_time_ms = append_time_ms
        self._finish()

    @property
    def unseen_count(self) -> int:
        """Return how many records have failed without the program seeing it."""
        indexes = range(self.first_index, self.first_index + len(self.timestamps))
        return 0 if self.error is None else sum(each not in self.seen for each in indexes)

    def __del__(self) -> None:
        """Report an error that the program has never seen."""
        if self.on_free is not None:
            self.on_free(self)
        self.log_unseen()

    def log_unseen(self) -> None:
        """Log an error that the program has not seen, at most once."""
        if self.error is not None and not self.is_logged and (count := self.unseen_count):
            self.is_logged = True
            log.error(
                "%d records for %s were not delivered: %s; the program never awaited their results",
                count,
                f"{self.topic}-{self.partition}",
                self.error,
            )

    def fail(self, error: BaseException) -> None:
        """Mark the records as failed: their deliveries raise this error."""
        self.error = error
        self._finish()

    def split(self, counts: Sequence[int]) -> tuple[BatchDelivery, ...]:
        """Split this delivery like its batch; the n-th returned part has `counts[n]` records."""
        parts = tuple(BatchDelivery(self.topic, self.partition) for _ in counts)
        for part, (begin, end) in zip(parts, pairwise([0, *accumulate(counts)]), strict=True):
            part.loop, part.on_done, part.seen = self.loop, self.on_done, self.seen
            part.senders, part.first_index = self.senders, self.first_index + begin
            part.timestamps = self.timestamps[begin:end]
            part.cancelled = frozenset(
                each - begin for each in self.cancelled if begin <= each < end
            )
        self.parts = parts  # Only now, because another thread may call `locate`.
        for index, waiting in self.waiting.items():
            part, part_index = self.locate(index)
            part.waiting[part_index] = waiting
        self.waiting, self.on_wait = {}, None
        self.timestamps = array(_INT64)
        return self.parts

    def locate(self, index: int) -> tuple[BatchDelivery, int]:
        """Return the current delivery of this record, and the record's index in it."""
        if not self.parts:
            return self, index
        index += self.first_index
        part = self.parts[bisect_right(self.parts, index, key=lambda each: each.first_index) - 1]
        return part.locate(index - part.first_index)

    def error_of(self, index: int) -> BaseException | None:
        """Return the error of this record, and note that it was retrieved."""
        if self.error is not None:
            self.seen.add(self.first_index + index)
        return self.error

    def cancel(self, index: int) -> None:
        """Mark the delivery of this record as cancelled; the record itself is sent anyway."""
        self.cancelled |= {index}
        self.seen.add(self.first_index + index)
        self._notify(index)

    def metadata(self, index: int) -> RecordMetadata:
        """Return offset and timestamp of a written record."""
        offset = self.base_offset + index if self.base_offset != NO_OFFSET else NO_OFFSET
        timestamp_ms = self.append_time_ms if self.append_time_ms >= 0 else self.timestamps[index]
        return RecordMetadata(self.topic, self.partition, offset, timestamp_ms)

    def _finish(self) -> None:
        self.is_done, self.on_wait = True, None
        if self.on_done is not None:
            self.on_done(self)
        for index in list(self.waiting):
            self._notify(index)

    def _notify(self, index: int) -> None:
        for _, schedule in self.waiting.pop(index, ()):
            schedule()
