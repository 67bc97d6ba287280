"""Which differences between two last batches make a leader refuse its follower."""

from unittest import mock

import pytest

from minikafka.broker.replica.last_batch import MISMATCH, digest_to_send, refuse_digest
from minikafka.protocol.batch import DELETE_HORIZON_BIT, read_header
from minikafka.protocol.compression import CompressionType
from minikafka.protocol.errors import ErrorCode

from ..in_process import batch_of

LZ4 = {"attributes": CompressionType.lz4}


@pytest.fixture
def replica(monkeypatch):
    """Returns a replica that has one batch of two records, with these changes to its header."""
    monkeypatch.setattr("minikafka.broker.replica.last_batch.read_header", lambda header: header)
    header = read_header(batch_of(b"a", b"b"))

    def make(**changes):
        log = mock.Mock(log_start_offset=0, written_offset=2, suspects=[])
        log.read().read.return_value, log.segment_of().holes = header._replace(**changes), []
        return mock.Mock(log=log, matched_epoch=-1, doubted_epoch=-1, disputes=())

    return make


@pytest.mark.parametrize(
    ("first", "second", "differs"),
    [
        pytest.param({}, {}, False, id="equal"),
        pytest.param({}, {"crc": 1}, True, id="other records"),
        pytest.param({}, {"base_offset": 1}, True, id="moved"),
        pytest.param({}, {"base_offset": 2}, False, id="removed by compaction"),
        pytest.param({}, {"crc": 1, "record_count": 1}, False, id="compacted"),
        pytest.param({}, {"crc": 1, "attributes": DELETE_HORIZON_BIT}, False, id="tombstones"),
        pytest.param(LZ4, LZ4 | {"crc": 1}, False, id="recompressed"),
        pytest.param(LZ4, LZ4 | {"base_sequence": 7}, True, id="other lz4 records"),
    ],
)
def test_only_damage_is_a_mismatch(replica, first, second, differs):
    for leader, follower in (first, second), (second, first):
        error = refuse_digest(replica(**leader), 1, 2, digest_to_send(replica(**follower)))
        assert error == (MISMATCH if differs else ErrorCode.NONE)


def test_the_leader_checks_its_own_segment_once_for_each_start_of_the_follower(replica):
    leader, digest = replica(), digest_to_send(replica(crc=1))
    leader.log.report = lambda _: leader.log.suspects.append(leader.log.segment_of())
    for broker_epoch in 1, 2:
        assert refuse_digest(leader, broker_epoch, 2, digest) == ErrorCode.KAFKA_STORAGE_ERROR
        leader.log.suspects.clear()
        assert refuse_digest(leader, broker_epoch, 2, digest) == MISMATCH
