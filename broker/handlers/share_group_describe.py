"""ShareGroupDescribe: the state, the epochs and the members of share groups.

A client that may not describe one of the assigned topics gets no members.
"""

from ...protocol.api.share_group_describe import (
    ShareGroupDescribeRequest,
    ShareGroupDescribeResponse,
    ShareGroupDescribeResponseAssignment,
    ShareGroupDescribeResponseGroup,
    ShareGroupDescribeResponseMember,
    ShareGroupDescribeResponseTopic,
)
from ...protocol.errors import ErrorCode, Refusal
from ..group.modern.group import ModernMember
from ..group.modern.records import by_topic
from ..group.share import assignors as share_assignor
from ..metadata.image import Image
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.permissions import DESCRIBE, GROUP, TOPIC, Access
from ..runtime.step_type import Steps
from .shared.share_groups import share_groups_for


def handle(
    exchange: Exchange, request: ShareGroupDescribeRequest, context: Context
) -> Steps[ShareGroupDescribeResponse]:
    """Return the state and the members of each requested group."""
    access = exchange.session.access
    answers: list[ShareGroupDescribeResponseGroup] = []
    for group_id in request.group_ids:
        answers.append(answer := _describe(group_id, access, context))
        if request.include_authorized_operations and not answer.error_code:
            answer.authorized_operations = access.operations(GROUP, group_id)
        yield 1 + len(answer.members)
    return ShareGroupDescribeResponse(groups=answers)


def _describe(group_id: str, access: Access, context: Context) -> ShareGroupDescribeResponseGroup:
    groups = share_groups_for(group_id, context)
    group = groups if isinstance(groups, Refusal) else groups.find(group_id)
    if isinstance(group, Refusal):
        return _refused(group_id, group)
    members = [_member(each, context.controller.image) for each in group.members.values()]
    names = {topic.topic_name for each in members for topic in each.assignment.topic_partitions}
    if any(access.refuse(DESCRIBE, TOPIC, name) for name in names):
        message = "the group reads a topic that this client may not describe"
        return _refused(group_id, Refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED, message))
    return ShareGroupDescribeResponseGroup(
        error_code=ErrorCode.NONE,
        group_id=group_id,
        group_state=group.state,
        group_epoch=group.epoch,
        assignment_epoch=group.assignment_epoch,
        assignor_name=share_assignor.NAME,
        members=members,
    )


def _refused(group_id: str, refusal: Refusal) -> ShareGroupDescribeResponseGroup:
    return ShareGroupDescribeResponseGroup(
        error_code=refusal.error_code,
        error_message=refusal.message,
        group_id=group_id,
        group_state="",
        group_epoch=0,
        assignment_epoch=0,
        assignor_name="",
        members=[],
    )


def _member(member: ModernMember, image: Image) -> ShareGroupDescribeResponseMember:
    topics = [
        ShareGroupDescribeResponseTopic(topic_id=topic_id, topic_name=name, partitions=indexes)
        for topic_id, indexes in by_topic(member.assigned).items()
        if (name := image.topic_names.get(topic_id))
    ]
    return ShareGroupDescribeResponseMember(
        member_id=member.member_id,
        rack_id=member.rack_id,
        member_epoch=member.epoch,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=sorted(member.topic_names),
        assignment=ShareGroupDescribeResponseAssignment(topic_partitions=topics),
    )
