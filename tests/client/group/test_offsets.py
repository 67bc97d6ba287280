"""Committed offsets from coordinators of every version, also while the group moves or loads."""

from collections.abc import Callable

import pytest

from minikafka.client.errors import KafkaTimeout, UnsupportedByCluster
from minikafka.client.group.offsets import fetch_committed
from minikafka.client.record import OffsetAndMetadata
from minikafka.protocol.api.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from minikafka.protocol.api.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartition,
    OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
)
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.topic_partition import TopicPartition

from ...broker.in_process import serving
from ...support.waiting import DEADLINE_MS
from ...transport.scripted_broker import HANG_UP, ScriptedBroker
from ..cluster import Cluster, admin_at
from ..coordination import FIND_COORDINATOR, coordinated_by, coordinator_at, serve_up_to

OFFSET_FETCH = 9
T0, T1 = TopicPartition("t", 0), TopicPartition("t", 1)
COMMITTED = {0: (70, "note", 5)}
"""Offset, metadata and leader epoch that the scripted group has committed, by partition."""


def response_to(request: OffsetFetchRequest, code: ErrorCode, partition_code: ErrorCode) -> object:
    """Return the response with COMMITTED, in the form of the request."""
    if request.groups:
        wanted = request.groups[0].topics
        indexes = list(COMMITTED) if wanted is None else wanted[0].partition_indexes
        partitions = [
            OffsetFetchResponsePartitions(**_fields(index, partition_code)) for index in indexes
        ]
        topic = OffsetFetchResponseTopics(name="t", partitions=[] if code else partitions)
        topic.topic_id = wanted[0].topic_id if wanted else topic.topic_id
        topics = [topic]
        group = OffsetFetchResponseGroup(group_id="g", topics=topics, error_code=int(code))
        return OffsetFetchResponse(groups=[group])
    wanted = request.topics
    indexes = list(COMMITTED) if wanted is None else wanted[0].partition_indexes
    partitions = [
        OffsetFetchResponsePartition(**_fields(index, partition_code)) for index in indexes
    ]
    topics = [OffsetFetchResponseTopic(name="t", partitions=[] if code else partitions)]
    return OffsetFetchResponse(topics=topics, error_code=int(code))


def _fields(index: int, code: ErrorCode) -> dict[str, object]:
    offset, metadata, epoch = COMMITTED.get(index, (-1, "", -1))
    return {
        "partition_index": index,
        "committed_offset": -1 if code else offset,
        "committed_leader_epoch": epoch,
        "metadata": metadata,
        "error_code": int(code),
    }


def group_with(*codes: ErrorCode | object) -> Callable[[OffsetFetchRequest], object]:
    """Return a handler: the n-th request gets the n-th error, later ones the offsets."""
    left = list(codes)

    def handle(request: OffsetFetchRequest) -> object:
        code = left.pop(0) if left else ErrorCode.NONE
        return response_to(request, code, ErrorCode.NONE) if isinstance(code, ErrorCode) else code

    return handle


@pytest.mark.parametrize("version", range(1, 11))
async def test_every_response_version_returns_the_committed_offsets(scripted, version):
    scripted.handlers[OFFSET_FETCH] = group_with()
    serve_up_to(scripted, OFFSET_FETCH, version, first=1)
    async with coordinator_at(scripted.port) as coordinator:
        committed = await fetch_committed(coordinator, [T0, T1], DEADLINE_MS)
        epoch = 5 if version >= 5 else -1
        assert committed == {T0: OffsetAndMetadata(70, "note", epoch)}
        if version >= 2:
            assert await fetch_committed(coordinator, None, DEADLINE_MS) == committed
    assert {spoken for key, spoken, _ in scripted.requests if key == OFFSET_FETCH} == {
        version,
        min(version, 9),  # Only a request for named partitions has topic ids.
    }


@pytest.mark.parametrize("version", [7, 9])
async def test_offsets_of_groups_leave_out_only_groups_that_have_moved(scripted, version):
    serve_up_to(scripted, OFFSET_FETCH, version)
    scripted.handlers[OFFSET_FETCH] = group_with(
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.NONE,
        ErrorCode.NOT_COORDINATOR,
        ErrorCode.GROUP_AUTHORIZATION_FAILED,
    )
    async with admin_at(scripted) as admin:
        offsets = {T0: OffsetAndMetadata(70, "note", 5)}
        assert await admin.list_offsets_of_groups(["g"], 1) == {"g": offsets}
        assert await admin.list_offsets_of_groups(["g"], 1) == {}
        with pytest.raises(KafkaError, match="group 'g': ") as caught:
            await admin.list_offsets_of_groups(["g"], 1)
    assert caught.value.code is ErrorCode.GROUP_AUTHORIZATION_FAILED


async def test_a_coordinator_that_cannot_list_all_offsets_raises(scripted):
    serve_up_to(scripted, OFFSET_FETCH, 1)
    async with coordinator_at(scripted.port) as coordinator:
        with pytest.raises(UnsupportedByCluster, match="pass the partitions"):
            await fetch_committed(coordinator, None, DEADLINE_MS)
    assert not scripted.requests_of(OFFSET_FETCH)


async def test_an_empty_list_sends_no_request(scripted):
    async with coordinator_at(scripted.port) as coordinator:
        assert await fetch_committed(coordinator, [], DEADLINE_MS) == {}
    assert not scripted.requests_of(FIND_COORDINATOR)


