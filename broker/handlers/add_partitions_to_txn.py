"""AddPartitionsToTxn: add partitions to transactions, or check that they belong to them.

    up to version 3   sent by producers, for one transaction (KIP-98)
    from version 4    sent by the leaders of partitions, for many transactions (KIP-890)

If one partition of a transaction does not exist or is denied, none is added.
"""

from collections.abc import Callable, Mapping
from functools import partial

from ...protocol.api import ApiKey
from ...protocol.api.add_partitions_to_txn import (
    AddPartitionsToTxnPartitionResult,
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnResult,
    AddPartitionsToTxnTopicResult,
    AddPartitionsToTxnTransaction,
)
from ...protocol.errors import ErrorCode
from ..coordinator.errors import for_client
from ..coordinator.registry import INTERNAL_TOPICS
from ..log.topic_partition import TopicPartition
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.permissions import TOPIC, WRITE
from ..transaction.transaction import ProducerEpoch

FIRST_VERSION_WITH_MANY = 4


def handle(exchange: Exchange, request: AddPartitionsToTxnRequest, context: Context) -> None:
    """Add or check all partitions, and respond when the log has them."""
    transactions = _transactions_of(exchange, request)
    results: list[AddPartitionsToTxnResult] = []

    def done(transactional_id: str, errors: Mapping[TopicPartition, ErrorCode]) -> None:
        results.append(
            AddPartitionsToTxnResult(
                transactional_id=transactional_id, topic_results=_by_topic(errors)
            )
        )
        if len(results) == len(transactions):
            exchange.answer(_response(exchange, results))

    if not transactions:
        exchange.answer(_response(exchange, results))
    for transaction in transactions:
        _add(exchange, transaction, context, partial(done, transaction.transactional_id))


def _transactions_of(
    exchange: Exchange, request: AddPartitionsToTxnRequest
) -> list[AddPartitionsToTxnTransaction]:
    if exchange.version >= FIRST_VERSION_WITH_MANY:
        return request.transactions
    transaction = AddPartitionsToTxnTransaction(
        transactional_id=request.v3_and_below_transactional_id,
        producer_id=request.v3_and_below_producer_id,
        producer_epoch=request.v3_and_below_producer_epoch,
        topics=request.v3_and_below_topics,
    )
    return [transaction]


def _add(
    exchange: Exchange,
    transaction: AddPartitionsToTxnTransaction,
    context: Context,
    done: Callable[[Mapping[TopicPartition, ErrorCode]], None],
) -> None:
    """Add the partitions of one transaction, or check them; `done` gets the result of each."""
    partitions = [(topic.name, index) for topic in transaction.topics for index in topic.partitions]
    is_from_client = exchange.version < FIRST_VERSION_WITH_MANY
    errors = {each: _refuse(each, exchange, context) for each in partitions}
    if any(errors.values()):
        done({each: error or ErrorCode.OPERATION_NOT_ATTEMPTED for each, error in errors.items()})
        return
    producer = ProducerEpoch(transaction.producer_id, transaction.producer_epoch)
    if transaction.verify_only:
        context.transactions.verify(transaction.transactional_id, producer, partitions, done)
        return
    if not is_from_client:
        found = context.transactions.check(transaction.transactional_id, producer, partitions)
        # The previous transaction may lack its markers for a long time, and the responses about
        # other transactions have to wait for this one.
        if ErrorCode.CONCURRENT_TRANSACTIONS in found.values():
            done(found)
            return

    def added(error: ErrorCode) -> None:
        code = for_client(error, ApiKey.ADD_PARTITIONS_TO_TXN, exchange.version)
        done(dict.fromkeys(partitions, code))

    context.transactions.add_partitions(transaction.transactional_id, producer, partitions, added)


def _refuse(partition: TopicPartition, exchange: Exchange, context: Context) -> ErrorCode:
    """Return an error for a missing partition, or one to which the producer may not write."""
    name, index = partition
    if exchange.version < FIRST_VERSION_WITH_MANY and (
        name in INTERNAL_TOPICS or exchange.session.access.refuse(WRITE, TOPIC, name)
    ):
        return ErrorCode.TOPIC_AUTHORIZATION_FAILED
    topic = context.controller.image.topics.get(name)
    is_known = topic is not None and index in topic.partitions
    return ErrorCode.NONE if is_known else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


def _response(
    exchange: Exchange, results: list[AddPartitionsToTxnResult]
) -> AddPartitionsToTxnResponse:
    if exchange.version >= FIRST_VERSION_WITH_MANY:
        return AddPartitionsToTxnResponse(results_by_transaction=results)
    return AddPartitionsToTxnResponse(results_by_topic_v3_and_below=results[0].topic_results)


def _by_topic(errors: Mapping[TopicPartition, ErrorCode]) -> list[AddPartitionsToTxnTopicResult]:
    topics: dict[str, list[AddPartitionsToTxnPartitionResult]] = {}
    for (name, index), error in errors.items():
        result = AddPartitionsToTxnPartitionResult(
            partition_index=index, partition_error_code=error
        )
        topics.setdefault(name, []).append(result)
    return [
        AddPartitionsToTxnTopicResult(name=name, results_by_partition=results)
        for name, results in topics.items()
    ]
