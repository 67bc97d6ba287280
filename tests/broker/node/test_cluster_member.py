"""A broker in its cluster: registration, heartbeats, loss of contact, and leaving."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import replace
from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace

import pytest
import pytest_asyncio

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.controller import brokers
from minikafka.broker.controller.brokers import unregister_broker
from minikafka.broker.metadata.records import BrokerState
from minikafka.broker.node import cluster_member as session_module
from minikafka.broker.node.cluster_member import RETRY_S, BrokerIdTaken, BrokerSession
from minikafka.broker.raft.link import ControllerUnavailable
from minikafka.protocol.control import (
    Heartbeat,
    HeartbeatAnswer,
    Refused,
    RegisterBroker,
    Registered,
)
from minikafka.protocol.errors import ErrorCode

from ...sim.loop import run_simulated
from ...support.waiting import DEADLINE_S, until
from ..controller.members import VOTERS, Cluster, Member

pytestmark = pytest.mark.usefixtures("patient_heartbeats")

CONFIG = BrokerConfig(
    voters=VOTERS, broker_heartbeat_interval_ms=10, broker_session_timeout_ms=600_000
)
"""Brokers without heartbeats, such as the controller's own, stay unfenced during a test."""


type Begin = Callable[[BrokerConfig], Awaitable[Cluster]]


@pytest_asyncio.fixture
async def begin(tmp_path: Path) -> AsyncIterator[Begin]:
    """Start a cluster that ends with the test."""
    begun: list[Cluster] = []

    async def begin_one(config: BrokerConfig) -> Cluster:
        begun.append(await Cluster.begin(tmp_path, config))
        return begun[-1]

    yield begin_one
    for cluster in begun:
        await cluster.end()


def now_ms() -> int:
    """Return the loop's time."""
    return int(asyncio.get_running_loop().time() * 1000)


async def test_a_broker_registers_and_is_unfenced_by_its_heartbeats(begin):
    cluster = await begin(CONFIG)
    session = Member(cluster).session(2)
    assert session.is_fenced
    assert now_ms() >= session.lease_end_ms
    assert await session.register() == cluster.image.brokers[2].epoch == session.epoch
    await until(lambda: not session.is_fenced and now_ms() < session.lease_end_ms)


async def test_registration_waits_for_a_controller(begin):
    cluster = await begin(CONFIG)
    member = Member(cluster)
    member.is_cut = True
    session = member.session(2)
    registering = asyncio.create_task(session.register())
    await until(lambda: len(member.asked) > 1)
    member.is_cut = False
    assert await registering == cluster.image.brokers[2].epoch


async def test_a_lease_ends_with_the_session(begin):
    cluster = await begin(CONFIG)
    member = Member(cluster)
    session = member.session(2)
    await session.register()
    await until(lambda: now_ms() < session.lease_end_ms)
    member.is_cut = True
    cut_ms = now_ms()
    assert cut_ms < session.lease_end_ms
    assert session.lease_end_ms <= cut_ms + CONFIG.broker_session_timeout_ms


async def test_a_broker_that_regains_contact_keeps_its_registration(begin):
    config = BrokerConfig(
        voters=VOTERS, broker_heartbeat_interval_ms=10, broker_session_timeout_ms=100
    )
    cluster = await begin(config)
    member = Member(cluster)
    session = await member.live(2)
    epoch = session.epoch
    member.is_cut = True
    await until(lambda: session.is_fenced)
    member.is_cut = False
    await until(lambda: not session.is_fenced)
    assert session.epoch == epoch


async def test_a_restarted_broker_waits_for_the_end_of_its_old_session(begin, monkeypatch):
    monkeypatch.setattr(brokers, "CLOSED_SESSION_MS", 100)
    cluster = await begin(CONFIG)
    dead = Member(cluster)
    first = await dead.live(2)
    await first.stop()
    for call in cluster.controller.on_connection_closed:
        call(dead)
    second = Member(cluster).session(2)
    async with asyncio.timeout(DEADLINE_S):
        assert await second.register() > first.epoch
    await until(lambda: not second.is_fenced)
    assert first.is_fenced


async def test_a_broker_id_in_use_is_refused(begin):
    cluster = await begin(CONFIG)
    first = await Member(cluster).live(2)
    second = Member(cluster).session(2)
    second._config = replace(CONFIG, broker_session_timeout_ms=50)  # It waits for twice this time.
    with pytest.raises(BrokerIdTaken, match="broker id 2"):
        await second.register()
    assert not first.is_fenced


async def test_a_replaced_broker_is_notified(begin, monkeypatch):
    monkeypatch.setattr(brokers, "CLOSED_SESSION_MS", 100)
    cluster = await begin(CONFIG)
    member = Member(cluster)
    told: list[BrokerIdTaken] = []
    session = BrokerSession(member, CONFIG, cluster.registration(2), on_replaced=told.append)
    cluster.sessions.append(session)
    await session.register()
    await until(lambda: not session.is_fenced)
    member.is_cut = True
    for call in cluster.controller.on_connection_closed:
        call(member)
    other = Member(cluster).session(2)
    async with asyncio.timeout(DEADLINE_S):
        await other.register()
    member.is_cut = False
    await until(lambda: told)


