"""Damage to the files of a node as a whole: its metadata log, its vote and its identity."""

import asyncio
import logging
import os
from collections.abc import Callable
from random import Random

import pytest

from minikafka.broker.log.files import StorageError
from minikafka.broker.metadata.records import GroupConfigsChanged
from minikafka.client.admin import NewTopic
from minikafka.protocol.batch import iterate_batches

from ..support import effort
from ..support.parts import parts_of
from .cluster import DATA_DIR
from .crash import Way, crash
from .disk import FileNode, SimulatedDisk
from .machine import Machine
from .scenario import Scenario

METADATA = f"{DATA_DIR}/__cluster_metadata-0"
SEGMENT = f"{METADATA}/{0:020}.log"
VOTE, MANIFEST = f"{DATA_DIR}/quorum-state", f"{DATA_DIR}/quorum-manifest"
IDENTITY, MARKER = f"{DATA_DIR}/meta.properties", f"{DATA_DIR}/.kafka_cleanshutdown"
EPOCH_POSITION = 14
"""A byte of the leader epoch of a batch, which its checksum does not cover."""


def content(machine: Machine, path: str) -> bytes:
    return machine.disk.tree()[path]


def put(machine: Machine, path: str, data: bytes | None) -> None:
    """Change a file in place and durably; None removes it."""
    directory, name = machine.disk._parent(path)
    if data is None:
        del directory.content[name]
        directory.durable.pop(name, None)
    else:
        file = directory.durable[name] = directory.content.setdefault(name, FileNode())
        file.content, file.durable, file.pending = data, data, []


def flipped(data: bytes, position: int) -> bytes:
    return data[:position] + bytes([data[position] ^ 4]) + data[position + 1 :]


def last_batch(data: bytes) -> int:
    return len(data) - len([*iterate_batches(data)][-1])


DAMAGE: dict[str, Callable[[bytes], bytes | None]] = {
    "a bit in the first batch": lambda data: flipped(data, 70),
    "a bit in the last batch": lambda data: flipped(data, len(data) - 2),
    "a bit in the last epoch": lambda data: flipped(data, last_batch(data) + EPOCH_POSITION),
    "cut short": lambda data: data[:-5],
    "older": lambda data: data[: last_batch(data)],
    "missing": lambda data: None,
}


def disk_id(machine: Machine) -> str:
    return parts_of(machine.node).controller.quorum.me.directory_id


def set_aside(machine: Machine) -> list[str]:
    return [
        each for each in machine.disk.listdir(DATA_DIR) if each.endswith(("-damaged", "-stray"))
    ]


async def fill(world: Scenario) -> None:
    """Write to a replicated topic, and to one with a single replica on each node."""
    for name, factor in (("orders", 3), ("single", 1)):
        await world.create(NewTopic(name, len(world.machines), factor))
        await world.write(name, len(world.machines), b"kept")


async def check_repaired(world: Scenario, machine: Machine, old_id: str) -> None:
    await world.restart_until(
        lambda: machine.is_ready and parts_of(machine.node).replicas.faults.repaired_replicas
    )
    assert (disk_id(machine), set_aside(machine)) == (old_id, [])
    await check_content(world)


async def check_content(world: Scenario) -> None:
    await world.heal()
    count = len(world.machines)
    for name in ("orders", "single"):
        assert await world.read(name, count) == [b"kept"] * count


def test_an_uncommitted_batch_that_damage_gives_the_next_epoch_is_cut_off():
    async def story(world):
        await fill(world)
        machine, others = world.controller, world.others(world.controller)
        controller, old_id = parts_of(machine.node).controller, disk_id(machine)
        for each in others:
            each.kill()
        record = GroupConfigsChanged(group_id="uncommitted", changes={"a": "b"})
        machine.process.create_task(controller.quorum.propose([record]))
        await world.until(lambda: controller.end_offset > controller.committed_offset)
        machine.kill()
        for each in others:
            each.start()
        await world.until(lambda: all(each.is_ready for each in others))
        data = bytearray(content(machine, SEGMENT))
        data[last_batch(data) + EPOCH_POSITION + 1] = parts_of(others[0].node).controller.epoch
        put(machine, SEGMENT, bytes(data))
        await check_repaired(world, machine, old_id)
        assert not parts_of(machine.node).controller.image.group_configs

    Scenario(3).play(story)


@pytest.mark.parametrize("role", ["controller", "follower"])
@pytest.mark.parametrize("damage", effort.sample(list(DAMAGE)))
def test_a_node_repairs_its_metadata_log_before_it_starts(damage, role):
    """After a kill, the checkpoints do not know the last records that the node acknowledged."""

    async def story(world):
        await fill(world)
        machine = getattr(world, role)
        old_id = disk_id(machine)
        machine.kill()
        damaged = DAMAGE[damage](content(machine, SEGMENT))
        put(machine, SEGMENT, damaged)
        await check_repaired(world, machine, old_id)

    Scenario(3).play(story)


