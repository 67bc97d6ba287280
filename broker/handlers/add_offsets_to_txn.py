"""AddOffsetsToTxn: add the committed offsets of a group to a transaction (KIP-98).

One partition of `__consumer_offsets` stores the offsets of the group. It joins the transaction like
any other partition.
"""

from functools import partial

from ...protocol.api import ApiKey
from ...protocol.api.add_offsets_to_txn import AddOffsetsToTxnRequest, AddOffsetsToTxnResponse
from ...protocol.errors import ErrorCode
from ..coordinator.errors import for_client
from ..coordinator.registry import OFFSETS_TOPIC
from ..peers.leaders import partition_of
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.topic_creation import create_topic
from ..runtime.outcome import outcome
from ..transaction.transaction import ProducerEpoch


async def handle(
    exchange: Exchange, request: AddOffsetsToTxnRequest, context: Context
) -> AddOffsetsToTxnResponse:
    """Add the partition of the group, and respond when the log has it."""
    topics = context.controller.image.topics
    # Producers look for the group's coordinator, which creates the topic, only after this request.
    if OFFSETS_TOPIC not in topics:
        await create_topic(OFFSETS_TOPIC, {}, context)
    if (topic := topics.get(OFFSETS_TOPIC)) is None:
        return AddOffsetsToTxnResponse(error_code=ErrorCode.COORDINATOR_NOT_AVAILABLE)
    producer = ProducerEpoch(request.producer_id, request.producer_epoch)
    partition = topic.name, partition_of(request.group_id, len(topic.partitions))
    add = context.transactions.add_partitions
    error: ErrorCode = await outcome(partial(add, request.transactional_id, producer, {partition}))
    return AddOffsetsToTxnResponse(
        error_code=for_client(error, ApiKey.ADD_OFFSETS_TO_TXN, exchange.version)
    )
