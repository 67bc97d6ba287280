"""A node notices that files in use were deleted or replaced, although it can still write them."""

import asyncio
import itertools
import os
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from minikafka import NewTopic
from minikafka.broker.log.files import Files, StorageFailed, SystemCalls
from minikafka.protocol.records import Record, build_batch

from ...sim.three_nodes import ThreeNodes
from ...support.parts import parts_of
from ...support.waiting import until
from ..in_process import serving

CHECKPOINT_S = 5.0


@pytest.mark.parametrize("name", ["", "orders-0", "__cluster_metadata-0"])
@pytest.mark.parametrize("how", ["deleted", "moved"])
@pytest.mark.posix  # It moves or replaces what the node has open.
async def test_a_node_stops_when_a_directory_is_gone(tmp_path, name, how):
    async with serving(tmp_path / "data", log_flush_offset_checkpoint_interval_ms=10**6) as node:
        await node.create("orders")
        directory = tmp_path / "data" / name
        directory.rename(tmp_path / "elsewhere") if how == "moved" else shutil.rmtree(directory)
        await parts_of(node.node).checkpointer.checkpoint()
        assert node.node.stopping.done()
        with pytest.raises(ConnectionRefusedError):
            await node.connect()
        failure = await node.failure()
        assert isinstance(failure, StorageFailed)
        assert f"{directory} " in str(failure)


class UnstableInodes(SystemCalls):
    """A file system that reports other inode numbers and change times at each call."""

    numbers = itertools.count()

    def _changed(self, status: os.stat_result) -> SimpleNamespace:
        fields = {name: getattr(status, name) for name in dir(status) if name.startswith("st_")}
        number = next(self.numbers)
        return SimpleNamespace(**fields | {"st_ino": number, "st_ctime_ns": number})

    def stat(self, path, **options):
        return self._changed(os.stat(path, **options))

    def fstat(self, descriptor):
        return self._changed(os.fstat(descriptor))


def on_request(data: Path, calls: type[SystemCalls] = SystemCalls):
    """Start a node that checks its files only when the test asks."""
    return serving(data, files=Files(calls()), log_flush_offset_checkpoint_interval_ms=10**6)


async def write(node, value: bytes) -> None:
    assert not (
        await node.produce("orders", build_batch([Record(0, 0, None, value, ())]))
    ).error_code


@pytest.mark.parametrize(
    ("original", "calls"),
    [("deleted", SystemCalls), ("kept", SystemCalls), ("deleted", UnstableInodes)],
)
@pytest.mark.posix  # It moves or replaces what the node has open.
async def test_a_node_stops_when_a_copy_replaces_its_directory(tmp_path, original, calls):
    async with on_request(data := tmp_path / "data", calls) as node:
        await node.create("orders")
        shutil.copytree(data, tmp_path / "other")
        data.rename(tmp_path / "old") if original == "kept" else shutil.rmtree(data)
        data.symlink_to(tmp_path / "other")
        await parts_of(node.node).checkpointer.checkpoint()
        assert node.node.stopping.done()
        assert isinstance(await node.failure(), StorageFailed)


@pytest.mark.parametrize("calls", [SystemCalls, UnstableInodes])
@pytest.mark.parametrize("how", ["renamed", "hard links"])
@pytest.mark.posix  # It moves or replaces what the node has open.
async def test_a_node_continues_while_its_paths_lead_to_the_same_files(tmp_path, how, calls):
    async with on_request(data := tmp_path / "data", calls) as node:
        await node.create("orders")
        if how == "renamed":
            data.rename(tmp_path / "other")
        else:
            shutil.copytree(data, tmp_path / "other", copy_function=os.link)
            shutil.rmtree(data)
        data.symlink_to(tmp_path / "other")
        assert parts_of(node.node).control_context().report_storage().warnings == ()
        assert not node.node.stopping.done()


@pytest.mark.parametrize("copied_count", [0, 1, 2])
@pytest.mark.parametrize("name", ["orders-0", f"orders-0/{0:020d}.log"])
@pytest.mark.posix  # It moves or replaces what the node has open.
async def test_no_record_is_lost_when_a_copy_replaces_an_active_segment(
    tmp_path, name, copied_count
):
    values, path, other = [b"1", b"2"], tmp_path / "data" / name, tmp_path / "other"
    async with on_request(tmp_path / "data") as node:
        await node.create("orders", retention_ms="-1")
        for value in values[:copied_count]:
            await write(node, value)
        if path.is_dir():
            shutil.copytree(path, other), shutil.rmtree(path), path.symlink_to(other)
        else:
            shutil.copy(path, other), other.replace(path)
        for value in values[copied_count:]:
            await write(node, value)
        parts = parts_of(node.node)
        await parts.checkpointer.checkpoint()
        await until(lambda: not any(e.log.damage for e in parts.replicas.partitions.values()))
        await write(node, b"later")
    async with serving(tmp_path / "data") as node:
        assert [each.value for each in await node.records("orders")] == [*values, b"later"]


@pytest.mark.posix  # An open file loses its name.
async def test_the_report_for_doctor_does_not_wait_for_a_checkpoint(tmp_path):
    async with serving(tmp_path, log_flush_offset_checkpoint_interval_ms=10**6) as node:
        await node.create("orders")
        report = parts_of(node.node).control_context().report_storage
        assert report().warnings == ()
        next((tmp_path / "orders-0").glob("*.log")).unlink()
        assert ["orders-0" in each for each in report().warnings] == [True]


@pytest.mark.parametrize("node_id", [1, 2], ids=["leader", "follower"])
def test_a_deleted_active_segment_is_replaced_within_a_checkpoint_interval(node_id):
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3], segment_bytes="100000")
        await asyncio.sleep(30)  # The first background pass would find it too.
        machine, deleted = nodes.machine(node_id), nodes.replica(node_id).log.segments[-1]
        machine.disk.unlink(deleted.path("log"))
        await asyncio.sleep(CHECKPOINT_S + 0.1)
        assert nodes.replica(node_id).log.segments[-1] is not deleted
        await nodes.producer.send_and_wait("orders", b"next")
        await nodes.until(lambda: not nodes.replica(node_id).damage)
        machine.kill()
        stored = [
            [content for path, content in sorted(each.disk.tree().items()) if is_segment(path)]
            for each in (machine, nodes.machine(3))
        ]
        assert b"".join(stored[0]) == b"".join(stored[1]) != b""

    ThreeNodes().run(test)


def test_a_topic_that_is_deleted_during_the_check_does_not_count_as_lost():
    async def test(nodes: ThreeNodes) -> None:
        await nodes.admin.create_topics([NewTopic("orders", 2, 3)])
        parts = parts_of(nodes.machine(1).node)
        await nodes.until(lambda: len(parts.replicas.partitions) == 2)
        steps = parts.checkpointer._find_lost_files()
        next(steps)
        await nodes.admin.delete_topics(["orders"])
        await nodes.until(lambda: not parts.replicas.partitions)
        assert list(steps) == [1]

    ThreeNodes().run(test)


def is_segment(path: str) -> bool:
    return "/orders-0/" in path and path.endswith(".log")
