"""`minikafka log repair` on the data directory of a real node."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from minikafka.broker.raft.metadata_log import REMEDY
from minikafka.testing.broker import Broker

from ...support.commands import Command

pytestmark = pytest.mark.slow

LOG = "00000000000000000000.log"


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Broker]:
    """A node with three records in the only partition of `orders`, produced one by one."""
    with Broker(data_dir=tmp_path / "node") as process:
        for value in (b"a", b"b", b"c"):
            process.produce("orders", value)
        yield process


def damage(node: Broker) -> Path:
    """Flip a bit in the second batch of the stopped node, and return the partition's directory."""
    directory = node.data_dir / "orders-0"
    data = bytearray((directory / LOG).read_bytes())
    data[len(data) // 2] ^= 1
    (directory / LOG).write_bytes(data)
    (node.data_dir / ".kafka_cleanshutdown").unlink()
    return directory


def test_a_repaired_partition_is_served_up_to_the_damage(node: Broker, minikafka: Command) -> None:
    node.stop()
    directory = damage(node)
    node.start()
    node.stop()
    assert f"minikafka log repair --dry-run {directory}" in node.log

    before = (directory / LOG).read_bytes()
    looked = minikafka("log", "repair", "--dry-run", str(directory))
    assert looked.status == 0
    assert str(directory / LOG) in looked.out
    assert "nothing was changed" in looked.out
    assert (directory / LOG).read_bytes() == before

    mended = minikafka("log", "repair", str(directory))
    assert mended.status == 0
    kept = directory / "00000000000000000000.cut"
    assert str(kept) in mended.out
    assert (directory / LOG).read_bytes() + kept.read_bytes() == before
    node.start()
    assert [each.value for each in node.records("orders")] == [b"a"]
    node.produce("orders", b"d")
    assert [each.value for each in node.records("orders")] == [b"a", b"d"]


def test_skipping_keeps_the_records_after_the_damage(node: Broker, minikafka: Command) -> None:
    node.stop()
    directory = damage(node)
    assert "--skip" in minikafka("log", "repair", "--dry-run", str(directory)).out
    assert minikafka("log", "repair", "--skip", str(directory)).status == 0
    node.start()
    node.produce("orders", b"d")
    found = [(each.offset, each.value) for each in node.records("orders")]
    assert found == [(0, b"a"), (2, b"c"), (3, b"d")]


def test_an_intact_log_is_not_changed(node: Broker, minikafka: Command) -> None:
    node.stop()
    outcome = minikafka("log", "repair", str(node.data_dir / "orders-0"))
    assert outcome.status == 0
    assert "(end offset 3)" in outcome.out
    assert (node.data_dir / ".kafka_cleanshutdown").exists()


def test_a_running_node_is_not_repaired(node: Broker, minikafka: Command) -> None:
    outcome = minikafka("log", "repair", str(node.data_dir / "orders-0"))
    assert outcome.status == 1
    assert "another process" in outcome.err
    assert outcome.err.count("\n") == 1


def test_other_directories_are_rejected(node: Broker, minikafka: Command, tmp_path: Path) -> None:
    node.stop()
    for directory in (tmp_path, node.data_dir):
        assert minikafka("log", "repair", str(directory)).status == 2
    outcome = minikafka("log", "repair", str(node.data_dir / "__cluster_metadata-0"))
    assert outcome.status == 1
    assert REMEDY in outcome.err