@pytest.mark.parametrize("version", [7, 9])
async def test_unstable_offsets_are_requested_until_they_are_stable(scripted, version):
    answers = [ErrorCode.UNSTABLE_OFFSET_COMMIT] * 2

    def handle(request: OffsetFetchRequest) -> object:
        assert request.require_stable
        return response_to(request, ErrorCode.NONE, answers.pop() if answers else ErrorCode.NONE)

    scripted.handlers[OFFSET_FETCH] = handle
    serve_up_to(scripted, OFFSET_FETCH, version)
    async with coordinator_at(scripted.port) as coordinator:
        committed = await fetch_committed(coordinator, [T0], DEADLINE_MS, require_stable=True)
    assert committed[T0].offset == 70
    assert len(scripted.requests_of(OFFSET_FETCH)) == 3
    assert len(scripted.requests_of(FIND_COORDINATOR)) == 1


async def test_old_coordinators_get_no_require_stable(scripted):
    scripted.handlers[OFFSET_FETCH] = group_with()
    serve_up_to(scripted, OFFSET_FETCH, 6)
    async with coordinator_at(scripted.port) as coordinator:
        assert await fetch_committed(coordinator, [T0], DEADLINE_MS, require_stable=True)


@pytest.mark.parametrize("answer", [ErrorCode.NOT_COORDINATOR, HANG_UP])
async def test_the_request_follows_the_group_to_its_new_coordinator(answer):
    async with ScriptedBroker() as old, ScriptedBroker() as new:
        Cluster(old, new)
        old.handlers[OFFSET_FETCH] = group_with(answer, answer, answer, answer)
        new.handlers[OFFSET_FETCH] = group_with(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        old.handlers[FIND_COORDINATOR] = new.handlers[FIND_COORDINATOR] = coordinated_by(1, 2)
        async with coordinator_at(old.port) as coordinator:
            assert (await fetch_committed(coordinator, [T0], DEADLINE_MS))[T0].offset == 70
        assert len(old.requests_of(OFFSET_FETCH)) == 1
        assert len(new.requests_of(OFFSET_FETCH)) == 2


async def test_an_unreachable_coordinator_does_not_use_up_the_timeout(monkeypatch):
    monkeypatch.setattr("minikafka.client.group.coordinator.CONNECT_MS", 100)
    async with ScriptedBroker() as old, ScriptedBroker() as new:
        Cluster(old, new)
        new.handlers[OFFSET_FETCH] = group_with()
        new.handlers[FIND_COORDINATOR] = coordinated_by(1, 1, 2)
        async with coordinator_at(new.port) as coordinator:
            await old.stop()
            assert (await fetch_committed(coordinator, [T0], DEADLINE_MS))[T0].offset == 70


async def test_version_1_reports_a_moved_group_in_each_partition(scripted):
    answers = [ErrorCode.NOT_COORDINATOR]

    def handle(request: OffsetFetchRequest) -> object:
        return response_to(request, ErrorCode.NONE, answers.pop() if answers else ErrorCode.NONE)

    scripted.handlers[OFFSET_FETCH] = handle
    serve_up_to(scripted, OFFSET_FETCH, 1)
    async with coordinator_at(scripted.port) as coordinator:
        assert (await fetch_committed(coordinator, [T0], DEADLINE_MS))[T0].offset == 70
    assert len(scripted.requests_of(FIND_COORDINATOR)) == 2


async def test_a_fatal_error_names_the_group_or_the_partition(scripted):
    group_error, partition_error = (
        ErrorCode.GROUP_AUTHORIZATION_FAILED,
        ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    )
    async with coordinator_at(scripted.port) as coordinator:
        scripted.handlers[OFFSET_FETCH] = lambda asked: response_to(asked, group_error, group_error)
        with pytest.raises(KafkaError, match="group 'g'") as caught:
            await fetch_committed(coordinator, [T0], DEADLINE_MS)
        assert caught.value.code is group_error
        scripted.handlers[OFFSET_FETCH] = lambda asked: response_to(
            asked, ErrorCode.NONE, partition_error
        )
        with pytest.raises(KafkaError, match="t-0") as caught:
            await fetch_committed(coordinator, [T0], DEADLINE_MS)
        assert caught.value.code is partition_error


async def test_a_coordinator_that_keeps_loading_causes_a_timeout(scripted):
    busy = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    handlers = {
        OFFSET_FETCH: lambda asked: response_to(asked, busy, ErrorCode.NONE),
        FIND_COORDINATOR: coordinated_by(1),
    }
    scripted.handlers |= handlers
    async with coordinator_at(scripted.port) as coordinator:
        with pytest.raises(KafkaTimeout, match="group 'g'"):
            await fetch_committed(coordinator, None, 50)


async def test_our_broker_returns_the_committed_offsets(tmp_path):
    async with serving(tmp_path) as node:
        await node.create("t", partitions=2)
        async with coordinator_at(node.address[1]) as coordinator:
            assert await fetch_committed(coordinator, None, DEADLINE_MS) == {}
            written = OffsetCommitRequestPartition(
                partition_index=1,
                committed_offset=7,
                committed_leader_epoch=0,
                committed_metadata="so far",
            )
            topic = OffsetCommitRequestTopic(name="t", partitions=[written])
            answer = await node.call(OffsetCommitRequest(group_id="g", topics=[topic]), 9)
            assert answer.topics[0].partitions[0].error_code == 0
            committed = {T1: OffsetAndMetadata(7, "so far", 0)}
            assert await fetch_committed(coordinator, None, DEADLINE_MS) == committed
            assert await fetch_committed(coordinator, [T0, T1], DEADLINE_MS) == committed
