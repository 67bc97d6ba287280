"""The group coordinator: partitions of groups, loading, expiration, and a full disk."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from minikafka.broker.group.classic.group import Join, Joined
from minikafka.broker.group.coordinator import GroupCoordinator
from minikafka.broker.group.kind import Identity
from minikafka.broker.group.offsets import Change, CommittedOffset
from minikafka.broker.peers.leaders import partition_of
from minikafka.broker.runtime.process import WallClock
from minikafka.hosting.system.sockets import new_node_loop
from minikafka.protocol.api.delete_groups import DeleteGroupsRequest
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest
from minikafka.protocol.api.leave_group import LeaveGroupRequest
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ...support.waiting import DEADLINE_MS, until
from ..handlers.group_member import GROUP, RawMember, committed
from ..in_process import ServedNode, SetClock, SteppedLoop, run_stepped, serving
from ..replica.unreliable_files import FULL, UnreliableFiles

DAY_MS = 24 * 3_600_000
ONE_WEEK = {"offsets_retention_minutes": 7 * 24 * 60}


def test_the_partition_of_a_group_is_that_of_javas_hash() -> None:
    # "ab" is 97 * 31 + 98; the cat is two UTF-16 units, d83d and dc08.
    groups = ("a", "ab", "hello", "\U0001f408", "")
    assert [partition_of(each, 50) for each in groups] == [47, 5, 22, 45, 0]


async def test_a_group_keeps_its_partition_while_others_are_missing(node: ServedNode) -> None:
    await RawMember.of(node)
    coordinator = GroupCoordinator(parts_of(node.node).coordinators.parts)
    coordinator.lead(node.partition("__consumer_offsets", 0), 8)
    assert partition_of("hello", 8) != 0
    assert coordinator.find("hello") == ErrorCode.NOT_COORDINATOR
    here = next(name for name in map(str, range(100)) if partition_of(name, 8) == 0)
    assert coordinator.find(here) is None
    coordinator.resign()


async def group_with_old_offset(node: ServedNode, clock: SetClock) -> RawMember:
    await node.create("orders")
    member = await RawMember.of(node)
    await member.settle()
    assert await member.commit(7) == ErrorCode.NONE
    clock.advance(30 * DAY_MS)
    return member


async def test_offsets_of_subscribed_topics_do_not_expire(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path / "node", clock=clock, **ONE_WEEK) as node:
        await group_with_old_offset(node, clock)
        parts_of(node.node).server.context.groups.expire()
        assert await committed(node) == 7


async def test_an_empty_group_expires_after_the_retention_time(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path / "node", clock=clock, **ONE_WEEK) as node:
        member = await group_with_old_offset(node, clock)
        await node.call(LeaveGroupRequest(group_id=GROUP, member_id=member.member_id), 2)
        clock.advance(6 * DAY_MS)
        parts_of(node.node).server.context.groups.expire()
        assert await committed(node) == 7
        clock.advance(2 * DAY_MS)
        parts_of(node.node).server.context.groups.expire()
        await until(lambda: parts_of(node.node).server.context.groups.find(GROUP) is None)
        assert await committed(node) == -1
    async with serving(tmp_path / "node", clock=clock) as node:
        while (
            parts_of(node.node).server.context.groups.find(GROUP)
            == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        ):
            await asyncio.sleep(0)
        assert parts_of(node.node).server.context.groups.find(GROUP) is None


async def test_offsets_of_a_group_without_members_expire_by_age(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path / "node", clock=clock, **ONE_WEEK) as node:
        await node.create("orders")
        outsider = await RawMember.of(node)
        assert await outsider.commit(7) == ErrorCode.NONE
        clock.now += 8 * DAY_MS  # A jump
        parts_of(node.node).server.context.groups.expire()
        assert not parts_of(node.node).server.context.groups.find(GROUP).writes
        clock.advance(8 * DAY_MS)
        parts_of(node.node).server.context.groups.expire()
        await until(lambda: parts_of(node.node).server.context.groups.find(GROUP) is None)


async def test_a_new_coordinator_knows_that_the_clock_has_jumped(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path, clock=clock, offsets_topic_num_partitions=1, **ONE_WEEK) as node:
        await node.create("orders")
        outsider = await RawMember.of(node)
        assert await outsider.commit(7) == ErrorCode.NONE
        clock.now += 30 * DAY_MS
        await parts_of(node.node).checkpointer.checkpoint()
        next_leader = GroupCoordinator(parts_of(node.node).coordinators.parts)
        next_leader.lead(node.partition("__consumer_offsets"), 1)
        await until(lambda: next_leader.find(GROUP) != ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        next_leader.expire()
        assert not next_leader.find(GROUP).writes
        next_leader.resign()


@dataclass
class Writes:
    """Changes of one group, each of which starts before the previous one is in the log."""

    groups: GroupCoordinator
    topic_id: bytes
    ends: list[ErrorCode] = field(default_factory=list)
    count: int = 0

    @staticmethod
    async def of(node: ServedNode) -> Writes:
        """Create the topic `orders` and return its group's changes."""
        topic_id = await node.create("orders")
        await RawMember.of(node)
        return Writes(parts_of(node.node).server.context.groups, topic_id)

    def commit(self, offset: int, now_ms: int, index: int = 0) -> None:
        """Commit an offset of a partition of `orders` without being a member."""
        self.count += 1
        committed = CommittedOffset(offset, -1, "", now_ms, self.topic_id)
        commits = [Change(("orders", index), committed)]
        self.groups.offsets.commit(GROUP, Identity(""), commits, self.ends.append)

    def delete(self) -> None:
        """Delete the group."""
        self.count += 1
        self.groups.offsets.delete_group(GROUP, self.ends.append)

    def delete_offset(self) -> None:
        """Delete the offset of orders-0."""
        self.count += 1
        self.groups.offsets.delete(GROUP, [("orders", 0)], self.ends.append)

    async def end(self) -> None:
        """Wait until all changes are in the log."""
        await until(lambda: len(self.ends) == self.count)
        assert set(self.ends) == {ErrorCode.NONE}


