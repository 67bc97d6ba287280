"""A flipped bit gives the last batch of a crashed replica another leader epoch that has begun.

Invariant: the partition keeps its acknowledged records, and all replicas end with the same log.
"""

from random import Random

import pytest

from minikafka import NewTopic, Producer
from minikafka.broker.handlers.shared.follower_fetch import FollowerFetch
from minikafka.broker.repair.rewriting import Rewriting
from minikafka.broker.replica import compactor, fetcher
from minikafka.broker.replica.manager import ReplicaManager

from .ledger import segments_of, stored
from .steps import (
    COMPACTED,
    check_goes_on_at,
    crash,
    cut_files,
    cut_off,
    damage,
    flip_last_epoch,
    refuse_room,
    run,
    send_unreplicated,
)


async def fail_over(nodes, keys):
    """Let node 1 die with records of epoch 0 that no other has. Node 2 then leads in epoch 1."""
    cut_off(nodes, 1, 2, 3)
    await send_unreplicated(nodes, b"other", keys)
    nodes.machine(1).kill()
    await nodes.until(lambda: nodes.replica(2).is_leader)
    assert nodes.replica(2).log.log_end_offset == 10
    nodes.loop.network.heal_all()


@pytest.mark.parametrize("min_isr", ["1", "2"])
@pytest.mark.parametrize("end_offset", [11, 12])
@pytest.mark.parametrize("former_end", [11, 12, 13])
@pytest.mark.parametrize("damaged", [1, 2, 3])
@pytest.mark.long_except("1-13-12-2", "1-12-12-1", "2-13-11-1", "3-13-11-1", "2-11-12-1")
def test_a_former_leader_does_not_win_with_its_unacknowledged_records(
    damaged, former_end, end_offset, min_isr
):
    """The bit raises the last epoch of node 1, or lowers that of a replica that was in sync."""

    async def test(nodes):
        await nodes.fill([1, 2, 3], segment_bytes="10000", min_insync_replicas=min_isr)
        path = nodes.replica(1).log.segments[-1].path("log")
        await fail_over(nodes, range(10, former_end))
        for offset in range(10, end_offset):
            await check_goes_on_at(nodes, offset, (2, 3))
        crash(nodes, {}, {}, {})
        flip_last_epoch(nodes.machine(damaged), path, 0x01)
        await nodes.start(1, 2, 3)
        await check_goes_on_at(nodes, end_offset, (1, 2, 3))
        assert b"other" not in stored(nodes.machine(1).disk)

    run(test)


def answer_like_release_0_6_0(monkeypatch):
    """Let leaders answer without records for a partition whose records do not fit."""
    read = FollowerFetch.read

    def read_all(fetch):
        answers = dict(read(fetch))
        return [
            (each, answers.get(each) or fetch._read(each, each.partition, 0, False))
            for each in fetch._session.moved
        ]

    monkeypatch.setattr(FollowerFetch, "read", read_all)


@pytest.mark.parametrize("is_leader_old", [False, True])
@pytest.mark.parametrize("restarts_leader", [False, True])
def test_a_follower_waits_for_an_uncommitted_batch_that_a_full_response_lacks(
    restarts_leader, is_leader_old, monkeypatch
):
    if is_leader_old:
        answer_like_release_0_6_0(monkeypatch)

    async def test(nodes):
        await nodes.admin.create_topics([NewTopic("busy", replica_assignments={0: [2, 1]})])
        await nodes.fill([1, 2], segment_bytes="10000", min_insync_replicas="2")
        path = nodes.replica(1).log.segments[-1].path("log")
        await fail_over(nodes, [10])
        flip_last_epoch(nodes.machine(1), path, 0x01)
        await send_unreplicated(nodes, b"value", [10])
        await send_unreplicated(nodes, b"value", [0], "busy")
        if restarts_leader:
            await nodes.stop(2)
            await nodes.start(2)
            await nodes.until(lambda: nodes.replica(2).is_leader)
        assert nodes.replica(2).high_watermark == 10
        await nodes.start(1)
        await check_goes_on_at(nodes, 11)

    run(test, replica_fetch_response_max_bytes=1)


