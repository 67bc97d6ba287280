"""The markers of ending transactions, on this node and on another one."""

import asyncio
from collections.abc import AsyncIterator, Collection
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from minikafka.broker.log.topic_partition import TopicPartition
from minikafka.broker.peers.brokers import Brokers
from minikafka.broker.transaction.markers import MarkerWriter
from minikafka.broker.transaction.transaction import State, TransactionMetadata
from minikafka.hosting.addresses import Address
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest, DeleteTopicsRequestTopic
from minikafka.protocol.markers import read_marker
from minikafka.protocol.records import iterate_batches, read_header

from ...support.parts import parts_of
from ...support.waiting import DEADLINE_MS, until
from ...transport.scripted_broker import SILENCE, ScriptedBroker
from ..handlers.other_brokers import OTHER, change
from ..in_process import ServedNode, serving

COORDINATOR_EPOCH = 4
WRITE_MARKERS = 27


class Coordinator:
    """Ends transactions through the writer of a node."""

    def __init__(self, node: ServedNode, other: Address | None = None) -> None:
        inner, loop = node.node, asyncio.get_running_loop()
        self.brokers = Brokers(1, lambda _: other, loop)
        parts_of(inner).controller.listeners.append(lambda *_: self.brokers.leaders_changed())
        self.writer = MarkerWriter(
            inner.config.node_id,
            parts_of(inner).controller.image,
            parts_of(inner).replicas,
            parts_of(inner).clock,
            self.brokers,
            loop,
        )
        self.ended: list[str] = []

    def end(self, name: str, *partitions: TopicPartition, commit: bool = True) -> None:
        """Write the markers of a transaction."""
        state = State.PREPARE_COMMIT if commit else State.PREPARE_ABORT
        ending = TransactionMetadata(name, 7, 1, 1000, 0, state, frozenset(partitions), version=2)
        self.writer.write(ending, COORDINATOR_EPOCH, lambda: self.ended.append(name))


@asynccontextmanager
async def two_nodes(tmp_path: Path) -> AsyncIterator[tuple[ServedNode, ServedNode]]:
    """Run two nodes with the topic `orders`, whose partition 1 is led by the second one."""
    async with serving(tmp_path / "a") as node, serving(tmp_path / "b") as other:
        for each in (node, other):
            await each.create("orders", partitions=2)
        change(node, "orders", 1, leader=OTHER)
        yield node, other


def markers(node: ServedNode, topic: str, index: int = 0) -> Collection[tuple[str, int]]:
    """Return outcome and coordinator epoch of the markers in a partition."""
    log = node.partition(topic, index).log
    found = log.read(0, 1 << 20, log.written_offset, True)
    batches = iterate_batches(found.read()) if found is not None else ()
    read = (read_marker(each, read_header(each)) for each in batches)
    return [(each.name, each.coordinator_epoch) for each in read if each is not None]


async def test_all_partitions_get_a_marker_in_one_write_round(node: ServedNode) -> None:
    for topic in ("orders", "payments"):
        await node.create(topic)
    coordinator = Coordinator(node)
    coordinator.end("shop", ("orders", 0), ("payments", 0), commit=False)
    parts_of(node.node).replicas.settle()
    for topic in ("orders", "payments"):
        assert markers(node, topic) == [("abort", COORDINATOR_EPOCH)]
    await until(lambda: coordinator.ended)


async def test_a_transaction_without_partitions_is_complete_at_once(node: ServedNode) -> None:
    coordinator = Coordinator(node)
    coordinator.end("shop")
    assert coordinator.ended == ["shop"]


async def test_other_leaders_get_a_request(tmp_path: Path) -> None:
    async with two_nodes(tmp_path) as (node, other):
        coordinator = Coordinator(node, other.address)
        for name in ("shop", "bank"):
            coordinator.end(name, ("orders", 0), ("orders", 1))
        await until(lambda: len(coordinator.ended) == 2)
        for leader, index in ((node, 0), (other, 1)):
            assert markers(leader, "orders", index) == [("commit", COORDINATOR_EPOCH)] * 2
        assert not markers(node, "orders", 1)
        await coordinator.brokers.stop()


