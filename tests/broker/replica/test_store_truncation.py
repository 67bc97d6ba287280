"""After a truncation, nothing remembers the removed batches.

A replica that did would later, as leader, acknowledge a retry of such a batch without storing it.
"""

import asyncio
from pathlib import Path

import pytest

from minikafka.broker.log.checkpoints import LEADER_EPOCHS, decode_leader_epochs
from minikafka.broker.log.files import CorruptLog, StorageFailed
from minikafka.broker.log.transaction_indexes import forget_aborted
from minikafka.broker.replica import following
from minikafka.broker.replica.partition import Partition

from ...support.transaction_follower import BATCHES, fetched, follower
from ..in_process import batch_of
from ..transactions import check_transactions


def fetch(partition: Partition, *producer_ids: int, high_watermark: int = 0) -> None:
    """Append the first batch of each of these producers."""
    for producer_id in producer_ids:
        batch = batch_of(producer=(producer_id, 0, 0))
        batch[:8] = partition.log.log_end_offset.to_bytes(8)
        batch[12:16] = partition.leader_epoch.to_bytes(4)
        fetched(partition, batch, high_watermark)


def prepare(partition: Partition, offset: int) -> None:
    while not partition.storage.prepare_truncation(partition, offset):
        pass


def damage(partition: Partition, position: int) -> None:
    with Path(partition.log.segments[0].path("log")).open("r+b") as file:
        file.seek(position)
        file.write(b"?")


def known_producers(partition: Partition) -> list[int]:
    return sorted(dict(partition.producers.items()))


@pytest.fixture
def partition(tmp_path: Path) -> Partition:
    """A follower with uncommitted batches of the producers 1, 2 and 3."""
    partition = follower(tmp_path)
    fetch(partition, 1, 2, 3)
    return partition


def test_a_truncation_drops_the_pending_snapshot(partition: Partition, tmp_path: Path) -> None:
    partition.storage.savepoint_batches = 3
    partition.storage.save_progress(partition)
    assert partition.pending_snapshot is not None
    following.truncate_to(partition, 2)
    fetch(partition, 4, high_watermark=3)
    partition.storage.save_progress(partition)
    assert known_producers(follower(tmp_path)) == [1, 2, 4]


def test_a_prepared_truncation_deletes_later_snapshots(
    partition: Partition, tmp_path: Path
) -> None:
    partition.storage.seal(partition)
    prepare(partition, 2)
    following.truncate_to(partition, 2)
    fetch(partition, 4)
    assert known_producers(follower(tmp_path)) == [1, 2, 4]


def test_a_truncation_may_remove_more_than_was_prepared(partition: Partition) -> None:
    prepare(partition, 2)
    following.truncate_to(partition, 1)
    assert known_producers(partition) == [1]


def test_a_preparation_serves_only_one_truncation(partition: Partition) -> None:
    prepare(partition, 2)
    following.truncate_to(partition, 2)
    fetch(partition, 4)
    following.truncate_to(partition, 2)
    assert known_producers(partition) == [1, 2]


@pytest.mark.parametrize("start_offset", [2, 10])
def test_a_log_that_restarts_drops_the_preparation(partition: Partition, start_offset: int) -> None:
    prepare(partition, 2)
    following.restart_at(partition, start_offset)
    assert known_producers(partition) == []


@pytest.mark.parametrize(("before", "after"), [(1, 1), (3, 2)])
def test_only_records_that_were_compacted_count_as_compacted(
    partition: Partition, before: int, after: int
) -> None:
    partition.cleaned_offset = before
    following.truncate_to(partition, 2)
    assert partition.cleaned_offset == after


def test_a_truncation_waits_for_the_repair_of_the_last_batch_that_stays(
    partition: Partition,
) -> None:
    partition.storage.seal(partition)  # With this snapshot, the preparation replays nothing.
    fetch(partition, 4)
    damage(partition, 3 * len(batch_of()) - 2)
    with pytest.raises(CorruptLog):
        prepare(partition, 3)


def test_the_node_stops_if_it_cannot_restore_the_producers(partition: Partition) -> None:
    partition.log.truncate_to(2)
    damage(partition, 16)  # The magic byte of the first batch.
    with pytest.raises(StorageFailed):
        partition.storage.after_truncation(partition)


def test_a_preparation_begins_again_if_the_aborted_transactions_are_lost(tmp_path: Path) -> None:
    partition = follower(tmp_path)
    fetched(partition, b"".join(BATCHES), high_watermark=0)
    prepare(partition, 34)
    forget_aborted(partition.log)
    prepare(partition, 34)
    following.truncate_to(partition, 34)
    check_transactions(partition)


def test_the_doubt_about_the_last_batch_ends_at_the_high_watermark(partition: Partition) -> None:
    elections, partition.high_watermark = partition.elections, 1
    elections.unverified_batch = partition.log.header_at(2)
    following.truncate_to(partition, 2)
    assert elections.unverified_batch == partition.log.header_at(1)
    following.truncate_to(partition, 1)
    assert elections.unverified_batch is None


def test_a_truncated_epoch_is_saved_again_when_it_returns(partition: Partition) -> None:
    asyncio.run(partition.storage.save_epochs([partition]))
    following.truncate_to(partition, 0)
    fetch(partition, 4)
    asyncio.run(partition.storage.save_epochs([partition]))
    saved = Path(partition.log.directory, LEADER_EPOCHS).read_bytes()
    assert decode_leader_epochs(saved) == [(0, 0)]
