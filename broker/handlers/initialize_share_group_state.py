"""InitializeShareGroupState: the group coordinator creates or resets the state of partitions."""

from ...protocol.api.initialize_share_group_state import (
    InitializeShareGroupStateRequest,
    InitializeShareGroupStateRequestPartition,
    InitializeShareGroupStateResponse,
    InitializeShareGroupStateResponsePartition,
    InitializeShareGroupStateResponseTopic,
)
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..share.state import SharePartitionKey
from .shared.share_states import for_each_partition


async def handle(
    _exchange: Exchange, request: InitializeShareGroupStateRequest, context: Context
) -> InitializeShareGroupStateResponse:
    """Respond when the new states are replicated."""

    async def result_of(
        key: SharePartitionKey, wanted: InitializeShareGroupStateRequestPartition
    ) -> InitializeShareGroupStateResponsePartition:
        error = await context.share_states.initialize(key, wanted.state_epoch, wanted.start_offset)
        return InitializeShareGroupStateResponsePartition(
            partition=wanted.partition, error_code=error
        )

    results = await for_each_partition(request, InitializeShareGroupStateResponseTopic, result_of)
    return InitializeShareGroupStateResponse(results=results)
