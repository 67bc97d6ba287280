"""ConsumerGroupHeartbeat: join a consumer group, stay in it, or leave it (KIP-848).

This handler checks the request; `group/consumer/group.py` has the rules of the group. In version 0
the coordinator may choose the member id. Version 1 adds regular expressions.
"""

from functools import partial

from ...protocol.api.consumer_group_heartbeat import (
    JOIN_EPOCH,
    STATIC_LEAVE_EPOCH,
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
    ConsumerGroupHeartbeatResponseAssignment,
    ConsumerGroupHeartbeatResponseTopic,
)
from ...protocol.errors import ErrorCode, Refusal
from ..group.consumer.group import MAX_SUBSCRIPTION_BYTES, ConsumerHeartbeat
from ..group.modern.group import Reply
from ..group.modern.records import by_topic, partition_ids
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.permissions import DESCRIBE, TOPIC

FIRST_VERSION_WITH_OWN_ID = 1
UNCHANGED_TIMEOUT = -1


def handle(exchange: Exchange, request: ConsumerGroupHeartbeatRequest, context: Context) -> None:
    """Pass a valid request to the group coordinator, which responds now or later."""

    def answer(reply: Reply | Refusal) -> None:
        exchange.answer(_response(reply))

    def confirm(reply: Reply | Refusal) -> None:
        error = reply.error_code if isinstance(reply, Refusal) else ErrorCode.NONE
        context.groups.confirm_eviction(
            request.group_id, lambda code: answer(reply if code == error else Refusal(code)), error
        )

    if refusal := _check(request, exchange, context):
        answer(refusal)
        return
    names, owned = request.subscribed_topic_names, request.topic_partitions
    timeout_ms, regex = request.rebalance_timeout_ms, request.subscribed_topic_regex
    if request.member_epoch == JOIN_EPOCH:  # It must not inherit a part of an old subscription.
        names, regex = names or [], regex or ""
    heartbeat = ConsumerHeartbeat(
        member_id=request.member_id or context.groups.classic.new_id(exchange.client_id),
        epoch=request.member_epoch,
        client_id=exchange.client_id,
        client_host=f"/{exchange.client_host}",
        software=exchange.session.software,
        rack_id=request.rack_id,
        topic_names=None if names is None else frozenset(names),
        instance_id=request.instance_id,
        rebalance_timeout_ms=None if timeout_ms == UNCHANGED_TIMEOUT else timeout_ms,
        regex=regex,
        assignor=request.server_assignor,
        owned=None if owned is None else partition_ids(owned),
        may_describe=partial(exchange.session.access.allows, DESCRIBE, TOPIC),
    )
    exchange.session.member = request.group_id, heartbeat.member_id
    context.groups.consumer.heartbeat(request.group_id, heartbeat, confirm)


def _check(
    request: ConsumerGroupHeartbeatRequest, exchange: Exchange, context: Context
) -> Refusal | None:
    for name in request.subscribed_topic_names or ():
        if error := exchange.session.access.refuse(DESCRIBE, TOPIC, name):
            return Refusal(error)
    if fault := _fault(request, exchange.version):
        return Refusal(ErrorCode.INVALID_REQUEST, fault)
    assignor, assignors = request.server_assignor, context.groups.consumer.assignors
    if assignor is not None and assignor not in assignors:
        message = f"the assignor {assignor[:100]!r} is not one of {', '.join(assignors)}"
        return Refusal(ErrorCode.UNSUPPORTED_ASSIGNOR, message)
    return None


def _fault(request: ConsumerGroupHeartbeatRequest, version: int) -> str:
    """Return what is wrong with a request, or ""."""
    epoch = request.member_epoch
    is_joining = epoch == JOIN_EPOCH
    texts = {"group id": request.group_id, "instance id": request.instance_id}
    texts["rack id"] = request.rack_id
    if request.member_id or not is_joining or version >= FIRST_VERSION_WITH_OWN_ID:
        texts["member id"] = request.member_id
    for name, text in texts.items():
        if text is not None and not text.strip():
            return f"the {name} is empty"
    names = request.subscribed_topic_names or ()
    if sum(len(name.encode()) + 1 for name in names) > MAX_SUBSCRIPTION_BYTES:
        return f"the topic names have more than {MAX_SUBSCRIPTION_BYTES} bytes"
    if epoch < STATIC_LEAVE_EPOCH:
        return f"the member epoch {epoch} is invalid"
    if epoch == STATIC_LEAVE_EPOCH and request.instance_id is None:
        return f"the member epoch {epoch} needs an instance id"
    if is_joining and request.rebalance_timeout_ms == UNCHANGED_TIMEOUT:
        return "a join needs a rebalance timeout"
    if is_joining and request.topic_partitions != []:
        return "a join needs an empty list of owned partitions"
    if is_joining and request.subscribed_topic_names is request.subscribed_topic_regex is None:
        return "a join needs topic names or a regular expression"
    return ""


def _response(reply: Reply | Refusal) -> ConsumerGroupHeartbeatResponse:
    if isinstance(reply, Refusal):
        return ConsumerGroupHeartbeatResponse(
            error_code=reply.error_code,
            error_message=reply.message,
            member_epoch=0,
            heartbeat_interval_ms=0,
        )
    assignment = None
    if reply.assignment is not None:
        topics = [
            ConsumerGroupHeartbeatResponseTopic(topic_id=topic_id, partitions=indexes)
            for topic_id, indexes in by_topic(reply.assignment).items()
        ]
        assignment = ConsumerGroupHeartbeatResponseAssignment(topic_partitions=topics)
    return ConsumerGroupHeartbeatResponse(
        error_code=ErrorCode.NONE,
        member_id=reply.member_id,
        member_epoch=reply.epoch,
        heartbeat_interval_ms=reply.interval_ms,
        assignment=assignment,
    )
