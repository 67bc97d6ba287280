"""Clients leave a broker that has gone silent as soon as the cluster has replaced it."""

from collections.abc import AsyncIterator

import pytest

from minikafka import AdminClient, Consumer, Producer, TopicPartition
from minikafka.client.group import driver
from minikafka.client.network import network, watch

from ...support.waiting import DEADLINE_MS, until
from ...transport.scripted_broker import API_VERSIONS, PRODUCE, SILENCE, ScriptedBroker
from ..cluster import Cluster, produce_with
from ..coordination import FIND_COORDINATOR, coordinated_by
from ..scripted_group import JOIN_GROUP, ScriptedGroup, member_at, take

T0 = TopicPartition("t", 0)
PATIENT = {"request_timeout_ms": 10 * DEADLINE_MS}
"""No request times out during a test."""
PRODUCER = PATIENT | {"delivery_timeout_ms": 20 * DEADLINE_MS}


@pytest.fixture
async def cluster(monkeypatch) -> AsyncIterator[Cluster]:
    """Two brokers; the first one leads t-0 and coordinates the group."""
    monkeypatch.setattr(watch, "LATE_MS", 20)
    monkeypatch.setattr(network, "REFRESH_MS", 20)
    monkeypatch.setattr(driver, "JOIN_WAIT_MS", 0)
    async with ScriptedBroker() as first, ScriptedBroker() as second:
        for each in (first, second):
            each.handlers[PRODUCE] = produce_with()
        ScriptedGroup(first, second)
        yield Cluster(first, second)


def vanish(cluster: Cluster, *, is_listed: bool = False) -> None:
    """Let the first broker respond to nothing, and the second one take over."""
    first, second = cluster.brokers.values()
    for key in (API_VERSIONS, *first.handlers):
        first.handlers[key] = lambda _: SILENCE
    cluster.leaders, cluster.epoch = {0: 2}, 1
    second.handlers[FIND_COORDINATOR] = coordinated_by(2)
    if not is_listed:
        del cluster.brokers[1]


@pytest.mark.parametrize("is_listed", [False, True])
@pytest.mark.parametrize("is_connected", [False, True])
async def test_a_producer_goes_to_the_new_leader(cluster, scripted, is_listed, is_connected):
    async with Producer(bootstrap_servers=scripted.bootstrap_servers, **PRODUCER) as producer:
        await (producer.send_and_wait("t", b"") if is_connected else producer.partitions_for("t"))
        vanish(cluster, is_listed=is_listed)
        await producer.send_and_wait("t", b"")
    assert len(cluster.brokers[2].requests_of(PRODUCE)) == 1


@pytest.mark.parametrize("is_listed", [False, True])
async def test_a_consumer_goes_to_the_new_leader(cluster, scripted, is_listed):
    async with Consumer("t", bootstrap_servers=scripted.bootstrap_servers, **PATIENT) as consumer:
        await until(lambda: consumer.highwater(T0))
        vanish(cluster, is_listed=is_listed)
        consumer.seek(T0, 7)
        assert await take(consumer, 1) == [7]


async def test_a_lookup_of_offsets_goes_to_the_new_leader(cluster, scripted):
    async with Consumer(bootstrap_servers=scripted.bootstrap_servers, **PATIENT) as consumer:
        await consumer.end_offsets([T0])
        vanish(cluster, is_listed=True)
        assert await consumer.end_offsets([T0]) == {T0: 10}


async def test_a_join_goes_to_the_new_coordinator(cluster, scripted):
    scripted.handlers[JOIN_GROUP] = lambda _: vanish(cluster) or SILENCE
    async with member_at(scripted, **PATIENT) as consumer:
        assert await take(consumer, 1) == [0]


async def test_a_commit_goes_to_the_new_coordinator(cluster, scripted):
    servers = scripted.bootstrap_servers
    async with Consumer(bootstrap_servers=servers, group_id="g", **PATIENT) as consumer:
        await consumer.commit({T0: 1})
        vanish(cluster)
        await consumer.commit({T0: 2})
        assert await consumer.committed(T0) == 2


async def test_a_query_leaves_a_bootstrap_server_that_has_another_name(cluster, scripted):
    async with AdminClient(bootstrap_servers=f"localhost:{scripted.port}", **PATIENT) as admin:
        vanish(cluster)
        assert [each.name for each in await admin.describe_topics(["t"])] == ["t"]


async def test_a_slow_leader_that_stays_gets_its_request_once(cluster, scripted):
    async with Producer(bootstrap_servers=scripted.bootstrap_servers, **PRODUCER) as producer:

        async def slowly(request):
            metadata = producer._running.network.metadata
            number = metadata.last_answered
            await until(lambda: metadata.last_answered > number + 2)
            return produce_with()(request)

        scripted.handlers[PRODUCE] = slowly
        await producer.send_and_wait("t", b"")
    assert len(scripted.requests_of(PRODUCE)) == 1
