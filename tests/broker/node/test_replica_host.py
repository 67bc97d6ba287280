"""The replicas of a node: damaged ones do not affect others; changes of leaders and replicas."""

import asyncio
import logging
from pathlib import Path
from shutil import copytree, rmtree

import pytest

from minikafka.broker.controller.controller import Controller
from minikafka.broker.log import checkpoints
from minikafka.broker.log.files import Files
from minikafka.broker.log.last_run import LAST_RUN, LastRun, load
from minikafka.broker.log.manifest import MANIFEST
from minikafka.broker.node.parts import NodeError
from minikafka.broker.raft.metadata_log import METADATA_DIRECTORY
from minikafka.broker.replica.fetcher import ReplicaFetcher
from minikafka.broker.replica.partition import Partition
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest
from minikafka.protocol.api.describe_topic_partitions import (
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsRequestTopic,
)
from minikafka.protocol.api.list_offsets import (
    LATEST_TIMESTAMP,
    ListOffsetsRequest,
    ListOffsetsRequestPartition,
    ListOffsetsRequestTopic,
)
from minikafka.protocol.api.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.api.offset_for_leader_epoch import (
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochRequestPartition,
    OffsetForLeaderEpochRequestTopic,
)
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ...support.waiting import DEADLINE_MS, until
from ..handlers.other_brokers import change, changed, commit, register
from ..in_process import Rebooted, as_after_kill, batch_of, listing, serving
from ..replica.unreliable_files import BROKEN, FULL, UnreliableFiles

LOG = "00000000000000000000.log"


async def damaged(data_dir: Path) -> Path:
    """Return a stopped node with two partitions of `orders`, the first without its records."""
    async with serving(data_dir) as node:
        await node.create("orders", partitions=2)
        for index in range(2):
            await node.produce("orders", batch_of(b"%d" % index), index=index)
    (data_dir / "orders-0" / LOG).write_bytes(b"")
    return data_dir / "orders-0"


def saved_offsets(data_dir: Path, name: str = checkpoints.RECOVERY_POINT) -> dict[str, int]:
    """Return an offset checkpoint, by directory."""
    rows = checkpoints.decode_offsets((data_dir / name).read_bytes())
    return {f"{topic}-{index}": offset for (topic, index), offset in rows.items()}


@pytest.mark.parametrize("is_clean", [True, False])
async def test_requests_for_a_damaged_partition_get_errors(tmp_path, is_clean, caplog):
    directory = await damaged(tmp_path / "node")
    if not is_clean:
        (tmp_path / "node" / checkpoints.CLEAN_SHUTDOWN).unlink()
    before = listing(directory)
    caplog.set_level(logging.ERROR)
    async with serving(tmp_path / "node") as node:
        produced = await node.produce("orders", batch_of())
        assert produced.error_code == ErrorCode.CORRUPT_MESSAGE
        assert f"minikafka log repair --dry-run {directory.parent}/orders-0" in (
            produced.error_message or ""
        )
        assert (await node.fetch("orders", 0)).error_code == ErrorCode.CORRUPT_MESSAGE
        wanted = ListOffsetsRequestPartition(partition_index=0, timestamp=LATEST_TIMESTAMP)
        topic = ListOffsetsRequestTopic(name="orders", partitions=[wanted])
        listed = await node.call(ListOffsetsRequest(replica_id=-1, topics=[topic]), 7)
        assert listed.topics[0].partitions[0].error_code == ErrorCode.CORRUPT_MESSAGE
        epoch = OffsetForLeaderEpochRequestPartition(partition=0, leader_epoch=0)
        epochs = OffsetForLeaderEpochRequestTopic(topic="orders", partitions=[epoch])
        ended = await node.call(OffsetForLeaderEpochRequest(topics=[epochs]), 4)
        assert ended.topics[0].partitions[0].error_code == ErrorCode.CORRUPT_MESSAGE

        assert (await node.produce("orders", batch_of(), index=1)).error_code == ErrorCode.NONE
        assert len(await node.records("orders", index=1)) == 2
    assert listing(directory) == before
    [line] = [record.getMessage() for record in caplog.records]
    assert f"{directory.parent}/orders-0/{LOG}" in line
    assert "below 1" in line
    assert "log repair" in line


