"""DescribeGroups: the state and the members of groups, with their assignments.

An unknown group, or one that is not classic, is Dead, which is not an error up to version 5.
"""

from ...protocol.api.describe_groups import (
    DescribeGroupsRequest,
    DescribeGroupsResponse,
    DescribeGroupsResponseGroup,
    DescribeGroupsResponseMember,
)
from ...protocol.errors import ErrorCode
from ..group.classic.group import ClassicGroup, State
from ..group.kind import MemberDescription
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.permissions import GROUP
from ..runtime.step_type import Steps

FIRST_VERSION_WITH_NOT_FOUND = 6


def handle(
    exchange: Exchange, request: DescribeGroupsRequest, context: Context
) -> Steps[DescribeGroupsResponse]:
    """Return the state and the members of each requested group."""
    answers: list[DescribeGroupsResponseGroup] = []
    for group_id in request.groups:
        answers.append(answer := _describe(group_id, exchange.version, context))
        if request.include_authorized_operations and not answer.error_code:
            answer.authorized_operations = exchange.session.access.operations(GROUP, group_id)
        yield 1 + len(answer.members)
    return DescribeGroupsResponse(groups=answers)


def _describe(group_id: str, version: int, context: Context) -> DescribeGroupsResponseGroup:
    found = context.groups.find(group_id)
    if isinstance(found, ErrorCode):
        return _absent(group_id, "", found)
    if found is None or not isinstance(found.group, ClassicGroup):
        error = ErrorCode.NONE
        if version >= FIRST_VERSION_WITH_NOT_FOUND:
            error = ErrorCode.GROUP_ID_NOT_FOUND
        return _absent(group_id, State.DEAD.value, error)
    group = found.group.describe()
    return DescribeGroupsResponseGroup(
        error_code=ErrorCode.NONE,
        group_id=group_id,
        group_state=group.state,
        protocol_type=group.protocol_type,
        protocol_data=group.protocol_name if group.is_stable else "",
        members=[_member(member, is_stable=group.is_stable) for member in group.members],
    )


def _absent(group_id: str, state: str, error: ErrorCode) -> DescribeGroupsResponseGroup:
    return DescribeGroupsResponseGroup(
        error_code=error,
        error_message=error.message if error else None,
        group_id=group_id,
        group_state=state,
        protocol_type="",
        protocol_data="",
        members=[],
    )


def _member(member: MemberDescription, *, is_stable: bool) -> DescribeGroupsResponseMember:
    """Return a group's member as the response describes it.

    The subscription is empty unless the group is stable, because it depends on the protocol that a
    rebalance chooses.
    """
    return DescribeGroupsResponseMember(
        member_id=member.member_id,
        group_instance_id=member.instance_id,
        client_id=member.client_id,
        client_host=member.client_host,
        member_metadata=member.subscription if is_stable else b"",
        member_assignment=member.assignment,
    )
