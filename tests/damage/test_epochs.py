"""A flipped bit gives the last batch of a crashed replica another leader epoch that has begun.

Invariant: the partition keeps its acknowledged records, and all replicas end with the same log.
"""

from random import Random

import pytest

from minikafka import NewTopic, Producer

from .ledger import batches_from, stored
from .test_tears import check_goes_on_at, crash, flipped, run

EPOCH_BYTE = 15


async def send_unreplicated(nodes, value, keys, topic="orders"):
    async with Producer(bootstrap_servers=nodes.bootstrap, acks=1, random=Random(1)) as producer:
        for key in keys:
            await producer.send_and_wait(topic, value, key=b"%d" % key, timestamp_ms=nodes.now_ms)


async def fail_over(nodes, keys):
    """Let node 1 die with records of epoch 0 that no other has. Node 2 then leads in epoch 1."""
    for each in (2, 3):
        nodes.loop.network.cut(nodes.machine(1).host, nodes.machine(each).host)
    await send_unreplicated(nodes, b"other", keys)
    nodes.machine(1).kill()
    await nodes.until(lambda: nodes.replica(2).is_leader)
    assert nodes.replica(2).log.log_end_offset == 10
    nodes.loop.network.heal_all()


def flip_last_epoch(machine, path, mask):
    *others, last = batches_from(stored(machine.disk))
    machine.disk.overwrite(path, b"".join([*others, flipped(last, EPOCH_BYTE, mask)]))


@pytest.mark.parametrize("min_isr", ["1", "2"])
@pytest.mark.parametrize("end_offset", [11, 12])
@pytest.mark.parametrize("former_end", [11, 12, 13])
@pytest.mark.parametrize("damaged", [1, 2, 3])
@pytest.mark.long_except("1-13-12-2", "1-12-12-1", "2-13-11-1", "3-13-11-1")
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


@pytest.mark.parametrize("restarts_leader", [False, True])
def test_a_follower_waits_for_an_uncommitted_batch_that_a_full_response_lacks(restarts_leader):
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
