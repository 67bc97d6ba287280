"""Commits are sent in order and with the right membership; their errors name the partitions."""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from unittest.mock import AsyncMock, patch

import pytest

from minikafka.client.consume.commits import Commits
from minikafka.client.consume.subscription import Subscription
from minikafka.client.errors import KafkaTimeout
from minikafka.client.group.coordinator import Coordinator
from minikafka.client.group.offsets import GroupMetadata, Offsets
from minikafka.client.record import OffsetAndMetadata
from minikafka.protocol.api.offset_commit import OffsetCommitResponse
from minikafka.protocol.errors import ErrorCode, KafkaError, UnknownMemberId, UnknownServerError
from minikafka.protocol.topic_partition import TopicPartition

from ...support.waiting import DEADLINE_MS, until
from ...transport.scripted_broker import SILENCE, ScriptedBroker, response_to
from ..cluster import Cluster
from ..coordination import FIND_COORDINATOR, coordinated_by, network_at, serve_up_to
from ..scripted_group import OFFSET_COMMIT, ScriptedGroup, member_at, take

T0, T1 = TopicPartition("t", 0), TopicPartition("t", 1)
MEMBER = GroupMetadata("g", 1, "m-1")


@asynccontextmanager
async def commits_at(
    broker: ScriptedBroker,
    identity: Callable[[], GroupMetadata] = lambda: MEMBER,
    on_refused: Callable[[ErrorCode, GroupMetadata, Offsets], bool] = lambda *_: False,
) -> AsyncIterator[tuple[Commits, Subscription]]:
    """Yield the commits of a consumer with position 5 in t-0 and t-1."""
    subscription = Subscription()
    for state in subscription.assign([T0, T1]):
        state.set_position(5)
    async with network_at(broker.port) as network:
        commits = Commits(network, Coordinator(network, "g"), subscription, identity, on_refused)
        try:
            yield commits, subscription
        finally:
            commits.close()


@pytest.fixture
def group(scripted: ScriptedBroker) -> ScriptedGroup:
    """The group, with a member in generation 1."""
    group = ScriptedGroup(scripted)
    group.generation, group.is_known = 1, True
    return group


def at(offset: int, *names: TopicPartition) -> dict[TopicPartition, OffsetAndMetadata]:
    """Return this offset for these partitions, by default t-0."""
    return {name: OffsetAndMetadata(offset) for name in names or (T0,)}


async def test_positions_are_those_of_all_partitions_that_have_one(scripted, group):
    async with commits_at(scripted) as (commits, subscription):
        subscription.partitions[T1].clear()
        assert commits.positions() == at(5)
        await commits.commit(commits.positions(), DEADLINE_MS)
        assert group.committed == {T0: 5}
        assert commits.positions() == at(5)


async def test_a_background_commit_never_overwrites_a_later_one(scripted, group):
    async with commits_at(scripted) as (commits, subscription):
        commits.begin_auto_commit(DEADLINE_MS)
        subscription.partitions[T0].set_position(9)
        await commits.commit(at(9), DEADLINE_MS)
        assert group.commits == [{T0: 5, T1: 5}, {T0: 9}]
        assert group.committed == {T0: 9, T1: 5}


async def test_close_cancels_all_commits_in_the_background(scripted, group):
    scripted.handlers[OFFSET_COMMIT] = lambda _: SILENCE
    async with commits_at(scripted) as (commits, _):
        commits.begin_auto_commit(DEADLINE_MS)
        earlier = commits._background
        commits.begin_auto_commit(DEADLINE_MS, is_last=True)
        await until(commits._lock.locked)
        commits.close()
        await asyncio.wait([commits._background])
        assert earlier.cancelling()


@pytest.mark.parametrize("is_last", [False, True])
async def test_only_the_last_commit_is_reported_in_an_outage(scripted, group, caplog, is_last):
    async with commits_at(scripted) as (commits, _):
        commits._coordinator.request = AsyncMock(side_effect=KafkaTimeout("no broker answers"))
        with patch.object(type(commits._network.retry_log), "is_lost", return_value=True):
            commits.begin_auto_commit(DEADLINE_MS, is_last=is_last)
            await commits._background
    assert ("auto-commit failed" in caplog.text) == is_last


