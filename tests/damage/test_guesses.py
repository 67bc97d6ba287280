"""Damage that changes the base offset of a batch, and also hits its neighbours.

Invariant: a repair from an intact replica leaves each record at its offset, and gives up no batch
that is in its place.
"""

import asyncio

import pytest

from ..broker.node.test_damage import read_keys
from .ledger import batches_from, stored
from .test_late_replicas import cut_files
from .test_tears import check_goes_on_at, crash, damage, elect_unclean, run

MOVED = [
    {3: "zeros", 4: "zeros", 5: "lowered", 6: "zeros"},
    {3: "bit", 4: "bit", 5: "lowered"},
    {3: "gone", 4: "gone", 5: "lowered"},
    {4: "zeros", 5: "raised", 6: "zeros"},
    {7: "zeros", 8: "zeros", 9: "lowered"},
    {3: "raised", 4: "raised", 5: "zeros"},
    {5: "zeros", 6: "lowered", 7: "lowered"},
    {7: "zeros", 8: "raised", 9: "gone"},
    {5: "gone", 6: "lowered", 7: "zeros"},
    {6: "bit", 7: "lowered", 8: "lowered"},
    {3: "gone", 4: "lowered", 5: "lowered"},
    {7: "gone", 8: "lowered", 9: "zeros"},
    {6: "gone", 7: "lowered", 8: "gone", 9: "lowered"},
    {8: "gone", 9: "lowered"},
]


async def damage_replicas(nodes, when, *faults_of_nodes):
    if when == "crashed":
        crash(nodes, *faults_of_nodes)
    else:
        if when == "stopped":
            await nodes.stop(1, 2)
        for machine, faults in zip(nodes.machines, faults_of_nodes, strict=False):
            damage(machine.disk, faults)
    if when != "running":
        await nodes.start(1, 2)
    await nodes.checks(10)


@pytest.mark.parametrize(
    ("when", "policy"), [("running", "delete"), ("stopped", "compact"), ("crashed", "delete")]
)
@pytest.mark.parametrize("faults", MOVED, ids=str)
@pytest.mark.long_except("{3: 'zeros'*-running-*", "{7: 'gone'*-crashed-*", "{4:*-stopped-*")
def test_a_moved_batch_is_replaced(faults, when, policy):
    async def test(nodes):
        await nodes.fill(
            [1, 2], segment_bytes="10000", cleanup_policy=policy, min_compaction_lag_ms="600000"
        )
        await damage_replicas(nodes, when, faults, {})
        await check_goes_on_at(nodes, 10)

    run(test, log_verify_interval_ms=2000)


@pytest.mark.parametrize("when", ["running", "stopped", "crashed"])
def test_replicas_that_have_lost_every_other_batch_repair_each_other(when):
    async def test(nodes):
        await nodes.fill([1, 2], segment_bytes="10000")
        halves = (dict.fromkeys(range(first, 10, 2), "zeros") for first in (1, 2))
        await damage_replicas(nodes, when, *halves)
        await check_goes_on_at(nodes, 10)

    run(test, log_verify_interval_ms=2000)


@pytest.mark.parametrize("when", ["running", "stopped", "crashed"])
@pytest.mark.parametrize("other", [{4: "zeros"}, {6: "zeros"}], ids=str)
@pytest.mark.parametrize("step", [1, -1])
@pytest.mark.long_except("1-{4:*-running", "-1-*-crashed")
def test_a_moved_batch_does_not_displace_the_only_copy_of_another(other, when, step):
    async def test(nodes):
        await nodes.fill([1, 2], segment_bytes="10000")
        batch = list(batches_from(stored(nodes.machine(1).disk)))[5]
        await damage_replicas(nodes, when, *[{5: "gone", 6: "lowered", 7: "zeros"}, other][::step])
        logs = {stored(nodes.machine(each).disk) for each in (1, 2)}
        if when == "crashed" and 6 in other:  # Each log ends with an only copy at offset 5.
            assert len(logs) == 1
            logs.update(*map(cut_files, nodes.machines))
        assert any(batch in each for each in logs)

    run(test, log_verify_interval_ms=2000)


@pytest.mark.parametrize("when", ["running", "stopped", "crashed"])
@pytest.mark.parametrize(
    ("first", "second", "offset"),
    [
        ({1: "gone", 2: "raised", 3: "lowered"}, {0: "bit", 1: "raised", 2: "raised"}, 3),
        ({4: "raised", 5: "raised"}, {4: "gone", 5: "lowered", 6: "bit"}, 6),
    ],
    ids=str,
)
@pytest.mark.long_except("*-3-running", "*-6-crashed")
def test_no_intact_batch_is_deleted_if_both_replicas_have_moved_ones(first, second, offset, when):
    async def test(nodes):
        await nodes.fill([1, 2])
        batch = list(batches_from(stored(nodes.machine(1).disk)))[offset]
        await damage_replicas(nodes, when, first, second)
        await nodes.checks(20)
        files = [each for machine in nodes.machines for each in machine.disk.tree().values()]
        assert any(batch[8:] in (each or b"") for each in files)

    run(test, log_verify_interval_ms=2000)


def test_a_moved_batch_is_not_served_while_the_intact_replica_is_away():
    async def test(nodes):
        await nodes.fill([1, 2], segment_bytes="10000", min_insync_replicas="1")
        await nodes.stop(2)
        damage(nodes.machine(1).disk, MOVED[0])
        await nodes.checks(10)
        reading = asyncio.create_task(read_keys(nodes, 1, first=4))
        await nodes.checks(5)
        await nodes.start(2)
        assert await reading == [4]

    run(test, log_verify_interval_ms=2000)


@pytest.mark.parametrize(
    "faults", [{8: "zeros"}, {8: "bit"}, {7: "gone", 8: "zeros"}, {7: "gone", 8: "raised"}], ids=str
)
@pytest.mark.long_except("{7:*")
def test_a_last_batch_that_has_moved_past_the_end_is_not_repeated(faults):
    """Its log wins the election with an offset that nobody has, so an operator must step in."""

    async def test(nodes):
        await nodes.fill([1, 2], segment_bytes="10000")
        await damage_replicas(nodes, "crashed", faults | {9: "raised"}, {})
        await nodes.stop(1)
        await elect_unclean(nodes)
        await nodes.start(1)
        await check_goes_on_at(nodes, 10)

    run(test)


def test_a_sole_replica_serves_a_batch_between_two_holes():
    async def test(nodes):
        await nodes.fill([1], segment_bytes="10000", min_insync_replicas="1")
        damage(nodes.machine(1).disk, {3: "zeros", 4: "zeros", 6: "zeros"})
        await nodes.checks(10)
        assert await read_keys(nodes, 1, first=5) == [5]

    run(test, log_verify_interval_ms=2000)
