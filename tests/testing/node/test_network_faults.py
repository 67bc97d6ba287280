"""Connections between nodes wait until neither a cut link nor a partition is in their way."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from minikafka.testing.node.network_faults import NetworkFault
from minikafka.testing.node.outgoing_connections import OutgoingConnections

PORT = 9093


async def run_waiting_tasks():
    for _ in range(10):
        await asyncio.sleep(0)


@pytest.mark.parametrize("healed_first", ["link", "partition"])
async def test_a_connection_waits_for_the_link_and_for_the_partition(healed_first):
    connect = AsyncMock(return_value=(Mock(), Mock()))
    loop = SimpleNamespace(create_connection=connect)
    node = SimpleNamespace(connections=OutgoingConnections(loop))
    fault = NetworkFault(ports=[PORT])
    node.connections.disconnect([PORT])
    connecting = asyncio.create_task(loop.create_connection(Mock(), "127.0.0.1", PORT))
    await run_waiting_tasks()
    fault.start(node)
    heal = [lambda: node.connections.disconnect([]), lambda: fault.end(node)]
    for each in heal if healed_first == "link" else reversed(heal):
        await run_waiting_tasks()
        connect.assert_not_called()
        each()
    await connecting
    connect.assert_called_once()


async def test_a_connection_breaks_if_a_partition_begins_while_it_is_established():
    transport = Mock()

    async def connect(*arguments):
        NetworkFault(ports=[PORT]).start(node)
        return transport, Mock()

    loop = SimpleNamespace(create_connection=connect)
    node = SimpleNamespace(connections=OutgoingConnections(loop))
    await loop.create_connection(Mock(), "127.0.0.1", PORT)
    transport.abort.assert_called_once()
