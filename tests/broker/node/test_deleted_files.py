"""A node notices that files in use were deleted, although it can still write and flush them."""

import asyncio
import shutil

import pytest

from minikafka import NewTopic
from minikafka.broker.log.files import StorageFailed

from ...parts import parts_of
from ...sim.three_nodes import ThreeNodes
from ..in_process import serving

CHECKPOINT_S = 5.0


@pytest.mark.parametrize("name", ["", "orders-0", "__cluster_metadata-0"])
@pytest.mark.parametrize("how", ["deleted", "moved"])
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
        steps = parts.checkpointer._find_deleted_files()
        next(steps)
        await nodes.admin.delete_topics(["orders"])
        await nodes.until(lambda: not parts.replicas.partitions)
        assert list(steps) == [1]

    ThreeNodes().run(test)


def is_segment(path: str) -> bool:
    return "/orders-0/" in path and path.endswith(".log")