def test_a_follower_asks_again_if_the_leader_has_no_batch_and_the_response_may_be_full(monkeypatch):
    """A fetch session does not repeat an empty answer by itself."""

    async def test(nodes):
        await nodes.admin.create_topics([NewTopic("busy", replica_assignments={0: [2, 1]})])
        await nodes.fill([1, 2], segment_bytes="10000")
        await fail_over(nodes, [10])
        await send_unreplicated(nodes, b"value", [0], "busy")
        # A change of the ISR would make the follower name the partition again.
        monkeypatch.setattr(ReplicaManager, "follower_fetched", lambda *arguments: 0)
        await nodes.start(1)
        await nodes.until(lambda: nodes.replica(1).log.log_end_offset == 10)
        assert b"other" not in stored(nodes.machine(1).disk)

    run(test)


async def write_in_lost_epoch(nodes, keys, value=b"value", *, is_one_batch=False, offset=10):
    """Let node 2 lead in epoch 1, and die with records from offset 10 on that no other has.

    Node 3 then leads, and acknowledges a record of epoch 0 at `offset`, which node 2 never got.
    """
    # The producer's retry comes only after node 2 has died.
    options = {
        "bootstrap_servers": nodes.bootstrap,
        "random": Random(1),
        "retry_backoff_ms": 30_000,
    }
    async with Producer(**options) as producer:
        cut_off(nodes, 1, 2)
        await send_unreplicated(nodes, value, range(10, offset))
        sent = await producer.send("orders", value, key=b"%d" % offset, timestamp_ms=nodes.now_ms)
        await nodes.until(lambda: nodes.replica(3).log.flushed_offset == offset + 1)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(FollowerFetch, "confirm", lambda fetch: False)  # Node 3 gets no answer.
            nodes.machine(1).kill()
            await nodes.until(lambda: nodes.replica(2).is_leader)
            await send_unreplicated(nodes, b"other", keys, is_one_batch=is_one_batch)
            assert nodes.replica(2).log.log_end_offset == 10 + len(keys)
            nodes.machine(2).kill()
        nodes.loop.network.heal_all()
        await nodes.start(1)
        assert (await sent).offset == offset
    await nodes.until(lambda: nodes.replica(1).high_watermark == offset + 1)
    assert nodes.replica(1).epochs.epoch_at(10) == 0


async def compact_away(nodes, key):
    """Overwrite the key whose record has the same offset, until node 3 has removed that record."""
    for _ in range(8):
        await nodes.producer.send_and_wait("orders", b"newer", key=b"%d" % key)
    await nodes.until(lambda: nodes.replica(3).cleaned_offset > key + 1)


def test_a_lowered_epoch_hides_no_record_where_the_leader_has_compacted():
    """Otherwise the unacknowledged record would replace the acknowledged value of key 9."""

    async def test(nodes):
        await nodes.fill([1, 2, 3], **COMPACTED)
        path = nodes.replica(2).log.segments[-1].path("log")
        await write_in_lost_epoch(nodes, [9])
        flip_last_epoch(nodes.machine(2), path, 0x01)
        await compact_away(nodes, 10)
        await nodes.start(2)
        await nodes.until(lambda: len(nodes.replica(3).isr) == 3)
        assert b"other" not in stored(nodes.machine(2).disk)

    run(test)


def test_a_last_batch_that_the_leader_has_compacted_is_not_reported_as_lost():
    async def test(nodes):
        await nodes.fill([3, 2, 1], min_insync_replicas="2", **COMPACTED)
        crash(nodes, {}, {}, {})
        await nodes.start(2, 3)
        await compact_away(nodes, 9)
        await nodes.start(1)
        await nodes.until(lambda: len(nodes.replica(3).isr) == 3)
        assert cut_files(nodes.machine(1)) == []

    run(test)