async def test_metadata_lists_a_damaged_partition_without_a_leader(tmp_path):
    await damaged(tmp_path / "node")
    async with serving(tmp_path / "node") as node:
        looked = await node.call(MetadataRequest(topics=[MetadataRequestTopic(name="orders")]), 12)
        [topic] = looked.topics
        assert topic.error_code == ErrorCode.NONE
        assert [
            (each.error_code, each.leader_id, each.offline_replicas) for each in topic.partitions
        ] == [(ErrorCode.LEADER_NOT_AVAILABLE, -1, [1]), (ErrorCode.NONE, 1, [])]
        request = DescribeTopicPartitionsRequest(
            topics=[DescribeTopicPartitionsRequestTopic(name="orders")]
        )
        [topic] = (await node.call(request, 0)).topics
        assert [(each.leader_id, each.offline_replicas) for each in topic.partitions] == [
            (-1, [1]),
            (1, []),
        ]


async def test_checkpoints_keep_the_offsets_of_a_damaged_partition(tmp_path):
    data_dir = tmp_path / "node"
    await damaged(data_dir)
    for _ in range(2):  # Both a start and a stop write them.
        async with serving(data_dir) as node:
            await node.produce("orders", batch_of(), index=1)
    for name in (checkpoints.RECOVERY_POINT, checkpoints.HIGH_WATERMARK):
        offsets = saved_offsets(data_dir, name)
        assert (offsets["orders-0"], offsets["orders-1"]) == (1, 3)


async def test_the_topic_of_a_damaged_partition_can_be_deleted_and_created_again(tmp_path):
    data_dir = tmp_path / "node"
    directory = await damaged(data_dir)
    async with serving(data_dir) as node:
        request = DeleteTopicsRequest(topic_names=["orders"], timeout_ms=DEADLINE_MS)
        answer = await node.call(request, 5)
        assert answer.responses[0].error_code == ErrorCode.NONE
        assert not directory.exists()
        await node.create("orders")
        assert not any(name.startswith("orders") for name in saved_offsets(data_dir))
        assert (await node.produce("orders", batch_of())).base_offset == 0


async def test_a_topic_that_a_crash_left_without_directories_ignores_an_old_checkpoint(tmp_path):
    data_dir = tmp_path / "node"
    async with serving(data_dir) as node:
        parts = parts_of(node.node)
        await parts.checkpointer.stop()
        await node.create("orders")
        await node.produce("orders", batch_of())
        await parts.checkpointer.save()
        await node.call(DeleteTopicsRequest(topic_names=["orders"], timeout_ms=DEADLINE_MS), 5)
        prepare, copies = parts.controller.prepare, []
        parts.controller.prepare = lambda each: (
            copies.append(as_after_kill(data_dir)) or prepare(each)
        )
        await node.create("orders")
        parts.controller.prepare = prepare
    assert any(name.startswith("orders") for name in saved_offsets(copies[0]))
    async with serving(copies[0]) as node:
        appended = await node.produce("orders", batch_of())
        assert (appended.error_code, appended.base_offset) == (ErrorCode.NONE, 0)


@pytest.mark.parametrize(
    "nonsense", [b"0\n2\n3 10\n", b"0\n2\n3 10\n2 20\n", b"1\n0\n", b"0\n1\n4 0\n", b""]
)
async def test_wrong_leader_epochs_are_read_from_the_log(tmp_path, nonsense, caplog):
    async with serving(tmp_path) as node:
        await node.create("orders")
        await node.produce("orders", batch_of())
    path = tmp_path / "orders-0" / checkpoints.LEADER_EPOCHS
    intact = path.read_bytes()
    path.write_bytes(nonsense)
    async with serving(tmp_path) as node:
        assert node.partition("orders").epochs.entries == [(0, 0)]
    assert path.read_bytes() == intact
    assert f"{tmp_path}/orders-0/{path.name}" in caplog.text


