"""The name of a deleted topic is reused only when all brokers know of the deletion."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from random import Random
from types import SimpleNamespace

import pytest
import pytest_asyncio

from minikafka.broker.controller import broker_lifecycle, deletions
from minikafka.broker.controller.brokers import change_broker_state
from minikafka.broker.controller.command import CommandResult
from minikafka.broker.controller.topics import NewTopic, create_topic, delete_topic
from minikafka.broker.handlers.shared.topics import change_topics
from minikafka.broker.metadata.records import BrokerState, TopicCreated
from minikafka.broker.raft.peers import QuorumConfig
from minikafka.protocol.control import AutoCreateTopics, Done, Heartbeat
from minikafka.protocol.errors import ErrorCode

from ...support.controllers import creating
from ...support.waiting import DEADLINE_S, until
from .members import CONFIG, SESSION_S, Cluster, Member


@pytest_asyncio.fixture
async def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Cluster]:
    """A cluster with the topic `orders`, whose brokers send no regular heartbeats."""
    monkeypatch.setattr(QuorumConfig, "is_standalone", False)
    config = replace(CONFIG, broker_heartbeat_interval_ms=SESSION_S * 500)
    begun = await Cluster.begin(tmp_path, config)
    await begun.create("orders", 1)
    yield begun
    await begun.end()


async def delete(cluster: Cluster, name: str = "orders") -> None:
    topic_id = cluster.image.topics[name].topic_id
    await cluster.controller.submit(partial(delete_topic, topic_id=topic_id))


async def try_creation(cluster: Cluster, name: str = "orders") -> str | None:
    """Create a topic without waiting for its name; return why that has failed."""
    topic = NewTopic(name, -1, -1, {0: (1,)})
    command = partial(create_topic, config=cluster.config, topic=topic, random=Random())
    return (await cluster.controller.submit(command, name_wait_s=0)).explanation


async def test_a_name_is_free_when_each_broker_has_applied_the_deletion(cluster: Cluster) -> None:
    await cluster.live(2, 3)
    await cluster.register(4)  # It is fenced.
    before = cluster.controller.end_offset - 1
    await delete(cluster)
    assert (await try_creation(cluster)).startswith("broker 2, 3 has not yet applied the deletion")
    assert await try_creation(cluster, "other") is None
    await cluster.beat(2)
    await cluster.ask(Heartbeat(3, cluster.image.brokers[3].epoch, before, wants_to_leave=False))
    assert (await try_creation(cluster)).startswith("broker 3 ")
    await cluster.beat(3)
    await delete(cluster, "other")
    assert await try_creation(cluster) is None


async def test_topics_that_are_created_together_wait_for_the_last_deletion(
    cluster: Cluster,
) -> None:
    await cluster.create("other", 1)
    await cluster.live(2)
    await delete(cluster)
    await cluster.beat(2)
    await delete(cluster, "other")
    records = [
        TopicCreated(topic_id=name.encode().ljust(16), name=name, configs={})
        for name in ("orders", "other")
    ]
    result = await cluster.controller.submit(lambda _: CommandResult(records), name_wait_s=0)
    assert result.error_code == ErrorCode.REQUEST_TIMED_OUT


@pytest.mark.parametrize("ending", ["heartbeat", "fencing"])
async def test_a_creation_waits_without_delaying_other_commands(
    cluster: Cluster, ending: str
) -> None:
    await cluster.live(2)
    await delete(cluster)
    context = SimpleNamespace(controller=cluster.controller)
    creation = asyncio.create_task(change_topics([("orders", creating("orders"))], context))
    await asyncio.sleep(0)
    await cluster.create("other", 1)
    assert "orders" not in cluster.image.topics
    if ending == "heartbeat":
        await cluster.beat(2)
    else:
        epoch, fenced = cluster.image.brokers[2].epoch, BrokerState.FENCED
        await cluster.controller.submit(
            lambda image: change_broker_state(image, cluster.config, 2, epoch, fenced, "")
        )
    (result,) = await asyncio.wait_for(creation, DEADLINE_S)
    assert result.value == cluster.image.topics["orders"].topic_id


async def test_an_automatic_creation_is_refused_until_the_name_is_free(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(broker_lifecycle, "NAME_WAIT_S", 0)
    await cluster.live(2, 3)
    await delete(cluster)
    request = AutoCreateTopics(("orders",))
    assert (await cluster.ask(request)).error == ErrorCode.REQUEST_TIMED_OUT.name
    await cluster.beat(2)
    await cluster.beat(3)
    assert isinstance(await cluster.ask(request), Done)


async def test_a_new_controller_waits_for_the_deletions_of_its_predecessor(
    cluster: Cluster,
) -> None:
    await cluster.live(2)
    await delete(cluster)
    cluster.controller._activate()
    await cluster.ask(Heartbeat(2, cluster.image.brokers[2].epoch, 0, wants_to_leave=False))
    assert (await try_creation(cluster)).startswith("broker 2 ")
    await cluster.beat(2)
    assert await try_creation(cluster) is None


async def test_many_later_deletions_do_not_free_a_name(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(deletions, "MAX_NAMES", 1)
    await cluster.create("other", 1)
    await cluster.live(2)
    await delete(cluster)
    await delete(cluster, "other")
    assert (await try_creation(cluster)).startswith("broker 2 ")


async def test_a_broker_reports_a_deletion_before_its_next_heartbeat_is_due(
    cluster: Cluster,
) -> None:
    member = Member(cluster)
    session = await member.live(2)
    cluster.controller.listeners.append(session.note_record)
    await until(lambda: session.lease_end_ms)
    member.committed_offset = cluster.controller.committed_offset + 1
    await delete(cluster)
    creation = cluster.controller.submit(creating("orders"))
    assert not (await asyncio.wait_for(creation, DEADLINE_S)).error_code