async def test_a_cancelled_lookup_does_not_cancel_the_last_commit(scripted, group):
    async with commits_at(scripted) as (commits, _):
        commits.begin_auto_commit(DEADLINE_MS, is_last=True)
        waiting = asyncio.Task(
            commits.wait_for_last(), loop=commits._network.loop, eager_start=True
        )
        assert waiting.cancel()
        await asyncio.wait([waiting, commits._background])
        assert group.committed == {T0: 5, T1: 5}


async def test_a_lookup_does_not_wait_for_a_regular_commit(scripted, group):
    async with commits_at(scripted) as (commits, _):
        commits.begin_auto_commit(DEADLINE_MS)
        await commits.wait_for_last()
        assert group.commits == []


async def test_auto_commit_skips_committed_positions(scripted, group):
    async with commits_at(scripted) as (commits, subscription):
        await commits.commit_quietly(DEADLINE_MS)
        commits.begin_auto_commit(DEADLINE_MS)
        await commits.commit_quietly(DEADLINE_MS)
        assert group.commits == [{T0: 5, T1: 5}]
        subscription.partitions[T1].set_position(3)
        await commits.commit_quietly(DEADLINE_MS)
        assert group.commits[1:] == [{T1: 3}]


async def test_auto_commit_repeats_unchanged_offsets_before_they_expire(
    scripted, group, monkeypatch
):
    monkeypatch.setattr("minikafka.client.consume.commits.COMMIT_ALL_MS", 0)
    async with commits_at(scripted) as (commits, _):
        await commits.commit_quietly(DEADLINE_MS)
        await commits.commit_quietly(DEADLINE_MS)
        assert group.commits == [{T0: 5, T1: 5}] * 2


async def test_a_failed_auto_commit_is_logged_and_repeated(scripted, group, caplog):
    group.commit_codes = [ErrorCode.GROUP_AUTHORIZATION_FAILED]
    async with commits_at(scripted) as (commits, _):
        with caplog.at_level(logging.WARNING):
            await commits.commit_quietly(DEADLINE_MS)
        assert "auto-commit failed: t-0" in caplog.text
        await commits.commit_quietly(DEADLINE_MS)
        assert group.committed == {T0: 5, T1: 5}


async def test_a_commit_waits_for_the_end_of_a_rebalance(scripted, group):
    group.commit_codes = [ErrorCode.REBALANCE_IN_PROGRESS] * 3
    async with commits_at(scripted) as (commits, _):
        await commits.commit(at(7), DEADLINE_MS)
        assert group.committed == {T0: 7}


async def test_a_commit_during_a_long_rebalance_times_out(scripted, group):
    group.commit_codes = [ErrorCode.REBALANCE_IN_PROGRESS] * 10_000
    async with commits_at(scripted) as (commits, _):
        with pytest.raises(KafkaError, match="t-0") as caught:
            await commits.commit(at(7), 100)
        late = {ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.REQUEST_TIMED_OUT}
        assert caught.value.code in late


@pytest.mark.parametrize("code", [ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.ILLEGAL_GENERATION])
async def test_a_commit_of_a_former_member_raises_with_advice(scripted, group, code):
    refused: list[object] = []
    names = [MEMBER]

    def on_refused(code: ErrorCode, identity: GroupMetadata, offsets: Offsets) -> bool:
        refused.append((code, identity, offsets))
        names.clear()  # as the membership does after losing its generation
        return False

    group.commit_codes = [code]
    async with commits_at(scripted, lambda: names[0], on_refused) as (commits, _):
        with pytest.raises(KafkaError, match=r"t-0 was not .*max_poll_interval_ms") as caught:
            await commits.commit(at(7), DEADLINE_MS)
        assert caught.value.code is code
        assert refused == [(code, MEMBER, at(7))]


async def test_a_member_that_keeps_its_partitions_repeats_the_commit_in_the_next_generation(
    scripted, group
):
    group.generation = 2
    names = [GroupMetadata("g", 1, "m-1"), GroupMetadata("g", 2, "m-1")]
    async with commits_at(scripted, lambda: names.pop(0), lambda *_: True) as (commits, _):
        await commits.commit(at(7), DEADLINE_MS)
        assert group.committed == {T0: 7}


async def test_a_commit_without_membership_in_an_active_group_raises(scripted, group):
    group.commit_codes = [ErrorCode.UNKNOWN_MEMBER_ID]
    async with commits_at(scripted, lambda: GroupMetadata("g")) as (commits, _):
        with pytest.raises(UnknownMemberId, match=r"subscribe\(\)"):
            await commits.commit(at(7), DEADLINE_MS)


