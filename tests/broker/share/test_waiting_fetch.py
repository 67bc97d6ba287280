"""The requests that a member of a task queue's group sends while its fetch waits."""

import pytest
import pytest_asyncio

from minikafka.protocol.api.sasl_handshake import SaslHandshakeRequest
from minikafka.protocol.api.share_acknowledge import ACCEPT, RELEASE, RENEW
from minikafka.protocol.api.share_fetch import CLOSE_EPOCH
from minikafka.protocol.claims import QUEUE_PREFIX
from minikafka.protocol.errors import ErrorCode

from ...support.waiting import until
from ..in_process import LONG_WAIT_MS
from ..security.secured import METADATA, secured
from . import member as members
from .member import FEW, Member, Queue, acquired


@pytest_asyncio.fixture
async def queue(served, monkeypatch):
    monkeypatch.setattr(members, "GROUP", f"{QUEUE_PREFIX}mail")
    return await Queue.create(served)


@pytest_asyncio.fixture
async def member(queue):
    """A member that holds offsets 0 to 2, and waits for more."""
    member = await queue.member("a")
    assert await member.take() == []
    await queue.produce(3)
    assert await member.take() == [(0, 2, 1)]
    member.client.send(member.fetch_request(max_wait_ms=LONG_WAIT_MS))
    await until(lambda: queue.shares.find(queue.key).waiting)
    return member


async def test_acceptances_are_stored_while_the_fetch_goes_on_waiting(queue, member):
    share = queue.shares.find(queue.key)
    for offset in range(3):
        member.client.send(member.ack_request((offset, offset, ACCEPT)))
        await until(lambda offset=offset: share.window.start_offset > offset)
        assert (await queue.stored()).start_offset == offset + 1
    await queue.produce(1)
    assert acquired(await member.fetched()) == [(3, 3, 1)]
    assert [await member.acknowledged() for _ in range(3)] == [ErrorCode.NONE] * 3


@pytest.mark.parametrize(
    ("acks", "options"),
    [
        pytest.param([], {"topics": []}, id="empty"),
        pytest.param([(0, 1, ACCEPT, RELEASE)], {}, id="release"),
        pytest.param([(0, 0, RENEW)], {"is_renew_ack": True}, id="renewal"),
        pytest.param([(0, 0, ACCEPT)], {"share_session_epoch": CLOSE_EPOCH}, id="close"),
    ],
)
async def test_any_other_acknowledgement_ends_the_fetch_without_records(member, acks, options):
    member.client.send(member.ack_request(*acks, **options))
    assert acquired(await member.fetched()) == []
    assert await member.acknowledged() is ErrorCode.NONE


async def test_a_large_acceptance_ends_the_fetch(member):
    member.client.send(member.ack_request(*((each, each, ACCEPT) for each in range(500))))
    assert acquired(await member.fetched()) == []


async def test_the_fetch_of_another_group_lets_no_acceptance_pass(served):
    member = await (await Queue.create(served)).member("a")
    assert not (await member.client.call(member.fetch_request())).accepts_while_waiting


async def test_a_reauthentication_ends_the_fetch(member):
    member.client.send(SaslHandshakeRequest(mechanism="PLAIN"))
    assert acquired(await member.fetched()) == []


async def test_the_fetch_ends_if_its_client_leaves_while_requests_are_held_behind_it(queue, member):
    share = queue.shares.find(queue.key)
    member.client.send(METADATA)  # Its response waits for that of the fetch, and blocks the next.
    member.client.send(member.ack_request((0, 0, ACCEPT)))
    await member.client.close()
    await until(lambda: not share.waiting and share.window.start_offset == 1)


async def test_acceptances_and_an_interruption_reach_a_waiting_fetch_over_tls(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(members, "GROUP", f"{QUEUE_PREFIX}mail")
    options = {name.replace("_", "."): str(value) for name, value in FEW.items()}
    async with secured(tmp_path, options) as node:
        queue = await Queue.create(node)
        member = Member(await node.logged_in(), "a", queue.topic_id)
        assert await member.take() == []
        await queue.produce(3)
        assert await member.take() == [(0, 2, 1)]
        member.client.send(member.fetch_request(max_wait_ms=LONG_WAIT_MS))
        for offset in range(3):
            member.client.send(member.ack_request((offset, offset, ACCEPT)))
        share = queue.shares.find(queue.key)
        await until(lambda: share.window.start_offset == 3)
        assert share.waiting
        member.client.send(member.ack_request(topics=[]))
        assert acquired(await member.fetched()) == []
        assert [await member.acknowledged() for _ in range(4)] == [ErrorCode.NONE] * 4
