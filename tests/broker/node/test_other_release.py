"""Files that are derived from a log are rebuilt after another release has run on the directory."""

import json
from pathlib import Path

import pytest

from minikafka.broker.log.checkpoints import (
    PARTITION_METADATA,
    decode_snapshot,
    encode_snapshot,
)
from minikafka.broker.log.last_run import LAST_RUN
from minikafka.broker.replica import deleting
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ..in_process import as_after_kill, batch_of, listing, serving
from ..transactions import EXPECTED, TOPIC, check_transactions, install


def run_other_release(data_dir: Path, release: str | None = None) -> None:
    """Leave the derived files as 0.1.0 does, which knows no transactions."""
    run = {"flush": "fsync", "boot_id": ""} | ({"release": release} if release else {})
    (data_dir / LAST_RUN).write_text(json.dumps(run))
    for path in data_dir.glob("*/*.txnindex"):
        path.unlink()
    for path in data_dir.glob("*/*.snapshot"):
        entries = decode_snapshot(path.read_bytes()) or []
        unaware = [each._replace(current_transaction_first_offset=-1) for each in entries]
        path.write_bytes(encode_snapshot(unaware))


async def check_payments(data_dir: Path) -> None:
    """Start a node, and compare the state of its transactions with its log."""
    async with serving(data_dir, log_retention_ms=-1) as node:
        partition = parts_of(node.node).replicas.find(TOPIC, 0)
        check_transactions(partition)
        assert partition.last_stable_offset == EXPECTED["read_committed"]["end_offset"]


async def check_nothing_is_rebuilt(data_dir: Path) -> None:
    """Start a node, which must leave its transaction indexes as they are."""
    written = {path: path.stat().st_mtime_ns for path in data_dir.glob("*/*.txnindex")}
    assert written
    await check_payments(data_dir)
    assert {path: path.stat().st_mtime_ns for path in written} == written


@pytest.fixture
async def data_dir(tmp_path: Path) -> Path:
    """Return the directory of a node with aborted and open transactions."""
    async with serving(tmp_path) as node:
        await node.create(TOPIC)
    install(tmp_path)
    await check_payments(tmp_path)
    return tmp_path


@pytest.mark.parametrize("release", [None, "7.0.0"])
async def test_transactions_are_read_from_the_log_once(data_dir, release):
    run_other_release(data_dir, release)
    await check_payments(data_dir)
    await check_nothing_is_rebuilt(data_dir)


@pytest.mark.parametrize(
    "release", ["0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0", "0.10.0", "0.11.0", "0.12.0"]
)
async def test_an_upgrade_from_a_release_with_the_same_files_rebuilds_nothing(data_dir, release):
    run = json.loads((data_dir / LAST_RUN).read_text())
    (data_dir / LAST_RUN).write_text(json.dumps(run | {"release": release}))
    await check_nothing_is_rebuilt(data_dir)


async def test_no_old_snapshot_remains_for_a_later_recovery(data_dir):
    run_other_release(data_dir)
    await check_payments(data_dir)
    (snapshot,) = data_dir.glob(f"{TOPIC}-0/*.snapshot")
    snapshot.unlink()
    await check_payments(data_dir)


async def test_a_partition_that_could_not_be_opened_is_rebuilt_later(data_dir):
    run_other_release(data_dir)
    topic_id = data_dir / f"{TOPIC}-0" / PARTITION_METADATA
    content = topic_id.read_bytes()
    topic_id.write_bytes(b"damaged")
    before = listing(topic_id.parent)
    async with serving(data_dir):
        assert listing(topic_id.parent) == before
    topic_id.write_bytes(content)
    await check_payments(data_dir)


async def test_a_producer_whose_records_are_deleted_is_still_known(tmp_path):
    async with serving(tmp_path) as node:
        await node.create("orders")
        await node.produce("orders", batch_of(b"once", producer=(9, 0, 0)))
        assert (
            deleting.delete_records(parts_of(node.node).replicas.find("orders", 0), 1)
            is ErrorCode.NONE
        )
    run_other_release(tmp_path)
    async with serving(tmp_path) as node:
        again = await node.produce("orders", batch_of(b"once", producer=(9, 0, 0)))
        assert (again.error_code, again.base_offset) == (ErrorCode.NONE, 0)


async def test_an_expired_producer_does_not_return_with_an_earlier_sequence(tmp_path):
    """Compaction has removed its last batch, but not the one before."""
    async with serving(tmp_path / "node") as node:
        options = {"segment_bytes": "300", "min_cleanable_dirty_ratio": "0"}
        await node.create("orders", cleanup_policy="compact", **options)
        await node.produce("orders", batch_of(key=b"stays", producer=(9, 0, 0)))
        await node.produce("orders", batch_of(key=b"replaced", producer=(9, 0, 1)))
        node.partition("orders").producers.expire(2**62)
        for _ in range(10):
            await node.produce("orders", batch_of(key=b"replaced"))
        await parts_of(node.node).housekeeping.compact_dirty_logs()
        await node.produce("orders", batch_of(key=b"late", producer=(10, 0, 0)))
        data_dir = as_after_kill(tmp_path / "node")
    run_other_release(data_dir)
    async with serving(data_dir) as node:
        continued = await node.produce("orders", batch_of(key=b"next", producer=(9, 0, 2)))
        assert (continued.error_code, continued.base_offset) == (ErrorCode.NONE, 13)
        again = await node.produce("orders", batch_of(key=b"late", producer=(10, 0, 0)))
        assert (again.error_code, again.base_offset) == (ErrorCode.NONE, 12)
