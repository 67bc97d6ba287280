"""Metadata snapshots: they equal a replay, a start needs none, and with one it reads little."""

import asyncio
from collections import deque
from dataclasses import fields
from random import Random

import pytest

from minikafka.broker.controller.command import CommandResult
from minikafka.broker.controller.controller import Controller
from minikafka.broker.log.files import CorruptLog, DiskFull
from minikafka.broker.log.recovery import Confirmed
from minikafka.broker.metadata import records, snapshot
from minikafka.broker.metadata.image import BrokerImage, Image, PartitionImage, TopicImage
from minikafka.broker.metadata.snapshot import Snapshot, decode_snapshot, encode_snapshot
from minikafka.broker.metadata.snapshot_file import SnapshotFile
from minikafka.broker.raft.messages import LogPrefix
from minikafka.broker.raft.peers import QuorumConfig
from minikafka.broker.raft.records import ClusterCreated, ControllerElected, VoterPinned
from minikafka.protocol.acls import Acl, AclOperation, ResourceType

from ...sim.damage import damage_file, damages_of
from ...sim.disk import SimulatedDisk
from ...sim.files import SimulatedFiles
from ..in_process import SetClock

PATH = "/data/metadata-snapshot"
PREFIX = LogPrefix(9, 123, ((0, 1), (5, 3)))
CONFIG = QuorumConfig(1, segment_bytes=2000, snapshot_interval_bytes=1000)
REMEMBERED = 10


@pytest.fixture(autouse=True)
def short_memory(monkeypatch):
    for module in ("metadata.image", "controller.controller"):
        monkeypatch.setattr(f"minikafka.broker.{module}.MAX_DELETED_TOPICS", REMEMBERED)


def created(number: int) -> list:
    topic_id = number.to_bytes(16)
    state = {"replicas": (1, 2), "isr": (1,), "leader": 1, "leader_epoch": 0, "partition_epoch": 0}
    return [
        records.TopicCreated(topic_id=topic_id, name=f"t{number}", configs={"retention.ms": "1"}),
        records.PartitionCreated(topic_id=topic_id, index=0, **state),
    ]


def deleted(number: int) -> records.TopicDeleted:
    return records.TopicDeleted(topic_id=number.to_bytes(16))


class Directory(SimulatedDisk):
    """The disk of a standalone controller, which counts the bytes that are read."""

    read_bytes = 0
    confirmed = Confirmed()

    def pread(self, *arguments):
        data = super().pread(*arguments)
        self.read_bytes += len(data)
        return data

    def preadv(self, *arguments):
        count = super().preadv(*arguments)
        self.read_bytes += count
        return count

    def load(self) -> Controller:
        self.read_bytes, files = 0, SimulatedFiles(self, is_instant=True)
        return Controller.open(files, "/data", SetClock(), Random(1), self.confirmed, CONFIG)

    async def age(self, numbers: range) -> Image:
        """Run a controller that creates these topics, and deletes all but the last one."""
        controller = self.load()
        await controller.start()
        await controller.wait_until_caught_up()
        for number in numbers:
            changes = created(number) + [deleted(number)] * (number != numbers[-1])
            await controller.submit(lambda _, changes=changes: CommandResult(changes))
        await controller.close()
        self.confirmed = controller.confirmed
        return controller.image


def test_a_snapshot_has_every_field_of_the_image():
    image = Image(created_ms=5)
    keys = {"salt": b"s", "iterations": 4096, "stored_key": b"a", "server_key": b"b"}
    for record in (
        ControllerElected(controller_id=1),
        ControllerElected(controller_id=2),
        ClusterCreated(cluster_id="c", broker_id=1, voters=(1, 2)),
        VoterPinned(voter_id=1, directory_id="disk"),
        records.FormatUpgraded(format=4),
        records.BrokerRegistered(
            broker_id=1, epoch=3, listeners={"A": ("h", 1)}, features={"f": 1}
        ),
        records.BrokerConfigsChanged(broker="", changes={"a": "b"}),
        records.GroupConfigsChanged(group_id="g", changes={"a": "b"}),
        *created(0),
        records.PartitionChanged(topic_id=bytes(16), index=0, leader=2, isr=(2,), leader_epoch=1),
        *created(1),
        deleted(1),
        records.ProducerIdsReserved(broker_id=1, next_producer_id=1 << 50, first_leader_epoch=7),
        records.UserCredentialChanged(user="u", mechanism="SCRAM-SHA-256", **keys),
        records.AclCreated(**Acl("User:u", AclOperation.READ, ResourceType.TOPIC, "t")._asdict()),
    ):
        image.apply(record)
    for each in fields(Image):
        assert getattr(image, each.name) != getattr(Image(), each.name), each.name
    assert decode_snapshot(b"".join(encode_snapshot(Snapshot(PREFIX, image)))) == (PREFIX, image)


