"""ReadShareGroupStateSummary: the group coordinator asks for the progress of partitions."""

from ...protocol.api.read_share_group_state_summary import (
    ReadShareGroupStateSummaryRequest,
    ReadShareGroupStateSummaryRequestPartition,
    ReadShareGroupStateSummaryResponse,
    ReadShareGroupStateSummaryResponsePartition,
    ReadShareGroupStateSummaryResponseTopic,
)
from ...protocol.errors import ErrorCode
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..share.state import SharePartitionKey, ShareSummary
from .shared.share_states import for_each_partition


async def handle(
    _exchange: Exchange, request: ReadShareGroupStateSummaryRequest, context: Context
) -> ReadShareGroupStateSummaryResponse:
    """Return the epochs, the start offset and the number of finished records above it."""

    async def result_of(
        key: SharePartitionKey, wanted: ReadShareGroupStateSummaryRequestPartition
    ) -> ReadShareGroupStateSummaryResponsePartition:
        summary = await context.share_states.summarize(key)
        error = ErrorCode.NONE
        if isinstance(summary, ErrorCode):
            error, summary = summary, ShareSummary()
        return ReadShareGroupStateSummaryResponsePartition(
            partition=wanted.partition, error_code=error, **summary._asdict()
        )

    results = await for_each_partition(request, ReadShareGroupStateSummaryResponseTopic, result_of)
    return ReadShareGroupStateSummaryResponse(results=results)
