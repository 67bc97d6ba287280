"""A slow flush of the metadata log delays decisions, but it does not cost a node its roles."""

import asyncio

import pytest

from minikafka.broker.controller import topic_batch
from minikafka.broker.requests.forwarding import FORWARD_TIMEOUT_S
from minikafka.protocol.api import create_topics as api
from minikafka.protocol.api.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from minikafka.protocol.errors import ErrorCode
from minikafka.transport.connector import Connector

from ...sim.cluster import CLIENT_PORT
from ...sim.machine import Machine
from ...sim.three_nodes import ThreeNodes
from ...support.parts import parts_of

SLOW_FLUSH_S = 4.0
"""Longer than every time limit of Raft. An append to the metadata log takes three flushes."""
HANG_S = 10.0
"""The default of `replica.lag.time.max.ms`: a disk hangs if one flush takes longer."""
RETRIABLE = (ErrorCode.NOT_CONTROLLER, ErrorCode.REQUEST_TIMED_OUT)


def controller_of(machine: Machine):
    return parts_of(machine.node).controller


def machines_of(nodes: ThreeNodes, role: str) -> list[Machine]:
    leader = nodes.controller
    followers = nodes.others(leader)
    return {"leader": [leader], "followers": followers, "all": nodes.machines}[role]


async def create_through(broker: Machine, replica: Machine) -> ErrorCode:
    """Ask a broker once to create the topic `new`, and wait for a minute at most."""
    on_replica = api.CreateTopicsRequestAssignment(
        partition_index=0, broker_ids=[replica.config.node_id]
    )
    topic = api.CreateTopicsRequestTopic(
        name="new", num_partitions=-1, replication_factor=-1, assignments=[on_replica]
    )
    connection = await Connector().connect(broker.host, CLIENT_PORT, timeout_ms=3000)
    request = api.CreateTopicsRequest(topics=[topic])
    response = await connection.request(request, api.CreateTopicsResponse, 60_000, 7)
    return ErrorCode(response.topics[0].error_code)


@pytest.mark.parametrize("slow", ["leader", "followers", "all"])
def test_slow_flushes_cause_no_election_and_no_error(slow, caplog):
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        leader = nodes.controller
        controller = controller_of(leader)
        epoch, brokers = controller.epoch, dict(controller.image.brokers)
        resignations = []
        controller.on_resigned.append(lambda: resignations.append(nodes.loop.now_s))
        for machine in machines_of(nodes, slow):
            machine.set_flush_s(SLOW_FLUSH_S)
        caplog.set_level("INFO", "minikafka.controller")
        began_s = nodes.loop.now_s
        assert await create_through(nodes.others(leader)[0], leader) == ErrorCode.NONE
        assert nodes.loop.now_s - began_s > SLOW_FLUSH_S
        await asyncio.sleep(4 * SLOW_FLUSH_S)
        assert [each.message for each in caplog.records if each.name.endswith("controller")] == []
        assert (resignations, controller.epoch) == ([], epoch)
        assert controller.image.brokers == brokers

    ThreeNodes().run(test)


def test_a_controller_whose_disk_hangs_is_replaced():
    async def test(nodes: ThreeNodes) -> None:
        victim = nodes.controller
        healthy = nodes.others(victim)[0]
        victim.hang_disk()
        async with asyncio.timeout(HANG_S + 4):
            assert await create_through(healthy, healthy) in RETRIABLE
            await nodes.until(lambda: nodes.controller)
        assert not controller_of(victim).is_active
        assert await create_through(healthy, healthy) == ErrorCode.NONE
        image = controller_of(nodes.controller).image
        await nodes.until(lambda: not image.is_alive(victim.config.node_id))
        victim.release_disk()
        await nodes.until(lambda: image.is_alive(victim.config.node_id))
        assert "new" in controller_of(victim).image.topics

    ThreeNodes().run(test)


def test_followers_whose_disks_hang_do_not_count_for_the_quorum():
    async def test(nodes: ThreeNodes) -> None:
        leader = nodes.controller
        for machine in nodes.others(leader):
            machine.hang_disk()
        creation = asyncio.create_task(create_through(leader, leader))
        await asyncio.sleep(HANG_S + 4)
        assert nodes.controller is None
        assert await creation in RETRIABLE

    ThreeNodes().run(test)


@pytest.mark.parametrize("is_flushing", [False, True], ids=["idle", "during a flush"])
def test_a_killed_controller_is_replaced_within_a_second(is_flushing):
    async def test(nodes: ThreeNodes) -> None:
        victim = nodes.controller
        if is_flushing:
            victim.set_flush_s(SLOW_FLUSH_S)
        healthy = nodes.others(victim)[0]
        creation = asyncio.create_task(create_through(healthy, healthy))
        await asyncio.sleep(SLOW_FLUSH_S)
        assert nodes.controller is victim
        victim.kill()
        async with asyncio.timeout(1):
            await nodes.until(lambda: nodes.controller)
        assert await creation == ErrorCode.NONE

    ThreeNodes().run(test)


def test_a_request_does_not_wait_long_for_a_controller_that_falls_silent():
    async def test(nodes: ThreeNodes) -> None:
        healthy = nodes.others(nodes.controller)[0]
        nodes.controller.pause()
        async with asyncio.timeout(FORWARD_TIMEOUT_S + 1):
            outcome = await create_through(healthy, healthy)
        assert outcome in (ErrorCode.NONE, ErrorCode.NOT_CONTROLLER)

    ThreeNodes().run(test)


def test_a_producer_gets_its_id_although_each_reservation_is_slow():
    async def test(nodes: ThreeNodes) -> None:
        broker = nodes.others(nodes.controller)[0]
        nodes.controller.set_flush_s(SLOW_FLUSH_S)
        connection = await Connector().connect(broker.host, CLIENT_PORT, timeout_ms=3000)
        request = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=0)
        response = await connection.request(request, InitProducerIdResponse, 30_000, 1)
        assert response.error_code == ErrorCode.NONE

    ThreeNodes().run(test)


def test_a_long_forwarded_request_does_not_keep_a_full_broker_from_handing_over(monkeypatch):
    monkeypatch.setattr(topic_batch, "MAX_BATCH_BYTES", 0)  # Each topic needs a flush.

    async def test(nodes: ThreeNodes) -> None:
        full, other = nodes.others(nodes.controller)
        await nodes.fill([full.config.node_id, other.config.node_id], min_insync_replicas="1")
        nodes.controller.set_flush_s(0.2)
        topics = [
            api.CreateTopicsRequestTopic(name=f"t{each}", num_partitions=1, replication_factor=1)
            for each in range(50)
        ]
        connection = await Connector().connect(full.host, CLIENT_PORT, timeout_ms=3000)
        request = api.CreateTopicsRequest(topics=topics)
        creation = asyncio.ensure_future(
            connection.request(request, api.CreateTopicsResponse, 120_000, 7)
        )
        created = controller_of(nodes.controller).image.topics
        await nodes.until(lambda: "t0" in created)
        full.fill_disk(is_full=True, min_bytes=10_000)
        await nodes.producer.send_and_wait("orders", bytes(20_000))
        assert "t49" not in created
        await creation

    ThreeNodes().run(test)
