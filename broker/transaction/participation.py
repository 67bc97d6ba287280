"""The partitions of an open transaction: a leader asks the coordinator before it accepts records.

At the end of a transaction, the coordinator writes a marker to each partition that it knows. In any
other partition the transaction would stay open, and hold back consumers forever. There are two
protocols (KIP-890):

    until version 1    the producer has added the partition; the coordinator verifies this
    version 2          the coordinator adds the partition now
"""

from collections.abc import Callable, Collection
from functools import partial
from typing import TYPE_CHECKING

from ...protocol.api.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
)
from ...protocol.errors import ErrorCode
from ..coordinator.node_parts import NodeParts
from ..coordinator.registry import TRANSACTIONS_TOPIC
from ..log.topic_partition import TopicPartition
from ..peers.leaders import coordinator_of
from ..replica.partition import NO_LEADER
from .markers import Results
from .transaction import ProducerEpoch, indexes_by_topic

if TYPE_CHECKING:
    from .coordinator import TransactionCoordinator


class Participation:
    """Asks the coordinator of a transactional id, on this node or on another one."""

    def __init__(self, parts: NodeParts, local: Callable[[], TransactionCoordinator]) -> None:
        """Take the function that returns the coordinator on this node, which may not exist yet."""
        self._parts = parts
        self._local = local

    def ensure(
        self,
        transactional_id: str,
        producer: ProducerEpoch,
        partitions: Collection[TopicPartition],
        is_adding: bool,
        done: Callable[[Results], None],
    ) -> None:
        """Add partitions to the producer's transaction, or verify that it has them.

        `done` gets NONE or the coordinator's error for each partition, maybe before the return.
        The error is NETWORK_EXCEPTION if the coordinator does not respond.
        """
        find = partial(coordinator_of, self._parts.image, TRANSACTIONS_TOPIC, transactional_id)
        coordinator_id = find()
        if coordinator_id == NO_LEADER:
            done(dict.fromkeys(partitions, ErrorCode.COORDINATOR_NOT_AVAILABLE))
        elif coordinator_id != self._parts.config.node_id:
            request = _request(transactional_id, producer, partitions, is_adding)
            answered = partial(_answered, partitions, done)
            self._parts.brokers.send(
                coordinator_id,
                request,
                AddPartitionsToTxnResponse,
                answered,
                # Without a lease, the records are refused anyway, and the producer should move on.
                lambda: find() == coordinator_id and not self._parts.replicas.lease.is_suspended,
            )
        elif is_adding:
            self._local().add_partitions(
                transactional_id,
                producer,
                partitions,
                lambda error: done(dict.fromkeys(partitions, error)),
            )
        else:
            self._local().verify(
                transactional_id, producer, partitions, lambda results: done(dict(results))
            )


def _request(
    transactional_id: str,
    producer: ProducerEpoch,
    partitions: Collection[TopicPartition],
    is_adding: bool,
) -> AddPartitionsToTxnRequest:
    transaction = AddPartitionsToTxnTransaction(
        transactional_id=transactional_id,
        producer_id=producer.producer_id,
        producer_epoch=producer.epoch,
        verify_only=not is_adding,
        topics=[
            AddPartitionsToTxnTopic(name=name, partitions=indexes)
            for name, indexes in indexes_by_topic(partitions).items()
        ],
    )
    return AddPartitionsToTxnRequest(transactions=[transaction])


def _answered(
    partitions: Collection[TopicPartition],
    done: Callable[[Results], None],
    response: AddPartitionsToTxnResponse | None,
) -> None:
    if response is None:
        done(dict.fromkeys(partitions, ErrorCode.NETWORK_EXCEPTION))
        return
    results: Results = dict.fromkeys(partitions, response.error_code)
    for transaction in response.results_by_transaction:
        for topic in transaction.topic_results:
            for each in topic.results_by_partition:
                results[topic.name, each.partition_index] = each.partition_error_code
    done(results)
