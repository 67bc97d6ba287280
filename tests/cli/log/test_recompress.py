"""`minikafka log recompress` on the data directory of a stopped node."""

from pathlib import Path

import pytest

from minikafka.broker.log.checkpoints import META_PROPERTIES
from minikafka.broker.log.files import Files
from minikafka.broker.node.data_dir import LOCK_FILE
from minikafka.protocol.records import Record, iterate, read_header
from minikafka.protocol.rewrite import is_linked

from ...broker.log.linked import linked_batch
from ...support.commands import Command

RECORDS = [Record(0, 1000, b"key", b"value " * 50)]


@pytest.fixture
def log_file(tmp_path: Path) -> Path:
    """The only segment of orders-0, with a batch that Java cannot read."""
    (tmp_path / META_PROPERTIES).write_text("")
    path = tmp_path / "orders-0" / f"{0:020d}.log"
    path.parent.mkdir()
    path.write_bytes(linked_batch(RECORDS))
    return path


@pytest.mark.parametrize("is_whole_node", [True, False])
def test_a_node_or_one_partition_is_recompressed(
    minikafka: Command, log_file: Path, is_whole_node: bool
) -> None:
    directory = log_file.parent.parent if is_whole_node else log_file.parent
    before = log_file.read_bytes()
    looked = minikafka("log", "recompress", "--dry-run", str(directory))
    assert looked.status == 0
    assert (
        looked.out
        == f"{log_file}: 1 batch to recompress\n1 batch to recompress. Nothing was changed.\n"
    )
    assert log_file.read_bytes() == before
    done = minikafka("log", "recompress", str(directory))
    assert done.out == f"{log_file}: 1 batch to recompress\n1 batch recompressed.\n"
    after = log_file.read_bytes()
    assert not is_linked(after, read_header(after))
    assert list(iterate(after)) == RECORDS
    assert minikafka("log", "recompress", str(directory)).out == "0 batches recompressed.\n"


def test_the_data_of_a_running_node_is_not_changed(minikafka: Command, log_file: Path) -> None:
    data_dir = log_file.parent.parent
    lock = Files().lock(f"{data_dir}/{LOCK_FILE}")
    outcome = minikafka("log", "recompress", str(data_dir))
    lock.close()
    assert outcome.status == 1
    assert "another process" in outcome.err


def test_other_directories_are_rejected(minikafka: Command, tmp_path: Path) -> None:
    assert minikafka("log", "recompress", str(tmp_path)).status == 2
