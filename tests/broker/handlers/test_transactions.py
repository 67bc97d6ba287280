"""Fetch and ListOffsets for a partition with transactions that Apache Kafka wrote."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from minikafka.client.consume.subscription import AbortedTransactions
from minikafka.protocol.api.api_versions import ApiVersionsRequest
from minikafka.protocol.api.describe_producers import DescribeProducersRequest, TopicRequest
from minikafka.protocol.api.fetch import READ_COMMITTED, FetchResponsePartition
from minikafka.protocol.api.list_offsets import (
    LATEST_TIMESTAMP,
    ListOffsetsRequest,
    ListOffsetsRequestPartition,
    ListOffsetsRequestTopic,
)
from minikafka.protocol.records import iterate, iterate_batches, read_header

from ...support.parts import parts_of
from ..in_process import LONG_WAIT_MS, ServedNode, as_after_kill, batch_of, fetch_request, serving
from ..transactions import EXPECTED, TOPIC, marker_batch, stage, transactional_batch
from .kafka_partition import END_OFFSET, STABLE_OFFSET, kafka_partition, serving_transactions

LEVELS = {"read_uncommitted": 0, "read_committed": READ_COMMITTED}


def values(answer: FetchResponsePartition, offset: int = 0) -> list[tuple[int, str]]:
    """Return (offset, value) of the records that a consumer takes from a response."""
    hidden = AbortedTransactions(answer.aborted_transactions or ())
    return [
        (record.offset, (record.value or b"").decode())
        for batch in iterate_batches(answer.records or b"")
        if not hidden.hides(batch, read_header(batch)) and not read_header(batch).is_control
        for record in iterate(batch)
        if record.offset >= offset
    ]


async def read_all(node: ServedNode, level: int, offset: int = 0, **options: Any) -> Any:
    """Return (offset, value) of all records from `offset` on."""
    found: list[tuple[int, str]] = []
    while True:
        answer = await node.fetch(TOPIC, offset, isolation_level=level, max_wait_ms=0, **options)
        assert answer.error_code == 0
        if not answer.records:
            return found
        found += values(answer, offset)
        offset = read_header(list(iterate_batches(answer.records))[-1]).next_offset


def expected(level: str, offset: int = 0) -> list[tuple[int, str]]:
    """Return what Apache Kafka returned."""
    records = EXPECTED[level]["records"]
    return [(each["offset"], each["value"]) for each in records if each["offset"] >= offset]


@pytest.mark.parametrize("level", LEVELS)
async def test_consumers_read_the_same_as_from_apache_kafka(tmp_path: Path, level: str) -> None:
    async with serving_transactions(tmp_path / "node") as node:
        for version in range(4, 13):
            assert await read_all(node, LEVELS[level], version=version) == expected(level)
        for offset in range(END_OFFSET):
            for max_bytes in (1, 200, 1 << 20):
                found = await read_all(node, LEVELS[level], offset, partition_max_bytes=max_bytes)
                assert found == expected(level, offset)


async def test_a_response_ends_after_many_aborted_transactions(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("minikafka.broker.handlers.fetch.MAX_ABORTED", 4)
    await node.create(TOPIC, partitions=2)
    for index in (0, 1):
        partition = node.partition(TOPIC, index)
        for number in range(12):
            stage(partition, transactional_batch(2 * number, number))
            stage(partition, marker_batch(2 * number + 1, number, commit=number % 4 == 3))
        partition.write()
        await parts_of(node.node).replicas.flush(partition)
    request = fetch_request(TOPIC, 0, isolation_level=READ_COMMITTED, max_wait_ms=LONG_WAIT_MS)
    (topic,) = request.topics
    topic.partitions.append(replace(topic.partitions[0], partition=1))
    request.min_bytes = 1 << 24
    first, second = (await node.call(request, 12)).responses[0].partitions
    assert [each.first_offset for each in first.aborted_transactions] == [0, 2, 4, 8]
    assert (values(first), second.records) == ([(6, "3")], b"")
    assert await read_all(node, READ_COMMITTED) == [(6, "3"), (14, "7"), (22, "11")]


async def test_responses_have_the_last_stable_offset(tmp_path: Path) -> None:
    async with serving_transactions(tmp_path / "node") as node:
        for level in LEVELS.values():
            answer = await node.fetch(TOPIC, 0, isolation_level=level)
            assert (answer.high_watermark, answer.last_stable_offset) == (END_OFFSET, STABLE_OFFSET)
            assert (answer.aborted_transactions is None) == (level == 0)


async def test_the_latest_offset_depends_on_the_isolation_level(tmp_path: Path) -> None:
    async with serving_transactions(tmp_path / "node") as node:
        wanted = ListOffsetsRequestPartition(partition_index=0, timestamp=LATEST_TIMESTAMP)
        topic = ListOffsetsRequestTopic(name=TOPIC, partitions=[wanted])
        for level, number in LEVELS.items():
            request = ListOffsetsRequest(replica_id=-1, isolation_level=number, topics=[topic])
            for version in range(2, 12):
                found = (await node.call(request, version)).topics[0].partitions[0]
                assert found.offset == EXPECTED[level]["end_offset"]


def damage(directory: Path) -> None:
    """Cut an entry of a transaction index in half."""
    path = directory / f"{11:020d}.txnindex"
    path.write_bytes(path.read_bytes()[:50])


def remove_indexes(directory: Path) -> None:
    """Remove all indexes."""
    for path in directory.glob("*index"):
        path.unlink()


def remove_snapshots(directory: Path) -> None:
    """Remove the transaction indexes of a segment, and all producer snapshots."""
    damage(directory)
    for path in directory.glob("*.snapshot"):
        path.unlink()


@pytest.mark.parametrize("change", [damage, remove_indexes, remove_snapshots])
async def test_missing_and_damaged_indexes_are_rebuilt(
    tmp_path: Path, change: Callable[[Path], None]
) -> None:
    directory = await kafka_partition(tmp_path / "node")
    originals = {path: path.read_bytes() for path in directory.glob("*.txnindex")}
    change(directory)
    async with serving(tmp_path / "node") as node:
        assert await read_all(node, READ_COMMITTED) == expected("read_committed")
    assert {path: path.read_bytes() for path in directory.glob("*.txnindex")} == originals


async def test_a_killed_node_finds_its_transactions_again(tmp_path: Path) -> None:
    directory = await kafka_partition(tmp_path / "node")
    originals = {path.name: path.read_bytes() for path in directory.glob("*.txnindex")}
    async with serving(tmp_path / "node"):
        copy = as_after_kill(tmp_path / "node")
    for path in (copy / f"{TOPIC}-0").glob("*.txnindex"):
        path.write_bytes(b"")  # As if these bytes had not reached the disk.
    async with serving(copy) as node:
        assert await read_all(node, READ_COMMITTED) == expected("read_committed")
    saved = {path.name: path.read_bytes() for path in (copy / f"{TOPIC}-0").glob("*.txnindex")}
    assert saved == originals


def end_transaction(node: ServedNode, producer_id: int, *, commit: bool) -> None:
    """Write a marker, like a transaction coordinator."""
    partition, replicas = node.partition(TOPIC), parts_of(node.node).replicas
    offset, epoch = partition.log.log_end_offset, partition.leader_epoch
    stage(partition, marker_batch(offset, producer_id, commit=commit, leader_epoch=epoch))
    replicas._write(partition)
    replicas._start_flushing()


@pytest.mark.parametrize("commit", [True, False])
async def test_a_fetch_of_committed_records_waits_for_the_end_of_a_transaction(
    tmp_path: Path, commit: bool
) -> None:
    async with serving_transactions(tmp_path / "node") as node:
        other, reader = await node.connect(), await node.connect()
        request = fetch_request(
            TOPIC, STABLE_OFFSET, isolation_level=READ_COMMITTED, max_wait_ms=LONG_WAIT_MS
        )
        reader.send(request, 12)
        assert (await node.produce(TOPIC, batch_of(b"35"))).base_offset == END_OFFSET
        assert await reader.is_silent(other, ApiVersionsRequest())
        end_transaction(node, producer_id=2, commit=commit)
        answer = (await reader.receive(type(request), 12)).responses[0].partitions[0]
        assert answer.last_stable_offset == answer.high_watermark == END_OFFSET + 2
        following = [*expected("read_uncommitted", STABLE_OFFSET), (END_OFFSET, "35")]
        assert values(answer) == [each for each in following if commit or "cyd" not in each[1]]


async def test_describe_producers_reports_open_transactions(tmp_path: Path) -> None:
    async with serving_transactions(tmp_path / "node") as node:
        topic = TopicRequest(name=TOPIC, partition_indexes=[0])
        answer = await node.call(DescribeProducersRequest(topics=[topic]))
        producers = answer.topics[0].partitions[0].active_producers
    found = [
        (each.producer_id, each.current_txn_start_offset, each.coordinator_epoch)
        for each in producers
    ]
    assert sorted(found) == [(0, -1, 0), (1, -1, 0), (2, 27, -1), (3, -1, -1)]
