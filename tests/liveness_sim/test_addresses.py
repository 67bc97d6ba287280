"""Each part of a client or node follows a host that moves, and outlasts its name servers."""

import asyncio

from minikafka import AdminClient, Producer
from minikafka.broker.metrics.other_leaders import OtherLeaders
from minikafka.broker.raft.messages import EpochAndOffset, RaftFetchRequest, ReplicaKey, VoteRequest
from minikafka.cli.inspect.cluster_warnings import no_controller
from minikafka.client.network.channel import NetworkSettings
from minikafka.client.network.network import Network
from minikafka.protocol.api.metadata import MetadataRequest, MetadataResponse
from minikafka.transport.connector import Connector

from ..sim.names import ONE_DEAD_S
from ..support.parts import parts_of
from .cluster import played


@played
async def test_an_attempt_to_connect_follows_a_name_that_moves_meanwhile(world):
    world.names.addresses["kafka"] = [world.machine(1).host]
    world.machine(1).lose_power()
    connecting = asyncio.create_task(Connector().connect("kafka", 9092, timeout_ms=3000))
    await asyncio.sleep(0.5)
    world.names.addresses["kafka"] = [world.machine(2).host]
    assert (await connecting).ip_addresses == [world.machine(2).host]


@played
async def test_a_client_remembers_a_bootstrap_name_that_no_broker_advertises(world):
    world.names.addresses["kafka"] = [world.machine(1).host]
    async with Producer(bootstrap_servers="kafka:9092") as producer:
        await asyncio.sleep(2)
        world.names.are_dead = True
        assert not (await producer.connector.connect("kafka", 9092)).is_closed


@played
async def test_an_election_does_not_wait_for_a_connection_from_before_a_move(world):
    asking, moving = world.others(world.controller)
    peers = parts_of(asking.node).controller._peers
    outdated = 0, ReplicaKey(asking.config.node_id, ""), EpochAndOffset(0, 0)
    requests = VoteRequest(*outdated, is_pre_vote=True), RaftFetchRequest(*outdated, 0)

    async def ask(request):
        return await peers.send_raft_request(moving.config.node_id, request, lambda: None)

    assert all([await ask(each) for each in requests])
    moving.lose_power()
    world.move(moving)
    await asyncio.sleep(6)
    await world.heal()
    assert all([await ask(each) for each in requests])


@played
async def test_metrics_and_repairs_reach_a_broker_that_has_moved(world):
    parts, moving = parts_of(world.controller.node), world.others(world.controller)[0]
    metrics = OtherLeaders(parts.controller.image, {}, parts.connector)

    async def ask():
        for brokers in metrics._brokers, parts.replica_host._repairs._brokers:
            assert await brokers.ask(
                moving.config.node_id, MetadataRequest(topics=[]), MetadataResponse
            )

    await ask()
    moving.lose_power()
    world.move(moving)
    await world.heal()
    await ask()


@played
async def test_a_slow_name_server_makes_no_running_node_count_as_unreachable(world):
    async with AdminClient(bootstrap_servers="node-1:9092") as admin:
        await asyncio.sleep(2)
        world.names.delay_s = ONE_DEAD_S
        world.machine(3).kill()
        warning = await no_controller(admin)
    assert [each.name for each in world.machines if each.name in warning] == ["node-3"]


@played
async def test_a_late_broker_that_responds_keeps_its_connection_and_is_asked_again(world):
    network = Network(NetworkSettings((("node-1", 9092),), connector=Connector()), world.random)
    await network.start()
    await asyncio.sleep(2)
    connection = await network.connection(1, 1000)
    await asyncio.sleep(2)
    world.names.addresses["node-1"] = [world.machine(2).host]
    await connection.negotiate_versions(1000)
    response = connection.submit(MetadataRequest(topics=[]), MetadataResponse, 1000)
    network._request_is_late(connection, (), world.loop.now_s)
    await response
    await asyncio.sleep(1)
    assert not connection.is_closed
    assert connection in [network._other_broker() for _ in range(100)]
