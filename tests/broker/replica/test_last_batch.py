"""Which differences between two last batches make a leader refuse its follower."""

from unittest import mock

import pytest

from minikafka.broker.log.files import CorruptLog
from minikafka.broker.repair.guesses import _displaces
from minikafka.broker.replica.last_batch import MISMATCH, digest_to_send, refuse_digest
from minikafka.protocol.batch import read_header
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import Record
from minikafka.protocol.rewrite import BatchRewriter, unlink_blocks

from ..in_process import batch_of
from ..log.linked import linked_batch

PLAIN, OTHER = batch_of(b"a", b"b"), batch_of(b"a", b"c")
A, B, C = Record(0, 5, b"key", b"a"), Record(1, 5, b"key", b"b"), Record(1, 5, b"key", b"c")
LZ4 = linked_batch([A, B])


def replica(batch):
    """Return a replica that ends at offset 2, and reads this batch there."""
    log = mock.Mock(log_start_offset=0, written_offset=2, suspects=[])
    log.read().read.return_value, log.segment_of().holes = batch, []
    return mock.Mock(log=log, matched_epoch=-1, doubted_epoch=-1, disputes=())


def compacted(*records, delete_horizon_ms=None):
    rewriter = BatchRewriter(read_header(PLAIN), records[0], delete_horizon_ms)
    for each in records:
        rewriter.append(each)
    return rewriter.build()


@pytest.mark.parametrize(
    ("first", "second", "differs"),
    [
        pytest.param(PLAIN, PLAIN, False, id="equal"),
        pytest.param(PLAIN, OTHER, True, id="other records"),
        pytest.param(PLAIN, (1).to_bytes(8) + PLAIN[8:], True, id="moved"),
        pytest.param(PLAIN, (2).to_bytes(8) + PLAIN[8:], False, id="removed by compaction"),
        pytest.param(PLAIN, compacted(B), False, id="compacted"),
        pytest.param(PLAIN, compacted(A, B, delete_horizon_ms=9), False, id="tombstones"),
        pytest.param(LZ4, unlink_blocks(LZ4, read_header(LZ4)), False, id="recompressed"),
        pytest.param(LZ4, linked_batch([A, C]), True, id="other lz4 records"),
    ],
)
def test_only_damage_is_a_mismatch(first, second, differs):
    for leader, follower in (first, second), (second, first):
        error = refuse_digest(replica(leader), 1, 2, digest_to_send(replica(follower)))
        assert error == (MISMATCH if differs else ErrorCode.NONE)


def test_a_repair_tells_apart_batches_of_the_same_millisecond():
    assert _displaces(read_header(OTHER), read_header(PLAIN))
    assert not _displaces(read_header(compacted(B)), read_header(PLAIN))
    assert not _displaces(read_header(unlink_blocks(LZ4, read_header(LZ4))), read_header(LZ4))


def test_a_follower_waits_while_the_leader_cannot_read_its_batch():
    leader, digest = replica(PLAIN), digest_to_send(replica(PLAIN))
    leader.log.read.side_effect = CorruptLog("0.log", 0, "damaged")
    assert refuse_digest(leader, 1, 2, digest) == ErrorCode.KAFKA_STORAGE_ERROR


def test_the_leader_checks_its_own_segment_once_for_each_start_of_the_follower():
    leader, digest = replica(PLAIN), digest_to_send(replica(OTHER))
    leader.log.report = lambda _: leader.log.suspects.append(leader.log.segment_of())
    for broker_epoch in 1, 2:
        assert refuse_digest(leader, broker_epoch, 2, digest) == ErrorCode.KAFKA_STORAGE_ERROR
        leader.log.suspects.clear()
        assert refuse_digest(leader, broker_epoch, 2, digest) == MISMATCH
