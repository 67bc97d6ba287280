"""SyncGroup: return a member's assignment once the leader's decision is in the log."""

from functools import partial

from ...protocol.api import ApiKey
from ...protocol.api.sync_group import SyncGroupRequest, SyncGroupResponse
from ...protocol.errors import ErrorCode
from ..coordinator.errors import for_client
from ..group.classic.group import Sync, Synced
from ..group.kind import Identity
from ..requests.context import Context
from ..requests.exchange import Exchange

FIRST_VERSION_WITH_PROTOCOL = 5


def handle(exchange: Exchange, request: SyncGroupRequest, context: Context) -> None:
    """Pass the request to the group coordinator, which responds now or later."""

    def answer(synced: Synced) -> None:
        context.groups.confirm_eviction(request.group_id, partial(send, synced), synced.error_code)

    def send(synced: Synced, error: ErrorCode) -> None:
        exchange.answer(
            SyncGroupResponse(
                error_code=for_client(error, ApiKey.SYNC_GROUP, exchange.version),
                protocol_type=synced.protocol_type,
                protocol_name=synced.protocol_name,
                assignment=synced.assignment,
            )
        )

    names = request.protocol_type, request.protocol_name
    if exchange.version >= FIRST_VERSION_WITH_PROTOCOL and None in names:
        answer(Synced(answer, ErrorCode.INCONSISTENT_GROUP_PROTOCOL))
        return
    identity = Identity(request.member_id, request.group_instance_id, request.generation_id)
    assignments = {each.member_id: bytes(each.assignment) for each in request.assignments}
    sync = Sync(answer, identity, request.protocol_type, request.protocol_name, assignments)
    context.groups.classic_of(request.group_id).sync(request.group_id, sync)
