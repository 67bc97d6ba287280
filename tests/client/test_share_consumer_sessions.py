"""Tests of the share consumer with scripted brokers: sessions, locks and errors."""

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from unittest.mock import AsyncMock

import pytest

from minikafka import (
    ClientNotRunning,
    ErrorCode,
    KafkaError,
    KafkaTimeout,
    ShareConsumer,
    UnsupportedByCluster,
)
from minikafka.client.share.pace import HOLDING_MS
from minikafka.protocol.api import ApiKey
from minikafka.protocol.api.api_versions import ApiVersionsResponse, FinalizedFeature
from minikafka.protocol.api.share_acknowledge import ACCEPT, GAP, RELEASE, RENEW
from minikafka.protocol.api.share_fetch import (
    ShareFetchResponse,
    ShareFetchResponseLeader,
    ShareFetchResponseTopic,
)
from minikafka.protocol.api.share_group_heartbeat import (
    ShareGroupHeartbeatResponse,
    ShareGroupHeartbeatResponseAssignment,
    ShareGroupHeartbeatResponseTopic,
)

from ..support.waiting import DEADLINE_MS, until
from ..transport.scripted_broker import HANG_UP, SILENCE, ScriptedBroker, response_to
from .cluster import TOPIC_ID, Cluster
from .coordination import FIND_COORDINATOR, coordinated_by
from .share.fetches import batch, corrupt, fetched

LOCK_MS = 30_000


class Leader(ScriptedBroker):
    """Answers fetches from a script, and assigns `assigned` to each member."""

    def __init__(self) -> None:
        super().__init__({FIND_COORDINATOR: coordinated_by(1)})
        self.script: deque[object] = deque()
        """For each fetch: a result for one partition, an error code, SILENCE or HANG_UP."""
        self.assigned = [0]
        self.share_version = 1
        self.handlers[ApiKey.API_VERSIONS] = self._versions
        self.handlers[ApiKey.SHARE_GROUP_HEARTBEAT] = self._heartbeat
        self.handlers[ApiKey.SHARE_FETCH] = self._fetch
        self.handlers[ApiKey.SHARE_ACKNOWLEDGE] = self.confirm

    @property
    def fetches(self) -> list:
        return self.requests_of(ApiKey.SHARE_FETCH)

    def acknowledged(self) -> list[list[tuple[int, int, int]]]:
        """Return first offset, last offset and type of the ranges in each request."""
        return [
            [
                (each.first_offset, each.last_offset, *each.acknowledge_types)
                for topic in request.topics
                for partition in topic.partitions
                for each in partition.acknowledgement_batches
            ]
            for request in self.requests_of(ApiKey.SHARE_ACKNOWLEDGE)
        ]

    def epochs(self) -> list[int]:
        keys = ApiKey.SHARE_FETCH, ApiKey.SHARE_ACKNOWLEDGE
        return [request.share_session_epoch for key, _, request in self.requests if key in keys]

    def confirm(self, request):
        return response_to(request)

    def _versions(self, _):
        level = self.share_version
        feature = FinalizedFeature(
            name="share.version", max_version_level=level, min_version_level=0
        )
        return ApiVersionsResponse(
            error_code=0,
            api_keys=self.versions,
            finalized_features_epoch=1,
            finalized_features=[feature],
        )

    def _heartbeat(self, _):
        topic = ShareGroupHeartbeatResponseTopic(topic_id=TOPIC_ID, partitions=self.assigned)
        assignment = ShareGroupHeartbeatResponseAssignment(topic_partitions=[topic])
        return ShareGroupHeartbeatResponse(
            error_code=0, member_epoch=1, heartbeat_interval_ms=10, assignment=assignment
        )

    def _fetch(self, _):
        step = self.script.popleft() if self.script else fetched()
        if step is SILENCE or step is HANG_UP:
            return step
        code, results = (step, []) if isinstance(step, ErrorCode) else (0, [step])
        topic = ShareFetchResponseTopic(topic_id=TOPIC_ID, partitions=results)
        return ShareFetchResponse(
            error_code=code, acquisition_lock_timeout_ms=LOCK_MS, responses=[topic]
        )


@pytest.fixture
async def cluster(monkeypatch) -> AsyncIterator[Cluster]:
    """Two brokers that know no configs, so members do not set up their group."""
    monkeypatch.setattr("minikafka.client.share_consumer.prepare_new_group", AsyncMock())
    async with Leader() as first, Leader() as second:
        yield Cluster(first, second)