@pytest.mark.parametrize(
    "nonsense",
    [b"version: 7\ntopic_id: ?", checkpoints.encode_partition_metadata(b"another topic id")],
)
async def test_a_damaged_topic_id_affects_only_its_partition(tmp_path, nonsense, caplog):
    name = checkpoints.PARTITION_METADATA
    data_dir = tmp_path / "node"
    async with serving(data_dir) as node:
        await node.create("orders", partitions=2)
        await node.produce("orders", batch_of())
    (data_dir / "orders-0" / name).write_bytes(nonsense)
    before = listing(data_dir / "orders-0")
    async with serving(data_dir) as node:
        assert (await node.fetch("orders", 0)).error_code == ErrorCode.CORRUPT_MESSAGE
        assert (await node.produce("orders", batch_of(), index=1)).error_code == ErrorCode.NONE
    assert listing(data_dir / "orders-0") == before
    assert f"{data_dir}/orders-0/{name}" in caplog.text


async def test_a_partition_is_opened_when_the_disk_has_space_again(tmp_path):
    files = UnreliableFiles()
    interval = {"log_flush_offset_checkpoint_interval_ms": 10}
    async with serving(tmp_path / "node", files=files, **interval) as node:

        def no_room(path: str) -> None:
            raise FULL

        make_subdirectory, files.make_subdirectory = files.make_subdirectory, no_room
        await node.call(MetadataRequest(topics=[MetadataRequestTopic(name="orders")]), 9)
        produced = await node.produce("orders", batch_of())
        assert produced.error_code == ErrorCode.KAFKA_STORAGE_ERROR
        files.make_subdirectory = make_subdirectory
        await until(lambda: not parts_of(node.node).replicas.unserved)
        assert (await node.produce("orders", batch_of())).base_offset == 0


async def test_partitions_of_topics_that_were_deleted_while_the_node_was_down_are_deleted(
    tmp_path, caplog
):
    """Others may be the only copies: those that moved away, and those that a user has copied."""
    caplog.set_level(logging.INFO)
    async with serving(tmp_path / "node") as node:
        await node.create("orders", partitions=2)
        await node.create("moved")
        down = as_after_kill(tmp_path / "node")
        await commit(node, changed(node, "moved", replicas=[2], isr=[2], leader=2))
        await node.call(DeleteTopicsRequest(topic_names=["orders"], timeout_ms=DEADLINE_MS), 5)
    rmtree(down / METADATA_DIRECTORY)
    (tmp_path / "node" / METADATA_DIRECTORY).rename(down / METADATA_DIRECTORY)
    copytree(down / "orders-0", down / "backup-0")
    async with serving(down) as node:
        assert not [*down.glob("orders-[01]")]
        assert (down / "moved-0" / LOG).exists()
        assert (down / "backup-0" / LOG).exists()
        await node.create("orders")
        assert (await node.produce("orders", batch_of())).base_offset == 0
    assert "2 (orders-0, orders-1)" in caplog.text
    assert "2 (backup-0, moved-0)" in caplog.text


async def replace_orders(node):
    await node.call(DeleteTopicsRequest(topic_names=["orders"], timeout_ms=DEADLINE_MS), 5)
    await node.create("orders")


async def test_a_new_topic_does_not_inherit_a_checkpoint_that_has_no_manifest(tmp_path, caplog):
    """The node crashes after the deletion, and learns of the new topic at its next start."""
    async with serving(tmp_path / "node") as node:
        await node.create("orders")
        await node.produce("orders", batch_of(b"old"))
        await parts_of(node.node).checkpointer.checkpoint()
        down = as_after_kill(tmp_path / "node")
        await replace_orders(node)
    rmtree(down / "orders-0")
    rmtree(down / METADATA_DIRECTORY)
    (tmp_path / "node" / METADATA_DIRECTORY).rename(down / METADATA_DIRECTORY)
    (down / MANIFEST).unlink()
    async with serving(down) as node:
        produced = await node.produce("orders", batch_of(b"new"))
        assert (produced.error_code, produced.base_offset) == (ErrorCode.NONE, 0)
    assert "unavailable" not in caplog.text