async def committed_after_restart(data_dir: Path, clock: SetClock) -> int:
    """Return the committed offset after a restart."""
    async with serving(data_dir, clock=clock) as node:
        while (
            parts_of(node.node).server.context.groups.find(GROUP)
            == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        ):
            await asyncio.sleep(0)
        return await committed(node)


async def test_a_group_does_not_expire_while_its_first_commit_is_written(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path / "node", clock=clock, **ONE_WEEK) as node:
        writes = await Writes.of(node)
        writes.commit(7, clock.now)
        writes.groups.expire()
        await writes.end()
        assert await committed(node) == 7
    assert await committed_after_restart(tmp_path / "node", clock) == 7


async def test_an_old_offset_does_not_expire_while_a_new_one_is_written(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path / "node", clock=clock, **ONE_WEEK) as node:
        writes = await Writes.of(node)
        writes.commit(7, clock.now)
        await writes.end()
        clock.advance(8 * DAY_MS)
        writes.commit(8, clock.now)
        writes.groups.expire()
        await writes.end()
        assert await committed(node) == 8
    assert await committed_after_restart(tmp_path / "node", clock) == 8


async def test_a_commit_during_the_expiration_of_the_group_counts(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path / "node", clock=clock, **ONE_WEEK) as node:
        writes = await Writes.of(node)
        writes.commit(7, clock.now)
        await writes.end()
        clock.advance(8 * DAY_MS)
        writes.groups.expire()
        writes.commit(8, clock.now)
        await writes.end()
        assert await committed(node) == 8
    assert await committed_after_restart(tmp_path / "node", clock) == 8


@pytest.mark.parametrize("deletion", [Writes.delete, Writes.delete_offset])
async def test_a_deletion_includes_the_commit_before_it(
    tmp_path: Path, deletion: Callable[[Writes], None]
) -> None:
    clock = SetClock()
    async with serving(tmp_path / "node", clock=clock, **ONE_WEEK) as node:
        writes = await Writes.of(node)
        writes.commit(7, clock.now)
        deletion(writes)
        await writes.end()
        assert await committed(node) == -1
    assert await committed_after_restart(tmp_path / "node", clock) == -1