@pytest.fixture
def leader(cluster: Cluster) -> Leader:
    return cluster.brokers[1]


def member_at(broker: Leader, **options) -> ShareConsumer:
    servers = broker.bootstrap_servers
    return ShareConsumer(
        "t", group_id="g", bootstrap_servers=servers, retry_backoff_ms=1, **options
    )


def records(first: int, last: int, delivery_count: int = 1, partition: int = 0):
    acquired = [(first, last, delivery_count)]
    return fetched(batch(first, last), acquired=acquired, partition_index=partition)


async def let_pass(time_ms: int) -> None:
    """Let the clock jump when the next heartbeat arrives."""
    loop = asyncio.get_running_loop()
    end_s = loop.time() + time_ms / 1000
    loop.block(time_ms / 1000)
    while loop.time() < end_s:
        await asyncio.sleep(0)


async def code_of(result) -> ErrorCode:
    with pytest.raises(KafkaError) as raised:
        await result
    return raised.value.code


async def test_a_session_counts_its_requests_and_is_closed_before_the_member_leaves(leader):
    leader.script += [records(0, 0), records(1, 2)]
    async with member_at(leader, acknowledgement_mode="implicit") as member:
        assert [(await member.getone()).offset for _ in range(3)] == [0, 1, 2]
    assert leader.epochs() == [*range(len(leader.epochs()) - 1), -1]
    assert [len(each.topics) for each in leader.fetches] == [1, 0]
    accepted = [
        n for ranges in leader.acknowledged() for a, b, _ in ranges for n in range(a, b + 1)
    ]
    assert accepted == [0, 1, 2]
    assert leader.requests[-1][2].member_epoch == -1


async def test_nothing_is_fetched_unless_a_call_waits_for_it(leader):
    leader.script += [records(0, 2), records(3, 3)]
    async with member_at(leader, acknowledgement_mode="explicit") as member:
        await until(member.assignment)
        assert await member.getmany(DEADLINE_MS, max_records=0) == {}
        assert leader.fetches == []
        await member.getmany(DEADLINE_MS, max_records=3)
        assert list(await member.getmany(max_records=1)) == [("t", 0)]
    assert [(each.max_records, each.max_wait_ms) for each in leader.fetches] == [(3, 500), (1, 0)]
    assert leader.acknowledged() == [[]]


async def test_acknowledgements_do_not_wait_behind_a_long_poll(leader):
    leader.script += [records(0, 0), records(1, 1)]
    async with member_at(leader, acknowledgement_mode="explicit") as member:
        await member.getone()
        await member.getone()
    assert [each.max_wait_ms for each in leader.fetches] == [500, HOLDING_MS]


@pytest.mark.parametrize(
    "end", [ErrorCode.SHARE_SESSION_NOT_FOUND, ErrorCode.INVALID_SHARE_SESSION_EPOCH, HANG_UP]
)
async def test_a_new_session_replaces_one_that_has_ended_with_its_locks(leader, end):
    leader.script += [records(0, 0), end, records(0, 0, delivery_count=2)]
    async with member_at(leader, acknowledgement_mode="explicit") as member:
        old, new = await member.getone(), await member.getone()
        assert await code_of(member.acknowledge(old)) is ErrorCode.INVALID_RECORD_STATE
        await member.acknowledge(new)
    assert leader.epochs() == [0, 1, 0, 1, -1]
    assert [len(each.topics) for each in leader.fetches] == [1, 0, 1]


async def test_an_acknowledgement_fails_with_its_connection_or_partition(leader):
    leader.script += [records(0, 2)]
    async with member_at(leader, acknowledgement_mode="explicit") as member:
        first, second, third = (await member.getmany(DEADLINE_MS))["t", 0]
        refused = ErrorCode.INVALID_RECORD_STATE
        leader.handlers[ApiKey.SHARE_ACKNOWLEDGE] = lambda r: response_to(r, error_code=refused)
        member.acknowledge(first)
        assert {k: v.code for k, v in (await member.commit()).items()} == {("t", 0): refused}
        leader.handlers[ApiKey.SHARE_ACKNOWLEDGE] = lambda _: HANG_UP
        assert await code_of(member.acknowledge(second)) is ErrorCode.NETWORK_EXCEPTION
        assert not member.holds(third)


