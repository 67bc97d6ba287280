"""One voter becomes three: no crash and no wrong option gives the cluster a second controller."""

import asyncio
from dataclasses import replace
from random import Random

import pytest

from minikafka import NewTopic
from minikafka.broker.node.quorum_growth import grow_quorum
from minikafka.broker.raft import metadata_log
from minikafka.broker.raft.peers import ForeignDirectory

from ..support import effort
from ..support.parts import parts_of
from .cluster import voters
from .crash import Way, crash
from .machine import Machine
from .restoring import stored_metadata
from .scenario import Scenario

ELECTIONS_S = 6.0
"""Simulated time for several elections, and for the creation of a cluster."""


async def prepare(world: Scenario) -> None:
    """Store a topic on all nodes, and one that only node 1 knows; then stop all."""
    first, *others = world.machines
    await world.create(NewTopic("orders", 1, 3))
    await world.write("orders", 1, b"before")
    await world.shut_down(*others)
    await world.create(NewTopic("latest", replica_assignments={0: [1]}))
    await world.shut_down(first)


async def grow(machine: Machine) -> bool:
    with stored_metadata(machine) as stored:
        return await grow_quorum(stored, {2, 3})


def start(*machines: Machine, voter_count: int = 3) -> None:
    for each in machines:
        each.config = replace(each.config, voters=voters(voter_count), join="")
        each.start()


async def starts(machine: Machine, voter_count: int) -> bool:
    """Return whether a node accepts this number of voters; it is off afterwards."""
    on_end, machine.on_end = machine.on_end, lambda *_: None
    start(machine, voter_count=voter_count)
    await asyncio.sleep(0.2)
    is_on, machine.on_end = machine.is_on, on_end
    machine.kill()
    return is_on


async def check_no_election(*machines: Machine) -> None:
    await asyncio.sleep(ELECTIONS_S)
    assert {parts_of(each.node).controller.leader_id for each in machines} == {-1}


async def check_without(world: Scenario, machine: Machine) -> None:
    await world.heal()
    machine.kill()
    await world.create(NewTopic(f"without-{machine.name}", 1, 3))
    await world.write("orders", 1, machine.name.encode())
    values = await world.read("orders", 1)
    assert (values[0], values[-1]) == (b"before", machine.name.encode())
    assert "latest" in parts_of(world.controller.node).controller.image.topics


@pytest.mark.long_except("3")
@pytest.mark.parametrize("nodes", [3, 4])
def test_new_voters_wait_for_the_first_and_then_any_may_fail(nodes):
    async def story(world):
        await prepare(world)
        first, *new = world.machines[:3]
        assert not await starts(first, 3)
        with pytest.raises(ForeignDirectory):
            await grow(new[0])
        assert [await grow(first), await grow(first)] == [True, False]
        assert [await starts(first, count) for count in (0, 1, 2, 4)] == [False] * 4
        start(*new)
        await check_no_election(*new)
        start(first)
        for machine in (first, *new):
            await check_without(world, machine)

    Scenario(nodes, observers=nodes - 1, segment_bytes=700).play(story)


def test_a_crash_leaves_exactly_one_valid_list_of_voters():
    async def story(world):
        await prepare(world)
        world.loop.after_turn = lambda _: None  # Each state begins a history of its own.
        first, states, random = world.machines[0], [], Random(1)
        disk = first.disk
        disk.on_operation = lambda: states.extend(crash(disk, way, random) for way in Way)
        await grow(first)
        seen = set()
        for first.disk in states[:: 1 if effort.is_long() else 7]:
            is_grown = await starts(first, 3)
            assert await starts(first, 1) != is_grown
            assert await grow(first) != is_grown
            with stored_metadata(first) as stored:
                assert stored.image.voter_ids == (1, 2, 3)
                assert {"orders", "latest"} <= stored.image.topics.keys()
            seen.add(is_grown)
        assert seen == {False, True}

    Scenario(3, observers=2).play(story)


def test_a_new_disk_of_the_first_node_does_not_take_its_partial_log_for_the_whole(monkeypatch):
    monkeypatch.setattr(metadata_log, "MAX_BATCHES_READ", 1)

    async def story(world):
        await prepare(world)
        first = world.machines[0]
        await grow(first)
        start(*world.machines)
        await world.heal()
        first.replace_disk()
        first.set_flush_s(0.1)
        first.start()
        await world.until(lambda: parts_of(first.node).has_parts)
        await world.until(lambda: len(parts_of(first.node).controller.image.brokers) == 3)
        assert parts_of(first.node).controller.image.voter_ids == (1,)
        first.kill()
        first.set_flush_s(0.001)
        assert not await starts(first, 1)
        with pytest.raises(ForeignDirectory):
            await grow(first)
        start(first)
        await check_without(world, world.machines[1])

    Scenario(3, observers=2).play(story)


def test_empty_nodes_create_no_cluster_beside_the_first_node():
    async def story(world):
        _, *others = world.machines
        for each in others:
            each.replace_disk()
        start(*others)
        await check_no_election(*others)

    Scenario(3, observers=2).play(story)
