"""Unconfirmed damage that looks like an incomplete write, and has intact batches after it.

Invariant: if all replicas answer, the partition keeps its records up to the first one that none of
them can show to belong to its history, and needs no operator for that.
"""

import asyncio
from itertools import takewhile
from pathlib import PurePath
from random import Random

import pytest

from minikafka import AdminClient, NewTopic
from minikafka.broker.repair.rewriting import Rewriting

from ..sim.cluster import DATA_DIR
from ..sim.crash import Way
from .ledger import batches_from, segments_of, stored
from .repairs import FIRST_LOG
from .steps import ORDERS, check_goes_on_at, crash, damage, refuse_room, run

TEARS = ["length", "zeros", "short", "gone"]
"""The faults that look like an incomplete write at the end of a segment: at offsets 3 and 7."""


async def elect_unclean(nodes):
    async with AdminClient(bootstrap_servers=nodes.bootstrap, random=Random(1)) as admin:
        await admin.elect_leaders(1, [ORDERS])


@pytest.mark.parametrize("pause_s", [0, 30])
@pytest.mark.parametrize("other", [{6: "bit"}, {7: "short"}, {8: "gone", 9: "gone"}], ids=str)
@pytest.mark.parametrize("fault", ["bit", "offset", *TEARS])
@pytest.mark.long_except("bit-{7:*-0", "gone-{6:*-0", "zeros-{8:*-30")
def test_the_only_copy_of_a_batch_survives_damage_before_it(fault, other, pause_s):
    async def test(nodes):
        await nodes.fill([1, 2])
        crash(nodes, other, {3: fault})
        nodes.machine(2).start()
        await asyncio.sleep(pause_s)
        await nodes.start(1)
        await check_goes_on_at(nodes, 10)

    run(test)


@pytest.mark.parametrize("policy", ["delete", "compact"])
@pytest.mark.parametrize(
    ("first", "second", "end_offset"),
    [
        *(({3: each}, {3: each}, 3) for each in TEARS),
        ({2: "gone", 3: "gone"}, {3: "gone"}, 3),
        ({3: "gone", 7: "gone"}, {5: "bit", 7: "gone"}, 7),
        ({3: "gone", 4: "bit"}, {7: "gone"}, 10),
    ],
    ids=str,
)
@pytest.mark.long_except("*-7-*", "*-10-delete", "*zeros*-compact")
def test_the_log_ends_at_the_first_batch_that_no_replica_has(first, second, end_offset, policy):
    async def test(nodes):
        await nodes.fill([1, 2], cleanup_policy=policy, min_compaction_lag_ms="600000")
        crash(nodes, first, second)
        await nodes.start(1, 2)
        await check_goes_on_at(nodes, end_offset)

    run(test)


@pytest.mark.long_except("two*-delete", "a hole-compact")
@pytest.mark.parametrize("policy", ["delete", "compact"])
@pytest.mark.parametrize(
    ("first", "second"),
    [([15], [9, 10, 11]), (range(12, 18), [9, 10, 11]), ([17], [9])],
    ids=["two tears", "the other log ends in the tear", "a hole"],
)
def test_damage_before_a_new_leader_epoch_is_repaired(first, second, policy):
    async def test(nodes):
        await nodes.fill(
            [1, 2], min_insync_replicas="1", cleanup_policy=policy, min_compaction_lag_ms="600000"
        )
        await nodes.admin.alter_partition_reassignments({ORDERS: [2, 1]})
        await nodes.admin.elect_leaders(0, [ORDERS])
        await nodes.until(lambda: nodes.replica(2).is_leader)
        for key in range(10, 18):
            await nodes.producer.send_and_wait("orders", b"value", key=b"%d" % key)
        crash(nodes, dict.fromkeys(first, "gone"), dict.fromkeys(second, "zeros"))
        await nodes.start(1, 2)
        await check_goes_on_at(nodes, 18)

    run(test, flush="os")


@pytest.mark.parametrize("others", [{}, dict.fromkeys(range(7, 10), "gone")], ids=len)
def test_a_replica_without_room_for_a_needless_repair_cuts_its_log(others, monkeypatch):
    async def test(nodes):
        await nodes.fill([1, 2])
        crash(nodes, others, {6: "gone", 7: "gone"})
        await nodes.start(1, 2)
        await check_goes_on_at(nodes, 10 - len(others))

    monkeypatch.setattr(Rewriting, "_check_room", refuse_room)
    run(test)


@pytest.mark.parametrize(("gets_room", "end_offset"), [(True, 10), (False, 7)])
def test_the_only_copy_waits_for_room_or_an_unclean_election(gets_room, end_offset, monkeypatch):
    async def test(nodes):
        await nodes.fill([1, 2])
        crash(nodes, {3: "gone"}, {7: "gone"})
        await nodes.start(1, 2)
        await nodes.checks(30)
        if gets_room:
            monkeypatch.undo()
        else:
            await elect_unclean(nodes)
        await check_goes_on_at(nodes, end_offset)

    monkeypatch.setattr(Rewriting, "_check_room", refuse_room)
    run(test)


