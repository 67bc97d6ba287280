"""A client that no longer uses a topic does not create it again after its deletion."""

import asyncio
from random import Random

import pytest

from minikafka import AdminClient, Consumer, NewTopic, Producer, ShareConsumer

from ..sim.cluster import SimulatedCluster
from ..sim.machine import EPOCH_MS
from ..sim.quiet import quiet as quiet

REFRESH_MS = 500
CREATING = {"allow_auto_create_topics": True}


def play(use_and_leave):
    """Let a client leave the topic "old", delete that, and return the topics some seconds later."""
    world = SimulatedCluster(Random(0))
    machine = world.add_machine(Random(0), offsets_topic_num_partitions=1)

    async def story():
        machine.start()
        await world.until(lambda: machine.is_ready)
        options = {"bootstrap_servers": world.bootstrap, "metadata_max_age_ms": REFRESH_MS}
        async with AdminClient(bootstrap_servers=world.bootstrap) as admin:

            async def delete():
                await asyncio.sleep(8)
                await admin.delete_topics(["old"])
                await asyncio.sleep(5)

            await admin.create_topics([NewTopic("old", 1)])
            await use_and_leave(options, delete)
            return sorted(await admin.list_topics())

    return world.run_client(story())


@pytest.mark.parametrize("group", [None, "classic", "consumer"])
@pytest.mark.parametrize("way", ["subscribe", "assign", "unsubscribe"])
def test_a_consumer_creates_only_the_topics_that_it_reads(way, group):
    async def use_and_leave(options, delete):
        if group:
            options |= {"group_id": "billing", "group_protocol": group}
        async with Consumer(*["old"] * (way != "assign"), **options, **CREATING) as consumer:
            if way == "assign":
                consumer.assign([("old", 0)])
            await consumer.getmany(5000)
            assert consumer.assignment() == {("old", 0)}
            if way == "unsubscribe":
                await consumer.unsubscribe()
            else:
                consumer.assign([("new", 0)]) if way == "assign" else consumer.subscribe(["new"])
                await consumer.getmany(10_000)
                assert consumer.assignment() == {("new", 0)}
            await delete()

    assert play(use_and_leave) == ["new"] * (way != "unsubscribe")


def test_a_share_consumer_creates_only_the_topics_that_it_reads():
    async def use_and_leave(options, delete):
        async with ShareConsumer("old", group_id="packing", **options, **CREATING) as consumer:
            await consumer.getmany(5000)
            consumer.subscribe(["new"])
            await delete()

    assert play(use_and_leave) == ["dlq.packing", "new"]


def test_the_leader_of_a_group_does_not_create_the_topic_of_a_former_member():
    async def use_and_leave(options, delete):
        async with Consumer("new", group_id="billing", **options, **CREATING) as leader:
            await leader.getmany(5000)
            async with Consumer("old", group_id="billing", **options, **CREATING) as member:
                await asyncio.gather(leader.getmany(10_000), member.getmany(10_000))
                assert member.assignment() == {("old", 0)}
            await delete()

    assert play(use_and_leave) == ["new"]


def test_a_leader_that_has_unsubscribed_forgets_the_topics_of_its_group(monkeypatch):
    monkeypatch.setattr("minikafka.client.network.metadata.MAX_IDLE_MS", REFRESH_MS)

    async def use_and_leave(options, delete):
        async with Consumer("old", group_id="billing", **options) as leader:
            await leader.getmany(5000)
            assert leader.assignment() == {("old", 0)}
            await leader.unsubscribe()
            await delete()
            assert leader._running.network.metadata.request(0).topics == []

    assert play(use_and_leave) == []


@pytest.mark.parametrize("max_age_ms", [REFRESH_MS, 300_000])
@pytest.mark.parametrize("topic", ["old", "new"])
def test_a_producer_creates_only_the_topics_to_which_it_sends(topic, max_age_ms):
    async def use_and_leave(options, delete):
        async with Producer(**options | {"metadata_max_age_ms": max_age_ms}) as producer:
            await producer.send_and_wait("old", b"pears", timestamp_ms=EPOCH_MS)
            await delete()
            await producer.send_and_wait(topic, b"plums", timestamp_ms=EPOCH_MS)
            await asyncio.sleep(2)

    assert play(use_and_leave) == [topic]


def test_a_response_counts_although_a_lagging_broker_has_denied_its_topic_meanwhile():
    async def use_and_leave(options, delete):
        async with Producer(**options, enable_idempotence=False, linger_ms=0) as producer:
            await producer.send_and_wait("old", b"pears", timestamp_ms=EPOCH_MS)
            delivery = await producer.send("old", b"plums", timestamp_ms=EPOCH_MS)
            await asyncio.sleep(0.0001)  # The request is on its way.
            del producer._running.network.metadata.topics["old"]
            assert (await delivery).offset == 1

    assert play(use_and_leave) == ["old"]
