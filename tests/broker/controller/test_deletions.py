"""The name of a deleted topic is reused only when no broker can serve the deleted one."""

import asyncio
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from functools import partial
from math import inf
from pathlib import Path
from random import Random
from types import SimpleNamespace

import pytest
import pytest_asyncio

from minikafka.broker.controller import broker_lifecycle, deletions
from minikafka.broker.controller.brokers import change_broker_state, unregister_broker
from minikafka.broker.controller.command import CommandResult
from minikafka.broker.controller.leases import Leases, serving_until_ms
from minikafka.broker.controller.topics import NewTopic, create_topic, delete_topic
from minikafka.broker.handlers.shared.topics import change_topics
from minikafka.broker.metadata.image import BrokerImage, Image
from minikafka.broker.metadata.records import BrokerState, TopicCreated
from minikafka.broker.raft.peers import QuorumConfig
from minikafka.protocol.control import AutoCreateTopics, Done, Heartbeat
from minikafka.protocol.errors import ErrorCode

from ...support.controllers import creating
from ...support.waiting import DEADLINE_S, until
from .members import CONFIG, SESSION_S, Cluster, Member

pytestmark = pytest.mark.usefixtures("patient_heartbeats")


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


async def test_a_creation_waits_without_delaying_other_commands(cluster: Cluster) -> None:
    await cluster.live(2)
    await delete(cluster)
    context = SimpleNamespace(controller=cluster.controller)
    creation = asyncio.create_task(change_topics([("orders", creating("orders"))], context))
    await asyncio.sleep(0)
    await cluster.create("other", 1)
    assert "orders" not in cluster.image.topics
    await cluster.beat(2)
    (result,) = await asyncio.wait_for(creation, DEADLINE_S)
    assert result.value == cluster.image.topics["orders"].topic_id


@pytest.fixture
def pass_time(monkeypatch: pytest.MonkeyPatch) -> Callable[[float], None]:
    """Return a function that sets the controller's clock ahead by a number of sessions."""
    now_ms = broker_lifecycle._now_ms

    def set_ahead(sessions: float) -> None:
        ahead_ms = int(sessions * SESSION_S * 1000)
        monkeypatch.setattr(broker_lifecycle, "_now_ms", lambda: now_ms() + ahead_ms)

    return set_ahead


async def change_state(cluster: Cluster, state: BrokerState = BrokerState.FENCED) -> None:
    epoch = cluster.image.brokers[2].epoch
    await cluster.controller.submit(
        lambda image: change_broker_state(image, cluster.config, 2, epoch, state)
    )


async def unregister(cluster: Cluster) -> None:
    await cluster.controller.submit(lambda image: unregister_broker(image, cluster.config, 2))


async def register(cluster: Cluster, directory_id: str = "another disk") -> None:
    epoch = cluster.image.brokers[2].epoch if 2 in cluster.image.brokers else None
    registration = cluster.registration(2)
    await cluster.ask(replace(registration, directory_id=directory_id, previous_epoch=epoch))


async def replace_controller(cluster: Cluster) -> None:
    await change_state(cluster)
    await cluster.beat(2, leave=True)
    cluster.controller._activate()


@pytest.mark.parametrize("removal", [change_state, unregister, register, replace_controller])
async def test_a_name_waits_for_the_lease_of_a_broker_that_may_have_missed_its_removal(
    cluster: Cluster, pass_time: Callable[[float], None], removal
) -> None:
    await register(cluster, "its disk")
    await cluster.beat(2)
    await removal(cluster)
    await delete(cluster)
    if removal is register:  # The new process says nothing about the old one.
        await cluster.beat(2)
    pass_time(1.9)
    assert (await try_creation(cluster)).startswith("broker 2 ")
    pass_time(2)
    assert await try_creation(cluster) is None


@pytest.mark.parametrize("state", [BrokerState.FENCED, BrokerState.LEAVING])
async def test_no_name_waits_for_a_broker_that_knows_that_it_leads_nothing(
    cluster: Cluster, state: BrokerState
) -> None:
    await cluster.live(2)
    await change_state(cluster, state)
    await cluster.beat(2, leave=True)
    await delete(cluster)
    assert await try_creation(cluster) is None


async def test_no_name_waits_for_a_process_whose_directory_has_a_new_one(cluster: Cluster) -> None:
    await register(cluster, "its disk")
    await cluster.beat(2)
    await register(cluster, "its disk")
    await delete(cluster)
    await cluster.beat(2, leave=True)
    assert await try_creation(cluster) is None


async def test_a_broker_that_is_unfenced_again_has_a_new_lease(
    cluster: Cluster, pass_time: Callable[[float], None]
) -> None:
    await cluster.live(2)
    await change_state(cluster)
    await change_state(cluster, BrokerState.UNFENCED)
    await delete(cluster)
    pass_time(2)
    assert (await try_creation(cluster)).startswith("broker 2 ")


async def test_the_lease_of_a_leaving_broker_does_not_end_before_it_is_fenced(
    cluster: Cluster, pass_time: Callable[[float], None]
) -> None:
    await cluster.live(2)
    await change_state(cluster, BrokerState.LEAVING)
    await delete(cluster)
    pass_time(2)
    assert (await try_creation(cluster)).startswith("broker 2 ")


async def test_changes_of_other_brokers_do_not_prolong_the_wait_for_a_lease(
    cluster: Cluster, pass_time: Callable[[float], None]
) -> None:
    await cluster.live(2)
    await change_state(cluster)
    await delete(cluster)
    pass_time(1)
    await cluster.register(3)
    pass_time(2)
    assert await try_creation(cluster) is None


@pytest.mark.parametrize(
    ("broker_id", "voters", "informed_ms", "until_ms"),
    [
        (3, 3, {1: 0}, inf),  # Node 2 may still fetch from it.
        (3, 3, {1: 0, 3: 0}, inf),  # That report is from a new process with its id.
        (3, 3, {1: 0, 4: 0}, inf),  # Node 4 is no voter.
        (3, 3, {1: 0, 2: 500}, 12_500),
        (5, 5, {1: 0, 2: 100}, inf),
        (5, 5, {1: 0, 2: 100, 3: 200, 4: 300}, 12_200),
        (4, 3, {1: 0, 2: 100, 3: 200}, 12_100),
        (2, 1, {1: 0}, 12_000),
    ],
)
def test_a_lease_may_last_two_sessions_after_the_last_majority_has_fetched(
    broker_id: int, voters: int, informed_ms: dict[int, float], until_ms: float
) -> None:
    assert serving_until_ms(broker_id, range(1, voters + 1), informed_ms, 6000) == until_ms


def test_a_voter_may_extend_a_lease_until_it_reports_the_fencing() -> None:
    image = Image()
    image.brokers |= {1: BrokerImage(1, 0), 3: BrokerImage(3, 0, state=BrokerState.FENCED)}
    leases = Leases(image, 1, [1, 2, 3], 6000)
    leases.note_brokers(offset=10, now_ms=0)
    leases.note_applied(2, offset=9, now_ms=1000)
    leases.note_applied(2, offset=10, now_ms=20_000)
    leases.note_applied(2, offset=11, now_ms=21_000)
    assert [leases.brokers_behind(11, now_ms) for now_ms in (31_999, 32_000)] == [[3], []]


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
