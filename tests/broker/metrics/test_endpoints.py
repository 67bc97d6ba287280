"""Health checks, and where a node serves its metrics."""

import asyncio

import pytest

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.config.options import ConfigError
from minikafka.broker.metrics.endpoints import Endpoints
from minikafka.broker.network.server import Server
from minikafka.broker.node.node import Node
from minikafka.broker.node.parts import NodeError
from minikafka.hosting.addresses import format_address
from minikafka.testing.ports import ReservedPorts

from ...support.agreement import Cluster
from ...support.parts import parts_of
from ...support.waiting import DEADLINE_S
from ..in_process import busy_port, serving
from .pages import Samples, get

MANAGER = "kafka_server_replicamanager"
CONTROLLER = "kafka_controller_kafkacontroller"


async def test_a_running_node_is_alive_and_ready(tmp_path):
    async with serving(tmp_path / "node", metrics="127.0.0.1:0") as node:
        address = node.node.metrics_address
        assert await get(address, "/health/live") == (200, "alive\n")
        assert await get(address, "/health/ready") == (200, "ready\n")
        assert (await get(address, "/"))[0] == 404


async def test_a_fenced_node_is_alive_but_not_ready(tmp_path):
    async with serving(tmp_path / "node", metrics="127.0.0.1:0") as node:
        parts_of(node.node).replicas.lease.suspend(is_suspended=True)
        status, text = await get(node.node.metrics_address, "/health/ready")
        assert (status, "fenced" in text) == (503, True)
        assert (await get(node.node.metrics_address, "/health/live"))[0] == 200


async def test_a_node_that_starts_or_stops_is_alive_but_not_ready():
    endpoints = Endpoints(Server(BrokerConfig(), asyncio.get_running_loop()))
    address = await endpoints.serve("127.0.0.1", 0)
    assert await get(address, "/health/ready") == (503, "not ready: the node is starting\n")
    assert await get(address, "/metrics") == (503, "the node is starting\n")
    assert await get(address, "/health/live") == (200, "alive\n")
    await endpoints.stop()


async def test_the_port_is_closed_with_the_node(tmp_path):
    async with serving(tmp_path / "node", metrics="127.0.0.1:0") as node:
        address = node.node.metrics_address
    with pytest.raises(ConnectionError):
        await get(address, "/health/live")


async def test_a_busy_port_is_reported_and_leaves_no_directory(tmp_path):
    listener, port = busy_port()
    config = BrokerConfig(
        listen="127.0.0.1:0", metrics=f"127.0.0.1:{port}", data_dir=str(tmp_path / "node")
    )
    with listener, pytest.raises(NodeError, match=r"for metrics: .* with --metrics"):
        await Node(config).start()
    assert not (tmp_path / "node").exists()


@pytest.mark.parametrize("host", ["0.0.0.0", "[::]", "example.invalid"])
async def test_other_interfaces_require_insecure_listen(tmp_path, host):
    config = BrokerConfig(
        listen="127.0.0.1:0", metrics=f"{host}:0", data_dir=str(tmp_path / "node")
    )
    with pytest.raises(ConfigError, match="--insecure-listen"):
        await Node(config).start()
    assert not (tmp_path / "node").exists()


@pytest.mark.long
async def test_leaders_report_partitions_of_a_killed_node():
    cluster = Cluster("-c", "broker.session.timeout.ms=2000")
    ports = ReservedPorts(3)
    addresses = [("127.0.0.1", port) for port in ports.numbers]
    for broker, address in zip(cluster.brokers.values(), addresses, strict=True):
        broker.options += ("--metrics", format_address(*address))
    async with cluster:
        await asyncio.to_thread(cluster.create_topic, "orders", partitions=6)
        await wait_for(6, addresses, f"{MANAGER}_leadercount")
        await wait_for(18, addresses, f"{MANAGER}_partitioncount")
        await wait_for(0, addresses, f"{MANAGER}_underreplicatedpartitions")
        await wait_for(1, addresses, f"{CONTROLLER}_activecontrollercount")
        await wait_for(3, addresses, f"{CONTROLLER}_activebrokercount")
        cluster.brokers[3].kill()
        await wait_for(6, addresses[:2], f"{MANAGER}_underreplicatedpartitions")
        await wait_for(6, addresses[:2], f"{MANAGER}_leadercount")
        await wait_for(1, addresses[:2], f"{CONTROLLER}_fencedbrokercount")
        assert await total(addresses[:2], f"{MANAGER}_isrshrinks_total") > 0


async def wait_for(value: int, addresses: list[tuple[str, int]], name: str) -> None:
    """Wait until all nodes have applied a change, and a metric has this total."""
    async with asyncio.timeout(DEADLINE_S):
        while await total(addresses, name) != value:
            await asyncio.sleep(0.1)


async def total(addresses: list[tuple[str, int]], name: str) -> float:
    """Return the sum of a metric without labels over several nodes."""
    pages = [await get(address, "/metrics") for address in addresses]
    return sum(Samples(text).value(name) for _, text in pages)
