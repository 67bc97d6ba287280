"""A follower reaches its leader, but has missed changes of the ISR or the ELR.

Invariant: the follower keeps every acknowledged record, at its offset.
"""

import pytest

from minikafka import ConfigChange, ConfigResource

from ..sim.crash import Way
from ..sim.three_nodes import ThreeNodes
from ..support.parts import parts_of
from .ledger import segments_of, stored
from .steps import COMPACTED, ORDERS, cut_off, damage, flip_last_epoch, run, send_unreplicated


def roles(nodes):
    """Return the ids of the controller, and of the nodes that will be leader and follower."""
    return [each.config.node_id for each in (nodes.controller, *nodes.others(nodes.controller))]


def heal(nodes, source, target):
    nodes.loop.network.heal(nodes.machine(source).host, nodes.machine(target).host)


async def set_min_isr(nodes, count):
    change = ConfigChange("min.insync.replicas", str(count))
    await nodes.admin.incremental_alter_configs({ConfigResource.topic("orders"): [change]})


def test_a_follower_that_has_missed_joining_the_isr_rejects_a_moved_batch():
    """The leader does not verify what it sends to the ISR, and no checksum covers an offset."""

    async def test(nodes):
        controller, leader, follower = roles(nodes)
        await nodes.fill([leader, follower, controller], segment_bytes="10000")
        await nodes.stop(follower)
        cut_off(nodes, follower, leader)
        await nodes.start(follower)
        cut_off(nodes, controller, follower)
        heal(nodes, follower, leader)
        await nodes.until(lambda: follower in nodes.replica(leader).isr)
        cut_off(nodes, follower, leader)
        await nodes.checks(1)  # The leader answers the last fetch.
        sent = []
        for offset, size in [(10, 5), (11, 5), (12, 5), (13, 9900), (14, 5)]:  # 12 ends a segment.
            sent.append(await nodes.producer.send("orders", bytes(size), key=b"%d" % offset))
            await nodes.until(
                lambda: nodes.replica(controller).log.flushed_offset == 10 + len(sent)
            )
        checkpoints = parts_of(nodes.machine(leader).node).store.checkpoints
        await nodes.until(lambda: checkpoints.find(ORDERS).recovery_point == 15)
        damage(nodes.machine(leader).disk, {12: "offset"})
        heal(nodes, follower, leader)
        assert [(await each).offset for each in sent] == list(range(10, 15))
        assert follower in nodes.replica(leader).isr
        assert follower not in nodes.replica(follower).isr
        assert stored(nodes.machine(follower).disk) == stored(nodes.machine(controller).disk)

    ThreeNodes(log_flush_offset_checkpoint_interval_ms=500).run(test)


@pytest.mark.parametrize("cause", ["network", "disk"])
def test_a_follower_that_has_missed_leaving_the_elr_keeps_no_diverging_batch(cause):
    """A flipped bit gives its batch the epoch of the leader's, which compaction has removed."""

    async def test(nodes):
        controller, leader, follower = roles(nodes)
        machine = nodes.machine(follower)
        await nodes.fill([follower, leader], min_insync_replicas="2", **COMPACTED)
        cut_off(nodes, follower, leader)
        await send_unreplicated(nodes, b"other", range(10, 18), is_one_batch=True)
        machine.kill()
        flip_last_epoch(machine, max(segments_of(machine.disk, "orders-0")), 0x01)
        await nodes.until(lambda: nodes.replica(leader).is_leader)
        await nodes.start(follower)
        if cause == "disk":
            machine.hang_disk()
        else:
            cut_off(nodes, controller, follower)
        await set_min_isr(nodes, 1)
        for _ in range(8):
            await nodes.producer.send_and_wait("orders", b"newer", key=b"10")
        await nodes.until(lambda: nodes.replica(leader).cleaned_offset > 11)
        assert not parts_of(machine.node).replicas.lease.is_suspended
        heal(nodes, follower, leader)
        await nodes.checks(2)
        assert nodes.replica(follower).elections.elr == (follower,)
        machine.release_disk()
        nodes.loop.network.heal_all()
        await nodes.until(lambda: follower in nodes.replica(leader).isr)
        assert b"other" not in stored(machine.disk)
        assert b"newer" in stored(machine.disk)

    run(test)


def test_a_follower_that_has_missed_joining_the_elr_keeps_a_batch_that_the_leader_has_compacted():
    """The leader's proposal to add it to the ISR is committed only after its restart."""

    async def test(nodes):
        controller, leader, follower = roles(nodes)
        machine = nodes.machine(follower)
        await nodes.fill([leader, follower], min_insync_replicas="1", **COMPACTED)
        await nodes.stop(follower)
        await nodes.producer.send_and_wait("orders", None, key=b"10")
        await set_min_isr(nodes, 2)
        cut_off(nodes, follower, leader)
        await nodes.start(follower)
        cut_off(nodes, leader, controller)
        heal(nodes, follower, leader)
        await nodes.until(lambda: nodes.replica(leader).isr_proposal)
        machine.lose_power(Way.EVERYTHING)
        cut_off(nodes, follower, leader)
        machine.start()
        await nodes.until(lambda: parts_of(machine.node).has_parts and nodes.replica(follower))
        metadata = parts_of(machine.node).controller
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(metadata, "_start_applying", lambda: None)
            heal(nodes, leader, controller)
            await nodes.until(lambda: nodes.replica(leader).elections.elr == (follower,))
            await send_unreplicated(nodes, bytes(100), [11])
            await nodes.until(lambda: nodes.replica(leader).cleaned_offset == 11)
            heal(nodes, follower, leader)
            await nodes.checks(3)
            assert nodes.replica(follower).elections.elr == ()
            assert nodes.replica(leader).elections.elr == (follower,)
        machine.process.context.run(metadata._start_applying)
        await nodes.until(lambda: follower in nodes.replica(leader).isr)
        assert nodes.replica(follower).log.truncations == 0

    run(test)
