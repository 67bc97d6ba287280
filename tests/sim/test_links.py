"""A node reports the other nodes that it cannot reach."""

import asyncio
from random import Random

from minikafka import Cluster
from minikafka.protocol.control import BrokenLink

from ..support.parts import parts_of
from .cluster import node_host
from .three_nodes import ThreeNodes


def followers(nodes: ThreeNodes) -> list[int]:
    return [each for each in (1, 2, 3) if nodes.machine(each) is not nodes.controller]


async def broken_links(nodes: ThreeNodes, node_id: int) -> tuple[BrokenLink, ...]:
    async with Cluster(bootstrap_servers=nodes.bootstrap, random=Random(1)) as cluster:
        return (await cluster.link_report(node_id)).broken


def test_a_cut_link_is_reported_with_both_ports_and_delays_no_other_client():
    async def test(nodes: ThreeNodes) -> None:
        one, other = followers(nodes)
        assert await broken_links(nodes, one) == ()
        nodes.loop.network.cut(node_host(one), node_host(other))
        checking = asyncio.create_task(broken_links(nodes, one))
        await asyncio.sleep(1)
        async with Cluster(bootstrap_servers=nodes.bootstrap, random=Random(1)) as cluster:
            await asyncio.wait_for(cluster.storage_report(one), 1)
        assert not checking.done()
        addresses = [f"{node_host(other)}:{port}" for port in (9092, 19092)]
        assert await checking == tuple(BrokenLink(other, each) for each in addresses)

    ThreeNodes().run(test)


def test_a_port_that_accepts_the_connection_must_also_respond():
    async def test(nodes: ThreeNodes) -> None:
        one, other = followers(nodes)
        async with Cluster(bootstrap_servers=nodes.bootstrap, random=Random(1)) as cluster:
            nodes.machine(other).pause()
            report = await cluster.link_report(one)
        assert [each.node_id for each in report.broken] == [other, other]

    ThreeNodes().run(test)


def test_a_node_tries_neither_itself_nor_a_fenced_node():
    async def test(nodes: ThreeNodes) -> None:
        one, other = followers(nodes)
        nodes.loop.network.cut(node_host(one), node_host(one))  # As behind some NATs.
        nodes.machine(other).kill()
        image = parts_of(nodes.machine(one).node).controller.image
        await nodes.until(lambda: not image.is_alive(other))
        assert await broken_links(nodes, one) == ()

    ThreeNodes().run(test)
