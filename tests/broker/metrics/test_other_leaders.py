"""Brokers that do not respond do not delay the metrics for long."""

import asyncio

from minikafka.broker.metadata.image import BrokerImage, Image, PartitionImage, TopicImage
from minikafka.broker.metrics import other_leaders
from minikafka.broker.metrics.other_leaders import OtherLeaders
from minikafka.broker.replica import deleting

from ...support.waiting import until
from ..in_process import batch_of, serving

ORDERS = ("orders", 0)


def image_with_leader(leader_id: int, port: int) -> Image:
    image = Image(brokers={2: BrokerImage(2, 1, host="127.0.0.1", port=port)})
    partition = PartitionImage(0, (2,), (2,), leader_id, 1, 1)
    image.topics["orders"] = TopicImage("orders", bytes(16), {}, {0: partition})
    return image


async def test_a_silent_broker_is_asked_once_for_each_page(monkeypatch):
    monkeypatch.setattr(other_leaders, "TIMEOUT_MS", 50)
    connections = list[asyncio.StreamWriter]()
    server = await asyncio.start_server(lambda _, w: connections.append(w), "127.0.0.1", 0)
    leaders = OtherLeaders(image_with_leader(2, server.sockets[0].getsockname()[1]), {})
    for page in (1, 2):
        assert await leaders.end_offsets([ORDERS]) == {}
        assert await leaders.batch_at(ORDERS, 0) is None
        await until(lambda count=page: len(connections) == count)
    await leaders.close()
    for connection in connections:
        connection.close()
    server.close()


async def test_partitions_without_a_leader_have_no_end():
    leaders = OtherLeaders(image_with_leader(-1, 1), {})
    assert await leaders.end_offsets([ORDERS, ("deleted", 7)]) == {}


async def test_the_record_at_the_offset_may_be_deleted(tmp_path):
    async with serving(tmp_path / "node") as node:
        await node.create("orders")
        for value in (b"apples", b"pears"):
            await node.produce("orders", batch_of(value))
        deleting.delete_records(node.partition("orders"), 1)
        leaders = OtherLeaders(image_with_leader(2, node.address[1]), {})
        assert (await leaders.batch_at(ORDERS, 0)).header.base_offset == 1
        await leaders.close()
