"""Start positions: the committed offset, then the reset policy, then an error."""

import asyncio
from typing import Any

import pytest

from minikafka import Consumer, KafkaError, TopicPartition
from minikafka.client.errors import NoOffset
from minikafka.client.network.requests import LATEST
from minikafka.protocol.api.list_offsets import ListOffsetsRequest
from minikafka.protocol.api.offset_fetch import OffsetFetchRequest
from minikafka.protocol.errors import ErrorCode

from ...support.waiting import DEADLINE_MS, until
from ...transport.scripted_broker import FETCH, LIST_OFFSETS, ScriptedBroker
from ..scripted_group import OFFSET_FETCH, member_at, take

T0, T1 = TopicPartition("t", 0), TopicPartition("t", 1)


def assigned(broker: ScriptedBroker, *names: TopicPartition, **options: Any) -> Consumer:
    """Return a consumer with assigned partitions, which does not join the group."""
    consumer = member_at(broker, **options)
    consumer._selection = None
    consumer.assign(names)
    return consumer


async def test_reading_starts_at_the_committed_offset(scripted, group):
    group.committed = {T0: 6}
    async with member_at(scripted) as consumer:
        assert await take(consumer, 1) == [6]
    assert not scripted.requests_of(LIST_OFFSETS)


@pytest.mark.parametrize(("option", "position"), [("earliest", 0), ("latest", 10)])
async def test_without_a_committed_offset_the_reset_policy_applies(
    scripted, group, option, position
):
    async with assigned(scripted, T0, auto_offset_reset=option) as consumer:
        assert await consumer.position(T0) == position


async def test_without_a_reset_policy_the_user_has_to_seek(scripted, group):
    async with assigned(scripted, T0, auto_offset_reset="none") as consumer:
        with pytest.raises(NoOffset, match=r"t-0 .*auto_offset_reset"):
            await consumer.getone(timeout_ms=DEADLINE_MS)
        consumer.seek(T0, 3)
        assert await take(consumer, 1) == [3]


async def test_a_seek_during_the_lookup_is_kept(scripted, group):
    group.committed = {T0: 6}
    consumer = assigned(scripted, T0)

    def seek_meanwhile(request: OffsetFetchRequest) -> Any:
        consumer.seek(T0, 2)
        return group.fetch_offsets(request)

    scripted.handlers[OFFSET_FETCH] = seek_meanwhile
    async with consumer:
        assert await take(consumer, 1) == [2]


async def test_an_assigned_partition_that_is_missing_in_the_metadata_is_read_later(
    scripted, cluster, group
):
    group.committed = {T0: 6}
    async with assigned(scripted, T0, T1) as consumer:
        await until(lambda: scripted.requests_of(OFFSET_FETCH))
        assert await take(consumer, 1) == [6]
        cluster.leaders = {0: 1, 1: 1}
        assert sorted(await take(consumer, 13)) == sorted([7, 8, 9, *range(10)])


async def test_a_partition_without_a_leader_delays_no_other(scripted, cluster, group):
    cluster.leaders = {0: 1, 1: -1}
    async with assigned(scripted, T1) as consumer:
        while not scripted.requests_of(OFFSET_FETCH):
            await consumer.getmany(timeout_ms=20)
        consumer.assign([T0, T1])
        assert await take(consumer, 10) == list(range(10))
        cluster.leaders = {0: 1, 1: 1}
        assert await take(consumer, 10) == list(range(10))


@pytest.mark.parametrize("option", ["earliest", "by_duration:PT1H"])
async def test_without_a_group_a_partition_without_a_leader_is_read_later(
    scripted, cluster, group, monkeypatch, caplog, option
):
    monkeypatch.setattr("minikafka.client.consume.positions.LEADER_WAIT_MS", 20)
    cluster.leaders = {0: 1, 1: -1}
    async with member_at(scripted, group_id=None, auto_offset_reset=option) as consumer:
        assert consumer.positions().keys() == {T0}
        assert "t-1 has no leader" in caplog.text
        cluster.leaders = {0: 1, 1: 1}
        await consumer.position(T1)


async def test_without_a_group_start_waits_for_a_new_leader(scripted, cluster, group):
    cluster.leaders = {0: 1, 1: -1}

    def elect(request: ListOffsetsRequest) -> Any:
        cluster.leaders = {0: 1, 1: 1}
        return group.list_offsets(request)

    scripted.handlers[LIST_OFFSETS] = elect
    async with member_at(scripted, group_id=None) as consumer:
        assert consumer.positions().keys() == {T0, T1}


