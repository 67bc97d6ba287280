"""A client does not stay with a node that is cut off from the others, whatever came before."""

import asyncio
from random import Random

import pytest

from minikafka import AdminClient, KafkaError, KafkaTimeout, NewTopic, Producer
from minikafka.broker.requests.forwarding import FORWARD_TIMEOUT_S
from minikafka.client.network.channel import NetworkSettings
from minikafka.client.network.network import Network
from minikafka.protocol.api.metadata import MetadataRequest, MetadataResponse
from minikafka.protocol.errors import ErrorCode

from ..support.parts import parts_of
from .cluster import CLIENT_HOST, NetworkWorld, played
from .tolerated import SILENCE


def cut_off(world, machine):
    world.change(world.node_links(machine), is_cut=True)


async def time_of(world, work):
    began_s = world.loop.now_s
    await work
    return world.loop.now_s - began_s


@played
async def test_a_producer_asks_nodes_that_it_once_failed_to_reach(world):
    first = world.machine(1)
    async with AdminClient(bootstrap_servers=world.bootstrap) as admin:
        await admin.create_topics([NewTopic("orders", replica_assignments={0: [1, 2, 3]})])
    async with Producer(bootstrap_servers="node-1:9092", delivery_timeout_ms=40_000) as producer:
        await producer.send_and_wait("orders", b"before")
        for machine in world.others(first):
            machine.kill()
        await asyncio.sleep(8)
        delivery = await producer.send("orders", b"during")
        await asyncio.sleep(7)
        await world.heal()
        await delivery
        assert parts_of(first.node).replicas.find("orders", 0).is_leader
        cut_off(world, first)
        await asyncio.sleep(10)  # The node now refuses records at once, so it is never late.
        assert await time_of(world, producer.send_and_wait("orders", b"after")) < SILENCE["write"]


@pytest.mark.parametrize("session_s", [9, 10, 17])
def test_a_producer_whose_connections_were_all_busy_soon_learns_of_a_failover(session_s):
    """Its requests for metadata wait behind records, and it grants each of them twice the time."""

    async def story(world):
        async with AdminClient(bootstrap_servers=world.bootstrap) as admin:
            await admin.create_topics([NewTopic("orders", 3, 3)])
        async with Producer(bootstrap_servers=world.bootstrap) as producer:
            for victim in world.others(world.controller):
                await asyncio.sleep(5)
                for partition in range(3):
                    await producer.send_and_wait("orders", b"before", partition=partition)
                victim.lose_power()
                for partition in range(3):
                    await producer.send("orders", b"during", partition=partition)
                assert await time_of(world, producer.flush()) < session_s + 2
                await world.heal()

    assert NetworkWorld(broker_session_timeout_ms=session_s * 1000).play(story) == []


@pytest.mark.parametrize(
    ("is_queued", "other", "gives_up"),
    [(True, "free", True), (True, "silent", False), (True, "busy", False), (False, "free", False)],
)
def test_slow_metadata_is_given_up_only_behind_a_request_and_for_a_free_broker(
    is_queued, other, gives_up
):
    """Otherwise a client of slow nodes could drop each response before it arrives."""

    def ask(connection):
        return connection.submit(MetadataRequest(topics=[]), MetadataResponse, 30_000)

    async def story(world):
        network = Network(NetworkSettings(bootstrap_servers=(("node-1", 9092),)), Random(1))
        await network.start()
        slow, second = [await network.connection(each, 5000) for each in (1, 2)]
        await asyncio.sleep(1)
        world.change([(CLIENT_HOST, world.machine(1).host)], delay_s=3)
        asked = [ask(slow)] if is_queued else []
        refresh = asyncio.create_task(network._refresh(slow, 10_000))
        await asyncio.sleep(0.1)
        if other != "silent":
            await ask(second)
        if other == "busy":
            world.change([(CLIENT_HOST, world.machine(2).host)], delay_s=5)
            asked.append(ask(second))
        await asyncio.wait([refresh, *asked])
        assert isinstance(refresh.exception(), KafkaTimeout if gives_up else type(None))
        await network.close()

    assert NetworkWorld().play(story) == []


@pytest.mark.long_except("0", "12")
@pytest.mark.parametrize("idle_s", [0, 3, 12])
def test_an_admin_client_waits_only_once_for_a_node_that_is_cut_off(idle_s):
    async def story(world):
        victim, times_s = world.controller, []
        world.names.addresses["kafka"] = [victim.host]
        async with AdminClient(bootstrap_servers="kafka:9092") as admin:
            await admin.create_topics([NewTopic("before", 1, 2)])
            cut_off(world, victim)
            await asyncio.sleep(idle_s)
            if not idle_s:  # The controller takes the change, and cannot tell what became of it.
                with pytest.raises(KafkaError) as raised:
                    await admin.create_topics([NewTopic("unknown", 1, 2)])
                assert raised.value.code is ErrorCode.REQUEST_TIMED_OUT
            for name in "first", "second", "third":
                times_s.append(await time_of(world, admin.create_topics([NewTopic(name, 1, 2)])))
                await asyncio.sleep(10)
        assert max(times_s) < FORWARD_TIMEOUT_S + 2
        assert sorted(times_s)[-2] < 5
        assert idle_s or times_s[0] < 5

    assert NetworkWorld().play(story) == []
