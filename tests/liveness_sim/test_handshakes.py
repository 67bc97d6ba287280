"""New connections finish their handshake on slow links, and check which broker they reach."""

import asyncio
import logging
from contextlib import suppress
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from minikafka import AdminClient, Consumer, KafkaTimeout, NewTopic, Producer, ShareConsumer
from minikafka.broker.metrics.other_leaders import OtherLeaders
from minikafka.broker.share.sessions import ShareSessions
from minikafka.client.network.channel import NetworkSettings
from minikafka.client.network.control_plane import ControlLink
from minikafka.client.network.network import Network
from minikafka.client.network.reaching import reach_cluster
from minikafka.client.network.retry_log import RetryLog
from minikafka.client.share.fetcher import ShareFetcher
from minikafka.protocol.api.metadata import MetadataRequest, MetadataResponse
from minikafka.transport.connection import BrokerIdentity, Connection
from minikafka.transport.connector import Connector
from minikafka.transport.errors import CannotConnect, WrongBroker

from ..support.parts import parts_of
from .cluster import CLIENT_HOST, NetworkWorld, played

METADATA = MetadataRequest(topics=[]), MetadataResponse


class SlowLogin:
    """A login that takes this time."""

    reveals_secret = False

    def __init__(self, duration_s):
        self.duration_s = duration_s

    async def authenticate(self, *_):
        return await asyncio.sleep(self.duration_s, 0)

    authenticate_control = authenticate


async def started_network(world, login=None, **options):
    settings = NetworkSettings((("node-1", 9092),), connector=Connector(login=login), **options)
    network = Network(settings, world.random)
    await network.start()
    return network


async def create_orders(replicas):
    async with AdminClient(bootstrap_servers="node-1:9092") as admin:
        await admin.create_topics([NewTopic("orders", replica_assignments={0: replicas})])


@played
async def test_a_node_finishes_a_login_that_takes_several_timeouts(world):
    image = parts_of(world.controller.node).controller.image
    for duration_s, succeeds in (3, True), (3600, False):
        brokers = OtherLeaders(image, {}, Connector(login=SlowLogin(duration_s)))._brokers
        assert bool(await brokers.ask(2, *METADATA)) == succeeds


@played
async def test_a_client_finishes_a_login_that_takes_several_timeouts(world):
    login = SlowLogin(0)
    network = await started_network(world, login, request_timeout_ms=1000)
    login.duration_s = 3
    assert await network.request(*METADATA, 10_000, node_id=2)


@played
async def test_a_login_at_a_control_port_has_the_time_of_its_call(world):
    connector = Connector(login=SlowLogin(3))
    address = world.machine(1).config.voter_addresses[1]
    assert not (await ControlLink.open(connector, *address, "", 5000)).is_closed
    with pytest.raises(CannotConnect, match="took more than"):
        await ControlLink.open(connector, *address, "", 2500)


@played
async def test_a_timeout_just_after_the_handshake_keeps_the_connection(world):
    world.change(world.client_links(), delay_s=0.05)
    for timeout_ms in range(400, 800, 40):  # A handshake takes about 500 ms.
        network = await started_network(world)
        with suppress(KafkaTimeout):
            await network.request(*METADATA, timeout_ms, node_id=2)
        assert await network.request(*METADATA, timeout_ms, node_id=2)
        await network.close()


@played
async def test_a_node_refuses_another_broker_than_the_expected_one(world):
    connector = parts_of(world.machine(1).node).connector
    with pytest.raises(WrongBroker, match="node-3:9092 is not broker 2 of cluster"):
        await connector.connect_peer(2, "node-3", 9092, timeout_ms=1000)


async def write_while_a_name_lags(world):
    """Followers and producer first reach node 3 under the name of their leader."""
    world.names.addresses["node-2"] = [world.machine(3).host]
    await asyncio.sleep(2)
    world.loop.call_later(3, world.names.addresses.update, {"node-2": [world.machine(2).host]})
    await create_orders([2, 1, 3])
    async with Producer(bootstrap_servers="node-1:9092") as producer, asyncio.timeout(8):
        assert (await (await producer.send("orders", b"pears"))).offset == 0