@pytest.mark.parametrize("min_isr", ["1", "2"])
@pytest.mark.parametrize("is_late", [False, True])
@pytest.mark.parametrize("count", [1, 2])
@pytest.mark.parametrize("damaged", [None, 1, 3])
@pytest.mark.long_except("None-2-False-2", "3-2-False-1", "1-2-True-2")
def test_the_records_of_a_lost_epoch_replace_no_acknowledged_one(damaged, count, is_late, min_isr):
    """The bit gives the last batch of an in-sync replica the epoch in which only node 2 wrote.

    Node 2 must not win the election, with or without that bit, nor keep its records as a follower.
    """

    async def test(nodes):
        await nodes.fill([1, 2, 3], segment_bytes="10000", min_insync_replicas=min_isr)
        path = nodes.replica(1).log.segments[-1].path("log")
        await write_in_lost_epoch(nodes, range(10, 10 + count))
        for each in (1, 3):
            nodes.machine(each).kill()
        if damaged:
            flip_last_epoch(nodes.machine(damaged), path, 0x01)
        if is_late:
            await nodes.start(1, 3)
            await nodes.until(lambda: any(nodes.replica(each).is_leader for each in (1, 3)))
        await nodes.start(*([2] if is_late else [1, 2, 3]))
        await check_goes_on_at(nodes, 11, (1, 2, 3))
        assert b"other" not in stored(nodes.machine(2).disk)

    run(test)


@pytest.mark.parametrize("is_late", [False, True])
@pytest.mark.parametrize("is_one_batch", [False, True])
@pytest.mark.long_except("False-*")
def test_a_lowered_first_epoch_hides_no_record_of_a_lost_epoch(is_one_batch, is_late):
    """The bit makes the log of node 2 look like the acknowledged one with one more record."""

    async def test(nodes):
        await nodes.fill([1, 2, 3], segment_bytes="10000")
        path = nodes.replica(1).log.segments[-1].path("log")
        await write_in_lost_epoch(nodes, [10, 11], is_one_batch=is_one_batch)
        flip_last_epoch(nodes.machine(2), path, 0x01, index=10)
        if not is_late:
            for each in (1, 3):
                nodes.machine(each).kill()
        await nodes.start(*([2] if is_late else [1, 2, 3]))
        await check_goes_on_at(nodes, 11, (1, 2, 3))

    run(test)


@pytest.mark.parametrize("min_isr", ["1", "2"])
@pytest.mark.parametrize("faults", [{10: "gone"}, {10: "zeros"}, {10: "bit"}, {5: "bit"}], ids=str)
@pytest.mark.parametrize("damaged", [1, 3])
@pytest.mark.long_except("3-*gone*-1", "3-{10: 'bit'}-1")
def test_a_lost_epoch_does_not_win_against_a_damaged_replica(damaged, faults, min_isr):
    """Only the other replica that was in sync can show that node 2 lacks a record."""

    async def test(nodes):
        await nodes.fill([1, 2, 3], segment_bytes="10000", min_insync_replicas=min_isr)
        await write_in_lost_epoch(nodes, [10, 11])
        for each in (1, 3):
            nodes.machine(each).kill()
        damage(nodes.machine(damaged).disk, faults)
        await nodes.start(1, 2, 3)
        await check_goes_on_at(nodes, 11, (1, 2, 3))
        assert b"other" not in stored(nodes.machine(2).disk)

    run(test)


def test_a_lost_epoch_does_not_win_against_a_log_whose_repair_takes_long():
    async def test(nodes):
        await nodes.fill([1, 2, 3], segment_bytes="10000", min_insync_replicas="1")
        await write_in_lost_epoch(nodes, [10, 11])
        await nodes.stop(1)
        nodes.machine(3).kill()
        damage(nodes.machine(3).disk, {5: "bit"})
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(Rewriting, "_check_room", refuse_room)
            await nodes.start(2, 3)
            await nodes.checks(10)
        await check_goes_on_at(nodes, 11, (2, 3))

    run(test)


