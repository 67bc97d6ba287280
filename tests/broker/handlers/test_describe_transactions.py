"""DescribeTransactions: the answer of Apache Kafka 4.4 before the first transaction."""

from minikafka.protocol.api.describe_transactions import DescribeTransactionsRequest
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ..in_process import ServedNode
from ..transaction.raw_producer import PRODUCER, RawProducer


async def test_no_transactional_id_exists(node: ServedNode) -> None:
    request = DescribeTransactionsRequest(transactional_ids=["billing", ""])
    missing, invalid = (await node.call(request)).transaction_states
    assert missing.transactional_id == "billing"
    assert missing.error_code == ErrorCode.TRANSACTIONAL_ID_NOT_FOUND
    assert invalid.error_code == ErrorCode.INVALID_REQUEST


async def test_an_open_transaction_has_a_producer_and_partitions(node: ServedNode) -> None:
    await node.create("orders", 3)
    producer = await RawProducer.of(node)
    await producer.initialize()
    await producer.add("orders", 0, 2)
    request = DescribeTransactionsRequest(transactional_ids=[PRODUCER])
    (found,) = (await node.call(request)).transaction_states
    assert (found.error_code, found.transaction_state) == (0, "Ongoing")
    assert (found.producer_id, found.producer_epoch) == (producer.producer_id, producer.epoch)
    assert [(each.topic, each.partitions) for each in found.topics] == [("orders", [0, 2])]
    assert found.transaction_timeout_ms == 60_000
    assert found.transaction_start_time_ms == parts_of(node.node).clock.now