def test_an_observer_repairs_its_metadata_log_before_it_starts():
    async def story(world):
        await fill(world)
        machine = world.machines[-1]
        old_id = disk_id(machine)
        await world.shut_down(machine)
        put(machine, SEGMENT, flipped(content(machine, SEGMENT), 70))
        await check_repaired(world, machine, old_id)

    Scenario(4, observers=1).play(story)


def test_a_voter_that_lost_a_committed_record_elects_no_controller_without_it():
    async def story(world):
        leader, voter = world.controller, world.follower
        (behind,) = (each for each in world.machines if each not in (leader, voter))
        await world.shut_down(behind)
        before = content(voter, SEGMENT)
        await world.create(NewTopic("late", 1, 2))
        leader.pause()
        voter.kill()
        put(voter, SEGMENT, before)
        voter.start()
        behind.start()
        await asyncio.sleep(10)  # Simulated time, for several elections.
        assert not any(parts_of(each.node).controller.quorum.is_leader for each in (voter, behind))
        leader.resume()
        await world.heal()
        assert all("late" in parts_of(each.node).controller.image.topics for each in world.machines)

    Scenario(3).play(story)


@pytest.mark.parametrize("position", [70, EPOCH_POSITION, 7], ids=["value", "epoch", "offset"])
def test_a_controller_that_reads_damage_repairs_itself(position):
    async def story(world):
        await fill(world)
        machine, reader = world.controller, world.follower
        old_id, lives = disk_id(machine), machine.lives
        await world.shut_down(reader)
        data = content(machine, SEGMENT)
        await world.create(NewTopic("late", 1, 2))
        put(machine, SEGMENT, flipped(content(machine, SEGMENT), len(data) + position))
        await check_repaired(world, machine, old_id)
        assert machine.lives == lives
        assert set_aside(reader) == []

    Scenario(3).play(story)


def verify(machine: Machine) -> asyncio.Task[None]:
    """Begin a background pass."""
    return machine.process.create_task(parts_of(machine.node).housekeeping.verifier.verify_all())


@pytest.mark.long_except("*-follower")
@pytest.mark.parametrize("role", ["controller", "follower"])
@pytest.mark.parametrize("damage", effort.sample(list(DAMAGE)))
def test_the_background_pass_finds_damage_in_the_metadata_log(damage, role):
    async def story(world):
        await fill(world)
        machine = getattr(world, role)
        old_id, lives = disk_id(machine), machine.lives
        put(machine, SEGMENT, DAMAGE[damage](content(machine, SEGMENT)))
        verify(machine)
        await check_repaired(world, machine, old_id)
        assert machine.lives == lives
        assert parts_of(machine.node).replicas.faults.repaired_replicas == 1

    Scenario(3).play(story)


@pytest.mark.parametrize("data", [b"\xff", None], ids=["damaged", "missing"])
def test_the_background_pass_restores_the_small_files(data):
    async def story(world):
        machine, lock = world.follower, f"{DATA_DIR}/.lock"
        await asyncio.sleep(2)
        paths = (VOTE, MANIFEST, IDENTITY, f"{DATA_DIR}/last-run")
        before = {path: content(machine, path) for path in paths}
        for path in (*paths, lock):
            put(machine, path, data)
        await verify(machine)
        assert {path: content(machine, path) for path in paths} == before
        with pytest.raises(StorageError, match="is locked"):
            parts_of(machine.node).files.lock(lock)

    Scenario(3).play(story)


def test_a_single_node_reports_damaged_metadata_and_serves_until_it_stops(caplog):
    logging.disable(logging.NOTSET)

    async def story(world):
        (machine,) = world.machines
        await world.create(NewTopic("orders", 1, 1))
        put(machine, SEGMENT, flipped(content(machine, SEGMENT), 70))
        await verify(machine)
        await world.write("orders", 1, b"kept")
        assert await world.read("orders", 1) == [b"kept"]

    Scenario(1).play(story)
    assert any(SEGMENT in each and "backup" in each for each in caplog.messages)


def test_a_running_voter_keeps_its_damaged_log_and_its_vote():
    async def story(world):
        machine = world.controller
        await world.shut_down(world.follower)
        put(machine, SEGMENT, flipped(content(machine, SEGMENT), 70))
        await verify(machine)
        await world.create(NewTopic("late", 1, 2))
        assert set_aside(machine) == []

    Scenario(3).play(story)


