"""WriteTxnMarkers: end the open transactions of a partition that Apache Kafka wrote."""

from pathlib import Path

import pytest

from minikafka import AdminClient, TopicPartition
from minikafka.protocol.api.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
)
from minikafka.protocol.errors import ErrorCode

from ...support.waiting import until
from ..in_process import ServedNode, serving
from ..replica.unreliable_files import UnreliableFiles
from ..transactions import TOPIC
from .kafka_partition import END_OFFSET, STABLE_OFFSET, fetch, serving_transactions

OPEN = 2
"""The producer with an open transaction."""


def marker(producer_id: int, *indexes: int, topic: str = TOPIC, commit: bool = True) -> object:
    """Return a marker for partitions of one topic."""
    return WritableTxnMarker(
        producer_id=producer_id,
        producer_epoch=0,
        transaction_result=commit,
        topics=[WritableTxnMarkerTopic(name=topic, partition_indexes=list(indexes or (0,)))],
        coordinator_epoch=0,
    )


async def written(node: ServedNode, *markers: object, version: int = 2) -> list[ErrorCode]:
    """Write markers and return the results of all partitions."""
    answer = await node.call(WriteTxnMarkersRequest(markers=list(markers)), version)
    return [
        ErrorCode(each.error_code)
        for result in answer.markers
        for topic in result.topics
        for each in topic.partitions
    ]


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize("commit", [True, False])
async def test_a_marker_lets_readers_of_committed_records_continue(
    tmp_path: Path, version: int, commit: bool
) -> None:
    async with serving_transactions(tmp_path) as node:
        found = await written(node, marker(OPEN, commit=commit), version=version)
        assert found == [ErrorCode.NONE]
        answer = await fetch(node, STABLE_OFFSET)
        assert answer.last_stable_offset == END_OFFSET + 1
        aborted = {each.producer_id for each in answer.aborted_transactions}
        assert (OPEN in aborted) == (not commit)


async def test_each_partition_has_its_own_result(node: ServedNode) -> None:
    await node.create("orders")
    unknown = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    markers = marker(7, 0, 1, 0, topic="orders"), marker(8, topic="missing"), marker(8)
    found = await written(node, *markers)
    assert found == [ErrorCode.NONE, unknown, ErrorCode.NONE, unknown, unknown]
    assert node.partition("orders").log.log_end_offset == 1
    assert await written(node) == []


async def test_requests_of_a_connection_share_a_flush(tmp_path: Path) -> None:
    """Otherwise the transactions of one coordinator would wait for each other."""
    files = UnreliableFiles()
    async with serving(tmp_path / "node", files=files) as node:
        await node.create("orders")
        client = await node.connect()
        files.hold()
        requests = [
            WriteTxnMarkersRequest(markers=[marker(each, topic="orders")]) for each in (7, 8)
        ]
        for each in requests:
            client.send(each)
        await until(lambda: node.partition("orders").log.written_offset == len(requests))
        files.release()
        for each in requests:
            answer = await client.receive(type(each))
            assert answer.markers[0].topics[0].partitions[0].error_code == ErrorCode.NONE


async def test_the_admin_client_aborts_a_hanging_transaction(tmp_path: Path) -> None:
    async with serving_transactions(tmp_path) as node:
        host, port = node.address
        async with AdminClient(bootstrap_servers=f"{host}:{port}") as admin:
            await admin.abort_transaction(TopicPartition(TOPIC, 0), STABLE_OFFSET)
        assert (await fetch(node, 0)).last_stable_offset == END_OFFSET + 1