async def test_a_new_topic_that_has_lost_its_directory_is_damaged_without_a_manifest(tmp_path):
    async with serving(tmp_path) as node:
        await node.create("orders")
        await replace_orders(node)
        await node.produce("orders", batch_of(b"new"))
    rmtree(tmp_path / "orders-0")
    (tmp_path / MANIFEST).unlink()
    async with serving(tmp_path) as node:
        assert parts_of(node.node).replicas.unserved["orders", 0].is_damaged


@pytest.mark.parametrize("name", ["Team.events", "team_events"])
async def test_a_name_that_collides_with_another_topic_is_unavailable(tmp_path, caplog, name):
    """The error is retriable, so that a consumer can continue to read its other topics."""
    (tmp_path / ".LOCK").touch()  # This is how a disk that ignores case looks.
    async with serving(tmp_path) as node:
        await node.create("team.events")
        wanted = [MetadataRequestTopic(name=name)]
        [topic] = (await node.call(MetadataRequest(topics=wanted), 9)).topics
        assert topic.error_code == ErrorCode.LEADER_NOT_AVAILABLE
        assert f"topic '{name}' collides with 'team.events'" in caplog.text


@pytest.mark.posix
async def test_a_topic_never_gets_the_directory_of_another_existing_topic(tmp_path, caplog):
    """A symbolic link gives the directory two names, as on a disk that ignores case."""
    interval = {"log_flush_offset_checkpoint_interval_ms": 1}
    async with serving(tmp_path, **interval) as node:
        await node.create("orders")
        await node.produce("orders", batch_of(b"a"))
        (tmp_path / "Orders-0").symlink_to("orders-0")
        await node.create("Orders")
        produced = await node.produce("Orders", batch_of())
        assert produced.error_code == ErrorCode.KAFKA_STORAGE_ERROR
        assert "topic 'orders'" in (produced.error_message or "")
    async with serving(tmp_path) as node:
        await node.call(DeleteTopicsRequest(topic_names=["Orders"], timeout_ms=DEADLINE_MS), 5)
    async with serving(tmp_path) as node:
        assert len(await node.records("orders")) == 1
    assert len([line for line in caplog.messages if "Orders-0 is unavailable" in line]) == 2
    assert not [*tmp_path.glob("*-stray")]


async def test_stray_directories_are_kept_and_logged_in_one_line(tmp_path, caplog, monkeypatch):
    data_dir = tmp_path / "node"
    async with serving(data_dir) as node:
        await node.create("orders")
    for index in range(30):
        (data_dir / f"other-{index}").mkdir()
    (data_dir / "other-3" / LOG).write_bytes(b"whose?")
    (data_dir / "other-4" / checkpoints.PARTITION_METADATA).write_bytes(b"damaged")
    # Without topic ids, there is no reason to read the metadata log again.
    monkeypatch.setattr(Controller, "find_deleted_topics", None)
    async with serving(data_dir):
        pass
    assert listing(data_dir / "other-3") == {LOG: b"whose?"}
    assert len([*data_dir.glob("other-*")]) == 30
    [line] = [line for line in caplog.messages if "do not belong to this node" in line]
    assert str(data_dir) in line
    assert "30 (other-0, " in line
    assert line.count("other-") == 30


async def kill_with_records_behind_damage(data_dir: Path) -> Path:
    """Copy a killed node with damage above the confirmed offset, and a valid batch after it."""
    async with serving(data_dir) as node:
        await node.create("orders")
        await node.produce("orders", batch_of(b"a"))
        await node.produce("orders", batch_of(b"b"))
        killed = as_after_kill(data_dir)
    data = bytearray((killed / "orders-0" / LOG).read_bytes())
    data[70] ^= 1
    (killed / "orders-0" / LOG).write_bytes(data)
    return killed


