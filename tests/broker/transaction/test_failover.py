"""A transaction is finished by the next coordinator, through the leaders of its partitions."""

import asyncio
from pathlib import Path

import pytest

from minikafka import AdminClient, Consumer, Producer, TopicPartition
from minikafka.broker.node.node import Node
from minikafka.broker.peers.leaders import partition_of
from minikafka.client.administration.transactions import TransactionDescription
from minikafka.hosting.addresses import format_address

from ...support import agreement
from ...support.parts import parts_of
from ...support.waiting import DEADLINE_MS, DEADLINE_S
from ..clusters import Cluster
from .held_markers import HeldMarkers

ID = "payments"
TOPIC = "orders"
PARTITIONS = range(6)


async def coordinator_of(cluster: Cluster) -> Node:
    """Return the node that coordinates the transactional id."""
    partitions = (
        parts_of(await cluster.leader()).controller.image.topics["__transaction_state"].partitions
    )
    return cluster.nodes[partitions[partition_of(ID, len(partitions))].leader]


async def committed(bootstrap: str, count: int) -> list[bytes | None]:
    """Return the first committed records of the topic, sorted."""
    found: list[bytes | None] = []
    async with Consumer(bootstrap_servers=bootstrap, isolation_level="read_committed") as consumer:
        consumer.assign([TopicPartition(TOPIC, each) for each in PARTITIONS])
        await consumer.seek_to_beginning()
        async with asyncio.timeout(DEADLINE_S):
            while len(found) < count:
                for records in (await consumer.getmany(timeout_ms=DEADLINE_MS)).values():
                    found += [each.value for each in records]
    return sorted(found)


async def test_the_next_coordinator_commits_what_the_last_one_has_decided(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path, num_partitions=len(PARTITIONS))
    await cluster.start(1, 2, 3)
    addresses = [format_address(*each.client_address) for each in cluster.nodes.values()]
    bootstrap = ",".join(addresses)
    async with Producer(bootstrap_servers=bootstrap, transactional_id=ID) as producer:
        async with producer.transaction():
            await producer.send(TOPIC, b"first")
        coordinator = await coordinator_of(cluster)
        HeldMarkers(coordinator)
        async with producer.transaction():
            for partition in PARTITIONS:
                await producer.send(TOPIC, b"second", partition=partition)
        await cluster.stop(coordinator.config.node_id)
        assert await committed(bootstrap, 7) == [b"first", *[b"second"] * len(PARTITIONS)]
        async with producer.transaction():
            await producer.send(TOPIC, b"third")
    assert (await committed(bootstrap, 8))[-1] == b"third"
    await cluster.stop()


@pytest.mark.long
async def test_a_commit_survives_the_kill_of_its_coordinator() -> None:
    """The process ends when it has decided, but no other leader has a marker yet."""
    async with agreement.Cluster() as cluster:
        cluster.create_topic(TOPIC, len(PARTITIONS), replicas=3)
        bootstrap = cluster.bootstrap_servers
        async with (
            AdminClient(bootstrap_servers=bootstrap) as admin,
            Producer(bootstrap_servers=bootstrap, transactional_id=ID) as producer,
        ):
            await producer.begin_transaction()
            for partition in PARTITIONS:
                await producer.send(TOPIC, b"first", partition=partition)
            await producer.flush()
            with cluster.faults.disconnect("WriteTxnMarkers"):
                commit = asyncio.create_task(producer.commit_transaction())
                await wait_for(admin, "PrepareCommit")
                coordinator_id = (await describe(admin)).coordinator_id
                assert coordinator_id is not None
                cluster.brokers[coordinator_id].kill()
            await commit
            assert await committed(bootstrap, 6) == [b"first"] * len(PARTITIONS)
            await wait_for(admin, "CompleteCommit")
            async with producer.transaction():
                await producer.send(TOPIC, b"second")
        assert (await committed(bootstrap, 7))[-1] == b"second"


async def wait_for(admin: AdminClient, state: str) -> None:
    """Wait until the coordinator reports this state of the transactional id."""
    async with asyncio.timeout(DEADLINE_S):
        while (await describe(admin)).state != state:
            await asyncio.sleep(0.01)


async def describe(admin: AdminClient) -> TransactionDescription:
    """Return the state of the transactional id."""
    return (await admin.describe_transactions([ID]))[ID]