@pytest.mark.parametrize("step", effort.sample(list(range(1, 70, 3))))
def test_a_crash_does_not_end_the_repair(step):
    way = Way.KILLED if step % 2 else Way.SUBSET

    async def story(world):
        await fill(world)
        machine = world.follower
        old_id = disk_id(machine)
        await world.shut_down(machine)
        put(machine, SEGMENT, content(machine, SEGMENT)[:-5])
        disk, images = machine.disk, list[SimulatedDisk]()
        disk.on_operation = lambda: images.append(crash(disk, way, Random(step)))
        await world.restart_until(lambda: len(images) >= step)
        machine.kill()
        machine.disk = images[step - 1]
        await check_content(world)
        assert disk_id(machine) == old_id

    Scenario(3).play(story)


@pytest.mark.parametrize("path", [VOTE, MANIFEST], ids=os.path.basename)
@pytest.mark.parametrize("damage", ["a bit", "cut short", "older", "missing"])
def test_a_voter_remembers_its_vote_if_one_of_two_files_does(path, damage):
    async def story(world):
        machine = world.follower
        older = content(machine, path)
        await world.shut_down(world.controller)
        await world.heal()
        vote, old_id = parts_of(machine.node).controller.quorum._raft.vote, disk_id(machine)
        machine.kill()
        data = content(machine, path)
        lower = data.replace(b'"leaderEpoch":%d' % vote.epoch, b'"leaderEpoch":0')
        put(machine, path, {"a bit": lower, "cut short": data[:-3], "older": older}.get(damage))
        for other in world.machines:
            other.pause()
        await world.restart_until(
            lambda: machine.is_on and parts_of(machine.node).controller.quorum._raft
        )
        assert parts_of(machine.node).controller.quorum._raft.vote == vote
        assert (disk_id(machine), content(machine, path)) == (old_id, data)

    Scenario(3).play(story)


@pytest.mark.parametrize("vote", [b"{", None], ids=["damaged", "missing"])
def test_a_voter_without_any_copy_of_its_vote_becomes_a_new_disk(vote):
    async def story(world):
        await fill(world)
        machine = world.follower
        old_id = disk_id(machine)
        await world.shut_down(machine)
        put(machine, MANIFEST, None)
        put(machine, VOTE, vote)
        await check_content(world)
        assert disk_id(machine) != old_id
        assert f"{os.path.basename(METADATA)}.0-damaged" in set_aside(machine)

    Scenario(3).play(story)


@pytest.mark.parametrize(
    "path", [SEGMENT, VOTE, MANIFEST, MARKER, f"{DATA_DIR}/last-run"], ids=os.path.basename
)
def test_a_node_starts_although_a_file_cannot_be_read(path):
    async def story(world):
        await fill(world)
        machine = world.follower
        await world.shut_down(machine)
        machine.disk.make_unreadable(path)
        await world.heal()
        assert set_aside(machine) == []
        assert await world.read("single", 3) == [b"kept"] * 3

    Scenario(3).play(story)


async def refusal(world: Scenario, machine: Machine) -> str:
    """Start a node that must end by itself without changing a file, and return its message."""
    before, reasons = machine.disk.tree(), []
    machine.on_end = lambda _, reason: reasons.append(reason)
    machine.start()
    while not reasons:
        await asyncio.sleep(0.1)
    assert set_aside(machine) == []
    assert before.keys() <= machine.disk.tree().keys()
    return reasons[0]


def test_the_only_voter_names_the_damaged_file_and_the_remedy():
    async def story(world):
        machine = world.machines[0]
        await world.shut_down(machine)
        put(machine, SEGMENT, flipped(content(machine, SEGMENT), 70))
        message = await refusal(world, machine)
        assert SEGMENT in message
        assert "backup" in message

    Scenario(1).play(story)


@pytest.mark.parametrize("name", [b"version=", b"cluster.id=", b"node.id=", b"directory.id"])
def test_a_node_that_cannot_tell_who_it_is_says_what_to_do(name):
    async def story(world):
        await fill(world)
        machine = world.follower
        await world.shut_down(machine)
        data = content(machine, IDENTITY)
        put(machine, IDENTITY, flipped(data, data.index(name) + len(name)))
        assert "remove meta.properties" in await refusal(world, machine)
        put(machine, IDENTITY, None)
        await world.heal()
        assert await world.read("single", 3) == [b"kept"] * 3

    Scenario(3).play(story)


def test_the_marker_of_an_earlier_shutdown_does_not_prevent_log_recovery():
    async def story(world):
        (machine,) = world.machines
        await world.create(NewTopic("orders", 1, 1))
        await world.shut_down(machine)
        marker = content(machine, MARKER)
        await world.heal()
        await world.write("orders", 1, b"kept")
        machine.kill()
        segment = f"{DATA_DIR}/orders-0/{0:020}.log"
        put(machine, segment, content(machine, segment) + b"torn")
        put(machine, MARKER, marker)
        await world.heal()
        assert await world.read("orders", 1) == [b"kept"]

    Scenario(1).play(story)