async def test_a_group_is_deleted_although_its_offsets_do_not_fit_into_one_batch(
    node: ServedNode,
) -> None:
    writes = await Writes.of(node)
    for index in range(100):
        writes.commit(7, 0, index)
    await writes.end()
    await node.configure("__consumer_offsets", max_message_bytes="2000")
    writes.delete()
    await writes.end()
    assert writes.groups.find(GROUP) is None


async def test_a_failed_clean_up_of_many_offsets_is_logged_once(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    clock, files = SetClock(), UnreliableFiles()
    async with serving(tmp_path / "node", clock=clock, files=files, **ONE_WEEK) as node:
        writes = await Writes.of(node)
        for index in range(100):
            writes.commit(7, clock.now, index)
        await writes.end()
        clock.advance(8 * DAY_MS)
        files.append_error = FULL
        writes.delete()  # The client gets the error.
        await until(lambda: writes.ends[-1] == ErrorCode.NOT_COORDINATOR)
        assert "obsolete" not in caplog.text
        writes.groups.expire()
        await until(lambda: not writes.groups.find(GROUP).writes)
        assert caplog.text.count("cannot delete obsolete") == 1
        files.append_error = None


async def delete_topic(node: ServedNode) -> None:
    """Delete the topic `orders`."""
    await node.call(DeleteTopicsRequest(topic_names=["orders"], timeout_ms=DEADLINE_MS), 5)


async def test_the_regular_check_deletes_offsets_that_a_deleted_topic_has_left(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    writes = await Writes.of(node)
    writes.commit(7, WallClock().now_ms())
    await writes.end()
    monkeypatch.setattr(writes.groups, "forget_deleted_topics", lambda: iter(()))  # a full disk
    await delete_topic(node)
    await node.create("orders")
    assert await committed(node) == -1
    assert writes.groups.find(GROUP).offsets.partitions() == {("orders", 0)}
    writes.groups.expire()
    await until(lambda: writes.groups.find(GROUP) is None)


async def test_deleting_a_topic_deletes_an_offset_that_is_being_written(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path / "node", clock=clock, **ONE_WEEK) as node:
        writes = await Writes.of(node)
        writes.commit(7, clock.now)
        await delete_topic(node)
        await writes.end()
        await until(lambda: not writes.groups.find(GROUP).writes)
        assert await committed(node) == -1


async def test_offsets_of_a_topic_that_was_deleted_without_a_coordinator_are_deleted(
    node: ServedNode,
) -> None:
    """The topic is deleted after a coordinator has failed and before another one takes over."""
    writes = await Writes.of(node)
    writes.commit(7, SetClock().now)
    await writes.end()
    partition = node.partition("__consumer_offsets", partition_of(GROUP, 8))
    writes.groups.resign_partition(partition.index)
    await delete_topic(node)
    writes.groups.lead(partition, 8)
    await until(lambda: writes.groups.find(GROUP) != ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
    await until(lambda: not writes.groups.find(GROUP).writes)
    await node.create("orders")
    assert await committed(node) == -1


async def test_a_group_does_not_expire_between_the_two_joins_of_a_member(node: ServedNode) -> None:
    member = await RawMember.of(node)
    answer = await member.client.call(member.join_request())
    assert answer.error_code == ErrorCode.MEMBER_ID_REQUIRED
    parts_of(node.node).server.context.groups.expire()
    member.member_id = answer.member_id
    assert (await member.join()).error_code == ErrorCode.NONE


async def test_a_group_without_members_and_offsets_ends_at_the_next_check(node: ServedNode) -> None:
    member = await RawMember.of(node)
    await member.settle()
    await node.call(LeaveGroupRequest(group_id=GROUP, member_id=member.member_id), 2)
    groups = parts_of(node.node).server.context.groups
    assert groups.find(GROUP) is not None
    groups.expire()
    await until(lambda: groups.find(GROUP) is None)


def test_members_join_at_once_on_uvloop(tmp_path: Path) -> None:
    """If a timer is due at once, uvloop returns a handle without a deadline (`when`)."""

    def join(answers: list[Joined]) -> Join:
        protocols = (("range", b""),)
        return Join(answers.append, "", None, "c", "h", 10_000, 10_000, "consumer", protocols)

    async def test() -> None:
        async with serving(tmp_path / "node", group_initial_rebalance_delay_ms=0) as node:
            groups = (await Writes.of(node)).groups
            answers: list[Joined] = []
            groups.classic.join(GROUP, join(answers))
            groups.classic.join(GROUP, join(answers))
            await until(lambda: len(answers) == 2)
            assert {answer.error_code for answer in answers} == {ErrorCode.NONE}

    with asyncio.Runner(loop_factory=new_node_loop) as runner:
        runner.run(test())


def test_a_session_expires_by_the_monotonic_clock(tmp_path: Path) -> None:
    async def test(loop: SteppedLoop) -> None:
        clock = SetClock()
        async with serving(tmp_path / "node", clock=clock) as node:
            member = await RawMember.of(node)
            await member.join(rebalance_timeout_ms=60_000)
            await member.sync(assignment=b"all")
            clock.advance(DAY_MS)
            assert await member.heartbeat() == ErrorCode.NONE
            loop.advance(11)
            group = parts_of(node.node).server.context.groups.find(GROUP).group
            await until(lambda: not group.roster.members)
            assert await member.heartbeat() == ErrorCode.UNKNOWN_MEMBER_ID

    run_stepped(test)


def test_a_member_survives_a_standstill_of_the_broker(tmp_path: Path) -> None:
    """Timers run before the broker reads the heartbeats that have arrived meanwhile."""

    async def test(loop: SteppedLoop) -> None:
        async with serving(tmp_path / "node") as node:
            member = await RawMember.of(node)
            await member.join(rebalance_timeout_ms=60_000)
            await member.sync(assignment=b"all")
            loop.advance(11)
            await asyncio.sleep(0)
            assert await member.heartbeat() == ErrorCode.NONE
            loop.advance(11)
            group = parts_of(node.node).server.context.groups.find(GROUP).group
            await until(lambda: not group.roster.members)

    run_stepped(test)


def test_a_member_survives_the_sleep_of_the_machine(tmp_path: Path) -> None:
    """Its next heartbeat comes some seconds later, because it slept too."""

    async def test(loop: SteppedLoop) -> None:
        async with serving(tmp_path / "node") as node:
            member = await RawMember.of(node)
            await member.join(rebalance_timeout_ms=60_000)
            await member.sync(assignment=b"all")
            for seconds in (60, 3):
                loop.advance(seconds)
                for _ in range(2):  # The test continues before the timers of the same iteration.
                    await asyncio.sleep(0)
            assert await member.heartbeat() == ErrorCode.NONE

    run_stepped(test)


async def test_a_commit_that_cannot_be_written_is_refused_and_ignored(
    tmp_path: Path,
) -> None:
    files = UnreliableFiles()
    async with serving(tmp_path / "node", files=files) as node:
        await node.create("orders")
        member = await RawMember.of(node)
        await member.settle()
        assert await member.commit(7) == ErrorCode.NONE
        files.append_error = FULL
        assert await member.commit(8) == ErrorCode.NOT_COORDINATOR
        assert await committed(node) == 7
        answer = await node.call(LeaveGroupRequest(group_id=GROUP, member_id=member.member_id), 2)
        assert answer.error_code == ErrorCode.NONE
        deletion = DeleteGroupsRequest(groups_names=[GROUP])
        (result,) = (await node.call(deletion)).results
        assert result.error_code == ErrorCode.NOT_COORDINATOR
        assert await committed(node) == 7
        files.append_error = None
        (result,) = (await node.call(deletion)).results
        assert result.error_code == ErrorCode.NONE
