"""Offsets work with a group that is not a classic one."""

import asyncio
from collections.abc import Sequence

from minikafka.broker.group.kind import GroupSummary, Identity
from minikafka.broker.group.offsets import Change, CommittedOffset
from minikafka.protocol.api.list_groups import ListGroupsRequest
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ..handlers.group_member import GROUP, RawMember
from ..in_process import ServedNode


class OwnerOfPartitionZero:
    """A kind of group that checks each partition of a commit."""

    group_id = GROUP

    def check_commit(self, identity: Identity, commits: Sequence[Change], now_ms: int) -> ErrorCode:
        is_owner = all(each.partition == ("orders", 0) for each in commits)
        return ErrorCode.NONE if is_owner else ErrorCode.STALE_MEMBER_EPOCH

    def summarize(self) -> GroupSummary:
        return GroupSummary(GROUP, "consumer", "Reconciling", "consumer", 1)


async def test_another_kind_of_group_checks_commits_its_own_way(node: ServedNode) -> None:
    topic_id = await node.create("orders", partitions=2)
    outsider = await RawMember.of(node)
    assert await outsider.commit(1) == ErrorCode.NONE
    groups = parts_of(node.node).server.context.groups
    state = groups.find(GROUP)
    state.group = OwnerOfPartitionZero()

    async def commit(index: int) -> ErrorCode:
        done = asyncio.Future[ErrorCode]()
        change = Change(("orders", index), CommittedOffset(7, -1, "", 0, topic_id))
        groups.offsets.commit(GROUP, Identity("member", None, 3), [change], done.set_result)
        return await done

    assert [await commit(0), await commit(1)] == [ErrorCode.NONE, ErrorCode.STALE_MEMBER_EPOCH]
    assert (state.offsets.find("orders", 0).offset, state.offsets.find("orders", 1)) == (7, None)
    assert (
        groups.classic.classic_heartbeat(GROUP, Identity("member")) is ErrorCode.UNKNOWN_MEMBER_ID
    )
    for types, states in (
        ([], ["Reconciling"]),
        (["Consumer"], ["Reconciling"]),
        (["classic"], []),
    ):
        listed = await node.call(ListGroupsRequest(states_filter=[], types_filter=types), 5)
        assert [each.group_state for each in listed.groups] == states
