"""A node that has a successor, but still has its lease, misleads no client."""

import asyncio
from random import Random

import pytest

from minikafka import AdminClient, Consumer, KafkaTimeout, NewTopic, Producer
from minikafka.broker.replica.in_sync import InSync
from minikafka.broker.replica.lease.confirmation import Confirmations
from minikafka.protocol.api import (
    end_txn,
)
from minikafka.protocol.api.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
)
from minikafka.protocol.api.fetch import FetchResponse
from minikafka.protocol.errors import ErrorCode
from minikafka.transport.connector import PLAINTEXT

from ..broker.in_process import fetch_request
from .cluster import CLIENT_PORT
from .succession import FormerLeader, begin_transaction


async def write_in_doubt(nodes: FormerLeader, producer: Producer):
    """Return the delivery of a record that only the successor has, and whose response is lost."""
    await producer.send_and_wait("orders", b"before")
    await nodes.replace()
    network = producer._running.network
    while network.metadata.leader("orders", 0) != nodes.new.config.node_id:
        await network.refresh(5000)
    await producer.send_and_wait("orders", b"acknowledged")
    nodes.loop.network.cut(nodes.new.host, "127.0.2.1")
    delivery = await producer.send("orders", b"in doubt")
    await nodes.until(lambda: nodes.replica(nodes.new.config.node_id).high_watermark == 3)
    for each in nodes.others(nodes.old):
        nodes.loop.network.cut(each.host, "127.0.2.1")
    nodes.mislead(network)
    return delivery


@pytest.fixture
def no_confirmations(monkeypatch):
    """A former leader refuses a batch as out of order, as in Apache Kafka."""
    monkeypatch.setattr(Confirmations, "confirm", lambda _, partitions, done: done(True))


@pytest.mark.usefixtures("no_confirmations")
def test_a_batch_keeps_its_number_when_a_former_leader_refuses_it():
    async def test(nodes: FormerLeader) -> None:
        await nodes.create()
        delivery = await write_in_doubt(nodes, nodes.producer)
        await nodes.until(lambda: nodes.replica(nodes.old.config.node_id).counters.refused_batches)
        for each in nodes.others(nodes.old):
            nodes.loop.network.heal(each.host, "127.0.2.1")
        assert (await delivery).offset == 2
        assert await nodes.stored() == [b"before", b"acknowledged", b"in doubt"]

    FormerLeader().run(test)


@pytest.mark.usefixtures("no_confirmations")
def test_a_batch_may_have_been_written_if_only_a_former_leader_responds():
    async def test(nodes: FormerLeader) -> None:
        await nodes.create()
        options = {"delivery_timeout_ms": 10_000, "request_timeout_ms": 5000}
        async with nodes.new_producer(**options) as producer:
            delivery = await write_in_doubt(nodes, producer)
            with pytest.raises(KafkaTimeout, match="may have been written"):
                await delivery
        assert nodes.replica(nodes.old.config.node_id).log.log_end_offset == 1

    FormerLeader().run(test)


def test_a_successor_from_outside_the_isr_is_noticed(monkeypatch):
    async def test(nodes: FormerLeader) -> None:
        async def fetch() -> int:
            response = await nodes.ask(fetch_request("orders", offset=5), FetchResponse, 12)
            return response.responses[0].partitions[0].error_code

        await nodes.create()
        old = nodes.replica(nodes.old.config.node_id)
        monkeypatch.setattr(InSync, "propose_expansion", lambda *_: False)  # All catch up slowly.
        for each in reversed(nodes.others(nodes.old)):
            await nodes.stop(each.config.node_id)
            await nodes.start(each.config.node_id)
        assert (old.isr, old.elections.elr) == ((old.leader_id,), (nodes.new.config.node_id,))
        codes = await nodes.before_and_after(fetch)
        assert codes == (ErrorCode.OFFSET_OUT_OF_RANGE, ErrorCode.NOT_LEADER_OR_FOLLOWER)

    FormerLeader().run(test)


@pytest.mark.parametrize("group_id", [None, "billing"])
def test_a_consumer_keeps_its_position_when_a_node_reports_a_deleted_topic(group_id):
    async def test(nodes: FormerLeader) -> None:
        await nodes.create()
        await nodes.replace()
        others = nodes.others(nodes.old)
        await nodes.checks(10)
        options = {"bootstrap_servers": f"{nodes.new.host}:{CLIENT_PORT}", "random": Random(1)}
        producer = Producer(**options, wall_clock=lambda: nodes.now_ms / 1000)
        async with AdminClient(**options) as admin, producer:
            await admin.delete_topics(["orders"])
            ids = [each.config.node_id for each in others]
            await admin.create_topics([NewTopic("orders", replica_assignments={0: ids})])
            await producer.send_and_wait("orders", b"first")
            reading = {"group_id": group_id, "enable_auto_commit": True}
            async with Consumer("orders", **options, **reading) as consumer:
                assert (await consumer.getone()).value == b"first"
                if group_id:
                    await consumer.commit()
                connection = await PLAINTEXT.connect(nodes.old.host, CLIENT_PORT)
                await consumer._running.network._refresh(connection, 1000)
                connection.close()
                assert not await consumer.getmany(timeout_ms=5000)
                await producer.send_and_wait("orders", b"second")
                assert (await consumer.getone()).value == b"second"

    FormerLeader().run(test)


def test_a_silent_follower_delays_end_offsets_only_until_it_leaves_the_isr():
    async def test(nodes: FormerLeader) -> None:
        await nodes.create()
        await nodes.producer.send_and_wait("orders", b"first")
        async with Consumer(bootstrap_servers=nodes.bootstrap, random=Random(1)) as consumer:
            nodes.new.lose_power()
            async with asyncio.timeout(8):  # Simulated time.
                assert await consumer.end_offsets([("orders", 0)]) == {("orders", 0): 1}

    FormerLeader().run(test)


@pytest.mark.parametrize(
    ("has_committed", "code"), [(False, ErrorCode.INVALID_TXN_STATE), (True, ErrorCode.NONE)]
)
def test_only_the_coordinator_says_how_a_transaction_has_ended(has_committed, code):
    """A former one would report the previous commit, although the next transaction is open."""

    async def test(nodes: FormerLeader) -> None:
        async def commit() -> int:
            request = end_txn.EndTxnRequest(**producer, committed=True)
            return (await nodes.ask(request, end_txn.EndTxnResponse, 3)).error_code

        producer = await begin_transaction(nodes)
        if has_committed:
            fields = {f"v3_and_below_{name}": value for name, value in producer.items()}
            topics = [AddPartitionsToTxnTopic(name="orders", partitions=[0])]
            request = AddPartitionsToTxnRequest(**fields, v3_and_below_topics=topics)
            await nodes.ask(request, AddPartitionsToTxnResponse, 3)
            assert await commit() == ErrorCode.NONE
        assert await nodes.before_and_after(commit) == (code, ErrorCode.NOT_COORDINATOR)

    FormerLeader().run(test)
