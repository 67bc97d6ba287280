"""A node refuses the data directory of Apache Kafka, and no other."""

from contextlib import closing
from pathlib import Path

import pytest

from minikafka.broker.node.kafka_directory import FIRST_SEGMENT, refuse_kafka_directory
from minikafka.broker.raft.peers import ForeignDirectory
from minikafka.protocol.batch import CONTROL_BIT, CRC_END
from minikafka.testing.broker import Broker

from ...support.kafka_files import JAVA_COMMENT

pytestmark = pytest.mark.slow

IDS = "node.id=1\ndirectory.id=7y4UKxvIpnARH6DqABhnwg\ncluster.id=bWluaWthZmthLXRlc3RzIQ\n"


def test_a_node_keeps_using_a_directory_that_kafka_only_formatted(tmp_path: Path) -> None:
    (tmp_path / "meta.properties").write_text(f"{JAVA_COMMENT}version=1\n{IDS}")
    (tmp_path / "bootstrap.checkpoint").write_bytes(b"features")
    with closing(Broker(data_dir=tmp_path).start()) as broker:
        broker.produce("orders", b"apples")
        broker.stop()
        broker.start()
        assert [each.value for each in broker.records("orders")] == [b"apples"]


def test_damage_is_not_mistaken_for_kafkas_data(tmp_path: Path) -> None:
    with closing(Broker(data_dir=tmp_path).start()) as broker:
        broker.stop()
    metadata = bytearray((tmp_path / FIRST_SEGMENT).read_bytes())
    metadata[CRC_END + 1] |= CONTROL_BIT
    for damaged in (metadata, metadata[:30], bytes(100)):
        (tmp_path / FIRST_SEGMENT).write_bytes(damaged)
        assert refuse_kafka_directory(str(tmp_path)) is None


def test_a_directory_of_kafka_with_zookeeper_is_refused(tmp_path: Path) -> None:
    (tmp_path / "meta.properties").write_text(f"{JAVA_COMMENT}version=0\nbroker.id=1\n")
    (tmp_path / "orders-0").mkdir()
    (tmp_path / "orders-0" / f"{0:020}.log").write_bytes(b"records")
    with pytest.raises(ForeignDirectory):
        refuse_kafka_directory(str(tmp_path))
