"""Groups move to the new leader of their partition, and keep all acknowledged changes."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio

from minikafka.broker.coordinator.shard import WRITE_TIMEOUT_MS
from minikafka.broker.group.kind import Identity
from minikafka.broker.replica import following
from minikafka.broker.transaction.markers import Results, TransactionEnd, append_markers
from minikafka.protocol.api.describe_groups import DescribeGroupsRequest
from minikafka.protocol.api.join_group import JoinGroupRequest
from minikafka.protocol.api.list_groups import ListGroupsRequest
from minikafka.protocol.api.metadata import MetadataRequest
from minikafka.protocol.api.sync_group import SyncGroupRequest
from minikafka.protocol.batch import HEADER_BYTES
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.markers import Marker

from ...support.parts import parts_of
from ...support.waiting import until
from ..handlers.group_member import GROUP, RawMember, committed
from ..handlers.other_brokers import OTHER, change
from ..in_process import ServedNode, SteppedLoop, as_after_kill, run_stepped, serving
from .moving import (
    INDEX,
    LOADING,
    NOT_COORDINATOR,
    OFFSETS_TOPIC,
    OUTSIDER,
    PRODUCER,
    begin,
    commit,
    commits_of,
    groups_of,
    lose,
    offset_of,
    offsets_partition,
    replicate,
    take_over,
)


@pytest_asyncio.fixture
async def member(node: ServedNode) -> AsyncIterator[RawMember]:
    """A client that has not joined a group yet."""
    yield await begin(node)


async def test_the_next_coordinator_has_the_same_offsets_and_generation(tmp_path: Path) -> None:
    async with serving(tmp_path / "node") as node:
        await node.create("orders")
        member = await RawMember.of(node)
        await member.settle()
        assert await member.commit(7) == ErrorCode.NONE
        copy = as_after_kill(tmp_path / "node")
        await member.commit(8)
    async with serving(copy) as successor:
        await until(lambda: groups_of(successor).find(GROUP) != LOADING)
        moved = RawMember(await successor.connect())
        moved.member_id, moved.generation = member.member_id, member.generation
        assert await committed(successor) == 7
        assert await moved.heartbeat() == ErrorCode.NONE
        assert (await moved.sync()).assignment == b"all"
        assert await moved.commit(9) == ErrorCode.NONE
        moved.generation -= 1
        assert await moved.commit(10) == ErrorCode.ILLEGAL_GENERATION
        assert await committed(successor) == 9


async def test_a_former_leader_refuses_requests_for_its_groups(
    node: ServedNode, member: RawMember
) -> None:
    await member.settle()
    assert await member.commit(7) == ErrorCode.NONE
    lose(node)
    assert await member.heartbeat() == NOT_COORDINATOR
    assert await member.commit(8) == NOT_COORDINATOR
    assert (await member.join()).error_code == NOT_COORDINATOR
    assert (await member.sync()).error_code == NOT_COORDINATOR
    assert groups_of(node).find(GROUP) == NOT_COORDINATOR
    (group,) = (await node.call(DescribeGroupsRequest(groups=[GROUP]))).groups
    assert group.error_code == NOT_COORDINATOR
    assert (await node.call(ListGroupsRequest())).groups == []


async def parked(node: ServedNode, member: RawMember, request: Any) -> None:
    """Send a request that waits for its response."""
    other = await node.connect()
    member.client.send(request)
    assert await member.client.is_silent(other, MetadataRequest(topics=[]))


async def test_a_waiting_join_is_sent_to_the_next_coordinator(
    node: ServedNode, member: RawMember
) -> None:
    await member.settle()
    second = RawMember(await node.connect(), instance_id="second")
    await parked(node, second, second.join_request())
    lose(node)
    assert (await second.client.receive(JoinGroupRequest)).error_code == NOT_COORDINATOR


async def test_a_waiting_sync_is_sent_to_the_next_coordinator(
    node: ServedNode, member: RawMember
) -> None:
    await member.join()
    change(node, OFFSETS_TOPIC, INDEX, replicas=[1, OTHER], isr=[1, OTHER])
    await parked(node, member, member.sync_request(**{member.member_id: b"all"}))
    lose(node)
    assert (await member.client.receive(SyncGroupRequest)).error_code == NOT_COORDINATOR


async def test_an_unfinished_commit_is_not_acknowledged_but_counts_if_logged(
    node: ServedNode, member: RawMember
) -> None:
    del member
    change(node, OFFSETS_TOPIC, INDEX, replicas=[1, OTHER], isr=[1, OTHER])
    answers = commit(node, 7)
    await until(lambda: offsets_partition(node).log.flushed_offset == 1)
    assert answers == []
    lose(node)
    assert answers == [NOT_COORDINATOR]
    take_over(node, [1, OTHER])
    assert offset_of(node) == LOADING
    replicate(node)
    await until(lambda: offset_of(node) == 7)
    assert answers == [NOT_COORDINATOR]


async def test_a_commit_that_the_next_leader_lacks_is_lost(
    node: ServedNode, member: RawMember
) -> None:
    del member
    assert await acknowledged(node, 6)
    change(node, OFFSETS_TOPIC, INDEX, replicas=[1, OTHER], isr=[1, OTHER])
    answers = commit(node, 7)
    await until(lambda: offsets_partition(node).log.flushed_offset == 2)
    lose(node)
    following.truncate_to(offsets_partition(node), 1)
    take_over(node, [1])
    await until(lambda: offset_of(node) == 6)
    assert answers == [NOT_COORDINATOR]


async def acknowledged(node: ServedNode, offset: int) -> bool:
    """Whether a commit gets a response."""
    answers = commit(node, offset)
    await until(lambda: answers)
    return answers == [ErrorCode.NONE]


async def test_a_new_leader_loads_groups_up_to_the_high_watermark(
    node: ServedNode, member: RawMember
) -> None:
    await member.settle()
    assert await member.commit(7) == ErrorCode.NONE
    partition = offsets_partition(node)
    change(node, OFFSETS_TOPIC, INDEX, replicas=[1, OTHER], isr=[1, OTHER])
    answers = commit_as(node, member, 8)
    await until(lambda: partition.log.flushed_offset == partition.log.log_end_offset)
    lose(node)
    take_over(node, [1, OTHER])
    assert await member.heartbeat() == ErrorCode.NONE
    assert await member.commit(9) == LOADING
    listed = await node.call(ListGroupsRequest())
    assert listed.error_code == LOADING
    replicate(node)
    await until(lambda: groups_of(node).find(GROUP) != LOADING)
    assert await member.heartbeat() == ErrorCode.NONE
    assert offset_of(node) == 8
    assert answers == [NOT_COORDINATOR]


def commit_as(node: ServedNode, member: RawMember, offset: int) -> list[ErrorCode]:
    """Start a commit as this member; the list gets the response."""
    answers: list[ErrorCode] = []
    identity = Identity(member.member_id, None, member.generation)
    commits = commits_of(node, offset)
    groups_of(node).offsets.commit(GROUP, identity, commits, answers.append)
    return answers


async def test_a_coordinator_reloads_its_groups_after_losing_the_controller(
    node: ServedNode, member: RawMember
) -> None:
    del member
    change(node, OFFSETS_TOPIC, INDEX, replicas=[1, OTHER], isr=[1, OTHER])
    answers = commit(node, 7)
    await until(lambda: offsets_partition(node).log.flushed_offset == 1)
    parts_of(node.node).replicas.lease.suspend(True)
    assert (answers, offset_of(node)) == ([NOT_COORDINATOR], NOT_COORDINATOR)
    parts_of(node.node).replicas.lease.suspend(False)
    assert offset_of(node) == LOADING
    replicate(node)
    await until(lambda: offset_of(node) == 7)


async def test_a_damaged_record_is_logged_and_other_groups_stay_available(
    node: ServedNode, member: RawMember, caplog: pytest.LogCaptureFixture
) -> None:
    del member
    assert await acknowledged(node, 7)
    partition = offsets_partition(node)
    with Path(partition.log.segments[0].file.path).open("r+b") as file:
        file.seek(HEADER_BYTES)
        file.write(b"\0")  # the length of the first record
    groups_of(node).resign_partition(INDEX)
    groups_of(node).lead(partition, 8)
    await until(lambda: "cannot load the groups" in caplog.text)
    assert offset_of(node) == NOT_COORDINATOR
    assert (await node.call(ListGroupsRequest())).error_code == ErrorCode.NONE


async def test_a_metadata_change_within_the_leader_epoch_does_not_affect_groups(
    node: ServedNode, member: RawMember
) -> None:
    await member.settle()
    before = groups_of(node).find(GROUP)
    change(node, OFFSETS_TOPIC, INDEX, replicas=[1, OTHER], isr=[1])
    groups_of(node).lead(offsets_partition(node), 8)
    assert groups_of(node).find(GROUP) is before


def test_a_slow_commit_times_out_and_counts_in_the_order_of_the_log(
    tmp_path: Path,
) -> None:
    async def test(loop: SteppedLoop) -> None:
        async with serving(tmp_path / "node") as node:
            await begin(node)
            change(node, OFFSETS_TOPIC, INDEX, replicas=[1, OTHER], isr=[1, OTHER])
            late = commit(node, 7)
            await until(lambda: offsets_partition(node).log.flushed_offset == 1)
            loop.advance(WRITE_TIMEOUT_MS / 1000 + 0.1)
            await until(lambda: late)
            assert late == [ErrorCode.COORDINATOR_NOT_AVAILABLE]
            answers = commit(node, 8)
            await until(lambda: offsets_partition(node).log.flushed_offset == 2)
            assert offset_of(node) is None
            replicate(node)
            await until(lambda: answers)
            assert answers == [ErrorCode.NONE]
            assert (late, offset_of(node)) == ([ErrorCode.COORDINATOR_NOT_AVAILABLE], 8)

    run_stepped(test)


def test_a_commit_waits_longer_only_if_the_last_write_was_slow(tmp_path: Path) -> None:
    async def test(loop: SteppedLoop) -> None:
        async with serving(tmp_path / "node") as node:

            async def commit_within(seconds: float) -> list[ErrorCode]:
                log = offsets_partition(node).log
                offset = log.log_end_offset
                answers = commit(node, offset)
                await until(lambda: log.flushed_offset > offset)
                loop.advance(seconds)
                await node.call(MetadataRequest(topics=[]))  # The timers that are due have run.
                replicate(node)
                await until(lambda: answers and offset_of(node) == offset)
                return answers

            await begin(node)
            change(node, OFFSETS_TOPIC, INDEX, replicas=[1, OTHER], isr=[1, OTHER])
            late_s = WRITE_TIMEOUT_MS / 1000 + 0.1
            assert await commit_within(late_s) == [ErrorCode.COORDINATOR_NOT_AVAILABLE]
            assert await commit_within(late_s) == [ErrorCode.NONE]
            assert await commit_within(0) == [ErrorCode.NONE]
            assert await commit_within(late_s) == [ErrorCode.COORDINATOR_NOT_AVAILABLE]

    run_stepped(test)


async def committed_in_transaction(node: ServedNode, offset: int) -> None:
    """Let a producer commit an offset in a transaction that stays open."""
    answers: list[ErrorCode] = []
    commits = commits_of(node, offset)
    offsets_partition(node).producers.admit(PRODUCER, None)
    groups_of(node).offsets.commit_in_transaction(
        GROUP, OUTSIDER, PRODUCER, commits, answers.append
    )
    await until(lambda: answers)
    assert answers == [ErrorCode.NONE]


def write_marker(node: ServedNode) -> list[Results]:
    """Start to commit the transaction; the list gets the result."""
    results: list[Results] = []
    end = TransactionEnd(PRODUCER, Marker(is_commit=True, coordinator_epoch=0))
    partition = offsets_partition(node).log_name
    append_markers(end, [partition], parts_of(node.node).replicas, 0, results.append)
    return results


@pytest.mark.parametrize("is_marker_lost", [False, True])
async def test_a_transaction_ends_although_its_group_gets_another_coordinator(
    node: ServedNode, member: RawMember, is_marker_lost: bool
) -> None:
    """The old coordinator has written the marker, but does not know whether it is replicated."""
    del member
    await committed_in_transaction(node, 7)
    change(node, OFFSETS_TOPIC, INDEX, replicas=[1, OTHER], isr=[1, OTHER])
    results = write_marker(node)
    partition = offsets_partition(node)
    await until(lambda: partition.log.flushed_offset == 2)
    lose(node)
    assert results == [{partition.log_name: ErrorCode.NOT_LEADER_OR_FOLLOWER}]
    if is_marker_lost:
        following.truncate_to(partition, 1)
    take_over(node, [1])
    await until(lambda: offset_of(node) != LOADING)
    assert offset_of(node) == (None if is_marker_lost else 7)
    results = write_marker(node)  # The transaction coordinator repeats it.
    await until(lambda: results)
    assert results == [{partition.log_name: ErrorCode.NONE}]
    assert offset_of(node) == 7
