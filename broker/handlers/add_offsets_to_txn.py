"""AddOffsetsToTxn: add the committed offsets of a group to a transaction (KIP-98).

One partition of `__consumer_offsets` stores the offsets of the group. It joins the transaction like
any other partition.
"""

from ...protocol.api.add_offsets_to_txn import AddOffsetsToTxnRequest, AddOffsetsToTxnResponse
from ...protocol.errors import ErrorCode
from ..coordinator.registry import OFFSETS_TOPIC
from ..peers.leaders import partition_of
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..transaction.transaction import ProducerEpoch
from .shared.transactions import for_client


def handle(
    exchange: Exchange, request: AddOffsetsToTxnRequest, context: Context
) -> AddOffsetsToTxnResponse | None:
    """Add the partition of the group, and respond when the log has it."""
    topic = context.controller.image.topics.get(OFFSETS_TOPIC)
    if topic is None:  # The client has not looked for the group's coordinator, which creates it.
        return AddOffsetsToTxnResponse(error_code=ErrorCode.COORDINATOR_NOT_AVAILABLE)

    def done(error: ErrorCode) -> None:
        exchange.answer(AddOffsetsToTxnResponse(error_code=for_client(error, exchange)))

    context.transactions.add_partitions(
        request.transactional_id,
        ProducerEpoch(request.producer_id, request.producer_epoch),
        {(topic.name, partition_of(request.group_id, len(topic.partitions)))},
        done,
    )
    return None
