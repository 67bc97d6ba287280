"""EndTxn: commit or abort the transaction of a producer (KIP-98, KIP-890).

From version 5 on, the response contains the producer id and epoch for the next transaction.
"""

from ...protocol.api import ApiKey
from ...protocol.api.end_txn import EndTxnRequest, EndTxnResponse
from ...protocol.errors import ErrorCode
from ...protocol.markers import EPOCH_PER_TRANSACTION
from ..coordinator.errors import for_client
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..transaction.transaction import ProducerEpoch

FIRST_VERSION_WITH_EPOCH = 5


def handle(exchange: Exchange, request: EndTxnRequest, context: Context) -> None:
    """End the transaction; the response waits up to 100 ms for the markers in all partitions."""

    def done(error: ErrorCode, producer: ProducerEpoch) -> None:
        exchange.answer(
            EndTxnResponse(
                error_code=for_client(error, ApiKey.END_TXN, exchange.version),
                producer_id=producer.producer_id,
                producer_epoch=producer.epoch,
            )
        )

    context.transactions.end(
        request.transactional_id,
        ProducerEpoch(request.producer_id, request.producer_epoch),
        EPOCH_PER_TRANSACTION if exchange.version >= FIRST_VERSION_WITH_EPOCH else 0,
        done,
        is_commit=request.committed,
    )