@pytest.mark.parametrize("replicas_wait", [False, True], ids=["leader", "no leader"])
def test_a_replica_without_room_keeps_the_batch_that_another_needs(replicas_wait, monkeypatch):
    async def test(nodes):
        await nodes.fill([1, 2], min_insync_replicas="1")
        if replicas_wait:
            crash(nodes, {}, {3: "gone"})
            await nodes.start(1)
        else:
            nodes.machine(2).lose_power(Way.EVERYTHING)
            damage(nodes.machine(2).disk, {3: "gone"})
        damage(nodes.machine(1).disk, {6: "bit"})
        await nodes.checks(10)
        await nodes.start(2)
        await nodes.checks(20)
        monkeypatch.undo()
        await check_goes_on_at(nodes, 10)

    monkeypatch.setattr(Rewriting, "_check_room", refuse_room)
    run(test, flush="os")


@pytest.mark.parametrize("pause_s", [0, 30])
@pytest.mark.parametrize("order", [(1, 2), (2, 1)], ids=str)
@pytest.mark.parametrize("flush", ["os", "fsync"])
@pytest.mark.parametrize("other", [{}, {7: "gone"}, {4: "zeros"}, {6: "bit"}], ids=str)
@pytest.mark.long_except("{7:*-os-(2, 1)-0", "{}-fsync-(1, 2)-30")
def test_a_first_segment_that_no_checkpoint_knows_is_restored(other, flush, order, pause_s):
    async def test(nodes):
        await nodes.fill([1, 2], min_insync_replicas="2")
        batches = list(batches_from(stored(nodes.machine(1).disk)))
        crash(nodes, {}, other)
        nodes.machine(1).disk.lose(FIRST_LOG)
        for each in order:
            nodes.machine(each).start()
            await asyncio.sleep(pause_s)
        # The exception in the fault model: an eligible replica does not wait because of a tear.
        is_cut = (other, flush, order, pause_s) == ({7: "gone"}, "fsync", (2, 1), 30)
        await check_goes_on_at(nodes, 7 if is_cut else 10)
        files = nodes.machine(1).disk.tree().values()
        assert all(any(batch in (each or b"") for each in files) for batch in batches)

    run(test, flush=flush)


@pytest.mark.parametrize("tear", [{}, {7: "gone"}], ids=len)
def test_two_missing_first_segments_do_not_outvote_the_third(tear):
    async def test(nodes):
        await nodes.fill([1, 2, 3])
        crash(nodes, {}, tear, {})
        for each in (1, 2):
            nodes.machine(each).disk.lose(FIRST_LOG)
        await nodes.start(1, 2, 3)
        await check_goes_on_at(nodes, 10, (1, 2, 3))

    run(test)


def test_an_eligible_replica_with_nothing_but_an_empty_segment_yields_to_a_longer_log(caplog):
    async def test(nodes):
        await nodes.fill([1, 2], min_insync_replicas="2")
        crash(nodes, {8: "gone", 9: "gone"}, {})
        for path in sorted(segments_of(nodes.machine(1).disk, "orders-0"))[:-1]:
            nodes.machine(1).disk.lose(path)
        nodes.machine(2).disk.lose(f"{DATA_DIR}/last-run")
        await nodes.start(1, 2)
        await check_goes_on_at(nodes, 10)

    caplog.set_level("INFO", "minikafka")
    run(test)
    elections = [each for each in caplog.messages if "orders-0: broker 2 is the new leader" in each]
    assert elections
    assert not any("may be lost" in each for each in elections)


def test_the_only_copy_of_a_batch_survives_the_loss_of_both_neighbours():
    async def test(nodes):
        await nodes.fill([1, 2])
        await nodes.stop(1, 2)
        damage(nodes.machine(1).disk, {0: "zeros", 1: "zeros", 3: "gone"})
        damage(nodes.machine(2).disk, {2: "zeros"})
        await nodes.start(1, 2)
        await check_goes_on_at(nodes, 10)

    run(test)


@pytest.mark.parametrize("faults", [{7: "gone"}, {7: "short", 9: "zeros"}], ids=len)
def test_a_tear_costs_no_partition_its_leader_while_a_node_stays_down(faults):
    async def test(nodes):
        await nodes.fill([1, 2, 3], min_insync_replicas="2")
        await nodes.admin.create_topics([NewTopic("idle", 1, 3)])
        crash(nodes, faults, faults, {})
        await nodes.start(1, 2)
        await check_goes_on_at(nodes, 7)
        assert (await nodes.producer.send_and_wait("idle", b"value")).offset == 0

    run(test)


def test_a_flipped_bit_in_the_last_batch_makes_the_partition_wait_for_the_other_replica():
    async def test(nodes):
        await nodes.fill([1, 2], min_insync_replicas="2")
        crash(nodes, {9: "bit"}, {}, {})
        await nodes.start(1, 3)
        await nodes.checks(20)
        assert not nodes.replica(1).is_leader
        await nodes.start(2)
        await check_goes_on_at(nodes, 10)

    run(test)


