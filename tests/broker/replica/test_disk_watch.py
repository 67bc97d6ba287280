"""A node whose disk hangs gives way to the others, and returns when the disk works again."""

import asyncio

import pytest

from minikafka.broker.log.files import RunningFlush
from minikafka.broker.replica.disk_watch import CHECKS, SUSPECT_CHECKS, DiskWatch
from minikafka.client.admin import NewTopic
from minikafka.protocol.api.metadata import MetadataRequest, MetadataResponse
from minikafka.protocol.errors import NetworkException
from minikafka.transport.connector import Connector

from ...sim.three_nodes import ThreeNodes
from ...support.parts import parts_of

LAG_S = 2


@pytest.fixture
def nodes() -> ThreeNodes:
    return ThreeNodes(replica_lag_time_max_ms=LAG_S * 1000)


def test_a_disk_that_is_always_busy_does_not_hang():
    watch = DiskWatch()
    for _ in range(3):
        flush = RunningFlush(has_records=False)
        for _ in range(CHECKS):
            watch.check([flush])
            assert not watch.is_suspect


def test_one_endless_flush_is_noticed_among_fast_ones_and_remembered_for_a_while():
    watch, endless = DiskWatch(), RunningFlush(has_records=True)
    for _ in range(CHECKS + 1):
        watch.check([endless, RunningFlush(has_records=False)])
    assert (watch.hangs, watch.blocks_metadata) == (True, False)
    for _ in range(SUSPECT_CHECKS):
        assert watch.is_suspect
        watch.check([])
    assert not watch.is_suspect


@pytest.mark.parametrize("only_records", [False, True], ids=["all files", "records"])
@pytest.mark.parametrize("is_controller", [False, True], ids=["broker", "controller"])
def test_a_leader_whose_disk_hangs_hands_over(nodes, is_controller, only_records):
    async def test(nodes: ThreeNodes) -> None:
        victim = nodes.controller if is_controller else nodes.others(nodes.controller)[0]
        first, second, third = (each.config.node_id for each in (victim, *nodes.others(victim)))
        await nodes.fill([first, second, third])
        victim.hang_disk(only_records=only_records)
        async with asyncio.timeout(LAG_S + 8):  # The request itself would time out much later.
            assert (await nodes.producer.send_and_wait("orders", b"next")).offset == 10
        assert not nodes.replica(first).is_leader
        assert set(nodes.replica(second).isr) == {second, third}
        victim.release_disk()
        await nodes.until(lambda: len(nodes.replica(second).isr) == 3)
        assert [nodes.replica(each).log.log_end_offset for each in (1, 2, 3)] == [11, 11, 11]

    nodes.run(test)


def test_a_node_that_cannot_store_metadata_is_fenced_and_misleads_no_client(nodes):
    async def test(nodes: ThreeNodes) -> None:
        victim = nodes.others(nodes.controller)[0]
        image, node_id = parts_of(nodes.controller.node).controller.image, victim.config.node_id
        victim.hang_disk()
        elsewhere = {0: [nodes.controller.config.node_id]}
        await nodes.admin.create_topics([NewTopic("new", replica_assignments=elsewhere)])
        await nodes.until(lambda: not image.is_alive(node_id))
        connection = await Connector().connect(victim.host, 9092, timeout_ms=3000)
        with pytest.raises(NetworkException):
            await connection.request(MetadataRequest(topics=None), MetadataResponse, 3000, 9)
        victim.release_disk()
        await nodes.until(lambda: image.is_alive(node_id))

    nodes.run(test)


def test_leadership_does_not_circle_if_all_disks_hang_again_and_again(nodes):
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3], segment_bytes="100000")
        epochs = []
        for offset in range(10, 14):
            for machine in nodes.machines:
                machine.hang_disk(only_records=True)
            sent = await nodes.producer.send("orders", b"next")
            await asyncio.sleep(1.5 * LAG_S)
            for machine in nodes.machines:
                machine.release_disk()
            assert (await sent).offset == offset
            await nodes.until(lambda: len(nodes.replica(1).isr) == 3)
            epochs.append(nodes.replica(1).leader_epoch)
        assert len(set(epochs)) == 1

    nodes.run(test)
