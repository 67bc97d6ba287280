"""Metadata records have the bytes that the releases wrote, and invalid ones are refused."""

import tarfile
from pathlib import Path

import msgpack
import pytest

from minikafka.broker.metadata.records import BrokerChanged, BrokerState, BrokerUnregistered, decode
from minikafka.broker.raft.messages import UnknownRecord
from minikafka.broker.raft.metadata_log import METADATA_DIRECTORY
from minikafka.broker.raft.records import encode
from minikafka.protocol.batch import iterate_batches
from minikafka.protocol.records import iterate

ARCHIVES = sorted(Path(__file__).parents[2].glob("stored/*/*.tar.gz"))
CHANGED = {"type": "BrokerChanged", "broker_id": 1, "epoch": 2, "standing": "fenced"}


@pytest.mark.parametrize("path", ARCHIVES, ids=lambda path: f"{path.parent.name}/{path.name}")
def test_each_record_of_a_release_encodes_to_its_own_bytes(path: Path) -> None:
    with tarfile.open(path) as archive:
        logs = [
            archive.extractfile(each).read()
            for each in archive
            if METADATA_DIRECTORY in each.name and each.name.endswith(".log")
        ]
    values = [
        each.value for log in logs for batch in iterate_batches(log) for each in iterate(batch)
    ]
    assert len(values) > 50
    assert [encode(decode(each)) for each in values] == values


def test_a_record_stores_the_fields_that_it_was_given() -> None:
    record = BrokerChanged(broker_id=1, epoch=2, standing=BrokerState.FENCED, reason=None)
    assert encode(record) == msgpack.packb(CHANGED)
    assert decode(encode(record)) == record
    assert record.features is None


def test_fields_of_later_releases_are_kept() -> None:
    value = msgpack.packb(CHANGED | {"rack": ["a"]})
    assert encode(decode(value)) == value


def test_a_record_of_an_unknown_type_is_not_skipped() -> None:
    with pytest.raises(UnknownRecord, match="VoterAdded"):
        decode(msgpack.packb({"type": "VoterAdded", "voter_id": 2}))


@pytest.mark.parametrize(
    ("stored", "cause"),
    [
        (CHANGED | {"standing": "odd"}, "standing"),
        (CHANGED | {"epoch": None}, "epoch"),
        (CHANGED | {"features": {"a": "b"}}, "features"),
        ({"type": "TopicDeleted"}, "topic_id"),
        ({"type": "PartitionChanged", "topic_id": b"", "index": 0, "isr": ["1"]}, "isr"),
        ({"topic_id": b""}, "type"),
        ([], "type"),
    ],
)
def test_an_invalid_record_is_refused(stored: object, cause: str) -> None:
    with pytest.raises(ValueError, match=cause):
        decode(msgpack.packb(stored))


def test_a_record_does_not_change() -> None:
    with pytest.raises(AttributeError):
        BrokerUnregistered(broker_id=1).broker_id = 2