async def test_a_buffered_record_is_not_handed_out_after_its_lock_has_expired(leader):
    leader.script += [records(0, 1), records(2, 2)]
    async with member_at(leader, acknowledgement_mode="implicit") as member:
        await member.getone()
        await let_pass(LOCK_MS)
        assert (await member.getone()).offset == 2
        assert (await member.commit())["t", 0].code is ErrorCode.INVALID_RECORD_STATE
    assert leader.acknowledged() == [[(2, 2, ACCEPT)], []]


async def test_a_renewal_extends_the_lock_and_has_its_own_request(leader):
    leader.script += [records(0, 2)]
    async with member_at(leader, acknowledgement_mode="explicit") as member:
        accepted, renewed, left = (await member.getmany(DEADLINE_MS))["t", 0]
        await let_pass(LOCK_MS * 2 // 3)
        await asyncio.gather(member.acknowledge(accepted), member.acknowledge(renewed, "renew"))
        await let_pass(LOCK_MS * 2 // 3)
        assert (member.holds(renewed), member.holds(left)) == (True, False)
    assert leader.acknowledged() == [[(1, 1, RENEW)], [(0, 0, ACCEPT)], []]


async def test_a_broker_of_kafka_4_1_refuses_only_renewals(leader):
    for each in leader.versions:
        if each.api_key in (ApiKey.SHARE_FETCH, ApiKey.SHARE_ACKNOWLEDGE):
            each.max_version = 1
    leader.script += [records(0, 0)]
    async with member_at(leader) as member:
        record = await member.getone()
        with pytest.raises(UnsupportedByCluster):
            await member.acknowledge(record, "renew")
        await member.acknowledge(record)


async def test_a_corrupt_batch_raises_once_and_is_released(leader):
    leader.script += [fetched(corrupt(batch(0, 1)), batch(2, 2), acquired=[(0, 2, 1)])]
    leader.script += [fetched(batch(5, 5), acquired=[(3, 5, 1)])]
    async with member_at(leader, acknowledgement_mode="explicit") as member:
        assert await code_of(member.getone()) is ErrorCode.CORRUPT_MESSAGE
        assert [(await member.getone()).offset for _ in range(2)] == [2, 5]
    assert leader.acknowledged() == [[(0, 1, RELEASE)], [(3, 4, GAP)], []]


async def test_a_hint_leads_to_the_new_leader_before_the_metadata_does(cluster, leader):
    hint = ShareFetchResponseLeader(leader_id=2, leader_epoch=1)
    moved = fetched(error_code=ErrorCode.NOT_LEADER_OR_FOLLOWER, current_leader=hint)
    leader.script += [records(0, 0), moved]
    cluster.brokers[2].script += [records(1, 1)]
    async with member_at(leader, acknowledgement_mode="explicit") as member:
        old = await member.getone()
        assert (await member.getone()).offset == 1
        assert not member.holds(old)


async def test_a_revoked_partition_is_forgotten_and_its_records_can_be_acknowledged(
    cluster, leader
):
    cluster.leaders = {0: 1, 1: 1}
    leader.script += [records(0, 0), records(0, 0, partition=1)]
    async with member_at(leader, acknowledgement_mode="explicit") as member:
        record = await member.getone()
        leader.assigned = [1]
        await until(lambda: member.assignment() == {("t", 1)})
        await member.getone()
        await member.acknowledge(record)
    (added,), (forgotten,) = leader.fetches[1].topics, leader.fetches[1].forgotten_topics_data
    assert ([each.partition_index for each in added.partitions], forgotten.partitions) == ([1], [0])


async def test_leaders_take_turns_and_a_frozen_one_is_passed_over(cluster, leader, monkeypatch):
    monkeypatch.setattr("minikafka.client.share.fetcher.PATIENCE_MS", 20)
    cluster.leaders, leader.assigned = {0: 1, 1: 2}, [0, 1]
    leader.script += [SILENCE]
    cluster.brokers[2].script += [records(n, n, partition=1) for n in range(50)]
    async with member_at(leader, acknowledgement_mode="implicit") as member:
        while not leader.fetches:
            await member.getone()
        assert [(await member.getone()).partition for _ in range(2)] == [1, 1]
    assert len(leader.fetches) == 1


@pytest.mark.parametrize(
    "step",
    [
        ErrorCode.GROUP_AUTHORIZATION_FAILED,
        fetched(error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED),
    ],
)
async def test_a_missing_permission_is_raised_and_the_next_call_asks_again(leader, step):
    leader.script += [step, records(0, 0)]
    async with member_at(leader) as member:
        assert await code_of(member.getone()) == getattr(step, "error_code", step)
        assert (await member.getone()).offset == 0


async def test_the_records_of_a_cancelled_call_go_to_the_next_one(leader):
    leader.script += [records(0, 0)]
    async with member_at(leader) as member:
        call = asyncio.create_task(member.getone())
        await until(lambda: leader.fetches)
        for task in asyncio.all_tasks() - {asyncio.current_task()}:
            if "ScriptedBroker" not in repr(task):
                task.cancel()
        await asyncio.wait([call])
        assert call.cancelled()
        assert (await member.getone()).offset == 0


async def test_a_worker_gets_the_records_of_a_fetch_that_it_has_cancelled(leader):
    leader.script += [records(0, 1)]
    async with member_at(leader, acknowledgement_mode="explicit") as member:
        call = asyncio.create_task(member.getmany(DEADLINE_MS))
        await until(lambda: leader.fetches)
        call.cancel()
        assert [each.offset for each in await member._feed.take_fetched()] == [0, 1]
        assert await member._feed.take_fetched() == []
    assert len(leader.fetches) == 1


async def test_a_waiting_call_ends_at_its_timeout_an_interruption_or_the_close(leader):
    async with member_at(leader) as member:
        with pytest.raises(KafkaTimeout):
            await member.getone(10)
        interrupted = asyncio.create_task(member.getmany(10**9))
        await asyncio.sleep(0)
        member._feed.interrupt()
        assert await interrupted == {}
        call = asyncio.create_task(member.getone())
        await asyncio.sleep(0)
    with pytest.raises(ClientNotRunning):
        await call


async def test_a_cluster_without_share_groups_is_refused_at_the_start(cluster, leader):
    leader.share_version = cluster.brokers[2].share_version = 0
    with pytest.raises(UnsupportedByCluster):
        await member_at(leader).start()


@pytest.mark.parametrize(
    "options",
    [
        {"group_id": ""},
        {"acknowledgement_mode": "auto"},
        {"acquire_mode": 1},
        {"max_poll_records": 0},
    ],
)
def test_a_wrong_option_is_named(options):
    with pytest.raises(ValueError, match=next(iter(options))):
        ShareConsumer("t", **{"group_id": "g"} | options)


async def test_options_can_have_their_java_names(leader):
    leader.script += [records(0, 0)]
    config = {"bootstrap.servers": leader.bootstrap_servers, "group.id": "g"}
    config |= {"share.acknowledgement.mode": "explicit", "share.acquire.mode": "batch_optimized"}
    async with ShareConsumer.from_config(config, "t") as member:
        await member.getone()
    assert (leader.fetches[0].share_acquire_mode, leader.acknowledged()) == (0, [[]])


@pytest.mark.parametrize("has_expired", [False, True])
@pytest.mark.parametrize("end", [HANG_UP, ErrorCode.SHARE_SESSION_NOT_FOUND])
async def test_a_lost_lock_causes_a_warning_only_if_it_has_expired(
    leader, caplog, end, has_expired
):
    leader.script += [records(0, 0), end, records(1, 1)]
    async with member_at(leader, acknowledgement_mode="explicit") as member:
        old, _ = await member.getone(), await member.getone()
        if has_expired:
            await let_pass(LOCK_MS)
        assert await code_of(member.acknowledge(old)) is ErrorCode.INVALID_RECORD_STATE
    assert ("may be delivered again" in caplog.text) == has_expired


async def test_acknowledgements_that_keep_failing_cause_a_warning(leader, caplog, monkeypatch):
    monkeypatch.setattr("minikafka.client.network.retry_warnings.GRACE_MS", 0)
    code = ErrorCode.COORDINATOR_NOT_AVAILABLE
    leader.handlers[ApiKey.SHARE_ACKNOWLEDGE] = lambda r: response_to(r, error_code=code)
    leader.script.append(records(0, 0))
    async with member_at(leader, acknowledgement_mode="explicit") as member:
        assert await code_of(member.acknowledge(await member.getone())) is code
        assert [code.name in each for each in caplog.messages] == [True]
