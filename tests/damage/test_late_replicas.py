"""All nodes crash, disks lose flushed records, and the replica that has them starts much later.

Invariant: whatever the others do meanwhile, that replica does not delete the last copy of a record.
"""

import asyncio
from random import Random

import pytest

from minikafka import AdminClient
from minikafka.broker.log.manifest import MANIFEST

from ..sim.crash import Way
from .ledger import batches_from, stored
from .repairs import FIRST_LOG, read_keys
from .steps import ORDERS, check_goes_on_at, crash, cut_files, run


async def restart_each(nodes, node_ids):
    for each in node_ids:
        await nodes.stop(each)
        await nodes.start(each)
        await asyncio.sleep(30)


async def reassign(nodes, replicas):
    async with AdminClient(bootstrap_servers=nodes.bootstrap, random=Random(1)) as admin:
        await admin.alter_partition_reassignments({ORDERS: replicas})


async def start_without_first_segments(nodes):
    await nodes.fill([1, 2, 3], min_insync_replicas="2")
    crash(nodes, {}, {}, {})
    for each in (1, 2):
        nodes.machine(each).disk.lose(FIRST_LOG)
    await nodes.start(1, 2)
    await asyncio.sleep(60)


@pytest.mark.parametrize("restarted", [(), (1, 2)], ids=len)
@pytest.mark.parametrize("faults", [{}, {9: "gone"}], ids=len)
@pytest.mark.long_except("0-0", "1-2")
def test_a_replica_that_is_no_longer_eligible_keeps_what_the_others_have_lost(faults, restarted):
    async def test(nodes):
        await nodes.fill([1, 2, 3], min_insync_replicas="2")
        *_, last = batches_from(stored(nodes.machine(3).disk))
        crash(nodes, faults, faults, {})
        await nodes.start(1, 2)
        await asyncio.sleep(60)
        await restart_each(nodes, restarted)
        await nodes.start(3)
        await check_goes_on_at(nodes, 10 - len(faults), (1, 2, 3))
        assert cut_files(nodes.machine(3)) == [last] * len(faults)

    run(test)


@pytest.mark.parametrize("start_offset", [10, 11])
def test_a_late_replica_does_not_keep_the_records_that_the_others_have_deleted(start_offset):
    async def test(nodes):
        await nodes.fill([1, 2, 3], min_insync_replicas="2")
        crash(nodes, {}, {}, {})
        await nodes.start(1, 2)
        await check_goes_on_at(nodes, 10)
        async with AdminClient(bootstrap_servers=nodes.bootstrap, random=Random(1)) as admin:
            await admin.delete_records({ORDERS: start_offset})
        await nodes.start(3)
        await nodes.until(lambda: len(nodes.replica(1).isr) == 3)
        assert cut_files(nodes.machine(3)) == []

    run(test)


@pytest.mark.parametrize("restarted", [(), (1, 2)], ids=len)
@pytest.mark.long_except("2")
def test_a_late_replica_restores_the_first_segment_of_the_others(restarted):
    async def test(nodes):
        await start_without_first_segments(nodes)
        await restart_each(nodes, restarted)
        await nodes.start(3)
        await check_goes_on_at(nodes, 10, (1, 2, 3))

    run(test)


def test_a_reassignment_ends_the_wait_for_a_replica_that_never_returns():
    async def test(nodes):
        await start_without_first_segments(nodes)
        await reassign(nodes, [1, 2])
        assert (await nodes.producer.send_and_wait("orders", b"value")).offset == 10

    run(test)


@pytest.mark.parametrize("returns", [True, False])
def test_an_earlier_reassignment_gives_up_no_replica_unless_it_is_repeated(returns):
    async def test(nodes):
        await nodes.fill([1, 3], min_insync_replicas="2")
        await nodes.stop(2)
        await reassign(nodes, [1, 2])
        for each in (1, 3):
            nodes.machine(each).lose_power(Way.EVERYTHING)
        nodes.machine(1).disk.lose(FIRST_LOG)
        await nodes.start(1, 2)
        await asyncio.sleep(60)
        if returns:
            await nodes.start(3)
            await check_goes_on_at(nodes, 10)
        else:
            await reassign(nodes, None)
            await reassign(nodes, [1, 2])
            assert (await nodes.producer.send_and_wait("orders", b"value")).offset == 10

    run(test)


@pytest.mark.parametrize("restarted", [(), (1,)], ids=len)
@pytest.mark.parametrize("policy", ["delete", "compact"])
@pytest.mark.parametrize("offset", [2, 4, 8])
@pytest.mark.long_except("2-delete-0", "4-compact-1")
def test_a_gap_before_the_first_checkpoint_is_not_taken_for_compaction(offset, policy, restarted):
    async def test(nodes):
        await nodes.fill([1, 2], cleanup_policy=policy, min_compaction_lag_ms="600000")
        crash(nodes, {offset: "offset"}, {})
        await nodes.start(1)
        await restart_each(nodes, restarted)
        await nodes.start(2)
        await check_goes_on_at(nodes, 10)

    run(test)


@pytest.mark.parametrize("losers", [(1,), (1, 2)], ids=len)
def test_compaction_is_not_taken_for_damage_if_a_crash_destroys_all_checkpoints(losers):
    async def test(nodes):
        await nodes.fill([1, 2], cleanup_policy="compact", min_cleanable_dirty_ratio="0")
        for key in (1, 5, *range(10, 16)):
            await nodes.producer.send_and_wait("orders", b"value", key=b"%d" % key)
        await nodes.until(lambda: all(nodes.replica(each).cleaned_offset > 11 for each in (1, 2)))
        before = await read_keys(nodes, 16)
        crash(nodes, {}, {})
        for disk in (nodes.machine(each).disk for each in losers):
            for path in disk.tree():
                if path.endswith(("offset-checkpoint", MANIFEST)):
                    disk.lose(path)
        await nodes.start(1, 2)
        assert (await nodes.producer.send_and_wait("orders", b"value", key=b"16")).offset == 18
        assert await read_keys(nodes, 16) == before
        await nodes.until(lambda: len(nodes.replica(2).isr) == 2)

    run(test)
