"""Transactions in the log of a follower, compared with the files of Apache Kafka."""

from pathlib import Path

import pytest

from minikafka.broker.log.checkpoints import decode_snapshot, snapshot_name
from minikafka.broker.log.files import File
from minikafka.broker.replica import deleting, following
from minikafka.protocol.records import read_header

from ...support.stores import close, store_of
from ...support.transaction_follower import BATCHES, LOGS, fetched, follower
from ..transactions import EXPECTED, FOLDER, check_transactions
from .unreliable_files import FULL


def offset_of(batch: bytes) -> int:
    """Return the base offset of a batch."""
    return read_header(batch).base_offset


@pytest.mark.parametrize("batches_at_once", [1, 4, 100])
def test_a_follower_writes_the_same_files_as_apache_kafka(tmp_path: Path, batches_at_once: int):
    partition = follower(tmp_path)
    for first in range(0, len(BATCHES), batches_at_once):
        fetched(partition, b"".join(BATCHES[first : first + batches_at_once]))
        check_transactions(partition)
    assert partition.last_stable_offset == EXPECTED["read_committed"]["end_offset"]
    close(store_of(tmp_path), partition)
    directory = tmp_path / "payments-0"
    for path in (*LOGS, *FOLDER.glob("*.txnindex")):
        assert (directory / path.name).read_bytes() == path.read_bytes()
    assert len(list(directory.glob("*.txnindex"))) == len(list(FOLDER.glob("*.txnindex")))
    for offset in (22, 35):
        ours, kafkas = (
            decode_snapshot((each / snapshot_name(offset)).read_bytes())
            for each in (directory, FOLDER)
        )
        assert ours is not None
        assert kafkas is not None
        last = {each.producer_id: each._replace(timestamp=0) for each in ours}
        assert last == {each.producer_id: each._replace(timestamp=0) for each in kafkas}


@pytest.mark.parametrize("end_offset", range(1, 35))
def test_truncation_opens_transactions_again(tmp_path: Path, end_offset: int):
    """The markers of some transactions are truncated, and then fetched again."""
    partition = follower(tmp_path)
    fetched(partition, b"".join(BATCHES), high_watermark=0)
    following.truncate_to(partition, end_offset)
    assert partition.log.log_end_offset <= end_offset
    check_transactions(partition)
    missing = [each for each in BATCHES if offset_of(each) >= partition.log.log_end_offset]
    fetched(partition, b"".join(missing))
    check_transactions(partition)
    assert partition.last_stable_offset == EXPECTED["read_committed"]["end_offset"]


def test_a_transaction_is_unstable_until_its_marker_is_replicated(tmp_path: Path):
    partition = follower(tmp_path)
    fetched(partition, b"".join(BATCHES), high_watermark=0)
    for high_watermark in range(35):
        partition.high_watermark = high_watermark
        check_transactions(partition)


@pytest.mark.parametrize("start_offset", range(0, 35, 3))
def test_deleted_records_do_not_hold_back_readers(tmp_path: Path, start_offset: int):
    """Open transactions that begin before the log start end there, as in Kafka."""
    partition = follower(tmp_path)
    fetched(partition, b"".join(BATCHES))
    deleting.move_start(partition, start_offset)
    while partition.log.segments[1:] and partition.log.segments[1].base_offset <= start_offset:
        partition.log.delete_oldest()
    expected = max(start_offset, EXPECTED["read_committed"]["end_offset"])
    assert partition.last_stable_offset == expected
    check_transactions(partition)
    store = store_of(tmp_path)
    store.before_deletion([partition])
    close(store, partition)
    again = follower(tmp_path, is_clean=True)
    again.high_watermark = 35
    assert again.last_stable_offset == expected
    check_transactions(again)


def test_aborted_transactions_stay_hidden_after_a_full_disk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A segment is closed on a full disk; its indexes are needed when there is space again."""

    def append_nothing(_: File, __: object) -> None:
        raise FULL

    partition = follower(tmp_path)
    fetched(partition, b"".join(BATCHES))
    with monkeypatch.context() as disk:
        disk.setattr(File, "append", append_nothing)
        partition.log.roll()
    closed = partition.log.segments[-2]
    assert partition.log.aborted.between(closed.base_offset, closed.next_offset)
    closed.rest()
    assert closed.largest.timestamp > 0
    close(store_of(tmp_path), partition)
    check_transactions(follower(tmp_path, is_clean=True))