def test_a_lowered_epoch_hides_no_record_in_a_follower_that_reaches_the_high_watermark(monkeypatch):
    """Compaction has changed the leader's last batch, which is a tombstone."""

    async def test(nodes):
        await nodes.fill([1, 2, 3], **COMPACTED)
        await write_in_lost_epoch(nodes, [9], value=None)
        path = max(segments_of(nodes.machine(2).disk, "orders-0"))
        flip_last_epoch(nodes.machine(2), path, 0x01)
        # An uncommitted record begins a new segment, so that the tombstone can be compacted.
        monkeypatch.setattr(ReplicaManager, "follower_fetched", lambda *arguments: 0)
        await send_unreplicated(nodes, bytes(100), [11])
        await nodes.until(lambda: nodes.replica(3).log.header_at(10).is_changed_by_compaction)
        await nodes.start(2)
        await nodes.until(lambda: nodes.replica(2).log.log_end_offset == 12)
        assert nodes.replica(3).high_watermark == 11
        assert b"other" not in stored(nodes.machine(2).disk)

    run(test)


def test_a_raised_epoch_of_the_leader_hides_no_records_where_it_has_compacted():
    """Node 2 has two batches of its lost epoch, and the bit gives that epoch to the leader's."""

    async def test(nodes):
        await nodes.fill([1, 2, 3], min_insync_replicas="1", **COMPACTED)
        await write_in_lost_epoch(nodes, [8, 9], value=None, offset=11)
        for each in (1, 3):
            nodes.machine(each).kill()
        flip_last_epoch(nodes.machine(3), max(segments_of(nodes.machine(3).disk, "orders-0")), 0x01)
        await nodes.start(1, 3)
        await nodes.until(lambda: nodes.replica(3).is_leader)
        await compact_away(nodes, 0)
        await nodes.until(lambda: nodes.replica(3).log.header_at(11).is_changed_by_compaction)
        await nodes.start(2)
        await nodes.until(lambda: len(nodes.replica(3).isr) == 3)
        assert b"other" not in stored(nodes.machine(2).disk)

    run(test)


def test_a_follower_that_may_be_elected_keeps_a_batch_that_the_leader_has_compacted():
    async def test(nodes):
        await nodes.fill([1, 2], min_insync_replicas="2", **COMPACTED)
        await nodes.producer.send_and_wait("orders", None, key=b"10")
        nodes.machine(2).kill()
        await nodes.until(lambda: nodes.replica(1).isr == (1,))
        await send_unreplicated(nodes, bytes(100), [11])
        await nodes.until(lambda: nodes.replica(1).log.header_at(10).is_changed_by_compaction)
        await nodes.start(2)
        await nodes.until(lambda: len(nodes.replica(1).isr) == 2)
        assert nodes.replica(2).log.truncations == 0

    run(test)


def test_the_compaction_of_the_first_batch_of_an_epoch_is_no_divergence(monkeypatch):
    """The eligible node 2 has lost its last record. Only node 3, which has compacted, has it."""

    async def test(nodes):
        def dirty_part(partition, clock, find=compactor._dirty_part):
            return find(partition, clock) if partition is nodes.replica(3) else None

        await nodes.fill([1, 2, 3], min_insync_replicas="1", **COMPACTED)
        await nodes.stop(1)
        await check_goes_on_at(nodes, 10, (2, 3))
        with monkeypatch.context() as patch:
            patch.setattr(compactor, "_dirty_part", dirty_part)
            await compact_away(nodes, 10)
            await nodes.producer.send_and_wait("orders", b"last", key=b"19")
            crash(nodes, {}, {19: "gone"}, {})
        await nodes.start(1, 2, 3)
        assert (await nodes.producer.send_and_wait("orders", b"value", key=b"20")).offset == 20

    run(test)


def test_a_follower_that_stops_before_the_comparison_compares_after_its_next_start():
    async def test(nodes):
        await nodes.fill([1, 2, 3], segment_bytes="10000")
        path = nodes.replica(1).log.segments[-1].path("log")
        await write_in_lost_epoch(nodes, [10])
        flip_last_epoch(nodes.machine(2), path, 0x01)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(fetcher, "apply_response", lambda *arguments: False)
            await nodes.start(2)
            await nodes.stop(2)
        await nodes.start(2)
        await check_goes_on_at(nodes, 11, (1, 2, 3))

    run(test)