async def test_an_error_of_the_membership_names_the_partitions(scripted, group):
    def nobody() -> GroupMetadata:
        raise KafkaError.of(ErrorCode.ILLEGAL_GENERATION, "no place")

    async with commits_at(scripted, nobody) as (commits, _):
        with pytest.raises(KafkaError, match=r"t-0 and 1 more .*: no place") as caught:
            await commits.commit(at(7, T0, T1), DEADLINE_MS)
        assert caught.value.code is ErrorCode.ILLEGAL_GENERATION


async def test_an_unknown_error_code_is_in_the_message(scripted, group):
    scripted.handlers[OFFSET_COMMIT] = lambda request: response_to(request, error_code=200)
    async with commits_at(scripted) as (commits, _):
        with pytest.raises(KafkaError, match=r"t-0 .* 200$"):
            await commits.commit(at(7), DEADLINE_MS)


async def test_a_partition_missing_in_the_response_is_not_committed(scripted, group):
    scripted.handlers[OFFSET_COMMIT] = lambda _: OffsetCommitResponse(topics=[])
    async with commits_at(scripted) as (commits, subscription):
        with pytest.raises(UnknownServerError, match="t-0"):
            await commits.commit(at(7), DEADLINE_MS)
        assert subscription.partitions[T0].committed is None


async def test_a_silent_coordinator_causes_a_timeout_that_names_the_partition(scripted, group):
    scripted.handlers[OFFSET_COMMIT] = lambda _: SILENCE
    async with commits_at(scripted) as (commits, _):
        with pytest.raises(KafkaTimeout, match=r"t-0 .*coordinator"):
            await commits.commit(at(7), 50)


@pytest.mark.parametrize("version", range(2, 11))
async def test_every_request_version_commits_the_same(scripted, group, version):
    serve_up_to(scripted, OFFSET_COMMIT, version, first=2)
    async with commits_at(scripted, lambda: GroupMetadata("g", 1, "m-1", "i")) as (commits, _):
        await commits.commit({T0: OffsetAndMetadata(7, "note", 3)}, DEADLINE_MS)
    (request,) = scripted.requests_of(OFFSET_COMMIT)
    (topic,) = request.topics
    (partition,) = topic.partitions
    assert (request.group_id, request.member_id, topic.name) == ("g", "m-1", "t")
    assert request.group_instance_id == ("i" if version >= 7 else None)
    assert (partition.committed_offset, partition.committed_metadata) == (7, "note")


async def test_a_commit_follows_the_group_to_its_new_coordinator():
    async with ScriptedBroker() as old, ScriptedBroker() as new:
        Cluster(old, new)
        refusing, group = ScriptedGroup(old), ScriptedGroup(new)
        refusing.commit_codes = [ErrorCode.NOT_COORDINATOR]
        for each in (refusing, group):
            each.generation, each.is_known = 1, True
        old.handlers[FIND_COORDINATOR] = new.handlers[FIND_COORDINATOR] = coordinated_by(1, 2)
        async with commits_at(old) as (commits, _):
            await commits.commit(at(7), DEADLINE_MS)
        assert (refusing.committed, group.committed) == ({}, {T0: 7})


async def test_an_empty_commit_sends_no_request(scripted, group):
    async with commits_at(scripted) as (commits, _):
        await commits.commit({}, DEADLINE_MS)
    assert not scripted.requests_of(OFFSET_COMMIT)


async def test_close_cancels_the_background_commit(scripted, group):
    scripted.handlers[OFFSET_COMMIT] = lambda _: SILENCE
    async with commits_at(scripted) as (commits, _):
        commits.begin_auto_commit(DEADLINE_MS)
        await until(lambda: scripted.requests_of(OFFSET_COMMIT))
        commits.close()
        await until(lambda: not any("Commits" in repr(task) for task in asyncio.all_tasks()))


async def test_records_and_plain_offsets_can_be_committed(scripted):
    group = ScriptedGroup(scripted)
    async with member_at(scripted) as consumer:
        assert await take(consumer, 3) == [0, 1, 2]
        record = await consumer.getone()
        await take(consumer, 2)
        await consumer.commit(record)
        assert group.committed == {T0: 4}
        await consumer.commit({T0: 2})
        assert await consumer.committed(T0) == 2
        await consumer.commit()
        assert group.commits[-1] == {T0: 6}
