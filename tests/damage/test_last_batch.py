"""Damage that leaves a valid log, in which a batch is missing and the later ones have moved.

Invariant: a follower continues only a log whose last batch is the leader's, and deletes no batch.
"""

import asyncio

import pytest

from minikafka import NewTopic

from ..sim.crash import Way
from .ledger import batches_from, stored
from .test_late_replicas import cut_files, reassign, restart_each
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
@pytest.mark.parametrize("hole", ["6", "7", "8", "678", "789", "6789"])
@pytest.mark.long_except("8-running", "678-late", "789-late", "6789-late")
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


async def fill_with_a_segment_for(nodes, hole):
    """Write ten records. Only the leader begins segments at the two ends of the hole."""
    configs = {"min.insync.replicas": "1"}
    topic = NewTopic("orders", configs=configs, replica_assignments={0: [2, 1, 3]})
    await nodes.admin.create_topics([topic])
    for offset in range(10):
        if offset in (int(hole[0]), int(hole[-1]) + 1):
            nodes.replica(2).log.roll()
        await nodes.producer.send_and_wait("orders", b"value", key=b"%d" % offset)


@pytest.mark.parametrize("hole", ["6", "8", "567", "678", "789"])
@pytest.mark.long_except("678")
def test_a_leader_that_has_lost_a_whole_segment_waits_for_the_intact_replica(hole):
    async def test(nodes):
        await fill_with_a_segment_for(nodes, hole)
        crash(nodes, RENUMBERED)
        nodes.machine(3).lose_power(Way.EVERYTHING)
        damage(nodes.machine(2).disk, dict.fromkeys(map(int, hole), "zeros"))
        await nodes.start(1)
        await asyncio.sleep(20)
        await nodes.start(3)
        await check_goes_on_at(nodes, 10, (1, 2, 3))

    run(test)


@pytest.mark.parametrize("fault", ["bit", "zeros"])
@pytest.mark.parametrize("hole", ["6", "8", "678"])
@pytest.mark.long_except("678-bit")
def test_an_unloaded_log_does_not_fill_a_hole_with_a_batch_that_it_has_later(hole, fault):
    async def test(nodes):
        await fill_with_a_segment_for(nodes, hole)
        intact = set(batches_from(stored(nodes.machine(3).disk)))
        crash(nodes, RENUMBERED, dict.fromkeys(map(int, hole), fault), {})
        await nodes.start(1, 2)
        await asyncio.sleep(20)
        await nodes.start(3)
        await nodes.until(lambda: len({stored(each.disk) for each in nodes.machines}) == 1)
        batches = list(batches_from(stored(nodes.machine(3).disk)))
        assert len({each[8:] for each in batches}) == len(batches)
        assert intact <= {*batches, *cut_files(nodes.machine(3))}

    run(test)


async def lose_the_third_replica(nodes, faults_of_leader, min_isr):
    """Leave an intact follower that does not know which of its records are committed."""
    await nodes.fill([2, 1, 3], segment_bytes="10000", min_insync_replicas=min_isr)
    crash(nodes, {})
    nodes.machine(3).lose_power(Way.EVERYTHING)
    damage(nodes.machine(2).disk, faults_of_leader)
    await nodes.start(1)


@pytest.mark.parametrize("faults", [{9: "bit"}, {6: "zeros", 9: "bit"}], ids=len)
@pytest.mark.long_except("2")
def test_a_repair_does_not_wait_if_the_remains_or_the_next_batch_confirm_a_copy(faults):
    async def test(nodes):
        await lose_the_third_replica(nodes, faults, "2")
        await check_goes_on_at(nodes, 10)

    run(test)


@pytest.mark.parametrize("min_isr", ["1", "2"])
@pytest.mark.parametrize("remedy", ["reassign", "new disk"])
@pytest.mark.long_except("reassign-2")
def test_an_operator_can_end_the_wait_for_a_lost_replica(remedy, min_isr):
    async def test(nodes):
        await lose_the_third_replica(nodes, {8: "zeros", 9: "zeros"}, min_isr)
        await asyncio.sleep(20)
        assert nodes.replica(2).log.holes
        if remedy == "reassign":
            await reassign(nodes, [2, 1])
        else:
            nodes.machine(3).replace_disk()
            await nodes.start(3)
        await check_goes_on_at(nodes, 10)

    run(test)