test_writes_resume_when_a_name_is_right_again = played(write_while_a_name_lags)


@played
async def test_a_client_also_leaves_a_wrong_broker_that_cannot_check_its_identity(world):
    with patch.object(Connection, "can_check_identity", False):
        await write_while_a_name_lags(world)


@played
async def test_a_client_with_sasl_leaves_the_former_address_of_a_broker(world):
    network = await started_network(world, SlowLogin(0))
    network.metadata.brokers[2] = replace(network.metadata.brokers[2], host="node-3")
    former = await network.connection(2, 1000)
    assert former.host == "node-3"
    network.metadata.brokers[2] = replace(network.metadata.brokers[2], host="node-2")
    waiting = former.submit(*METADATA, 1000)
    network._leave_moved_brokers()
    assert await waiting  # A request in flight is not interrupted.
    for _ in range(2):
        await network.refresh(5000)
    assert (await network.connection(2, 1000)).host == "node-2"


@played
async def test_brokers_that_share_an_address_are_used(world):
    network = await started_network(world)
    network.metadata.brokers[2] = replace(network.metadata.brokers[2], host="node-3")
    assert (await network.connection(2, 1000)).host == "node-3"


@played
async def test_a_name_that_leads_to_another_broker_costs_a_share_consumer_no_lock(world):
    async with AdminClient(bootstrap_servers=world.bootstrap) as admin:
        await admin.create_topics([NewTopic("orders", replica_assignments={0: [1], 1: [3]})])
    async with (
        Producer(bootstrap_servers="node-3:9092") as producer,
        ShareConsumer("orders", group_id="packing", bootstrap_servers="node-3:9092") as consumer,
    ):

        async def read(duration_s):
            records, end_s = [], world.loop.now_s + duration_s
            while world.loop.now_s < end_s:
                for fetched in (await consumer.getmany(100)).values():
                    records += fetched
                    for each in fetched:
                        await asyncio.sleep(0.3)
                        consumer.acknowledge(each)
            return [each.value for each in records]

        await read(8)
        world.names.addresses["node-1"] = [world.machine(3).host]
        world.network.reset(CLIENT_HOST, world.machine(1).host)
        with (
            patch.object(
                ShareSessions, "open", autospec=True, side_effect=ShareSessions.open
            ) as opened,
            patch.object(RetryLog, "note") as noted,
        ):
            await producer.send("orders", b"pears", partition=1)
            assert await read(3) == [b"pears"]
        assert not opened.called  # Broker 3 would end the session that the member has there.
        assert ("ShareFetch", "broker 1") in {each.args[:2] for each in noted.mock_calls}
        world.names.addresses["node-1"] = [world.machine(1).host]
        await producer.send("orders", b"plums", partition=0)
        assert await read(5) == [b"plums"]


@pytest.mark.parametrize(
    ("differences", "is_same_broker"),
    [
        ({}, True),
        ({"address": "node-3:9093"}, False),
        ({"ip_addresses": ["10.0.0.2"]}, False),
        ({"is_closed": True}, False),
        ({"is_wrong_broker": True}, False),
    ],
)
def test_only_an_open_session_with_the_right_broker_at_that_address_prevents_another(
    differences, is_same_broker
):
    wrong = SimpleNamespace(address="node-1:9092", ip_addresses=["::3", "10.0.0.3"])
    right = {"address": "node-3:9092", "ip_addresses": ["10.0.0.3"]}
    other = SimpleNamespace(**right | {"is_closed": False, "is_wrong_broker": False} | differences)
    fetcher = SimpleNamespace(_leaders={3: SimpleNamespace(connection=other)})
    assert ShareFetcher._has_session_at(fetcher, wrong) == is_same_broker


