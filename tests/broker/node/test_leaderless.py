"""What a broker reports of the end and the epochs of a log whose partition has no leader."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from minikafka.broker.controller.partitions import UNKNOWN_END
from minikafka.broker.log.files import StorageError
from minikafka.broker.node.leaderless import (
    MAX_EPOCHS,
    MAX_LOGS,
    LeaderlessPartitions,
    _confirmed_epoch,
    _details_of,
    _end_with_future_epoch,
)
from minikafka.broker.raft.messages import EpochAndOffset
from minikafka.broker.replica.epochs import LeaderEpochs
from minikafka.broker.replica.manager import Unserved
from minikafka.broker.replica.partition import Partition
from minikafka.protocol import control_frame
from minikafka.protocol.control import EpochEnd, EpochStart, LogDetails, LogEnd, ReportLogEnds
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.primitives import NO_EPOCH

DAMAGED = Unserved(ErrorCode.KAFKA_STORAGE_ERROR, is_damaged=True)


def reported_end(found, unloaded=None):
    """Return the end that a broker reports, or None; `found` is a replica or why it is not open."""
    replicas = SimpleNamespace(
        look_up=lambda *_: found, unloaded={("orders", 0): unloaded} if unloaded else {}
    )
    leaderless = LeaderlessPartitions(1, lambda: 1, SimpleNamespace(listeners=[]), replicas)
    topic = SimpleNamespace(name="orders", topic_id=bytes(16))
    entry = leaderless._entry(topic, SimpleNamespace(index=0, leader_epoch=5))
    return entry and EpochAndOffset(entry.end.last_epoch, entry.end.end_offset)


def test_a_replica_that_is_not_open_is_reported_only_if_it_is_damaged():
    assert reported_end(Unserved(ErrorCode.KAFKA_STORAGE_ERROR)) is None
    assert reported_end(DAMAGED) == UNKNOWN_END


@pytest.mark.parametrize(
    ("may_lead", "reported"), [(False, None), (True, EpochAndOffset(epoch=NO_EPOCH, offset=0))]
)
def test_an_empty_log_without_epochs_is_reported_only_if_its_start_is_confirmed(may_lead, reported):
    replica = Mock(
        spec=Partition,
        leader_epoch=5,
        epochs=LeaderEpochs([]),
        log=SimpleNamespace(log_start_offset=0, log_end_offset=0),
        start_check=SimpleNamespace(may_lead=may_lead),
        elections=SimpleNamespace(loaded_high_watermark=0, unverified_batch=None),
    )
    assert reported_end(replica) == reported


@pytest.mark.parametrize(
    ("last_epoch", "reported"), [(3, EpochAndOffset(epoch=3, offset=20)), (NO_EPOCH, UNKNOWN_END)]
)
def test_the_end_of_an_unloaded_log_counts_only_if_its_last_epoch_is_known(last_epoch, reported):
    log = SimpleNamespace(log_end_offset=20)
    unloaded = SimpleNamespace(log=log, tears=[], last_epoch=last_epoch, ends_in_lower_epoch=False)
    assert reported_end(DAMAGED, unloaded) == reported


@pytest.mark.parametrize(
    ("high_watermark", "reported"),
    [
        pytest.param(0, (-1, -1), id="shorter than an empty log"),
        pytest.param(8, (1, 7), id="shorter than each replica that was in sync"),
        pytest.param(9, (65, 10), id="the cluster has lost metadata"),
    ],
)
@pytest.mark.parametrize("leader_epoch", [2, 65])
def test_a_future_epoch_counts_only_if_a_checkpoint_confirms_it(
    leader_epoch, high_watermark, reported
):
    replica = SimpleNamespace(
        leader_epoch=leader_epoch,
        epochs=LeaderEpochs([(1, 0), (65, 8)]),
        log=SimpleNamespace(log_end_offset=10),
        elections=SimpleNamespace(loaded_high_watermark=high_watermark),
    )
    assert _end_with_future_epoch(replica, 65) == reported


@pytest.mark.parametrize(
    ("entries", "batch_offset", "confirmed"),
    [
        pytest.param([(3, 0)], 0, NO_EPOCH, id="the first batch that was ever written"),
        pytest.param([(2, 0), (3, 1)], 1, 2, id="the batch before it is there"),
        pytest.param([(3, 1)], 1, 3, id="the batch before it is deleted"),
    ],
)
def test_an_unverified_batch_confirms_its_epoch_only_if_those_before_it_are_deleted(
    entries, batch_offset, confirmed
):
    replica = SimpleNamespace(
        epochs=LeaderEpochs(entries),
        log=SimpleNamespace(log_start_offset=entries[0][1]),
        elections=SimpleNamespace(unverified_batch=SimpleNamespace(base_offset=batch_offset)),
    )
    assert _confirmed_epoch(replica, 3) == confirmed


def readable(offset):
    return SimpleNamespace(base_offset=offset, crc=100 + offset, is_changed_by_compaction=False)


def damaged(offset):
    return None


def without_descriptors(offset):
    raise StorageError("cannot open the segment: Too many open files")


def details(entries, *, start_offset=0, high_watermark=0, header_at=readable):
    """Return the report for a log that ends at offset 20."""
    replica = SimpleNamespace(
        epochs=LeaderEpochs(entries),
        log=SimpleNamespace(log_start_offset=start_offset, log_end_offset=20, header_at=header_at),
        elections=SimpleNamespace(loaded_high_watermark=high_watermark, unverified_batch=None),
    )
    return _details_of(replica, entries[-1][0], 20)


def epoch_starts(entries, **options):
    return details(entries, **options).epoch_starts


def test_the_last_batches_of_the_epochs_after_the_saved_high_watermark_are_reported():
    ends = details([(0, 0), (1, 7), (2, 9), (3, 20)], high_watermark=7).epoch_ends
    assert ends == (EpochEnd(1, 8, 108), EpochEnd(2, 19, 119))


def test_an_epoch_next_to_a_gap_of_compaction_is_reported_without_what_the_gap_hides():
    def header_at(offset):
        return readable(9 if offset in (7, 8) else offset)

    report = details([(0, 0), (1, 7), (2, 9)], high_watermark=7, header_at=header_at)
    assert report.epoch_starts == (EpochStart(1, 7, -1, False), EpochStart(2, 9, 109, True))
    assert report.epoch_ends[0].crc == -1


def test_the_epochs_with_records_from_the_saved_high_watermark_on_are_reported():
    starts = epoch_starts([(0, 0), (1, 7), (2, 8), (3, 20)], high_watermark=8)
    assert starts == (EpochStart(2, 8, 108, False),)


def test_an_epoch_at_the_log_start_may_have_begun_earlier():
    starts = epoch_starts([(1, 7), (2, 8)], start_offset=7, high_watermark=7)
    assert starts == (EpochStart(1, 7, 107, True), EpochStart(2, 8, 108, False))


def test_the_first_known_epoch_may_have_begun_in_a_segment_that_was_restored():
    starts = epoch_starts([(1, 7), (2, 8)])
    assert starts == (EpochStart(1, 7, 107, True), EpochStart(2, 8, 108, False))


@pytest.mark.parametrize("header_at", [damaged, without_descriptors])
def test_an_epoch_is_reported_without_a_crc_if_its_first_batch_cannot_be_read(header_at):
    assert epoch_starts([(1, 0)], header_at=header_at) == (EpochStart(1, 0, -1, True),)


def test_only_the_latest_epochs_are_reported():
    starts = epoch_starts([(each, each) for each in range(20)])
    assert [each.epoch for each in starts] == list(range(20 - MAX_EPOCHS, 20))


def test_the_largest_report_fits_into_a_frame():
    large, count = 2**63 - 1, MAX_LOGS
    starts = (EpochStart(large, large, large, False),) * MAX_EPOCHS
    ends = (EpochEnd(large, large, large),) * MAX_EPOCHS
    report = ReportLogEnds(
        1,
        large,
        (LogEnd(bytes(16), large, large, large, large),) * count,
        details=(LogDetails(large, False, starts, ends),) * count,
    )
    payload = control_frame.encode(report, "cluster")[control_frame.SIZE.size :]
    assert len(payload) <= control_frame.MAX_NODE_REQUEST_BYTES
    assert control_frame.decode(payload, {"ReportLogEnds": ReportLogEnds}) == ("cluster", report)
