"""Damage in the two fields of a batch that no checksum covers: its base offset and leader epoch.

Invariant: a repair from an intact replica leaves each record at its offset, and no intact batch is
deleted.
"""

import asyncio
from random import Random

import pytest

from minikafka import NewTopic, Producer

from ..sim.crash import Way
from .ledger import batches_from, stored
from .repairs import read_keys
from .steps import check_goes_on_at, crash, cut_files, damage, flipped, run

MOVED = [
    {3: "zeros", 4: "zeros", 5: "offset", 6: "zeros"},
    {3: "bit", 4: "bit", 5: "offset"},
    {3: "zeros", 4: "offset", 5: "zeros"},
    {3: "offset", 4: "offset", 5: "zeros"},
    {5: "bit", 6: "offset", 7: "offset"},
    {7: "zeros", 8: "offset", 9: "short"},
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
@pytest.mark.long_except("{3: 'bit'*-running-*", "{7:*-crashed-*", "{5:*-stopped-*")
def test_a_batch_with_a_wrong_offset_is_replaced(faults, when, policy):
    async def test(nodes):
        await nodes.fill(
            [1, 2], segment_bytes="10000", cleanup_policy=policy, min_compaction_lag_ms="600000"
        )
        await damage_replicas(nodes, when, faults, {})
        await check_goes_on_at(nodes, 10)

    run(test, log_verify_interval_ms=2000)


@pytest.mark.parametrize("when", ["running", "stopped"])
def test_replicas_that_have_lost_every_other_pair_of_batches_repair_each_other(when):
    async def test(nodes):
        await nodes.fill([1, 2], segment_bytes="10000")
        halves = (dict.fromkeys(each, "zeros") for each in ((2, 3, 6, 7), (0, 1, 4, 5, 8, 9)))
        await damage_replicas(nodes, when, *halves)
        await check_goes_on_at(nodes, 10)

    run(test, log_verify_interval_ms=2000)


def test_a_batch_without_a_witness_is_not_served_while_the_intact_replica_is_away():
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


@pytest.mark.parametrize("faults", [{9: "bit"}, {8: "zeros", 9: "zeros"}], ids=len)
@pytest.mark.long_except("2")
def test_a_repair_from_a_restarted_follower_does_not_wait_for_the_third_replica(faults):
    async def test(nodes):
        await nodes.fill([2, 1, 3], segment_bytes="10000", min_insync_replicas="2")
        crash(nodes, {})
        nodes.machine(3).lose_power(Way.EVERYTHING)
        damage(nodes.machine(2).disk, faults)
        await nodes.start(1)
        await check_goes_on_at(nodes, 10)

    run(test)


@pytest.mark.parametrize("flush", ["fsync", "os"])
@pytest.mark.parametrize("min_isr", ["1", "2"])
@pytest.mark.parametrize("damaged", [1, 2])
@pytest.mark.parametrize("has_checkpoint", [False, True])
@pytest.mark.long_except("False-1-1-fsync", "False-2-1-fsync", "True-1-2-os")
def test_a_log_with_a_raised_last_epoch_loses_the_election(has_checkpoint, damaged, min_isr, flush):
    async def test(nodes):
        await nodes.fill([1, 2], segment_bytes="10000", min_insync_replicas=min_isr)
        if has_checkpoint:
            await nodes.stop(1, 2)
            await nodes.start(1, 2)
        await check_goes_on_at(nodes, 10)
        crash(nodes, *({10: "epoch"} if each == damaged else {} for each in (1, 2, 3)))
        await nodes.start(1, 2, 3)
        await check_goes_on_at(nodes, 11)
        assert cut_files(nodes.machine(3 - damaged)) == []

    run(test, flush=flush)


def test_a_last_epoch_that_is_raised_to_the_one_without_a_leader_loses_the_election():
    """After the crash, the partition waits for its election in leader epoch 2."""

    async def test(nodes):
        await nodes.fill([1, 2], segment_bytes="10000", min_insync_replicas="2")
        path = nodes.replica(1).log.segments[-1].path("log")
        crash(nodes, {}, {}, {})
        *others, last = batches_from(stored(nodes.machine(1).disk))
        nodes.machine(1).disk.overwrite(path, b"".join([*others, flipped(last, 15, 0x02)]))
        await nodes.start(1, 2, 3)
        await check_goes_on_at(nodes, 10)
        assert cut_files(nodes.machine(2)) == []

    run(test)


def test_a_raised_last_epoch_does_not_let_a_replica_win_that_is_far_behind():
    async def test(nodes):
        await nodes.fill([1, 2], segment_bytes="10000", min_insync_replicas="1")
        await nodes.stop(2)
        for key in (b"10", b"11"):
            await nodes.producer.send_and_wait("orders", b"value", key=key)
        await nodes.stop(1)
        await nodes.start(1)
        await nodes.producer.send_and_wait("orders", b"value", key=b"12")
        crash(nodes, {12: "epoch"})
        committed = b"".join(list(batches_from(stored(nodes.machine(1).disk)))[:12])
        await nodes.start(2, 1)
        await nodes.checks(20)
        assert stored(nodes.machine(1).disk).startswith(committed)

    run(test)


async def diverge_with_flipped_epoch(nodes):
    """Leave node 1 down with a batch at offset 10 that has the epoch of the next leader's."""
    for each in (2, 3):
        nodes.loop.network.cut(nodes.machine(1).host, nodes.machine(each).host)
    async with Producer(bootstrap_servers=nodes.bootstrap, acks=1, random=Random(1)) as one:
        await one.send_and_wait("orders", b"other", key=b"10", timestamp_ms=nodes.now_ms)
    nodes.kill_and_flip(1, 10, 15, 0x01)
    await check_goes_on_at(nodes, 10, (2, 3))
    nodes.loop.network.heal_all()


@pytest.mark.parametrize("is_flipped", [True, False])
def test_a_follower_compares_a_last_batch_that_alone_shows_its_epoch(is_flipped):
    """The bit gives an unacknowledged batch the epoch in which the next leader wrote its own."""

    async def test(nodes):
        await nodes.fill([1, 2, 3], segment_bytes="10000", min_insync_replicas="2")
        if is_flipped:
            await diverge_with_flipped_epoch(nodes)
        else:
            await nodes.stop(1)
            await nodes.start(1)
            await check_goes_on_at(nodes, 10, (1, 2, 3))
            nodes.machine(1).kill()
        await nodes.start(1)
        await check_goes_on_at(nodes, 11, (1, 2, 3))
        assert cut_files(nodes.machine(1)) == []

    run(test)


def test_a_follower_still_compares_its_last_batch_if_the_first_response_has_no_room_for_it():
    async def test(nodes):
        await nodes.admin.create_topics([NewTopic("busy", replica_assignments={0: [2, 3, 1]})])
        await nodes.fill([1, 2, 3], segment_bytes="10000", min_insync_replicas="2")
        await diverge_with_flipped_epoch(nodes)
        await nodes.producer.send_and_wait("busy", b"value")
        await nodes.start(1)
        await check_goes_on_at(nodes, 11, (1, 2, 3))

    run(test, replica_fetch_response_max_bytes=1)


def test_a_replica_that_has_led_since_its_crash_has_no_batch_to_compare():
    async def test(nodes):
        await nodes.admin.create_topics([NewTopic("orders", replica_assignments={0: [1, 2]})])
        await check_goes_on_at(nodes, 0)
        crash(nodes, {}, {}, {})
        await nodes.start(1, 2, 3)
        await check_goes_on_at(nodes, 1)
        assert [nodes.replica(each).elections.unverified_batch for each in (1, 2)] == [None, None]

    run(test)