async def test_a_broker_that_was_unregistered_registers_again(begin):
    cluster = await begin(CONFIG)
    session = Member(cluster).session(2)
    epoch = await session.register()
    await cluster.controller.submit(lambda image: unregister_broker(image, CONFIG, 2))
    await until(lambda: session.epoch > epoch and not session.is_fenced)


async def test_leaving_hands_over_leadership(begin):
    cluster = await begin(CONFIG)
    session = await Member(cluster).live(2)
    await cluster.create("orders", 2, 1)
    assert await session.leave()
    assert cluster.partition("orders").leader == 1
    assert cluster.state(2) is BrokerState.FENCED


async def test_a_leaving_broker_does_not_wait_for_the_next_heartbeat(begin):
    hour_ms = 3_600_000
    config = BrokerConfig(
        voters=VOTERS, broker_heartbeat_interval_ms=hour_ms, broker_session_timeout_ms=hour_ms
    )
    cluster = await begin(config)
    session = await Member(cluster).live(2)
    assert await session.leave()


async def test_a_heartbeat_without_a_response_is_soon_followed_by_another(begin):
    """The controller fences a broker soon after its connection has closed."""
    hour_ms = 3_600_000
    config = BrokerConfig(
        voters=VOTERS, broker_heartbeat_interval_ms=hour_ms, broker_session_timeout_ms=hour_ms
    )
    cluster = await begin(config)
    member = Member(cluster)
    session = member.session(2)
    await session.register()
    member.is_cut = True
    await cluster.beat(2)
    assert not session.is_fenced
    count = len(member.asked)
    await until(lambda: len(member.asked) > count + 2)


async def test_the_controller_leaves_last(begin):
    cluster = await begin(CONFIG)
    member = Member(cluster)
    member.is_active = True
    session = await member.live(2)
    await cluster.live(3)
    await cluster.beat(3, leave=True)
    leaving = asyncio.create_task(session.leave())
    await until(lambda: cluster.state(2) is BrokerState.FENCED)
    asked_count = len(member.asked)
    await until(lambda: len(member.asked) > asked_count + 2)
    assert not leaving.done()
    await cluster.beat(3, leave=True)
    assert cluster.state(3) is BrokerState.FENCED
    assert await leaving


async def test_the_last_broker_leaves_at_once(begin):
    cluster = await begin(CONFIG)
    member = Member(cluster)
    session = await member.live(2)
    for _ in range(2):
        await cluster.beat(1, leave=True)
    assert cluster.state(1) is BrokerState.FENCED
    member.is_cut = True
    assert await session.leave()


async def test_brokers_do_not_wait_for_a_controller_that_has_left(begin, monkeypatch):
    monkeypatch.setattr(session_module, "LEAVE_WITHOUT_CONTROLLER_S", 0.1)
    cluster = await begin(CONFIG)
    member = Member(cluster)
    session = member.session(2)
    await session.register()
    member.is_cut = True
    assert not await session.leave()
    assert any(isinstance(each, Heartbeat) and each.wants_to_leave for each in member.asked)


async def test_the_wait_for_an_id_in_use_begins_again_with_each_controller():
    """Each new controller gives the session of the dead process another full timeout."""
    refused = Refused(ErrorCode.DUPLICATE_BROKER_REGISTRATION.name, "in use")
    answers = [refused, refused, refused, Registered(7)]

    async def send_request(request, timeout_ms):
        controller.epoch += 1
        return answers.pop(0)

    controller = SimpleNamespace(epoch=0, request_decision=send_request)
    config = replace(CONFIG, broker_session_timeout_ms=20)
    session = BrokerSession(controller, config, RegisterBroker(2, "i", "h", 1, True))
    assert await session._register() == 7


@pytest.mark.parametrize("failure", [None, Refused(ErrorCode.NOT_CONTROLLER.name, "replaced")])
def test_a_heartbeat_that_renews_no_lease_is_repeated_soon(failure):
    """A new controller may wait only a second, which is shorter than the usual interval."""
    renewal = HeartbeatAnswer(False, False)
    answers, sent_s = [renewal, failure, renewal, renewal], []

    async def register(request, timeout_ms):
        return Registered(7)

    async def send_request(request, timeout_ms):
        sent_s.append(asyncio.get_running_loop().time())
        if (answer := answers.pop(0)) is None:
            raise ControllerUnavailable("cut off")
        return answer

    async def test():
        controller = SimpleNamespace(
            epoch=1,
            committed_offset=8,
            lacks_space=False,
            image=SimpleNamespace(
                brokers={2: SimpleNamespace(epoch=7, state=BrokerState.UNFENCED)}
            ),
            request_decision=register,
            send_request=send_request,
        )
        config = replace(CONFIG, broker_heartbeat_interval_ms=2000)
        session = BrokerSession(controller, config, RegisterBroker(2, "i", "h", 1, True))
        await session.register()
        await asyncio.sleep(5)
        await session.stop()

    run_simulated(test())
    pauses_s = [later - earlier for earlier, later in pairwise(sent_s)]
    assert pauses_s == pytest.approx([2, RETRY_S, 2], abs=0.01)