async def test_a_start_that_sets_records_aside_reports_a_loss(tmp_path):
    """Consumers that have read the lost records must be able to notice the loss (KIP-320)."""
    killed = await kill_with_records_behind_damage(tmp_path / "node")
    async with serving(killed) as node:
        assert node.partition("orders").epochs.entries == [(1, 0)]
        assert node.partition("orders").log.log_end_offset == 0
        assert load(parts_of(node.node).files, str(killed)).flush == "fsync"
        await node.produce("orders", batch_of(b"c"))
    async with serving(killed) as node:
        assert node.partition("orders").leader_epoch == 1


async def test_a_start_that_set_records_aside_and_was_killed_is_remembered(tmp_path):
    killed = await kill_with_records_behind_damage(tmp_path / "node")

    class KilledBeforeRegistering(UnreliableFiles):
        def boot_id(self) -> str:
            raise BROKEN

    with pytest.raises(NodeError):
        async with serving(killed, files=KilledBeforeRegistering()):
            pass
    assert (killed / "orders-0" / f"{0:020d}.cut").exists()
    assert not (killed / LAST_RUN).exists()
    async with serving(as_after_kill(killed)) as node:
        assert node.partition("orders").epochs.entries == [(1, 0)]


async def test_a_torn_write_is_not_a_loss(tmp_path):
    async with serving(tmp_path / "node") as node:
        await node.create("orders")
        await node.produce("orders", batch_of(b"a"))
        killed = as_after_kill(tmp_path / "node")
    log = killed / "orders-0" / LOG
    log.write_bytes(log.read_bytes() + b"half a batch")
    async with serving(killed, files=Rebooted()) as node:
        assert node.partition("orders").leader_epoch == 0
        assert len(await node.records("orders")) == 1


@pytest.mark.parametrize(
    ("damage", "is_clean", "is_confirmed"),
    [(70, True, True), (70, False, True), (-1, True, True), (-1, False, True), (70, False, False)],
)
async def test_a_damaged_metadata_log_is_reported(tmp_path, damage, is_clean, is_confirmed):
    """Even without a checkpoint, if valid batches follow the damage."""
    data_dir = tmp_path / "node"
    async with serving(data_dir) as node:
        await node.create("orders")
    if not is_clean:
        (data_dir / checkpoints.CLEAN_SHUTDOWN).unlink()
    if not is_confirmed:
        (data_dir / checkpoints.RECOVERY_POINT).unlink()
        (data_dir / checkpoints.HIGH_WATERMARK).unlink()
    path = data_dir / METADATA_DIRECTORY / LOG
    data = bytearray(path.read_bytes())
    data[damage] ^= 1
    path.write_bytes(data)
    with pytest.raises(NodeError, match=f"{METADATA_DIRECTORY}/{LOG}") as error:
        async with serving(data_dir):
            pass
    assert "\n" not in str(error.value)
    assert path.read_bytes() == data
    assert (data_dir / "orders-0" / LOG).exists()


def test_a_run_without_a_boot_id_may_have_lost_records():
    assert not LastRun("os", "").is_lossless("")


class Following(ReplicaFetcher):
    """Knows the leaders, but does not fetch."""

    def __init__(self) -> None:
        self.leaders: dict[tuple[str, int], int] = {}

    def assign(self, partition: Partition) -> None:
        self.forget(partition)
        if not partition.is_led_here:
            self.leaders[partition.log_name] = partition.leader_id

    def forget(self, partition: Partition) -> None:
        self.leaders.pop(partition.log_name, None)


async def test_a_partition_with_another_leader_is_followed(tmp_path):
    async with serving(tmp_path / "node") as node:
        await node.create("orders")
        await node.produce("orders", batch_of(b"a"))
        fetcher = Following()
        parts_of(node.node).replica_host.start_fetching(fetcher)
        assert fetcher.leaders == {}
        register(node)
        change(node, "orders", replicas=[1, 2], isr=[1, 2], leader=2, leader_epoch=1)
        assert fetcher.leaders == {("orders", 0): 2}
        refused = await node.produce("orders", batch_of(b"b"))
        assert refused.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
        change(node, "orders", leader=1, leader_epoch=2)
        assert fetcher.leaders == {}
        assert node.partition("orders").epochs.entries == [(0, 0), (2, 1)]
        change(node, "orders", replicas=[1], isr=[1])
        produced = await node.produce("orders", batch_of(b"b"))
        assert (produced.error_code, produced.base_offset) == (ErrorCode.NONE, 1)


