"""Transactions in the admin client, with scripted brokers; tests/kafka uses Apache Kafka."""

from typing import Any

import pytest

from minikafka import KafkaError, TopicPartition, UnsupportedByCluster
from minikafka.client.admin import TransactionListing
from minikafka.protocol.api.describe_producers import (
    DescribeProducersResponse,
    PartitionResponse,
    ProducerState,
    TopicResponse,
)
from minikafka.protocol.api.list_transactions import ListTransactionsResponse, TransactionState
from minikafka.protocol.api.write_txn_markers import (
    WritableTxnMarkerPartitionResult,
    WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
    WriteTxnMarkersResponse,
)
from minikafka.protocol.errors import ErrorCode, TransactionalIdNotFound

from ...transport.scripted_broker import ScriptedBroker
from ..cluster import Cluster, admin_at
from ..coordination import serve_up_to

WRITE_MARKERS, DESCRIBE_PRODUCERS, LIST_TRANSACTIONS = 27, 61, 66
T0 = TopicPartition("t", 0)


def listing(*names: str, code: ErrorCode = ErrorCode.NONE) -> ListTransactionsResponse:
    """Return the response of a broker to ListTransactions."""
    return ListTransactionsResponse(
        error_code=int(code),
        unknown_state_filters=[],
        transaction_states=[
            TransactionState(transactional_id=name, producer_id=7, transaction_state="Empty")
            for name in names
        ],
    )


def producers(coordinator_epoch: int) -> DescribeProducersResponse:
    """Return a producer whose transaction begins at offset 5."""
    state = ProducerState(
        producer_id=7,
        producer_epoch=3,
        coordinator_epoch=coordinator_epoch,
        current_txn_start_offset=5,
    )
    partition = PartitionResponse(partition_index=0, error_code=0, active_producers=[state])
    return DescribeProducersResponse(topics=[TopicResponse(name="t", partitions=[partition])])


def marked(code: ErrorCode) -> WriteTxnMarkersResponse:
    """Return the leader's response to a marker."""
    partition = WritableTxnMarkerPartitionResult(partition_index=0, error_code=int(code))
    topic = WritableTxnMarkerTopicResult(name="t", partitions=[partition])
    return WriteTxnMarkersResponse(markers=[WritableTxnMarkerResult(producer_id=7, topics=[topic])])


async def test_the_transactions_of_all_brokers_are_listed_in_order():
    async with ScriptedBroker() as first, ScriptedBroker() as second:
        Cluster(first, second)
        answers = [listing("b"), listing(code=ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)]
        first.handlers[LIST_TRANSACTIONS] = lambda _: answers.pop()
        second.handlers[LIST_TRANSACTIONS] = lambda _: listing("c", "a")
        async with admin_at(first) as admin:
            assert await admin.list_transactions() == [
                TransactionListing("a", "Empty", 7, 2),
                TransactionListing("b", "Empty", 7, 1),
                TransactionListing("c", "Empty", 7, 2),
            ]


@pytest.mark.parametrize(
    ("last_version", "filters", "by"),
    [(0, {"min_duration_ms": 5}, "duration"), (1, {"transactional_id_pattern": "a"}, "a pattern")],
)
async def test_a_filter_that_a_broker_does_not_know_is_an_error(
    scripted: ScriptedBroker, last_version: int, filters: dict[str, Any], by: str
):
    serve_up_to(scripted, LIST_TRANSACTIONS, last_version)
    async with admin_at(scripted) as admin:
        with pytest.raises(UnsupportedByCluster, match=f"broker 1 .* {by}"):
            await admin.list_transactions(**filters)


@pytest.mark.parametrize(("known_epoch", "sent_epoch"), [(-1, 0), (4, 4)])
async def test_the_leader_gets_an_abort_marker(
    scripted: ScriptedBroker, known_epoch: int, sent_epoch: int
):
    codes = [ErrorCode.NONE, ErrorCode.NOT_LEADER_OR_FOLLOWER]
    scripted.handlers[DESCRIBE_PRODUCERS] = lambda _: producers(known_epoch)
    scripted.handlers[WRITE_MARKERS] = lambda _: marked(codes.pop())
    async with admin_at(scripted) as admin:
        await admin.abort_transaction(T0, 5)
    _, request = scripted.requests_of(WRITE_MARKERS)
    (marker,) = request.markers
    assert (marker.producer_id, marker.producer_epoch) == (7, 3)
    assert (marker.coordinator_epoch, marker.transaction_result) == (sent_epoch, False)
    assert marker.topics[0].partition_indexes == [0]


async def test_a_refused_marker_is_an_error(scripted: ScriptedBroker):
    code = ErrorCode.TRANSACTION_COORDINATOR_FENCED
    scripted.handlers[DESCRIBE_PRODUCERS] = lambda _: producers(0)
    scripted.handlers[WRITE_MARKERS] = lambda _: marked(code)
    async with admin_at(scripted) as admin:
        with pytest.raises(KafkaError, match="t-0") as caught:
            await admin.abort_transaction(T0, 5)
    assert caught.value.code is code


async def test_an_unknown_transactional_id_is_an_error(admin):
    assert await admin.list_transactions(transactional_id_pattern="unknown") == []
    with pytest.raises(TransactionalIdNotFound, match="'unknown'"):
        await admin.describe_transactions(["unknown"])