async def test_a_marker_waits_for_the_next_leader(tmp_path: Path) -> None:
    async with two_nodes(tmp_path) as (node, _):
        coordinator = Coordinator(node)
        coordinator.end("shop", ("orders", 0), ("orders", 1))
        await until(lambda: markers(node, "orders"))
        await asyncio.sleep(0)
        assert not coordinator.ended
        change(node, "orders", 1, leader=1)
        await until(lambda: coordinator.ended)
        assert markers(node, "orders", 1) == [("commit", COORDINATOR_EPOCH)]


@pytest.mark.parametrize("is_deleted", [False, True])
async def test_a_hanging_leader_delays_no_marker_after_it_is_replaced(
    node: ServedNode, is_deleted: bool
) -> None:
    await node.create("orders", partitions=2)
    change(node, "orders", 1, leader=OTHER)
    async with ScriptedBroker({WRITE_MARKERS: lambda _: SILENCE}) as hanging:
        coordinator = Coordinator(node, ("127.0.0.1", hanging.port))
        coordinator.end("shop", ("orders", 0), ("orders", 1))
        await until(lambda: hanging.requests_of(WRITE_MARKERS) and markers(node, "orders"))
        assert not coordinator.ended
        if is_deleted:
            topics = [DeleteTopicsRequestTopic(name="orders")]
            await node.call(DeleteTopicsRequest(topics=topics, timeout_ms=DEADLINE_MS))
        else:
            change(node, "orders", 1, leader=1)
        await until(lambda: coordinator.ended)
        assert is_deleted or markers(node, "orders", 1) == [("commit", COORDINATOR_EPOCH)]
        await coordinator.brokers.stop()


async def test_a_deleted_topic_needs_no_marker(node: ServedNode) -> None:
    await node.create("orders")
    coordinator = Coordinator(node)
    coordinator.end("shop", ("orders", 0), ("deleted", 0))
    await until(lambda: coordinator.ended)


@pytest.mark.parametrize("is_fenced", [True, False])
async def test_a_former_coordinator_stops(node: ServedNode, is_fenced: bool) -> None:
    """It is fenced by the markers of the next one, or has resigned."""
    await node.create("orders")
    coordinator = Coordinator(node)
    coordinator.end("shop", ("orders", 0))
    if is_fenced:
        await until(lambda: coordinator.ended)
        ending = TransactionMetadata(
            "shop", 7, 2, 1000, 0, State.PREPARE_ABORT, frozenset({("orders", 0)})
        )
        coordinator.writer.write(ending, COORDINATOR_EPOCH - 1, lambda: pytest.fail("completed"))
    else:
        coordinator.writer.cancel(["shop"])
    await until(lambda: not coordinator.writer._endings)
    parts_of(node.node).replicas.settle()
    assert len(coordinator.ended) == is_fenced
    assert len(markers(node, "orders")) == 1


async def test_an_earlier_term_of_this_coordinator_is_refused_late(node: ServedNode) -> None:
    await node.create("orders")
    coordinator = Coordinator(node)
    coordinator.end("shop", ("orders", 0))
    await until(lambda: coordinator.ended)
    ending = TransactionMetadata(
        "shop", 7, 2, 1000, 0, State.PREPARE_ABORT, frozenset({("orders", 0)})
    )
    coordinator.writer.write(ending, COORDINATOR_EPOCH - 1, lambda: pytest.fail("completed"))
    coordinator.writer.cancel(["shop"])
    coordinator.writer.write(ending, COORDINATOR_EPOCH + 1, lambda: coordinator.ended.append("2"))
    await until(lambda: coordinator.ended == ["shop", "2"])
