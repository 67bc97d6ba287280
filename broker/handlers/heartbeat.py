"""Heartbeat: keeps a member's session alive, and tells the member when to rejoin."""

from ...protocol.api import ApiKey
from ...protocol.api.heartbeat import HeartbeatRequest, HeartbeatResponse
from ...protocol.errors import ErrorCode
from ..coordinator.errors import for_client
from ..group.kind import Identity
from ..requests.context import Context
from ..requests.exchange import Exchange
from .shared.prompt_members import watch_if_prompt


def handle(exchange: Exchange, request: HeartbeatRequest, context: Context) -> None:
    """Extend the member's session; the error code says whether it must join again."""
    watch_if_prompt(exchange, context, request.group_id, request.member_id)
    identity = Identity(request.member_id, request.group_instance_id, request.generation_id)
    groups = context.groups.classic_of(request.group_id)
    error = groups.classic_heartbeat(request.group_id, identity)

    def done(error: ErrorCode) -> None:
        code = for_client(error, ApiKey.HEARTBEAT, exchange.version)
        exchange.answer(HeartbeatResponse(error_code=code))

    context.groups.confirm_eviction(request.group_id, done, error)
