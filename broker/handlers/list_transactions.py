"""ListTransactions: the transactional ids that this broker coordinates (KIP-664).

Clients send the states of a filter to all brokers, so unknown ones are not an error.
"""

import asyncio

from ...protocol.api.list_transactions import (
    ListTransactionsRequest,
    ListTransactionsResponse,
    TransactionState,
)
from ...protocol.errors import ErrorCode
from ...protocol.patterns import InvalidPattern, Pattern
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.permissions import TRANSACTIONAL_ID
from ..runtime.steps import collect, finish
from ..transaction.transaction import State, TransactionMetadata

_STATES = frozenset({*(each.value for each in State), "Dead", "PrepareEpochFence"})
"""The states that Kafka knows; transactional ids are never in the last two here."""


async def handle(
    exchange: Exchange, request: ListTransactionsRequest, context: Context
) -> ListTransactionsResponse:
    """Return the transactional ids that match all filters, and the unknown states among these."""
    found = context.transactions.transactions()
    if isinstance(found, ErrorCode):
        return _failure(found)
    now_ms = context.clock.now_ms()
    states, producer_ids = dict.fromkeys(request.state_filters), set(request.producer_id_filters)

    def is_wanted(each: TransactionMetadata) -> bool:
        return (
            (not states or each.state.value in states)
            and (not producer_ids or each.producer_id in producer_ids)
            and (request.duration_filter < 0 or now_ms - each.started_ms > request.duration_filter)
        )

    selected = await finish(collect(found, is_wanted))
    access = exchange.session.access
    selected = await access.visible(TRANSACTIONAL_ID, selected, lambda each: each.transactional_id)
    if request.transactional_id_pattern:
        try:
            selected = await _matching(Pattern(request.transactional_id_pattern), selected)
        except InvalidPattern:
            return _failure(ErrorCode.INVALID_REGULAR_EXPRESSION)
    return ListTransactionsResponse(
        error_code=ErrorCode.NONE,
        unknown_state_filters=[each for each in states if each not in _STATES],
        transaction_states=await finish(collect(map(_describe, selected))),
    )


def _failure(error: ErrorCode) -> ListTransactionsResponse:
    return ListTransactionsResponse(
        error_code=error, unknown_state_filters=[], transaction_states=[]
    )


async def _matching(
    pattern: Pattern, transactions: list[TransactionMetadata]
) -> list[TransactionMetadata]:
    """Return the transactions with a matching id; other tasks run in between."""
    selected: list[TransactionMetadata] = []
    for each in transactions:
        if pattern.matches(each.transactional_id):
            selected.append(each)
        await asyncio.sleep(0)
    return selected


def _describe(transaction: TransactionMetadata) -> TransactionState:
    return TransactionState(
        transactional_id=transaction.transactional_id,
        producer_id=transaction.producer_id,
        transaction_state=transaction.state.value,
    )
