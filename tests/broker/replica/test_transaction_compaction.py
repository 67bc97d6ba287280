"""Compaction of logs with transactions: readers of committed records see no difference."""

from pathlib import Path
from random import Random

import pytest

from minikafka.broker.config.topic import TopicConfig
from minikafka.broker.metadata.image import PartitionImage
from minikafka.broker.replica.partition import Partition
from minikafka.broker.replica.store import PartitionIdentity

from ...support.recording_files import Recording
from ...support.stores import FILES, close, committed, compact_once, store_of
from ..log.compacting import DAY_MS, NOW_MS
from ..transactions import check_transactions, marker_batch, stage, transactional_batch

IDENTITY = PartitionIdentity("accounts", b"\x01" * 16, 0)
CONFIG = TopicConfig(segment_bytes=500, cleanup_policy=("compact",))
PRODUCERS = (1, 2, 3)


def opened(data_dir: Path, *, is_clean: bool) -> Partition:
    """Open the partition as its only replica."""
    partition = store_of(data_dir, is_clean=is_clean).open(IDENTITY, CONFIG)
    partition.lead(PartitionImage(0, (1,), (1,), 1, 0, 0), {}, 0)
    return partition


def write(partition: Partition, batch: bytearray) -> None:
    """Write and flush one batch."""
    stage(partition, batch)
    partition.write()
    point = partition.log.begin_flush()
    FILES.flush_now(point.files)
    partition.log.flushed(point)
    partition.advance_high_watermark()


def fill(partition: Partition, random: Random, count: int) -> None:
    """Write transactions of all producers, and end the last ones."""
    for sequence in range(count):
        producer_id, offset = random.choice(PRODUCERS), partition.log.log_end_offset
        if random.random() < 0.3:
            write(partition, marker_batch(offset, producer_id, commit=random.random() < 0.5))
        else:
            keys = [b"%d" % random.randrange(6) for _ in range(random.randint(1, 3))]
            write(partition, transactional_batch(offset, producer_id, sequence, *keys))
    for producer_id in PRODUCERS:
        write(partition, marker_batch(partition.log.log_end_offset, producer_id, commit=True))


def count_batches(partition: Partition) -> tuple[int, int]:
    """Return the numbers of markers and of aborted records in closed segments."""
    closed = partition.log.segments[-1].base_offset
    headers = [each for each in partition.log.headers(0) if each.base_offset < closed]
    return sum(each.is_control and each.record_count > 0 for each in headers), len(
        partition.log.aborted.between(0, closed)
    )


@pytest.mark.parametrize("seed", range(10))
def test_readers_see_no_difference(tmp_path: Path, seed: int):
    random = Random(seed)
    partition = opened(tmp_path, is_clean=False)
    for number in range(3):
        fill(partition, random, 25)
        before = committed(partition)
        compact_once(partition, NOW_MS + number * DAY_MS)
        assert committed(partition) == before
        check_transactions(partition)
        if random.random() < 0.6:
            is_clean = random.random() < 0.5
            if is_clean:
                close(store_of(tmp_path), partition)
            partition = opened(tmp_path, is_clean=is_clean)
            assert committed(partition) == before
            check_transactions(partition)


def test_markers_are_removed_after_their_delete_horizon(tmp_path: Path):
    partition = opened(tmp_path, is_clean=False)
    fill(partition, Random(0), 60)
    partition.log.roll()
    markers, aborted = count_batches(partition)
    assert markers > 10
    assert aborted > 2
    compact_once(partition, NOW_MS)  # Removes the aborted records.
    assert count_batches(partition) == (markers, aborted)
    compact_once(partition, NOW_MS)  # Sets the delete horizon.
    kept = markers, 1  # The last batch of the segment was aborted. It stays, but empty.
    assert count_batches(partition) == kept
    compact_once(partition, NOW_MS + DAY_MS - 1)
    assert count_batches(partition) == kept
    compact_once(partition, NOW_MS + DAY_MS)
    assert count_batches(partition)[0] < markers / 2


def test_a_crash_during_compaction_changes_no_transaction(tmp_path: Path):
    """The directory is copied before each rename, removal and flush."""
    data_dir = tmp_path / "node"
    partition = opened(data_dir, is_clean=False)
    fill(partition, Random(1), 12)
    partition.log.roll()
    before = committed(partition)
    close(store_of(data_dir), partition)
    files = Recording(data_dir, tmp_path / "states")
    partition = opened(data_dir, is_clean=True)
    for _ in range(2):
        compact_once(partition, NOW_MS, files)
    assert len(files.states) > 20
    for number, state in enumerate(files.states):
        again = opened(state, is_clean=number % 2 == 0)
        assert committed(again) == before
        check_transactions(again)
