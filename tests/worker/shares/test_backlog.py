"""Which records of a share group count as deleted."""

from minikafka import ConsumerRecord, TopicPartition
from minikafka.worker.shares.backlog import Backlog, ShareOffsets

P0 = TopicPartition("t", 0)


def test_deleted_records_count_once_whether_or_not_the_broker_has_skipped_them():
    backlog = Backlog()
    assert backlog.check({P0: ShareOffsets(2, 5, 100)}) == {P0: 3}
    assert backlog.check({P0: ShareOffsets(2, 5, 100)}) == {}
    backlog.take(ConsumerRecord("t", 0, each, -1, 0, None, b"", (), 0) for each in (5, 6, 20))
    assert backlog.check({P0: ShareOffsets(21, 20, 100)}) == {P0: 13}
    assert backlog.check({P0: ShareOffsets(30, 21, 100)}) == {}


def test_a_record_stalls_its_partition_if_others_wait_and_half_of_the_window_is_finished():
    record = ConsumerRecord("t", 0, 10, -1, 0, None, b"", (), 0)
    states = ShareOffsets(60, 0, 111), ShareOffsets(59, 0, 111), ShareOffsets(60, 0, 110)
    assert [each.is_stalled_by(record, 100) for each in states] == [True, False, False]
