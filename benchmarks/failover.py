"""Measures how long the partitions of a killed leader accept no records, and the steps until then.

    kill -9 ── new controller: elected, if the killed node was the controller
            ── elected: the controller has fenced the node and elected new leaders
            ── known: the Metadata response of another broker has the new leaders
            ── accepted: each partition has acknowledged a record of minikafka's producer with
               acks=all and otherwise default settings

All times are in ms since the kill. The measured records are sent directly after the kill, one to
each partition that the node led.
"""

import asyncio
import time
from dataclasses import dataclass

from minikafka import Producer
from minikafka.client.network.control_plane import ControlLink
from minikafka.protocol.api.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from minikafka.protocol.control import Event, Events, ReadEvents
from minikafka.transport.connector import Connector

from .three_nodes import ThreeNodes
from .wire import Address, Connection

TOPIC = "bench-failover"
VALUE = b"x" * 100
POLL_S = 0.005
ANSWER_MS = 5_000


@dataclass(frozen=True, slots=True)
class Failover:
    """The time of each step, in ms since the kill."""

    new_controller_ms: float | None
    elected_ms: float
    known_ms: float
    accepted_ms: float


async def measure_failover(cluster: ThreeNodes, node_id: int, topic: str) -> Failover:
    """Kill a node, wait until its partitions accept records again, and restart it."""
    led = await cluster.partitions_led_by(topic, node_id)
    witness = next(each for each in cluster.nodes if each != node_id)
    from_offset = (await _read(cluster, witness, 0)).end_offset
    async with Producer(bootstrap_servers=cluster.bootstrap) as producer:
        for each in await producer.partitions_for(topic):
            await producer.send(topic, VALUE, partition=each)
        await producer.flush()
        began_s, began_wall_ms = time.monotonic(), time.time() * 1000
        await asyncio.to_thread(cluster.nodes[node_id].kill)
        waiting = asyncio.create_task(_known_s(cluster, witness, topic, node_id))
        writes = [producer.send_and_wait(topic, VALUE, partition=each) for each in led]
        await asyncio.gather(*writes)
        accepted_s = time.monotonic()
        known_s = await waiting
    events = (await _read(cluster, witness, from_offset)).events
    outcome = Failover(
        _since(began_wall_ms, events, {"type": "ControllerElected"}),
        _since(began_wall_ms, events, {"type": "BrokerChanged", "broker_id": node_id}) or 0.0,
        (known_s - began_s) * 1000,
        (accepted_s - began_s) * 1000,
    )
    await cluster.restart_node(node_id)
    return outcome


async def _read(cluster: ThreeNodes, node_id: int, from_offset: int) -> Events:
    """Return the metadata log of a node, starting with an offset."""
    port = cluster.nodes[node_id].controller_port
    cluster_id = (await cluster.admin.describe_cluster()).cluster_id or ""
    link = await ControlLink.open(Connector(), "127.0.0.1", port, cluster_id, ANSWER_MS)
    response = await link.ask(ReadEvents(from_offset), Events, ANSWER_MS)
    link.close()
    return response


def _since(
    began_wall_ms: float, events: tuple[Event, ...], wanted: dict[str, object]
) -> float | None:
    """Return the ms from the kill to the first record with the `wanted` fields."""
    found = [each for each in events if wanted.items() <= dict(each.record).items()]
    return found[0].timestamp_ms - began_wall_ms if found else None


async def _known_s(cluster: ThreeNodes, witness: int, topic: str, dead: int) -> float:
    """Return the time at which a broker reports a live leader for each partition."""
    connection = Connection(Address("127.0.0.1", cluster.nodes[witness].port))
    request = MetadataRequest(topics=[MetadataRequestTopic(name=topic)])
    try:
        while True:
            response: MetadataResponse = await asyncio.to_thread(
                connection.ask, request, MetadataResponse
            )
            if all(each.leader_id not in (-1, dead) for each in response.topics[0].partitions):
                return time.monotonic()
            await asyncio.sleep(POLL_S)
    finally:
        connection.close()
