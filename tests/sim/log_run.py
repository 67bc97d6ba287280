"""Random operations on one partition: its store, log, flushes and restarts on a simulated disk.

The steps are those of a node with one topic, in the same order, but one at a time. Each run enables
a random subset of them (swarm testing), with segments that contain only a few batches. The seed
determines the whole run.

Like a node, a run ends early if the disk fails (`StorageFailed`) or the start is rejected. If the
disk is full, only the current batches fail.
"""

from collections.abc import Callable, Coroutine
from contextlib import suppress
from dataclasses import dataclass, field
from random import Random
from typing import Any

from minikafka.broker.config.topic import TopicConfig
from minikafka.broker.log import checkpoints, last_run, unflushed
from minikafka.broker.log.files import CorruptLog, OutOfDescriptors, StorageError, StorageFailed
from minikafka.broker.log.offset_checkpoints import OffsetCheckpoints
from minikafka.broker.log.recovery import Confirmed
from minikafka.broker.log.topic_partition import TopicPartition
from minikafka.broker.metadata.image import PartitionImage
from minikafka.broker.replica import appending, deleting
from minikafka.broker.replica.partition import AppendResult, Partition
from minikafka.broker.replica.store import PartitionIdentity, PartitionStore
from minikafka.protocol.errors import ErrorCode

from ..broker.in_process import SetClock, batch_of
from ..broker.transactions import marker_batch, stage, transactional_batch
from .disk import SimulatedDisk
from .files import SimulatedFiles
from .history import Batch, History

DATA_DIR = "/data"
IDENTITY = PartitionIdentity("orders", b"\x01" * 16, 0)
NOW_MS = 1_700_000_000_000
STEPS = 12
PRODUCERS = 2
TRANSACTIONAL_IDS = (200, 201, 202)


@dataclass
class Features:
    """The enabled operations of a run, and the settings of the log."""

    flush: str = "fsync"
    segment_bytes: int = 400
    index_interval_bytes: int = 100
    producers: bool = True
    truncations: bool = False
    clean_restarts: bool = True
    kills: bool = True
    retention: bool = False
    transactions: bool = False
    steps: int = STEPS
    config: TopicConfig = field(init=False)

    def __post_init__(self) -> None:
        self.config = TopicConfig(
            segment_bytes=self.segment_bytes, index_interval_bytes=self.index_interval_bytes
        )

    @staticmethod
    def drawn(random: Random, flush: str) -> Features:
        """Return the features of a seed."""
        producers = random.random() < 0.7
        return Features(
            flush,
            segment_bytes=random.choice((300, 500, 900)),
            index_interval_bytes=random.choice((0, 100, 300)),
            producers=producers,
            truncations=not producers,  # A truncation does not remove producers yet.
            clean_restarts=random.random() < 0.6,
            kills=random.random() < 0.6,
            retention=random.random() < 0.4,
            transactions=producers and random.random() < 0.4,
        )


@dataclass
class Started:
    """The objects that a start creates."""

    store: PartitionStore
    partition: Partition
    offset_checkpoints: OffsetCheckpoints

    @property
    def rows(self) -> dict[TopicPartition, Confirmed]:
        """The offsets for the checkpoints."""
        return {IDENTITY.log_name: self.partition.confirmed}

    def checkpoint(self) -> None:
        """Write the checkpoints, like a running node."""
        finish(self.store.save_epochs([self.partition]))
        finish(self.offset_checkpoints.save(self.rows, ()))


def finish(instant: Coroutine[Any, Any, None]) -> None:
    """Run a coroutine that never waits."""
    with suppress(StopIteration):
        instant.send(None)
        raise AssertionError("the coroutine waits")


