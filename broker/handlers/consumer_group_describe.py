"""ConsumerGroupDescribe: the epochs and members of consumer groups, with their assignments.

A group of another type is GROUP_ID_NOT_FOUND. As in Kafka, the client must be allowed to describe
all topics in the assignments.
"""

from ...protocol.api.consumer_group_describe import (
    CLASSIC_MEMBER,
    CONSUMER_MEMBER,
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
    ConsumerGroupDescribeResponseAssignment,
    ConsumerGroupDescribeResponseGroup,
    ConsumerGroupDescribeResponseMember,
    ConsumerGroupDescribeResponseTopic,
)
from ...protocol.errors import ErrorCode, Refusal
from ..group.consumer.group import ConsumerMember
from ..group.modern.records import PartitionId, by_topic
from ..metadata.image import Image
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.permissions import DESCRIBE, GROUP, TOPIC, Access
from ..runtime.step_type import Steps


def handle(
    exchange: Exchange, request: ConsumerGroupDescribeRequest, context: Context
) -> Steps[ConsumerGroupDescribeResponse]:
    """Return the state and the members of each requested group."""
    access = exchange.session.access
    answers: list[ConsumerGroupDescribeResponseGroup] = []
    for group_id in request.group_ids:
        answers.append(answer := _describe(group_id, access, context))
        if request.include_authorized_operations and not answer.error_code:
            answer.authorized_operations = access.operations(GROUP, group_id)
        yield 1 + len(answer.members)
    return ConsumerGroupDescribeResponse(groups=answers)


def _describe(
    group_id: str, access: Access, context: Context
) -> ConsumerGroupDescribeResponseGroup:
    group = (
        context.groups.consumer.find(group_id) if group_id else Refusal(ErrorCode.INVALID_GROUP_ID)
    )
    if isinstance(group, Refusal):
        return _failed(group_id, group)
    members = [_member(each, context.controller.image) for each in group.members.values()]
    assignments = (
        each for member in members for each in (member.assignment, member.target_assignment)
    )
    names = {topic.topic_name for each in assignments for topic in each.topic_partitions}
    if any(access.refuse(DESCRIBE, TOPIC, name) for name in names):
        message = "the group has topics that the client may not describe"
        return _failed(group_id, Refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED, message))
    return ConsumerGroupDescribeResponseGroup(
        error_code=ErrorCode.NONE,
        group_id=group_id,
        group_state=group.state,
        group_epoch=group.epoch,
        assignment_epoch=group.assignment_epoch,
        assignor_name=group.assignor,
        members=members,
    )


def _failed(group_id: str, refusal: Refusal) -> ConsumerGroupDescribeResponseGroup:
    return ConsumerGroupDescribeResponseGroup(
        error_code=refusal.error_code,
        error_message=refusal.message,
        group_id=group_id,
        group_state="",
        group_epoch=0,
        assignment_epoch=0,
        assignor_name="",
        members=[],
    )


def _member(member: ConsumerMember, image: Image) -> ConsumerGroupDescribeResponseMember:
    return ConsumerGroupDescribeResponseMember(
        member_id=member.member_id,
        instance_id=member.instance_id,
        rack_id=member.rack_id,
        member_epoch=member.epoch,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=sorted(member.topic_names),
        subscribed_topic_regex=member.regex,
        assignment=_assignment(member.assigned, image),
        target_assignment=_assignment(member.target, image),
        member_type=CONSUMER_MEMBER if member.classic is None else CLASSIC_MEMBER,
    )


def _assignment(
    partitions: frozenset[PartitionId], image: Image
) -> ConsumerGroupDescribeResponseAssignment:
    """Return partitions with the names of their topics, except those of deleted topics."""
    topics = [
        ConsumerGroupDescribeResponseTopic(topic_id=topic_id, topic_name=name, partitions=indexes)
        for topic_id, indexes in by_topic(partitions).items()
        if (name := image.topic_names.get(topic_id)) is not None
    ]
    return ConsumerGroupDescribeResponseAssignment(topic_partitions=topics)
