"""WriteShareGroupState: a leader stores acknowledgements and failed deliveries.

`delivery_complete_count` is ignored: the coordinator counts the finished records itself.
"""

from ...protocol.api.write_share_group_state import (
    WriteShareGroupStateRequest,
    WriteShareGroupStateRequestPartition,
    WriteShareGroupStateResponse,
    WriteShareGroupStateResponsePartition,
    WriteShareGroupStateResponseTopic,
)
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..share.records import batches_of
from ..share.state import SharePartitionKey
from .shared.share_states import for_each_partition


async def handle(
    _exchange: Exchange, request: WriteShareGroupStateRequest, context: Context
) -> WriteShareGroupStateResponse:
    """Respond when the changes are replicated."""

    async def result_of(
        key: SharePartitionKey, wanted: WriteShareGroupStateRequestPartition
    ) -> WriteShareGroupStateResponsePartition:
        epochs, batches = (
            (wanted.state_epoch, wanted.leader_epoch),
            batches_of(wanted.state_batches),
        )
        error = await context.share_states.write(key, *epochs, wanted.start_offset, batches)
        return WriteShareGroupStateResponsePartition(partition=wanted.partition, error_code=error)

    results = await for_each_partition(request, WriteShareGroupStateResponseTopic, result_of)
    return WriteShareGroupStateResponse(results=results)