def start(files: SimulatedFiles, features: Features) -> Started:
    """Start one partition in the same way as a node."""
    files.make_directory(DATA_DIR)
    is_clean = checkpoints.take_clean_shutdown(files, DATA_DIR) is not None
    offset_checkpoints = OffsetCheckpoints(files, DATA_DIR)
    if not is_clean and not last_run.exists(files, DATA_DIR):
        unflushed.rewrite_unflushed(files, DATA_DIR, offset_checkpoints)
    store = PartitionStore(
        files,
        DATA_DIR,
        SetClock(NOW_MS),
        offset_checkpoints,
        flush="os" if features.flush == "os" else "fsync",
        is_clean=is_clean,
    )
    partition = store.open(IDENTITY, features.config)
    elect(partition, max(partition.epochs.latest, 0))
    last_run.save(files, DATA_DIR, last_run.LastRun(features.flush, files.boot_id()))
    started = Started(store, partition, offset_checkpoints)
    started.checkpoint()
    return started


def elect(partition: Partition, leader_epoch: int) -> None:
    """Make this node the leader and only replica of the partition."""
    partition.lead(PartitionImage(0, (1,), (1,), 1, leader_epoch, leader_epoch), {}, 0)


class Producer:
    """An idempotent producer, or one that is not (id -1)."""

    def __init__(self, producer_id: int) -> None:
        self.id = producer_id
        self.epoch = 0 if producer_id >= 0 else -1
        self.sequence = 0 if producer_id >= 0 else -1

    def begin_epoch(self) -> None:
        """Start a new epoch, with sequence number 0; no request may be in flight."""
        if self.id >= 0:
            self.epoch += 1
            self.sequence = 0

    def took(self, count: int) -> None:
        """Advance the sequence number after `count` records were appended."""
        if self.id >= 0:
            self.sequence += count


