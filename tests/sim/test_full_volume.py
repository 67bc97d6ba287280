"""Nodes whose volumes are full: they start, serve reads, and let an operator make room."""

import asyncio
from dataclasses import replace

import pytest

from minikafka.client.admin import ConfigChange, ConfigResource, NewTopic
from minikafka.client.errors import KafkaError

from ..support.parts import parts_of
from .cluster import DATA_DIR
from .machine import EPOCH_MS
from .scenario import Scenario

CAPACITY_BYTES = 3_000_000
LONG_S = 70.0
"""Simulated time for several sessions, and two attempts to hand over the controller."""


def small_cluster(nodes: int) -> Scenario:
    world = Scenario(nodes)
    for machine in world.machines:
        machine.disk.capacity_bytes = CAPACITY_BYTES
        machine.config = replace(machine.config, log_retention_check_interval_ms=1000)
    return world


async def fill(world: Scenario) -> None:
    """Write records until they are refused; another program takes the remaining space."""
    for name in ("small", "large"):
        await world.create(NewTopic(name, 1, len(world.machines)))
    await world.write("small", 1, b"kept")
    async with world.producer(delivery_timeout_ms=10_000) as producer:
        with pytest.raises(KafkaError):  # noqa: PT012 - any of the records may be refused
            for _ in range(CAPACITY_BYTES // 50_000):
                await producer.send_and_wait("large", bytes(50_000), timestamp_ms=EPOCH_MS)
    for machine in world.machines:
        machine.disk.capacity_bytes = machine.disk.used_bytes()


def leaders(world: Scenario) -> dict[str, tuple[int, int]]:
    topics = parts_of(world.machines[0].node).controller.image.topics
    return {
        name: (each.partitions[0].leader, each.partitions[0].leader_epoch)
        for name, each in topics.items()
    }


@pytest.mark.long_except("topic-stop-1", "records-kill-3")
@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.parametrize("end", ["stop", "kill"])
@pytest.mark.parametrize("deleted", ["topic", "records"])
def test_full_nodes_start_serve_reads_and_make_room(nodes, end, deleted):
    async def story(world):
        await fill(world)
        for _ in range(2):
            for machine in world.machines:
                getattr(machine, end)()
            while any(each.is_on for each in world.machines):
                await asyncio.sleep(0.1)
            await world.restart_until(lambda: all(each.is_ready for each in world.machines))
            assert await world.read("small", 1) == [b"kept"]
        async with world.admin() as admin:
            if deleted == "topic":
                await admin.delete_topics(["large"])
            else:
                await admin.delete_records({("large", 0): -1})
        await world.write("small", 1, bytes(50_000))
        await world.heal()
        for machine in world.machines:
            await world.restart_until(
                lambda each=machine: not parts_of(each.node).files.reserve.is_short
            )
            assert machine.disk.lexists(f"{DATA_DIR}/reserved-space")

    small_cluster(nodes).play(story)


@pytest.mark.long_except("with a reserve-3", "without-1")
@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.parametrize("has_reserve", [True, False], ids=["with a reserve", "without"])
def test_retention_makes_room_on_full_nodes(nodes, has_reserve):
    async def story(world):
        await fill(world)
        async with world.admin() as admin:
            change = ConfigChange("retention.ms", str(world.now_ms - EPOCH_MS + 20_000))
            await admin.incremental_alter_configs({ConfigResource.topic("large"): [change]})
        await asyncio.sleep(1)
        for machine in world.machines:
            if not has_reserve:
                machine.fill_disk(is_full=True)
        logs = [parts_of(each.node).replicas.find("large", 0).log for each in world.machines]
        assert all(each.size_bytes > 500_000 for each in logs)
        await asyncio.sleep(LONG_S)
        assert [each.size_bytes for each in logs] == [0] * nodes

    small_cluster(nodes).play(story)


def test_leadership_stays_if_all_volumes_are_full():
    async def story(world):
        await fill(world)
        await asyncio.sleep(10)
        before, epoch = leaders(world), parts_of(world.controller.node).controller.epoch
        async with world.producer(delivery_timeout_ms=int(LONG_S * 1000)) as producer:
            with pytest.raises(KafkaError):
                await producer.send_and_wait("large", bytes(50_000), timestamp_ms=EPOCH_MS)
        assert (leaders(world), parts_of(world.controller.node).controller.epoch) == (before, epoch)
        assert await world.read("small", 1) == [b"kept"]

    small_cluster(3).play(story)


def test_reads_go_on_if_no_node_can_store_metadata():
    """The first full node lacks committed metadata, but no majority is left to fence it."""

    async def story(world):
        first = world.follower
        await world.create(NewTopic("orders", 3, 3))
        await world.write("orders", 3, b"kept")
        first.fill_disk(is_full=True)
        async with world.admin() as admin:
            await admin.create_topics([NewTopic("late", 1, 1)])
        await world.restart_until(lambda: parts_of(first.node).controller.lacks_space)
        for machine in world.machines:
            machine.fill_disk(is_full=True)
        await asyncio.sleep(10)
        for _ in range(int(LONG_S)):
            assert not any(
                parts_of(each.node).replicas.lease.is_suspended for each in world.machines
            )
            await asyncio.sleep(1)
        assert await world.read("orders", 3) == [b"kept"] * 3

    Scenario(3).play(story)


def test_a_single_node_that_cannot_store_metadata_is_fenced():
    async def story(world):
        first, image = world.follower, parts_of(world.controller.node).controller.image
        first.fill_disk(is_full=True)
        async with world.admin() as admin:
            await admin.create_topics([NewTopic("late", 1, 1)])
        await world.restart_until(lambda: not image.is_alive(first.config.node_id))
        await asyncio.sleep(LONG_S)
        assert not image.is_alive(first.config.node_id)
        assert parts_of(first.node).replicas.lease.is_suspended
        first.fill_disk(is_full=False)
        await world.restart_until(lambda: image.is_alive(first.config.node_id))

    Scenario(3).play(story)