def test_a_late_replica_keeps_the_flushed_records_that_the_elected_one_has_lost():
    async def test(nodes):
        await nodes.fill([1, 2], min_insync_replicas="2")
        *_, last = batches_from(stored(nodes.machine(2).disk))
        crash(nodes, {9: "gone"}, {})
        await nodes.start(1)
        await nodes.checks(30)
        await nodes.start(2)
        await check_goes_on_at(nodes, 9)
        files = nodes.machine(2).disk.tree()
        assert [files[path] for path in files if path.endswith(".cut")] == [last]

    run(test)


@pytest.mark.parametrize(("room_after_s", "end_offset"), [(0.5, 10), (30, 9)])
def test_the_longest_log_tries_its_repair_before_it_hands_over(
    room_after_s, end_offset, monkeypatch
):
    async def test(nodes):
        await nodes.fill([1, 2], min_insync_replicas="2")
        *_, last = batches_from(stored(nodes.machine(2).disk))
        crash(nodes, {9: "gone"}, {1: "bit"})
        await nodes.start(1, 2)
        await asyncio.sleep(room_after_s)
        monkeypatch.undo()
        await check_goes_on_at(nodes, end_offset)
        assert any(last in (each or b"") for each in nodes.machine(2).disk.tree().values())

    monkeypatch.setattr(Rewriting, "_check_room", refuse_room)
    run(test)


@pytest.mark.long_except("zeros")
@pytest.mark.parametrize("fault", TEARS)
def test_a_clean_shutdown_does_not_turn_a_tear_into_a_hole(fault):
    async def test(nodes):
        await nodes.fill([1, 2])
        crash(nodes, {3: fault}, {3: fault})
        await nodes.start(2)
        await nodes.stop(2)
        await nodes.start(1, 2)
        await check_goes_on_at(nodes, 3)

    run(test)


@pytest.mark.parametrize(("other_end", "end_offset"), [(5, 6), (7, 7)])
def test_an_unclean_election_counts_a_log_up_to_its_tear(other_end, end_offset):
    async def test(nodes):
        await nodes.fill([1, 2, 3])
        shorter = dict.fromkeys(range(other_end, 10), "gone")
        crash(nodes, {6: "gone", 7: "gone"}, shorter, {})
        nodes.machine(2).disk.lose(f"{DATA_DIR}/last-run")
        await nodes.start(1, 2)
        await nodes.checks(20)
        await elect_unclean(nodes)
        await check_goes_on_at(nodes, end_offset)

    run(test)


def lose_first_segment(disk, *others, batches):
    """No crash explains this loss, so it needs an operator unless the `others` can repair it."""
    bases = sorted(int(PurePath(path).stem) for path in segments_of(disk, "orders-0"))
    lost = batches[: bases[1]] if bases[1:] else batches
    if all(any(batch in stored(each) for each in others) for batch in lost):
        disk.lose(FIRST_LOG)


@pytest.mark.parametrize("seed", [*range(20), 1593, 5127, 6043])
@pytest.mark.long_except("19", "1593", "5127", "6043")
def test_replicas_that_lose_random_sectors_keep_what_any_of_them_has(seed):
    random, flush = Random(seed), ("os", "fsync")[seed % 2]
    # An eligible replica trusts its flushes, and does not wait long for the others.
    pauses_s = (0, 0.1, 10 if flush == "os" else 0.2)
    node_ids = random.choice(([1, 2], [1, 2, 3]))

    def lose_sectors(disk, flushed):
        for path, content in segments_of(disk, "orders-0").items():
            sectors = [content[at : at + 512] for at in range(0, len(content), 512)]
            left = [bytes(len(each)) if random.random() < 0.1 else each for each in sectors]
            size_bytes = random.randrange(5 * len(content) + 1)
            safe = flushed if path == FIRST_LOG else b""
            disk.overwrite(path, safe + b"".join(left)[len(safe) : size_bytes])
            if path != FIRST_LOG and random.random() < 0.1:
                disk.lose(path)

    async def test(nodes):
        policy = random.choice(("delete", "compact"))
        await nodes.fill(
            node_ids, segment_bytes="3000", cleanup_policy=policy, min_compaction_lag_ms="600000"
        )
        if flushed := random.choice((b"", stored(nodes.machine(1).disk))):
            await nodes.stop(*node_ids)
            await nodes.start(*node_ids)
            await nodes.checks()
        for key in range(10, 30):
            value = random.randbytes(random.randrange(600))
            await nodes.producer.send_and_wait("orders", value, key=b"%d" % key)
        batches = list(batches_from(stored(nodes.machine(1).disk)))
        for machine in map(nodes.machine, node_ids):
            machine.lose_power(Way.EVERYTHING)
            lose_sectors(machine.disk, flushed)
        disks = [nodes.machine(each).disk for each in node_ids]
        kept = list(takewhile(lambda batch: any(batch in stored(each) for each in disks), batches))
        lose_first_segment(*random.sample(disks, len(disks)), batches=batches)
        for each in random.sample(node_ids, len(node_ids)):
            nodes.machine(each).start()
            await asyncio.sleep(random.choice(pauses_s))
        await check_goes_on_at(nodes, len(kept), node_ids)

    run(test, flush=flush)
