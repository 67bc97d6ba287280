"""Exercise 3: the first rebalance ends when `group.initial.rebalance.members` have joined."""

from contextlib import asynccontextmanager

from minikafka.protocol.api.describe_groups import DescribeGroupsRequest
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.api.join_group import JoinGroupRequest, JoinGroupRequestProtocol

from ..broker.in_process import serving

HOUR_MS = 3_600_000
JOIN_VERSION = 3
"""In this version, a new member needs only one request to join."""


class Group:
    """The group `workers` of a node, whose members are connections."""

    def __init__(self, node):
        self._node = node

    async def describe(self):
        return (await self._node.call(DescribeGroupsRequest(groups=["workers"]), 5)).groups[0]

    async def add_member(self):
        """Send the JoinGroup of a new member, and return when the coordinator has handled it."""
        count = len((await self.describe()).members)
        member = await self._node.connect()
        member.send(join_request(), JOIN_VERSION)
        while len((await self.describe()).members) == count:
            pass
        return member

    async def state(self):
        return (await self.describe()).group_state


def join_request(member_id=""):
    return JoinGroupRequest(
        group_id="workers",
        session_timeout_ms=600_000,
        rebalance_timeout_ms=HOUR_MS,
        member_id=member_id,
        protocol_type="example",
        protocols=[JoinGroupRequestProtocol(name="range", metadata=b"")],
    )


@asynccontextmanager
async def group_of(tmp_path, *, members, delay_ms=HOUR_MS):
    async with serving(
        tmp_path / "node",
        group_initial_rebalance_members=members,
        group_initial_rebalance_delay_ms=delay_ms,
    ) as node:
        group = Group(node)
        while (await group.describe()).error_code:  # The coordinator starts at its first use.
            await node.call(FindCoordinatorRequest(key="workers"), 3)
        yield group


async def test_the_group_starts_when_the_expected_members_have_joined(tmp_path):
    async with group_of(tmp_path, members=2) as group:
        await group.add_member()
        assert await group.state() == "PreparingRebalance"
        await group.add_member()
        assert await group.state() == "CompletingRebalance"


async def test_with_0_the_group_waits_for_the_whole_delay(tmp_path):
    async with group_of(tmp_path, members=0) as group:
        await group.add_member()
        await group.add_member()
        assert await group.state() == "PreparingRebalance"


async def test_a_smaller_group_starts_after_the_delay(tmp_path):
    async with group_of(tmp_path, members=2, delay_ms=10) as group:
        member = await group.add_member()
        response = await member.receive(JoinGroupRequest, JOIN_VERSION)
        assert response.generation_id == 1


async def test_a_later_rebalance_waits_for_all_members_and_no_longer(tmp_path):
    async with group_of(tmp_path, members=1) as group:
        first = await group.add_member()
        assert await group.state() == "CompletingRebalance"
        joined = await first.receive(JoinGroupRequest, JOIN_VERSION)
        await group.add_member()
        assert await group.state() == "PreparingRebalance"  # The first one still has partitions.
        joined = await first.call(join_request(joined.member_id), JOIN_VERSION)
        assert len(joined.members) == 2
