"""Nodes keep to Windows' rules for open files, while readers hold every segment."""

import os

import pytest

from minikafka import TopicPartition
from minikafka.broker.log.files import File
from minikafka.broker.log.repair import LogRepair
from minikafka.broker.log.trash import TRASH
from minikafka.broker.metadata.snapshot_file import METADATA_SNAPSHOT

from .cluster import DATA_DIR
from .files import SimulatedFiles
from .three_nodes import ThreeNodes
from .windows_disk import WindowsDisk, WslDisk

ORDERS, DIRECTORY = TopicPartition("orders", 0), f"{DATA_DIR}/orders-0"


class Nodes(ThreeNodes):
    """Fails at the first violation, also if the node survives it."""

    def __init__(self, drive: type[WslDisk]) -> None:
        super().__init__(metadata_log_max_record_bytes_between_snapshots=1)
        self.held: list[File] = []
        self.ends: list[str] = []
        for machine in self.machines:
            machine.disk = drive()
            machine.on_end = lambda _, reason: self.ends.append(reason)

    def hold_segments(self, *node_ids: int) -> None:
        """Keep all segments open, like responses that a client does not read."""
        for node_id in node_ids:
            self.held += [each.file for each in self.replica(node_id).log.segments]

    def logs(self, node_id: int) -> list[str]:
        """Return the directories of `orders` on a node, under any name."""
        return [name for name in self.machine(node_id).disk.listdir(DATA_DIR) if "orders" in name]

    def _check_while_waiting(self) -> None:
        assert not self.ends + [each for one in self.machines for each in one.disk.violations]


async def retention(nodes: Nodes) -> None:
    await nodes.fill([1, 2, 3], retention_ms="3000")
    nodes.hold_segments(1, 2, 3)
    await nodes.until(lambda: nodes.first_stored() == [10] * 3)


async def compaction(nodes: Nodes) -> None:
    await nodes.fill([1], cleanup_policy="compact", min_cleanable_dirty_ratio="0")
    for key in (b"0", b"1", b"2"):
        nodes.hold_segments(1)
        first = nodes.replica(1).log.segments[0]
        for _ in range(5):
            await nodes.producer.send_and_wait("orders", b"value", key=key)
        await nodes.until(lambda first=first: nodes.replica(1).log.segments[0] is not first)


async def truncation(nodes: Nodes) -> None:
    await nodes.fill([1, 2], unclean_leader_election_enable="true", min_insync_replicas="1")
    await nodes.stop(2)
    for _ in range(10):
        await nodes.producer.send_and_wait("orders", b"lost")
    nodes.hold_segments(1)
    nodes.machine(1).pause()
    await nodes.start(2)
    await nodes.until(lambda: nodes.replica(2).is_leader)
    nodes.machine(1).resume()
    await nodes.until(lambda: nodes.replica(1).log.log_end_offset == 10)
    for _ in range(10):  # The new segments get the names of those that are still open.
        await nodes.producer.send_and_wait("orders", b"kept")
    await nodes.until(lambda: nodes.replica(1).log.log_end_offset == 20)


async def deletion(nodes: Nodes) -> None:
    for _ in range(2):
        await retention(nodes)
        nodes.hold_segments(1, 2, 3)
        await nodes.admin.delete_topics(["orders"])
        await nodes.until(lambda: not any(map(nodes.logs, (1, 2, 3))))


async def reassignment(nodes: Nodes) -> None:
    await nodes.fill([1])
    for old, new in ((1, 2), (2, 1)):
        nodes.hold_segments(old)
        await nodes.admin.alter_partition_reassignments({ORDERS: [new]})
        await nodes.until(lambda old=old: not nodes.logs(old))
        assert nodes.replica(new).log.log_end_offset == 10


async def stray_directory(nodes: Nodes) -> None:
    disk = nodes.machine(1).disk
    disk.mkdir(DIRECTORY)
    disk.open(f"{DIRECTORY}/old", os.O_CREAT)
    await nodes.fill([1])
    assert disk.listdir(f"{DIRECTORY}.0-stray") == ["old"]


async def metadata_snapshots(nodes: Nodes) -> None:
    snapshots = set()
    for _ in range(6):
        await nodes.fill([1])
        await nodes.admin.delete_topics(["orders"])
        await nodes.until(lambda: not nodes.logs(1))
        snapshots.add(nodes.machine(1).disk.tree().get(f"{DATA_DIR}/{METADATA_SNAPSHOT}"))
    assert len(snapshots - {None}) > 1


async def damage_in_deleted_records(nodes: Nodes) -> None:
    await nodes.fill([1], segment_bytes="10000")
    await nodes.admin.delete_records({ORDERS: 4})
    nodes.kill_and_flip(1, 1, 65, 1)
    await nodes.start(1)
    assert nodes.replica(1).log.log_end_offset == 10


async def repair_command(nodes: Nodes) -> None:
    await nodes.fill([1], segment_bytes="10000")
    await nodes.admin.delete_records({ORDERS: 4})
    await nodes.checks(6)
    for offset, skips in ((1, False), (6, True)):
        nodes.kill_and_flip(1, offset, 65, 1)
        files = SimulatedFiles(nodes.machine(1).disk)
        LogRepair(files, DATA_DIR, ("orders", 0), skips=skips).mend()
        await nodes.start(1)
        assert nodes.replica(1).log.log_end_offset == 10


async def start_after_a_failed_flush(nodes: Nodes) -> None:
    await nodes.fill([1])
    nodes.machine(1).kill()
    nodes.machine(1).disk.lose(f"{DATA_DIR}/last-run")
    await nodes.start(1)
    assert nodes.replica(1).log.log_end_offset == 10


@pytest.mark.long_except("*-WindowsDisk", "deletion-*")
@pytest.mark.parametrize("drive", [WindowsDisk, WslDisk])
@pytest.mark.parametrize(
    "story",
    [
        retention,
        compaction,
        truncation,
        deletion,
        reassignment,
        stray_directory,
        metadata_snapshots,
        damage_in_deleted_records,
        repair_command,
        start_after_a_failed_flush,
    ],
)
def test_nodes_break_no_rule(story, drive):
    async def test(nodes: Nodes) -> None:
        await story(nodes)
        assert all(len(each.pread(each.size_bytes, 0)) == each.size_bytes for each in nodes.held)
        nodes.held.clear()
        await nodes.stop(1, 2, 3)
        assert not nodes.ends
        assert not [path for path in nodes.machine(1).disk.tree() if f"{TRASH}/" in path]

    Nodes(drive).run(test)
