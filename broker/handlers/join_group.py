"""JoinGroup: add a member to a group; the response arrives when the next generation begins.

This handler checks that the session timeout is allowed. `group/classic/group.py` has the rules of
the group, and removes members whose session has timed out. From version 4 on a new member first
gets an id, with which it has to join again. From version 9 on a restarted static leader can be told
to keep the existing assignment.
"""

from ...protocol.api.join_group import (
    JoinGroupRequest,
    JoinGroupResponse,
    JoinGroupResponseMember,
)
from ...protocol.errors import ErrorCode
from ..group.classic.group import Join, Joined
from ..requests.context import Context
from ..requests.exchange import Exchange
from .shared.prompt_members import watch_if_prompt

FIRST_VERSION_WITH_ID_FIRST = 4
FIRST_VERSION_WITH_NULL_PROTOCOL = 7
FIRST_VERSION_THAT_SKIPS = 9


def handle(exchange: Exchange, request: JoinGroupRequest, context: Context) -> None:
    """Pass the request to the group coordinator, which responds now or later."""

    def answer(joined: Joined) -> None:
        if joined.error_code is ErrorCode.MEMBER_ID_REQUIRED:  # The group waits for this id too.
            watch_if_prompt(exchange, context, request.group_id, joined.member_id)
        context.groups.confirm_eviction(
            request.group_id,
            lambda error: exchange.answer(_response(joined, error, exchange.version)),
            joined.error_code,
        )

    def partition_count(name: str) -> int:
        topic = context.controller.image.topics.get(name)
        return 0 if topic is None else len(topic.partitions)

    config = context.config
    shortest_ms, longest_ms = (
        config.group_min_session_timeout_ms,
        config.group_max_session_timeout_ms,
    )
    if not shortest_ms <= request.session_timeout_ms <= longest_ms:
        answer(Joined(answer, ErrorCode.INVALID_SESSION_TIMEOUT, request.member_id))
        return
    rebalance_timeout_ms = request.rebalance_timeout_ms
    join = Join(
        handle=answer,
        member_id=request.member_id,
        instance_id=request.group_instance_id,
        client_id=exchange.client_id,
        client_host=f"/{exchange.client_host}",  # Kafka writes addresses in this way
        session_timeout_ms=request.session_timeout_ms,
        rebalance_timeout_ms=(
            request.session_timeout_ms if rebalance_timeout_ms < 0 else rebalance_timeout_ms
        ),
        protocol_type=request.protocol_type,
        protocols=tuple((each.name, bytes(each.metadata)) for each in request.protocols),
        needs_id_first=exchange.version >= FIRST_VERSION_WITH_ID_FIRST,
        can_skip_assignment=exchange.version >= FIRST_VERSION_THAT_SKIPS,
        partition_count=partition_count,
    )
    watch_if_prompt(exchange, context, request.group_id, request.member_id)
    exchange.when_lost(lambda: context.groups.classic.connection_lost(request.group_id, answer))
    context.groups.classic_of(request.group_id).join(request.group_id, join)


def _response(joined: Joined, error: ErrorCode, version: int) -> JoinGroupResponse:
    protocol_name = joined.protocol_name
    if protocol_name is None and version < FIRST_VERSION_WITH_NULL_PROTOCOL:
        protocol_name = ""
    return JoinGroupResponse(
        error_code=error,
        generation_id=joined.generation,
        protocol_type=joined.protocol_type,
        protocol_name=protocol_name,
        leader=joined.leader,
        skip_assignment=joined.skips_assignment and version >= FIRST_VERSION_THAT_SKIPS,
        member_id=joined.member_id,
        members=[
            JoinGroupResponseMember(
                member_id=view.member_id,
                group_instance_id=view.instance_id,
                metadata=view.subscription,
            )
            for view in joined.members
        ],
    )