async def test_a_node_can_lead_despite_a_full_disk(tmp_path):
    files = UnreliableFiles()
    async with serving(tmp_path / "node", files=files) as node:
        await node.create("orders")
        register(node)
        change(node, "orders", replicas=[1, 2], isr=[1, 2], leader=2, leader_epoch=1)
        files.append_error = FULL
        change(node, "orders", replicas=[1], isr=[1], leader=1, leader_epoch=2)
        refused = await node.produce("orders", batch_of(b"a"))
        assert refused.error_code == ErrorCode.KAFKA_STORAGE_ERROR
        files.append_error = None
        assert (await node.produce("orders", batch_of(b"a"))).error_code == ErrorCode.NONE
        assert node.partition("orders").epochs.entries == [(2, 0)]


async def test_a_smaller_isr_acknowledges_waiting_records(tmp_path):
    async with serving(tmp_path / "node") as node:
        await node.create("orders")
        register(node)
        change(node, "orders", replicas=[1, 2], isr=[1, 2], leader=1, leader_epoch=1)
        producing = asyncio.create_task(node.produce("orders", batch_of(b"a")))
        await until(lambda: node.partition("orders").log.flushed_offset == 1)
        assert node.partition("orders").high_watermark == 0
        change(node, "orders", isr=[1])
        assert (await producing).error_code == ErrorCode.NONE


async def test_a_partition_that_moved_away_is_deleted_and_may_return(tmp_path):
    async with serving(tmp_path / "node") as node:
        await node.create("orders")
        await node.produce("orders", batch_of(b"a"))
        fetcher = Following()
        parts_of(node.node).replica_host.start_fetching(fetcher)
        register(node)
        await commit(node, changed(node, "orders", replicas=[2], isr=[2], leader=2))
        assert not (tmp_path / "node" / "orders-0").exists()
        refused = await node.produce("orders", batch_of(b"b"))
        assert refused.error_code != ErrorCode.NONE
        change(node, "orders", replicas=[2, 1], adding=[1])
        assert fetcher.leaders == {("orders", 0): 2}
        assert node.partition("orders").log.log_end_offset == 0


async def test_partitions_that_move_away_together_are_deleted_together(tmp_path):
    """Each write of the checkpoints has the offsets of all partitions, and waits for the disk."""
    written = []

    class Watched(Files):
        """Lists the files that are written in the event loop."""

        def write_temporary(self, path, data):
            written.append(Path(path).name)
            return super().write_temporary(path, data)

    async with serving(tmp_path / "node", files=Watched()) as node:
        await node.create("orders", partitions=40)
        await parts_of(node.node).checkpointer.checkpoint()
        register(node)
        written.clear()
        changes = {"replicas": [2], "isr": [2], "leader": 2}
        await commit(node, *(changed(node, "orders", index, **changes) for index in range(40)))
        assert not parts_of(node.node).replicas.partitions
        assert written.count(checkpoints.RECOVERY_POINT) == 1


async def test_a_partition_that_returns_does_not_use_an_old_copy(tmp_path):
    """The old copy may have keys that were deleted in the meantime."""
    async with serving(tmp_path / "node") as node:
        await node.create("orders")
        await node.produce("orders", batch_of(b"a"))
        old = as_after_kill(tmp_path / "node") / "orders-0"
        register(node)
        await commit(node, changed(node, "orders", replicas=[2], isr=[2], leader=2))
        old.rename(tmp_path / "node" / "orders-0")  # As if the node had been down.
        await commit(node, changed(node, "orders", replicas=[2, 1], adding=[1]))
        assert node.partition("orders").log.log_end_offset == 0
        (aside,) = (tmp_path / "node").glob("orders-0.*-stray")
        assert (aside / LOG).stat().st_size > 0
