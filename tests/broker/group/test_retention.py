"""How long a group without members keeps its offsets, by default and with the option."""

from contextlib import asynccontextmanager
from functools import partial

import pytest

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.group import offset_manager
from minikafka.broker.group.kind import Identity
from minikafka.broker.group.offsets import Change, CommittedOffset
from minikafka.broker.runtime.outcome import outcome
from minikafka.protocol.api.leave_group import LeaveGroupRequest

from ...support.parts import parts_of
from ...support.waiting import until
from ..handlers.group_member import GROUP, RawMember, committed
from ..in_process import SetClock, serving

DAY_MS = 24 * 3_600_000


class Groups:
    """The groups of a node, all in one partition of `__consumer_offsets`."""

    def __init__(self, node, clock, topic_id):
        self.node, self._clock, self._topic_id = node, clock, topic_id
        self._coordinator = parts_of(node.node).server.context.groups

    async def commit(self, *names, partition=0):
        """Commit for these groups, one a minute."""
        for name in names:
            self._clock.advance(60_000)
            offset = CommittedOffset(7, -1, "", self._clock.now, self._topic_id)
            changes = [Change(("orders", partition), offset)]
            commit = partial(self._coordinator.offsets.commit, name, Identity(""), changes)
            assert not await outcome(commit)

    async def left_after(self, days):
        self._clock.advance(days * DAY_MS)
        self._coordinator.expire()
        await until(self._coordinator.is_idle)
        return {each.group.group_id for each in self._coordinator.groups()}


@asynccontextmanager
async def groups_in(directory, **options):
    clock = SetClock()
    async with serving(directory, clock=clock, offsets_topic_num_partitions=1, **options) as node:
        topic_id = await node.create("orders", 2)
        await RawMember.of(node)
        yield Groups(node, clock, topic_id)


@pytest.fixture
def two_are_kept(monkeypatch):
    monkeypatch.setattr(offset_manager, "KEPT_GROUPS", 2)


async def test_by_default_a_group_keeps_its_offsets_for_years(tmp_path):
    async with groups_in(tmp_path) as groups:
        member = await RawMember.of(groups.node)
        await member.settle()
        await member.commit(7)
        await groups.node.call(LeaveGroupRequest(group_id=GROUP, member_id=member.member_id), 2)
        await groups.commit("without-members")
        assert await groups.left_after(days=3650) == {GROUP, "without-members"}
        assert await committed(groups.node) == 7


async def test_of_too_many_groups_those_with_the_oldest_commits_expire_after_a_week(
    tmp_path, two_are_kept, caplog
):
    async with groups_in(tmp_path) as groups:
        await groups.commit("a", "b", "c", "d", "a")
        assert await groups.left_after(days=6) == {"a", "b", "c", "d"}
        assert await groups.left_after(days=2) == {"a", "d"}
        assert "more than 2 groups without members" in caplog.text
        assert await groups.left_after(days=3650) == {"a", "d"}


async def test_a_group_counts_by_its_latest_commit_in_any_partition(tmp_path, two_are_kept):
    async with groups_in(tmp_path) as groups:
        await groups.commit("a", "b", "c")
        await groups.commit("a", partition=1)
        assert await groups.left_after(days=8) == {"a", "c"}


async def test_a_group_with_members_does_not_count_towards_the_limit(tmp_path, two_are_kept):
    async with groups_in(tmp_path) as groups:
        await groups.commit("a", "b")
        member = await RawMember.of(groups.node)
        await member.settle()
        await member.commit(7)
        assert await groups.left_after(days=30) == {"a", "b", GROUP}


async def test_the_option_has_kafkas_meaning_for_any_number_of_groups(tmp_path, two_are_kept):
    async with groups_in(tmp_path, offsets_retention_minutes=30 * 24 * 60) as groups:
        await groups.commit("a", "b", "c")
        assert await groups.left_after(days=29) == {"a", "b", "c"}
        assert await groups.left_after(days=2) == set()


async def test_the_option_lifts_the_limit_even_if_it_has_its_default_value(tmp_path, two_are_kept):
    given = BrokerConfig.parse({"offsets.retention.minutes": str(2**31 - 1)}).given
    async with groups_in(tmp_path, given=given) as groups:
        await groups.commit("a", "b", "c")
        assert await groups.left_after(days=3650) == {"a", "b", "c"}
