"""DeleteShareGroupState: the group coordinator deletes the state of share partitions."""

from ...protocol.api.delete_share_group_state import (
    DeleteShareGroupStateRequest,
    DeleteShareGroupStateRequestPartition,
    DeleteShareGroupStateResponse,
    DeleteShareGroupStateResponsePartition,
    DeleteShareGroupStateResponseTopic,
)
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..share.state import SharePartitionKey
from .shared.share_states import for_each_partition


async def handle(
    _exchange: Exchange, request: DeleteShareGroupStateRequest, context: Context
) -> DeleteShareGroupStateResponse:
    """Respond when the deletions are replicated."""

    async def result_of(
        key: SharePartitionKey, wanted: DeleteShareGroupStateRequestPartition
    ) -> DeleteShareGroupStateResponsePartition:
        error = await context.share_states.delete(key)
        return DeleteShareGroupStateResponsePartition(partition=wanted.partition, error_code=error)

    results = await for_each_partition(request, DeleteShareGroupStateResponseTopic, result_of)
    return DeleteShareGroupStateResponse(results=results)