async def test_no_lookup_begins_while_the_consumer_closes(scripted, cluster, group):
    cluster.leaders = {0: -1}
    consumer = await assigned(scripted, T0).start()
    running = consumer._running
    assert running is not None
    closing = asyncio.create_task(consumer.close())
    while not closing.done():
        await asyncio.sleep(0)
        for callback in running.network.on_change:
            callback()  # as after new metadata
    assert not [task for task in asyncio.all_tasks() if "Positions" in repr(task)]


async def test_without_a_group_an_unknown_partition_raises(scripted, group, monkeypatch):
    monkeypatch.setattr("minikafka.client.network.network.UNKNOWN_TOPIC_GRACE_MS", 0)
    with pytest.raises(ValueError, match=r"topic t .*partition 1"):
        await assigned(scripted, T1, group_id=None).start()


@pytest.mark.parametrize(
    ("key", "code", "subject"),
    [
        (LIST_OFFSETS, ErrorCode.TOPIC_AUTHORIZATION_FAILED, "t-0"),
        (OFFSET_FETCH, ErrorCode.GROUP_AUTHORIZATION_FAILED, "group 'g'"),
    ],
)
async def test_a_lookup_without_permission_raises_once_and_is_repeated(
    scripted, cluster, group, key, code, subject
):
    cluster.leaders = {0: 1, 1: 1}
    accept = scripted.handlers[key]

    def refuse(request: Any) -> Any:
        answer = accept(request)
        all_refused = answer.groups if key == OFFSET_FETCH else answer.topics[0].partitions
        for refused in all_refused:
            refused.error_code = int(code)
        return answer

    scripted.handlers[key] = refuse
    async with assigned(scripted, T0, T1) as consumer:
        for call in (consumer.getone, consumer.getone, lambda **_: consumer.position(T0)):
            with pytest.raises(KafkaError, match=subject) as caught:
                await call(timeout_ms=DEADLINE_MS)
            assert caught.value.code is code
        scripted.handlers[key] = accept
        assert await take(consumer, 1) == [0]


async def test_the_lookup_retries_after_retriable_errors(scripted, group):
    codes = [ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.OFFSET_NOT_AVAILABLE]

    def answer_later(request: ListOffsetsRequest) -> Any:
        answer = group.list_offsets(request)
        if codes:
            answer.topics[0].partitions[0].error_code = int(codes.pop())
        return answer

    scripted.handlers[LIST_OFFSETS] = answer_later
    async with assigned(scripted, T0) as consumer:
        assert await take(consumer, 1) == [0]


async def test_committed_offsets_are_requested_as_stable(scripted, group):
    async with assigned(scripted, T0) as consumer:
        assert await take(consumer, 1) == [0]
        assert await consumer.committed(T0) is None
    assert [each.require_stable for each in scripted.requests_of(OFFSET_FETCH)] == [True, True]


async def test_an_unexpected_exception_is_raised_to_the_user(scripted, group, monkeypatch):
    async with assigned(scripted) as consumer:

        async def fault(_: object) -> None:
            raise ZeroDivisionError("out of the blue")

        assert consumer._running is not None
        positions = consumer._running.fetcher.positions
        monkeypatch.setattr(positions, "_find_committed", fault)
        consumer.assign([T0])
        with pytest.raises(KafkaError, match="out of the blue"):
            await consumer.getone(timeout_ms=DEADLINE_MS)
    assert not scripted.requests_of(FETCH)


@pytest.mark.parametrize(("found", "expected"), [(4, 4), (-1, 10)])
async def test_a_reset_by_duration_finds_its_first_record_or_the_end(
    scripted, group, found, expected
):
    def list_offsets(request: ListOffsetsRequest) -> Any:
        answer = group.list_offsets(request)
        if request.topics[0].partitions[0].timestamp >= 0:
            answer.topics[0].partitions[0].offset = found
        return answer

    scripted.handlers[LIST_OFFSETS] = list_offsets
    options = {"auto_offset_reset": "by_duration:PT1H", "wall_clock": lambda: 10_000.0}
    async with assigned(scripted, T0, **options) as consumer:
        assert await consumer.position(T0) == expected
    times = [each.topics[0].partitions[0].timestamp for each in scripted.requests_of(LIST_OFFSETS)]
    assert times == [LATEST, 6_400_000]


async def test_a_new_group_warns_of_a_partition_that_had_no_leader_at_its_start(
    scripted, cluster, group, monkeypatch, caplog
):
    monkeypatch.setattr("minikafka.client.consume.positions.LEADER_WAIT_MS", 200)
    cluster.leaders = {0: 1, 1: -1}
    async with assigned(scripted, T0, T1, auto_offset_reset="latest") as consumer:
        cluster.leaders = {0: 1, 1: 1}
        await consumer.position(T1)
    assert "t-1 when it started, so it skips" in caplog.text
