"""Markers on the leader: which ones end a transaction, and which ones are refused."""

from pathlib import Path

import pytest

from minikafka.broker.log.files import Files, StorageError
from minikafka.broker.replica import appending
from minikafka.broker.replica.partition import Partition
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.markers import Marker, read_marker
from minikafka.protocol.records import iterate_batches, read_header

from ..transactions import TIME_MS, check_transactions, stage, transactional_batch
from .unreliable_files import FULL, UnreliableFiles, open_partition

PRODUCER_ID = 7
ABORT, COMMIT = Marker(is_commit=False, coordinator_epoch=3), Marker(True, coordinator_epoch=3)


def write(partition: Partition) -> None:
    """Write and flush the staged batches."""
    partition.write()
    partition.log.flushed(partition.log.begin_flush())
    partition.advance_high_watermark()


def begin(partition: Partition, sequence: int = 0) -> None:
    """Begin a transaction with one record."""
    stage(partition, transactional_batch(partition.log.log_end_offset, PRODUCER_ID, sequence))
    write(partition)


def end(partition: Partition, marker: Marker, epoch: int = 0, version: int = 0) -> ErrorCode:
    """Append a marker."""
    result = appending.append_marker(partition, (PRODUCER_ID, epoch), marker, TIME_MS, version)
    write(partition)
    return result.error_code


@pytest.fixture
def partition(tmp_path: Path) -> Partition:
    """A partition with an open transaction."""
    partition = open_partition(Files(), tmp_path)
    begin(partition)
    return partition


@pytest.mark.parametrize("marker", [ABORT, COMMIT])
def test_a_marker_ends_the_transaction(partition: Partition, marker: Marker) -> None:
    assert partition.last_stable_offset == 0
    result = appending.append_marker(partition, (PRODUCER_ID, 0), marker, TIME_MS)
    assert (result.error_code, result.base_offset, result.next_offset) == (ErrorCode.NONE, 1, 2)
    assert partition.acks_outcome(result) is None
    write(partition)
    assert partition.acks_outcome(result) is ErrorCode.NONE
    assert partition.last_stable_offset == 2
    assert len(partition.log.aborted) == (not marker.is_commit)
    batch = partition.log.read(1, 1000, 2, True)
    assert batch is not None
    (written,) = iterate_batches(batch.read())
    header = read_header(written)
    assert read_marker(written, header) == marker
    assert (header.producer_id, header.producer_epoch, header.base_sequence) == (PRODUCER_ID, 0, -1)
    check_transactions(partition)


def test_an_older_producer_epoch_is_fenced(partition: Partition) -> None:
    assert end(partition, ABORT, epoch=5) is ErrorCode.NONE
    assert end(partition, ABORT, epoch=4) is ErrorCode.INVALID_PRODUCER_EPOCH
    assert partition.log.log_end_offset == 2


def test_an_older_coordinator_is_fenced(partition: Partition) -> None:
    assert end(partition, ABORT) is ErrorCode.NONE
    begin(partition, sequence=1)
    old = ABORT._replace(coordinator_epoch=2)
    assert end(partition, old) is ErrorCode.TRANSACTION_COORDINATOR_FENCED
    assert partition.last_stable_offset == 2


def test_a_late_marker_cannot_end_the_next_transaction(partition: Partition) -> None:
    """With version 2, the marker's epoch is that of the next transaction (KIP-1228)."""
    assert end(partition, COMMIT, epoch=0, version=2) is ErrorCode.INVALID_PRODUCER_EPOCH
    assert end(partition, COMMIT, epoch=1, version=2) is ErrorCode.NONE
    assert end(partition, COMMIT, epoch=1, version=2) is ErrorCode.NONE  # The request is a retry.
    offset = partition.log.log_end_offset
    stage(partition, transactional_batch(offset, PRODUCER_ID, epoch=1))
    assert end(partition, COMMIT, epoch=1, version=2) is ErrorCode.INVALID_PRODUCER_EPOCH
    assert partition.last_stable_offset == offset


def test_a_marker_of_an_unknown_producer_changes_nothing_for_readers(tmp_path: Path) -> None:
    partition = open_partition(Files(), tmp_path)
    assert end(partition, ABORT) is ErrorCode.NONE
    assert partition.last_stable_offset == 1
    assert not partition.log.aborted


def test_the_transaction_stays_open_if_its_marker_cannot_be_written(tmp_path: Path) -> None:
    files = UnreliableFiles()
    partition = open_partition(files, tmp_path)
    begin(partition)
    files.append_error = FULL
    result = appending.append_marker(partition, (PRODUCER_ID, 0), ABORT, TIME_MS)
    partition.write()
    assert isinstance(partition.write_error, StorageError)
    assert result.error_code is ErrorCode.KAFKA_STORAGE_ERROR
    assert partition.last_stable_offset == 0
    assert not partition.log.aborted
    files.append_error = None
    assert end(partition, ABORT) is ErrorCode.NONE
    check_transactions(partition)


def test_only_the_leader_accepts_markers(partition: Partition) -> None:
    partition.suspend(is_suspended=True)
    assert end(partition, ABORT) is ErrorCode.NOT_LEADER_OR_FOLLOWER
