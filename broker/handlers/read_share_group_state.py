"""ReadShareGroupState: a leader loads share partitions, and fences its predecessors."""

from ...protocol.api.read_share_group_state import (
    ReadShareGroupStateRequest,
    ReadShareGroupStateRequestPartition,
    ReadShareGroupStateResponse,
    ReadShareGroupStateResponseBatch,
    ReadShareGroupStateResponsePartition,
    ReadShareGroupStateResponseTopic,
)
from ...protocol.errors import ErrorCode
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..share.records import batches_as
from ..share.state import SharePartitionKey, ShareState
from .shared.share_states import for_each_partition


async def handle(
    _exchange: Exchange, request: ReadShareGroupStateRequest, context: Context
) -> ReadShareGroupStateResponse:
    """Respond when the new leader epochs are replicated."""

    async def result_of(
        key: SharePartitionKey, wanted: ReadShareGroupStateRequestPartition
    ) -> ReadShareGroupStateResponsePartition:
        state = await context.share_states.read(key, wanted.leader_epoch)
        error = ErrorCode.NONE
        if isinstance(state, ErrorCode):
            error, state = state, ShareState(0)
        return ReadShareGroupStateResponsePartition(
            partition=key.partition,
            error_code=error,
            state_epoch=state.state_epoch,
            start_offset=state.start_offset,
            state_batches=batches_as(ReadShareGroupStateResponseBatch, state.batches),
        )

    results = await for_each_partition(request, ReadShareGroupStateResponseTopic, result_of)
    return ReadShareGroupStateResponse(results=results)
