"""InitProducerId: the id and epoch of a producer (KIP-98, KIP-360).

An idempotent producer gets a new id. The controller commits a block of ids before the broker hands
out the first of them, so that no id is used twice. A producer that has to reset its sequence sends
its old id and epoch: as in Kafka, it gets a new id, and its sequence starts at 0.

A transactional id usually keeps its producer id (`transaction/transaction.py`). Its coordinator
increases the epoch, which fences the earlier producer, and first aborts its open transaction.
"""

from collections.abc import Coroutine
from typing import Any

from ...protocol.api import ApiKey
from ...protocol.api.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from ...protocol.errors import ErrorCode
from ..coordinator.errors import for_client
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..transaction.transaction import ProducerEpoch

FIRST_EPOCH = 0


def handle(
    exchange: Exchange, request: InitProducerIdRequest, context: Context
) -> InitProducerIdResponse | Coroutine[Any, Any, InitProducerIdResponse] | None:
    """Return a producer id and its epoch, or an error."""
    if request.transactional_id is None and (error := exchange.session.access.refuse_idempotence()):
        return _refuse(error)
    if (request.producer_id < 0) != (request.producer_epoch < 0):
        return _refuse(ErrorCode.INVALID_REQUEST)
    if request.transactional_id is None:
        return _give(context)

    def done(error: ErrorCode, producer: ProducerEpoch) -> None:
        exchange.answer(
            InitProducerIdResponse(
                error_code=for_client(error, ApiKey.INIT_PRODUCER_ID, exchange.version),
                producer_id=producer.producer_id,
                producer_epoch=producer.epoch,
            )
        )

    is_new = request.producer_id < 0
    expected = None if is_new else ProducerEpoch(request.producer_id, request.producer_epoch)
    context.transactions.init_producer_id(
        request.transactional_id, request.transaction_timeout_ms, expected, done
    )
    return None


async def _give(context: Context) -> InitProducerIdResponse:
    producer_id = await context.producer_ids.take()
    if isinstance(producer_id, ErrorCode):
        return _refuse(producer_id)
    return InitProducerIdResponse(
        error_code=ErrorCode.NONE, producer_id=producer_id, producer_epoch=FIRST_EPOCH
    )


def _refuse(error_code: ErrorCode) -> InitProducerIdResponse:
    return InitProducerIdResponse(error_code=error_code, producer_epoch=-1)
