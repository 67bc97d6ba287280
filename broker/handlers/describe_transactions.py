"""DescribeTransactions: the producer and the transaction of each transactional id (KIP-664)."""

from ...protocol.api.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
    TopicData,
    TransactionState,
)
from ...protocol.errors import ErrorCode
from ..coordinator.registry import TRANSACTIONS_TOPIC
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.permissions import DESCRIBE, TOPIC, Access
from ..runtime.step_type import Steps
from ..runtime.steps import collect
from ..transaction.transaction import TransactionMetadata, indexes_by_topic


def handle(
    exchange: Exchange, request: DescribeTransactionsRequest, context: Context
) -> Steps[DescribeTransactionsResponse]:
    """Return the state of each transactional id, or an error."""
    access = exchange.session.access
    states = (_describe(each, access, context) for each in request.transactional_ids)
    return DescribeTransactionsResponse(transaction_states=(yield from collect(states)))


def _describe(transactional_id: str, access: Access, context: Context) -> TransactionState:
    found = None
    # Without the topic, no transactional id exists. The empty one is an invalid request.
    if TRANSACTIONS_TOPIC in context.controller.image.topics or not transactional_id:
        found = context.transactions.find(transactional_id)
    if isinstance(found, TransactionMetadata):
        return TransactionState(
            error_code=ErrorCode.NONE,
            transactional_id=transactional_id,
            transaction_state=found.state.value,
            transaction_timeout_ms=found.timeout_ms,
            transaction_start_time_ms=found.started_ms,
            producer_id=found.producer_id,
            producer_epoch=found.epoch,
            topics=[
                TopicData(topic=name, partitions=indexes)
                for name, indexes in indexes_by_topic(found.partitions).items()
                if access.allows(DESCRIBE, TOPIC, name)
            ],
        )
    return TransactionState(
        error_code=ErrorCode.TRANSACTIONAL_ID_NOT_FOUND if found is None else found,
        transactional_id=transactional_id,
        transaction_state="",
        transaction_timeout_ms=0,
        transaction_start_time_ms=0,
        producer_id=0,
        producer_epoch=0,
        topics=[],
    )
