"""A client replaces a connection that has died in silence, but bears with a slow broker."""

import asyncio

import pytest

from minikafka import AdminClient, Consumer, NewTopic, Producer, ShareConsumer
from minikafka.transport.connection import Connection

from .cluster import CLIENT_HOST, NetworkWorld, played
from .tolerated import SILENCE


@pytest.fixture
def replaced(monkeypatch):
    """The connections that clients have given up as silent."""

    def noting(connection, reason):
        if "although a new connection" in reason:
            found.append(connection)
        abort(connection, reason)

    found, abort = [], Connection.abort
    monkeypatch.setattr(Connection, "abort", noting)
    return found


async def create_orders(world):
    """Return the options of a client, and the only node with the topic."""
    options, node = {"bootstrap_servers": world.bootstrap}, world.others(world.controller)[0]
    async with AdminClient(**options) as admin:
        replicas = {0: [node.config.node_id]}
        await admin.create_topics([NewTopic("orders", replica_assignments=replicas)])
    return options, node


@played
async def test_clients_continue_on_new_connections(world):
    options, node = await create_orders(world)
    consumer = Consumer("orders", **options, auto_offset_reset="earliest")
    async with Producer(**options) as producer, consumer:
        await producer.send_and_wait("orders", b"pears")
        await consumer.getone()
        for each in world.network.connections_to(node.host):
            if each.address[0] == CLIENT_HOST:
                each.fall_silent()
        async with asyncio.timeout(SILENCE["read"]):
            assert (await producer.send_and_wait("orders", b"plums")).offset == 1
            assert (await consumer.getone()).value == b"plums"


def test_a_paused_broker_keeps_its_connection(replaced):
    async def story(world):
        options, node = await create_orders(world)
        async with Producer(**options) as producer:
            await producer.send_and_wait("orders", b"pears")
            node.pause()
            delivery = await producer.send("orders", b"plums")
            await asyncio.sleep(15)
            node.resume()
            await delivery
            await asyncio.sleep(3)

    assert NetworkWorld(broker_session_timeout_ms=30_000).play(story) == []
    assert not replaced


@pytest.mark.parametrize("is_idempotent", [True, False])
def test_slow_writes_are_repeated_only_once_and_only_if_that_is_safe(is_idempotent, replaced):
    async def story(world):
        options, node = await create_orders(world)
        async with Producer(**options, enable_idempotence=is_idempotent) as producer:
            await producer.send_and_wait("orders", b"pears")
            node.set_flush_s(9)
            for offset in (1, 2, 3):
                assert (await producer.send_and_wait("orders", b"plums")).offset == offset

    assert NetworkWorld().play(story) == []
    assert len(replaced) == is_idempotent


async def accepting_member(options):
    """Return a started member of a share group that holds a record, which `commit` accepts."""
    async with Producer(**options) as producer, AdminClient(**options) as admin:
        await producer.send_and_wait("orders", b"pears")
        await admin.alter_share_group_offsets("packers", {("orders", 0): 0})
    member = ShareConsumer("orders", **options, group_id="packers", acknowledgement_mode="implicit")
    await (await member.start()).getone()
    return member


def test_an_acknowledgement_outlasts_the_wait_for_a_follower(replaced):
    async def story(world):
        options, _ = await create_orders(world)
        member = await accepting_member(options)
        follower = world.others(world.controller)[1]
        follower.pause()
        assert await member.commit() == {}
        follower.resume()

    # The longer session stands for the delays of a busy cluster.
    assert NetworkWorld(broker_session_timeout_ms=8500).play(story) == []
    assert not replaced


@played
async def test_an_acknowledgement_on_a_silent_connection_fails_in_time(world):
    options, node = await create_orders(world)
    member = await accepting_member(options)
    for each in world.network.connections_to(node.host):
        if each.address[0] == CLIENT_HOST:
            each.fall_silent()
    async with asyncio.timeout(SILENCE["commit"]):
        assert list(await member.commit()) == [("orders", 0)]


def test_a_join_may_wait_for_a_long_time(replaced):
    async def story(world):
        options, _ = await create_orders(world)
        await Consumer("orders", **options, group_id="slow", group_protocol="classic").start()
        await asyncio.sleep(15)

    assert NetworkWorld(group_initial_rebalance_delay_ms=12_000).play(story) == []
    assert not replaced


def test_a_slow_change_is_not_cut_off_by_a_query_behind_it(replaced):
    async def story(world):
        async with AdminClient(bootstrap_servers=world.bootstrap) as admin:
            world.controller.set_flush_s(9)
            creating = asyncio.create_task(admin.create_topics([NewTopic("orders", 1, 1)]))
            await asyncio.sleep(0.5)
            await asyncio.gather(creating, admin.describe_quorum())

    assert NetworkWorld(nodes=1).play(story) == []
    assert not replaced
