"""What is special to `Consumer(group_protocol="consumer")`; test_session has what is not."""

import asyncio

import pytest

from minikafka import Consumer, KafkaError, Producer, RebalanceListener, TopicPartition, Worker
from minikafka.client.errors import UnsupportedByCluster
from minikafka.protocol.api.consumer_group_heartbeat import ConsumerGroupHeartbeatResponse
from minikafka.protocol.api.offset_fetch import OffsetFetchResponse, OffsetFetchResponseGroup
from minikafka.protocol.errors import ErrorCode

from ...support.waiting import DEADLINE_MS, DEADLINE_S, until
from ..scripted_group import CONSUMER_GROUP_HEARTBEAT, OFFSET_FETCH, member_at, take

T0, T1 = TopicPartition("t", 0), TopicPartition("t", 1)


@pytest.fixture
def group_protocol() -> str:
    return "consumer"


async def test_a_partition_is_given_up_after_the_commit_and_the_listener(scripted, cluster, group):
    class Watching(RebalanceListener):
        async def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
            group.heartbeat_generation = 0
            await until(lambda: group.heartbeat_generation)
            seen.append((revoked, group.committed.get(T1), group.claimed))

    seen, cluster.leaders = [], {0: 1, 1: 1}
    consumer = member_at(scripted, enable_auto_commit=True)
    consumer.subscribe(["t"], listener=Watching())
    async with consumer, asyncio.timeout(DEADLINE_S):
        await take(consumer, 20)
        group.withdrawn = {1}
        while group.claimed != {0}:
            assert await consumer.getmany(timeout_ms=5) == {}
        assert seen == [({T1}, 10, {0, 1})]
        assert consumer.positions() == {T0: 10}
        assert len(scripted.requests_of(OFFSET_FETCH)) == 1


@pytest.mark.parametrize(("stop_s", "timeout_ms"), [(20, 45_000), (float("inf"), 2**31 - 1)])
async def test_a_worker_adds_its_two_waits_to_the_rebalance_timeout(
    scripted, group, stop_s, timeout_ms
):
    consumer = member_at(scripted, max_poll_interval_ms=5000)
    async with Worker(consumer, id, stop_timeout_s=stop_s):
        await until(lambda: scripted.requests_of(CONSUMER_GROUP_HEARTBEAT))
    assert scripted.requests_of(CONSUMER_GROUP_HEARTBEAT)[0].rebalance_timeout_ms == timeout_ms


async def test_a_commit_with_a_stale_epoch_is_repeated_for_owned_partitions(scripted, group):
    async with member_at(scripted) as consumer:
        await take(consumer, 3)
        group.commit_codes = [ErrorCode.STALE_MEMBER_EPOCH] * 2
        with pytest.raises(KafkaError) as raised:
            await consumer.commit({T1: 1})
        assert raised.value.code is ErrorCode.ILLEGAL_GENERATION
        group.generation += 1
        await consumer.commit()
        assert (group.commits, consumer.group_metadata().generation) == ([{T0: 3}], 2)


async def test_committed_offsets_are_fetched_with_the_latest_epoch(scripted, group):
    def fetch_offsets(request):
        (asked,) = request.groups
        group.generation = 2
        if asked.member_epoch == 2 and asked.member_id:
            return group.fetch_offsets(request)
        code = ErrorCode.STALE_MEMBER_EPOCH
        stale = OffsetFetchResponseGroup(group_id="g", topics=[], error_code=code)
        return OffsetFetchResponse(groups=[stale])

    group.committed, scripted.handlers[OFFSET_FETCH] = {T0: 4}, fetch_offsets
    async with member_at(scripted) as consumer:
        assert await take(consumer, 1) == [4]


async def test_a_consumer_that_has_left_fetches_offsets_without_an_epoch(scripted, group):
    async with member_at(scripted) as consumer:
        await take(consumer, 1)
        await consumer.unsubscribe()
        consumer.assign([T0])
        await take(consumer, 1)
    assert scripted.requests_of(OFFSET_FETCH)[-1].groups[0].member_id is None


async def test_a_member_leaves_although_its_coordinator_has_moved(scripted, cluster, group):
    def heartbeat(request):
        if request.member_epoch < 0 and codes:
            return ConsumerGroupHeartbeatResponse(
                error_code=codes.pop(), member_epoch=0, heartbeat_interval_ms=0
            )
        return group.consumer_heartbeat(request)

    codes = [ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.NOT_COORDINATOR]
    cluster.brokers[2], scripted.handlers[CONSUMER_GROUP_HEARTBEAT] = scripted, heartbeat
    async with member_at(scripted) as consumer:
        await take(consumer, 1)
    assert group.has_left


@pytest.mark.parametrize("has_api", [False, True], ids=["old broker", "during an upgrade"])
async def test_a_cluster_without_the_protocol_is_an_error(scripted, group, has_api):
    scripted.handlers[CONSUMER_GROUP_HEARTBEAT] = lambda _: ConsumerGroupHeartbeatResponse(
        error_code=ErrorCode.UNSUPPORTED_VERSION, member_epoch=0, heartbeat_interval_ms=0
    )
    if not has_api:
        key = CONSUMER_GROUP_HEARTBEAT
        scripted.versions = [each for each in scripted.versions if each.api_key != key]
    async with member_at(scripted) as consumer:
        for _ in range(2):
            with pytest.raises(UnsupportedByCluster, match="classic"):
                await consumer.getone(DEADLINE_MS)


@pytest.mark.parametrize(
    ("protocol", "option", "value"),
    [
        ("consumer", "session_timeout_ms", 10_000),
        ("consumer", "heartbeat_interval_ms", 300),
        ("consumer", "partition_assignment_strategy", "range"),
        ("classic", "group_remote_assignor", "range"),
        ("classic", "group_protocol", "share"),
    ],
)
def test_an_option_of_another_protocol_is_an_error(protocol, option, value):
    with pytest.raises(ValueError, match=option):
        Consumer("t", group_id="g", **{"group_protocol": protocol, option: value})


def test_the_protocol_has_its_java_name():
    config = {"group.id": "g", "group.protocol": "CONSUMER", "group.remote.assignor": "range"}
    assert Consumer.from_config(config).group_protocol == "consumer"
    Producer.from_config({"group.protocol": "classic"})
    with pytest.raises(ValueError, match=r"group\.protocol"):
        Producer.from_config({"group.protocol": "consumer"})
