"""Unconfirmed damage that looks like an incomplete write, and has intact batches after it.

Invariant: if all replicas answer, the partition keeps its records up to the first one that none of
them can show to belong to its history, and needs no operator for that.
"""

import asyncio
from itertools import takewhile
from random import Random

import pytest

from minikafka import AdminClient, TopicPartition
from minikafka.broker.log.files import DiskFull
from minikafka.broker.repair.rewriting import Rewriting

from ..broker.node.test_damage import FIRST_LOG, read_keys
from ..sim.cluster import DATA_DIR
from ..sim.crash import Way
from ..sim.three_nodes import ThreeNodes
from .ledger import batches_from, segments_of

ORDERS = TopicPartition("orders", 0)
FAULTS = {
    "bit": lambda batch: flipped(batch, 66),
    "length": lambda batch: flipped(flipped(batch, 10), 66),
    "zeros": lambda batch: bytes(len(batch)),
    "short": lambda batch: batch[:30],
    "gone": lambda batch: b"",
}
TEARS = ["length", "zeros", "short", "gone"]
"""The faults that look like an incomplete write at the end of a segment: at offsets 3 and 7."""


def flipped(batch, position):
    return batch[:position] + bytes([batch[position] ^ 0x40]) + batch[position + 1 :]


def stored(nodes, node_id):
    return b"".join(segments_of(nodes.machine(node_id).disk, "orders-0").values())


def crash(nodes, *faults_of_nodes):
    """Cut the power of the first nodes, and damage their batches: {offset: fault} for each."""
    for machine, faults in zip(nodes.machines, faults_of_nodes, strict=False):
        machine.lose_power(Way.EVERYTHING)
        for path, content in segments_of(machine.disk, "orders-0").items():
            batches = {int.from_bytes(each[:8]): each for each in batches_from(content)}
            batches |= {at: FAULTS[faults[at]](batches[at]) for at in batches if at in faults}
            machine.disk.overwrite(path, b"".join(batches.values()))


async def check_goes_on_at(nodes, offset, node_ids=(1, 2)):
    sent = await nodes.producer.send_and_wait("orders", b"value", key=b"%d" % offset)
    assert sent.offset == offset
    assert await asyncio.wait_for(read_keys(nodes, offset + 1), 60) == list(range(offset + 1))
    await nodes.until(lambda: len({stored(nodes, each) for each in node_ids}) == 1)


async def elect_unclean(nodes):
    async with AdminClient(bootstrap_servers=nodes.bootstrap, random=Random(1)) as admin:
        await admin.elect_leaders(1, [ORDERS])


def refuse_room(rewriting, size_bytes):
    raise DiskFull("there is room for appends, but not for a second segment")


def run(test, **options):
    ThreeNodes(log_flush_offset_checkpoint_interval_ms=600_000, **options).run(test)


@pytest.mark.parametrize("pause_s", [0, 30])
@pytest.mark.parametrize("other", [{6: "bit"}, {7: "short"}, {8: "gone", 9: "gone"}], ids=str)
@pytest.mark.parametrize("fault", FAULTS)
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
def test_the_log_ends_at_the_first_batch_that_no_replica_has(first, second, end_offset, policy):
    async def test(nodes):
        await nodes.fill([1, 2], cleanup_policy=policy, min_compaction_lag_ms="600000")
        crash(nodes, first, second)
        await nodes.start(1, 2)
        await check_goes_on_at(nodes, end_offset)

    run(test)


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


@pytest.mark.parametrize("seed", range(20))
def test_replicas_that_lose_random_sectors_keep_what_any_of_them_has(seed):
    random = Random(seed)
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
        if flushed := random.choice((b"", stored(nodes, 1))):
            await nodes.stop(*node_ids)
            await nodes.start(*node_ids)
            await nodes.checks()
        for key in range(10, 30):
            value = random.randbytes(random.randrange(600))
            await nodes.producer.send_and_wait("orders", value, key=b"%d" % key)
        batches = list(batches_from(stored(nodes, 1)))
        for machine in map(nodes.machine, node_ids):
            machine.lose_power(Way.EVERYTHING)
            lose_sectors(machine.disk, flushed)
        left = [
            each
            for one in node_ids
            for each in segments_of(nodes.machine(one).disk, "orders-0").values()
        ]
        kept = list(takewhile(lambda batch: any(batch in each for each in left), batches))
        for each in random.sample(node_ids, len(node_ids)):
            nodes.machine(each).start()
            await asyncio.sleep(random.choice((0, 0.1, 10)))
        await check_goes_on_at(nodes, len(kept), node_ids)

    run(test, flush="os")
