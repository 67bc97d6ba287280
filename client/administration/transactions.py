"""Transactions, as the AdminClient lists, describes and aborts them (KIP-664).

    ListTransactions       to every broker, since each knows only the ids that it coordinates
    DescribeTransactions   to the coordinator of the transactional id
    WriteTxnMarkers        to the leader of the partition

The coordinator of a transaction ends it by commit, abort or timeout. A *hanging* transaction is
open in a partition, but unknown to its coordinator, so it never ends by itself. Consumers with
`read_committed` cannot read beyond its first record until it is aborted.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from ...protocol.api.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
    TransactionState,
)
from ...protocol.api.find_coordinator import TRANSACTION
from ...protocol.api.list_transactions import (
    ANY_DURATION,
    ListTransactionsRequest,
    ListTransactionsResponse,
)
from ...protocol.api.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from ...protocol.errors import ErrorCode, KafkaError
from ...protocol.topic_partition import TopicPartition
from ..errors import UnsupportedByCluster
from ..group.coordinator import Coordinator
from ..network import requests
from ..network.network import Network
from ..network.outcome import Outcome
from ..network.reactions import ADMIN, ADMIN_GROUP
from ..network.requests import PartitionResults, partition_results, query_leaders
from .brokers import describe_producers

_FIRST_LIST_WITH_DURATION: Final = 1
_FIRST_LIST_WITH_PATTERN: Final = 2
"""The versions of ListTransactions that started a filter."""
_ABORT: Final = False


@dataclass(frozen=True, slots=True, order=True)
class TransactionListing:
    """A transactional id, as `list_transactions` returns it.

    `state` is Ongoing, PrepareCommit or PrepareAbort while a transaction is open, and otherwise
    Empty, CompleteCommit or CompleteAbort.
    """

    transactional_id: str
    state: str
    producer_id: int
    coordinator_id: int


@dataclass(frozen=True, slots=True)
class TransactionDescription:
    """The state of a transactional id, and its current or last transaction.

    `start_ms` is in ms since 1970, and None before the first transaction. `partitions` are those in
    which the transaction is still open.
    """

    transactional_id: str
    state: str
    coordinator_id: int | None
    producer_id: int
    producer_epoch: int
    timeout_ms: int
    start_ms: int | None
    partitions: tuple[TopicPartition, ...]


async def list_transactions(
    network: Network, node_ids: Sequence[int], request: ListTransactionsRequest, timeout_ms: int
) -> list[TransactionListing]:
    """Return the transactional ids of these brokers, in order; raises the error of any broker."""
    found: list[TransactionListing] = []
    for node_id in node_ids:
        attempt = partial(_list_once, network, node_id, request)
        response = await requests.retry(network, attempt, timeout_ms)
        found += (
            TransactionListing(
                each.transactional_id, each.transaction_state, each.producer_id, node_id
            )
            for each in response.transaction_states
        )
    return sorted(found)


async def _list_once(
    network: Network, node_id: int, request: ListTransactionsRequest, timeout_ms: int
) -> ListTransactionsResponse:
    """Send ListTransactions to one broker; raises an error code as well, so that it is retried."""
    deadline_ms = network.now_ms() + timeout_ms
    connection = await network.connection(node_id, timeout_ms)
    version = connection.version_of(ListTransactionsRequest)
    if request.duration_filter != ANY_DURATION and version < _FIRST_LIST_WITH_DURATION:
        raise UnsupportedByCluster(
            f"broker {node_id} is too old to filter transactions by duration: omit this filter"
        )
    if request.transactional_id_pattern is not None and version < _FIRST_LIST_WITH_PATTERN:
        raise UnsupportedByCluster(
            f"broker {node_id} is too old to filter transactions by a pattern: omit this filter"
        )
    left_ms = max(deadline_ms - network.now_ms(), 1)
    response = await connection.request(request, ListTransactionsResponse, left_ms, version)
    if response.error_code:
        error = KafkaError.of(response.error_code)
        message = f"cannot list the transactions of broker {node_id}: {error}"
        raise KafkaError.of(response.error_code, message)
    if response.unknown_state_filters:
        unknown = ", ".join(response.unknown_state_filters)
        raise ValueError(
            f"unknown transaction state: {unknown}; use names such as Ongoing or PrepareCommit"
        )
    return response


async def describe_transaction(
    network: Network, transactional_id: str, timeout_ms: int
) -> tuple[TransactionDescription | None, Outcome]:
    """Return the state of a transactional id, or None and the error."""

    def codes_of(response: DescribeTransactionsResponse) -> list[int]:
        return [each.error_code for each in response.transaction_states]

    coordinator = Coordinator(network, transactional_id, TRANSACTION)
    request = DescribeTransactionsRequest(transactional_ids=[transactional_id])
    response = await coordinator.request(
        request, DescribeTransactionsResponse, timeout_ms, codes_of, ADMIN_GROUP
    )
    for each in response.transaction_states:
        found = None if each.error_code else _description(each, coordinator.node_id)
        return found, Outcome(coordinator.subject, each.error_code, None)
    return None, Outcome(coordinator.subject, ErrorCode.TRANSACTIONAL_ID_NOT_FOUND, None)


def _description(state: TransactionState, coordinator_id: int | None) -> TransactionDescription:
    return TransactionDescription(
        transactional_id=state.transactional_id,
        state=state.transaction_state,
        coordinator_id=coordinator_id,
        producer_id=state.producer_id,
        producer_epoch=state.producer_epoch,
        timeout_ms=state.transaction_timeout_ms,
        start_ms=None if state.transaction_start_time_ms < 0 else state.transaction_start_time_ms,
        partitions=tuple(
            sorted(
                TopicPartition(topic.topic, index)
                for topic in state.topics
                for index in topic.partitions
            )
        ),
    )


async def abort_transaction(
    network: Network, where: TopicPartition, start_offset: int, timeout_ms: int
) -> None:
    """Abort the transaction that is open in a partition since this offset.

    A leader that does not respond gets the request again: a second marker has no effect.
    """
    producers = (await describe_producers(network, [where], timeout_ms))[where]
    for producer in producers:
        if producer.transaction_start_offset == start_offset:
            break
    else:
        message = (
            f"{where.topic}-{where.partition}: no open transaction starts at offset {start_offset}"
        )
        raise KafkaError.of(ErrorCode.INVALID_TXN_STATE, message)
    marker = WritableTxnMarker(
        producer_id=producer.producer_id,
        producer_epoch=producer.producer_epoch,
        transaction_result=_ABORT,
        topics=[WritableTxnMarkerTopic(name=where.topic, partition_indexes=[where.partition])],
        # The epoch is -1 before the producer's first marker; brokers accept no epoch below 0.
        coordinator_epoch=max(producer.coordinator_epoch, 0),
    )

    async def query_leader(
        leader: int, part: dict[TopicPartition, int], left_ms: int
    ) -> PartitionResults[None]:
        request = WriteTxnMarkersRequest(markers=[marker])
        response = await network.request(request, WriteTxnMarkersResponse, left_ms, leader)
        results = (
            (TopicPartition(topic.name, each.partition_index), each.error_code, None)
            for result in response.markers
            for topic in result.topics
            for each in topic.partitions
        )
        return partition_results(results, ADMIN)

    await query_leaders(network, "WriteTxnMarkers", {where: 0}, timeout_ms, query_leader)
