"""Damage that leaves a valid log, in which a batch is missing and the later ones have moved.

Invariant: a follower continues only a log whose last batch is the leader's, and deletes no batch.
"""

import asyncio

import pytest

from ..sim.crash import Way
from .ledger import batches_from, stored
from .test_late_replicas import cut_files, restart_each
from .test_tears import check_goes_on_at, crash, damage, run

RENUMBERED = {6: "gone", 7: "lowered", 8: "lowered", 9: "lowered"}


@pytest.mark.parametrize("restarted", [(), (1,)], ids=len)
@pytest.mark.parametrize("policy", ["delete", "compact"])
@pytest.mark.long_except("compact-0", "delete-1")
def test_a_follower_replaces_its_moved_batches(policy, restarted):
    async def test(nodes):
        await nodes.fill(
            [1, 2], segment_bytes="10000", cleanup_policy=policy, min_compaction_lag_ms="600000"
        )
        crash(nodes, RENUMBERED, {})
        moved = list(batches_from(stored(nodes.machine(1).disk)))[6:]
        await nodes.start(1)
        await restart_each(nodes, restarted)
        await nodes.start(2)
        await check_goes_on_at(nodes, 10)
        assert sorted(cut_files(nodes.machine(1))) == moved

    run(test)


def test_a_late_replica_keeps_the_batch_that_the_others_have_lost():
    async def test(nodes):
        await nodes.fill([1, 2, 3], segment_bytes="10000", min_insync_replicas="2")
        intact = list(batches_from(stored(nodes.machine(3).disk)))[6:]
        crash(nodes, RENUMBERED, RENUMBERED, {})
        await nodes.start(1, 2)
        await asyncio.sleep(60)
        await nodes.start(3)
        await nodes.until(lambda: len({stored(each.disk) for each in nodes.machines}) == 1)
        assert sorted(cut_files(nodes.machine(3))) == intact

    run(test)


@pytest.mark.parametrize("last", ["lowered", "zeros"])
@pytest.mark.long_except("lowered")
def test_a_leader_with_moved_batches_does_not_overrule_an_intact_follower(last):
    async def test(nodes):
        await nodes.fill([2, 1], segment_bytes="10000", min_insync_replicas="1")
        crash(nodes, {8: "gone", 9: "gone"})
        intact = stored(nodes.machine(1).disk)
        damage(nodes.machine(2).disk, RENUMBERED | {9: last})
        await nodes.start(1)
        await asyncio.sleep(60)
        assert stored(nodes.machine(1).disk) == intact

    run(test)


@pytest.mark.parametrize("is_late", [False, True], ids=["running", "late"])
@pytest.mark.parametrize("hole", ["6", "7", "8", "678", "789"])
@pytest.mark.long_except("8-running", "678-late", "789-late")
def test_a_third_replica_repairs_a_damaged_leader_and_a_follower_with_moved_batches(hole, is_late):
    async def test(nodes):
        await nodes.fill([2, 1, 3], segment_bytes="10000", min_insync_replicas="1")
        crash(nodes, RENUMBERED)
        if is_late:
            nodes.machine(3).lose_power(Way.EVERYTHING)
        damage(nodes.machine(2).disk, dict.fromkeys(map(int, hole), "zeros"))
        await nodes.start(1)
        if is_late:
            await asyncio.sleep(20)
            await nodes.start(3)
        await check_goes_on_at(nodes, 10, (1, 2, 3))

    run(test)