class LogRun:
    """One run; see the module."""

    def __init__(self, seed: int, features: Features) -> None:
        self.seed = seed
        self.features = features
        self.disk = SimulatedDisk()
        self.history = History()
        self.refused: list[ErrorCode] = []
        self.failure: Exception | None = None
        """The reason for an early end of the run."""
        self._random = random = Random(seed)
        self._files = SimulatedFiles(self.disk, random, is_instant=True)
        self._number = 0
        ids = range(100, 100 + PRODUCERS) if features.producers else ()
        self._producers = [Producer(-1), *map(Producer, ids)]
        self._started: Started | None = None

    @property
    def _alive(self) -> Started:
        """The objects that the last start created."""
        assert self._started is not None
        return self._started

    @property
    def partition(self) -> Partition:
        """The current partition."""
        return self._alive.partition

    def run(self) -> LogRun:
        """Run all steps, or until the disk fails."""
        try:
            self._start()
            steps, weights = zip(*self._steps(), strict=True)
            for step in self._random.choices(steps, weights, k=self.features.steps):
                step()
        except (StorageFailed, CorruptLog, checkpoints.CorruptCheckpoint) as failure:
            self.failure = failure
            with suppress(StorageError):
                last_run.remove(self._files, DATA_DIR)
        return self

    def append_once_more(self) -> None:
        """Append one more batch after the run; if it is acknowledged, it must survive too."""
        if self._started is None:
            return
        try:
            self._resynchronize()
            self._write([self._append()])
            self._flush_round()
        except StorageFailed:
            return

    def _steps(self) -> list[tuple[Callable[[], None], int]]:
        features = self.features
        return [
            (self._produce, 10),
            (self._flush_round, 5),
            (self._checkpoint, 2),
            (self._roll, 1),
            (self._elect, 1),
            (self._send_again, features.producers),
            (self._truncate, features.truncations),
            (self._restart_cleanly, features.clean_restarts),
            (self._restart_killed, features.kills),
            (self._retain, 2 * features.retention),
            (self._transact, 8 * features.transactions),
        ]

    def _start(self) -> None:
        try:
            self._started = start(self._files, self.features)
        except StorageError as error:
            raise StorageFailed(f"the start was refused: {error}") from error
        log = self.partition.log
        self.history.cut(log.log_end_offset)
        self._acknowledge()

    def _acknowledge(self) -> None:
        """Update the offsets up to which records must survive."""
        partition, history = self.partition, self.history
        partition.advance_high_watermark()
        log = partition.log
        history.written_offset = log.written_offset
        confirmed = log.recovery_point if self.features.flush == "os" else partition.high_watermark
        history.flushed_offset = max(history.flushed_offset, confirmed)

    def _produce(self) -> None:
        """Append some batches, which are written together."""
        producer = self._random.choice(self._producers)
        if self._random.random() < 0.1:
            producer.begin_epoch()
        staged = [self._append() for _ in range(self._random.choice((1, 1, 1, 2, 4)))]
        self._write(staged)

    def _append(self) -> AppendResult:
        random = self._random
        producer = random.choice(self._producers)
        count = random.choice((1, 1, 2, 3))
        values = [self._value() for _ in range(count)]
        times = tuple(NOW_MS - 1_000_000 + self._number * 10 + random.randrange(30) for _ in values)
        batch = batch_of(
            *values, timestamps=times, producer=(producer.id, producer.epoch, producer.sequence)
        )
        sent = bytes(batch)
        appended = appending.append(self.partition, memoryview(batch), NOW_MS)
        assert appended.error_code is ErrorCode.NONE, appended.error_message
        base, following = appended.base_offset, appended.next_offset
        assert base >= self.history.end_offset
        producer.took(count)
        self.history.appended(Batch(base, following, sent, bytes(batch)))
        return appended

    def _transact(self) -> None:
        """Append batches and markers of transactions, which are written together."""
        staged: list[AppendResult] = []
        for _ in range(self._random.choice((1, 2, 4))):
            producer_id = self._random.choice(TRANSACTIONAL_IDS)
            offset, epoch = self.partition.log.log_end_offset, self.partition.leader_epoch
            if self._random.random() < 0.4:
                commit = self._random.random() < 0.5
                batch = marker_batch(offset, producer_id, commit=commit, leader_epoch=epoch)
            else:
                self._number += 1
                batch = transactional_batch(
                    offset, producer_id, self._number, self._value(), leader_epoch=epoch
                )
            stage(self.partition, batch)
            staged.append(AppendResult())
            self.partition.staged.append(staged[-1])
            self.history.appended(Batch(offset, offset + 1, bytes(batch), bytes(batch)))
        self._write(staged)

    def _value(self) -> bytes:
        self._number += 1
        size = self._random.choice((4, 10, 30, 100, 300))
        return b"%d:" % self._number + b"v" * size

    def _write(self, staged: list[AppendResult]) -> None:
        log = self.partition.log
        try:
            self.partition.write()
        except StorageFailed:
            self.history.batches = self.history.batches[: len(self.history.batches) - len(staged)]
            raise
        codes = {appended.error_code for appended in staged}
        assert len(codes) <= 1
        if codes == {ErrorCode.NONE}:
            self._acknowledge()
            return
        self.refused += codes
        self.history.batches = self.history.batches[: len(self.history.batches) - len(staged)]
        assert log.log_end_offset >= self.history.end_offset
        self._resynchronize()

    def _resynchronize(self) -> None:
        """Set the producers to the next sequence numbers that the partition expects."""
        for producer in self._producers:
            producer.epoch, producer.sequence = self._next_of(producer)

    def _next_of(self, producer: Producer) -> tuple[int, int]:
        """Return the next epoch and sequence number of a producer."""
        found = self.partition.producers.snapshot(self.partition.log.log_end_offset)
        known = found.get(producer.id)
        if known is None:
            return producer.epoch, 0 if producer.id >= 0 else -1
        return known.epoch, known.batches[-1].last_sequence + 1

    def _flush_round(self) -> None:
        """Flush the log; sometimes append more batches during the flush."""
        if self.partition.log.needs_flush:
            self._flush(during=self._produce if self._random.random() < 0.3 else None)

    def _flush(self, during: Callable[[], None] | None = None) -> None:
        """Flush all written batches and the other files of the log."""
        partition = self.partition
        point = partition.log.begin_flush()
        if during is not None:
            during()
        files = self._files.shuffled(point.files)
        try:
            self._files.flush_now(files)
        except OutOfDescriptors:  # A node's flush waits for a descriptor.
            self._files.flush_now(files)
        partition.log.flushed(point)
        self._acknowledge()

    def _checkpoint(self) -> None:
        try:
            self._alive.checkpoint()
        except StorageFailed:
            raise
        except StorageError:
            return  # The next start has to read more of the log.

    def _roll(self) -> None:
        try:
            self.partition.log.roll()
        except StorageFailed:
            raise
        except StorageError:
            return

    def _elect(self) -> None:
        """Elect this node again, with a new leader epoch."""
        elect(self.partition, self.partition.leader_epoch + 1)

    def _send_again(self) -> None:
        """Retry an acknowledged batch, which must not be appended again."""
        found = self.partition.producers.snapshot(self.partition.high_watermark)
        known = [
            batch
            for producer_id, producer in found.items()
            if producer_id not in TRANSACTIONAL_IDS
            for batch in producer.batches
        ]
        if not known:
            return
        original = self._random.choice(known)
        batches = self.history.batches
        sent = next((one for one in batches if one.base_offset == original.base_offset), None)
        if sent is None:
            return
        appended = appending.append(self.partition, memoryview(bytearray(sent.sent)), NOW_MS)
        assert (appended.error_code, appended.base_offset) in (
            (ErrorCode.NONE, sent.base_offset),
            (ErrorCode.INVALID_PRODUCER_EPOCH, -1),
        )
        assert self.partition.log.log_end_offset >= self.history.end_offset
        self.partition.write()

    def _truncate(self) -> None:
        """Truncate the log, but not below the recovery point on disk."""
        log = self.partition.log
        data = self._files.read_bytes(f"{DATA_DIR}/{checkpoints.RECOVERY_POINT}")
        saved = checkpoints.decode_offsets(data).get(("orders", 0), 0)
        lowest = max(saved, log.log_start_offset, log.segments[0].base_offset)
        if lowest >= log.log_end_offset:
            return
        offset = self._random.randint(lowest, log.log_end_offset - 1)
        self.history.cut(offset)
        self._alive.store.before_truncation(self.partition, offset)
        log.truncate_to(offset)
        self.history.cut(log.log_end_offset)
        self.partition.high_watermark = min(self.partition.high_watermark, log.log_end_offset)
        self._elect()

    def _retain(self) -> None:
        """Delete some of the oldest segments, like retention."""
        partition = self.partition
        for _ in range(self._random.randint(1, 3)):
            segments = partition.log.segments
            if len(segments) == 1 or segments[1].base_offset > partition.high_watermark:
                return
            self._flush()
            self.history.start_offset = segments[1].base_offset
            try:
                deleting.move_start(partition, segments[1].base_offset)
                self._alive.store.before_deletion([partition])
                partition.log.delete_oldest()
            except StorageFailed:
                raise
            except StorageError:
                return

    def _restart_cleanly(self) -> None:
        """Restart after a clean shutdown."""
        started, partition = self._alive, self.partition
        try:
            if partition.log.needs_flush:
                self._flush_round()
            started.store.seal(partition)
            self._flush()
            finish(started.store.save_epochs([partition]))
            started.offset_checkpoints.save_now(started.rows, ())
            self._started = None  # After the marker is written, no more batches may be appended.
            marker = checkpoints.encode_clean_shutdown(1)
            self._files.write_atomically(f"{DATA_DIR}/{checkpoints.CLEAN_SHUTDOWN}", marker)
        except StorageError as error:
            raise StorageFailed(f"the stop failed: {error}") from error
        self._start()

    def _restart_killed(self) -> None:
        """Restart after `kill -9`; all written data is still available."""
        self._start()