@played
async def test_a_share_consumer_works_behind_a_proxy_that_changes_the_ids(world):
    options = {"bootstrap_servers": world.bootstrap}
    async with AdminClient(**options) as admin:
        await admin.create_topics([NewTopic("orders", 3, 3)])
    with patch.object(Network, "_identity", return_value=BrokerIdentity("proxy", 102)):
        async with (
            Producer(**options) as producer,
            ShareConsumer("orders", group_id="packing", **options) as consumer,
        ):
            await consumer.getmany(8000)
            for partition in range(3):
                await producer.send("orders", b"pears", partition=partition)
                consumer.acknowledge(record := await consumer.getone(5000))
                assert record.partition == partition


def forwarded(targets):
    """Forward the connections of clients to other hosts, which no look-up reveals."""
    open_socket = Connector._open

    async def forward(connector, protocol, host, addresses, port):
        is_of_client = "forwarded" in getattr(protocol, "args", ())  # its client id
        if is_of_client and host in targets:
            addresses = await connector.resolver.fresh(targets[host])
        return await open_socket(connector, protocol, host, addresses, port)

    return patch.object(Connector, "_open", forward)


MIXED_UP = {"node-1": "node-2", "node-2": "node-3", "node-3": "node-1"}
FORWARDED = {"bootstrap_servers": "node-1:9092", "client_id": "forwarded"}


@played
async def test_administration_works_through_forwarded_ports_that_are_mixed_up(world):
    with forwarded(MIXED_UP):
        async with AdminClient(**FORWARDED) as admin:
            await admin.create_topics([NewTopic("orders")])
            assert await admin.list_groups() == []


@pytest.mark.parametrize(("wrong_s", "warning_count"), [(3, 0), (20, 1)])
@pytest.mark.parametrize("role", ["producer", "consumer", "member"])
def test_a_client_leaves_a_wrong_broker_and_warns_if_it_lasts(role, wrong_s, warning_count):
    async def write():
        async with Producer(**FORWARDED) as producer:
            await (await producer.send("orders", b"pears"))

    async def read():
        group_id = "billing" if role == "member" else None
        options = {"group_id": group_id, "auto_offset_reset": "earliest", **FORWARDED}
        async with Consumer("orders", **options) as consumer:
            assert (await anext(aiter(consumer))).value == b"pears"

    async def story(world):
        await create_orders([2, 1, 3])
        await write()
        targets = dict(MIXED_UP)
        world.loop.call_later(wrong_s, targets.clear)
        with forwarded(targets):
            async with asyncio.timeout(wrong_s + 8):
                await (write() if role == "producer" else read())
        assert not targets

    with patch.object(logging.getLogger("minikafka.network"), "warning") as warn:
        assert not NetworkWorld().play(story)
    assert sum("node-2:9092 is not broker 2" in str(e) for e in warn.mock_calls) == warning_count


@played
async def test_a_client_keeps_its_connection_through_a_proxy_that_changes_ids(world):
    with patch.object(Network, "_identity", return_value=BrokerIdentity("proxy", 102)):
        await reach_cluster("node-1:9092", Connector())
        network = await started_network(world)
        connection = await network.connection(2, 1000)
        for _ in range(30):
            await network.refresh(5000)
        assert await connection.request(*METADATA, 1000)


@played
async def test_a_client_finds_a_new_cluster_at_the_same_addresses_without_bootstrap_servers(world):
    network = await started_network(world)
    await network.connection(2, 1000)
    network.settings = replace(network.settings, bootstrap_servers=(("node-1", 1),))
    former_id = network.metadata.cluster_id
    for machine in world.machines:
        machine.kill()
        machine.replace_disk()
    await world.heal()
    await network.refresh(5000)
    response = await network.request(*METADATA, 5000, node_id=2)
    assert response.cluster_id == network.metadata.cluster_id != former_id