def test_a_new_field_needs_a_new_version():
    counts = [len(fields(each)) for each in (Image, BrokerImage, TopicImage, PartitionImage)]
    assert (snapshot.VERSION[0], counts) == (3, [21, 10, 4, 14])


def test_a_snapshot_of_another_version_is_ignored(monkeypatch):
    data = b"".join(encode_snapshot(Snapshot(PREFIX, Image())))
    monkeypatch.setattr(snapshot, "VERSION", (0, 0))
    assert decode_snapshot(data) is None


async def test_ten_times_the_topics_are_saved_in_ten_times_the_steps():
    disk, steps = Directory(), []
    await disk.age(range(1))
    controller = disk.load()
    for count in (1000, 10_000):
        image = Image(topics={str(n): TopicImage(str(n), b"", {}) for n in range(count)})
        file = SnapshotFile(SimulatedFiles(disk, is_instant=True), "/data")
        saving = asyncio.create_task(file.save(image, controller._log, controller.end_offset))
        steps.append(0)
        while not saving.done():
            steps[-1] += 1
            await asyncio.sleep(0)
    assert steps[1] - steps[0] >= 9000 // snapshot.ROWS_PER_PIECE


@pytest.mark.parametrize("count", [60, 600])
async def test_a_start_reads_no_more_after_ten_times_the_history(count):
    disk = Directory()
    image = await disk.age(range(count))
    controller = disk.load()
    assert controller.image == image
    await controller.start()
    await controller.wait_until_caught_up()
    assert await controller.find_deleted_topics({(count - 2).to_bytes(16)})
    assert disk.read_bytes < 20 * CONFIG.segment_bytes


async def test_a_topic_that_the_image_has_forgotten_is_found_in_the_log():
    disk = Directory()
    assert len((await disk.age(range(30))).deleted_names) == REMEMBERED
    assert await disk.load().find_deleted_topics({bytes(16), b"x" * 16}) == {("t0", bytes(16))}


@pytest.mark.parametrize("damage", damages_of(PATH))
async def test_a_start_is_right_without_its_snapshot_and_its_checkpoint(damage):
    disk = Directory()
    await disk.age(range(10))
    older = disk.tree()[PATH]
    image = await disk.age(range(10, 30))
    damage_file(disk, PATH, damage, older)
    disk.confirmed = Confirmed()
    assert disk.load().image == image
    await disk.age(range(0))
    assert decode_snapshot(disk.tree()[PATH]).image.topics == image.topics


@pytest.mark.parametrize("count", [30, 60], ids=["same offsets", "longer"])
async def test_the_snapshot_of_another_log_is_ignored(count):
    disk, other = Directory(), Directory()
    image = await disk.age(range(200, 230))
    await other.age(range(100, 100 + count))
    disk.overwrite(PATH, other.tree()[PATH])
    assert disk.load().image == image


async def test_the_background_pass_finds_what_a_start_has_not_read():
    disk = Directory()
    image = await disk.age(range(30))
    damage_file(disk, f"/data/__cluster_metadata-0/{0:020}.log", "bit-value")
    controller = disk.load()
    disk.lose(PATH)
    with pytest.raises(CorruptLog):
        deque(controller.verify(), 0)
    await controller.close()
    assert disk.load().image == image


async def test_changes_go_on_without_space_for_a_snapshot(monkeypatch):
    def too_large(_):
        yield b"the first piece"
        raise DiskFull("no space")

    disk = Directory()
    await disk.age(range(10))
    monkeypatch.setattr("minikafka.broker.metadata.snapshot_file.encode_snapshot", too_large)
    image = await disk.age(range(10, 30))
    assert [*disk.load().image.topics] == [*image.topics] == ["t9", "t29"]
    assert f"{PATH}.tmp" not in disk.tree()
