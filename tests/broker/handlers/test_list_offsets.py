"""ListOffsets: the start and end of a log, and records by timestamp."""

import asyncio
from pathlib import Path
from unittest.mock import Mock

import pytest

from minikafka.broker.log import time_lookup
from minikafka.protocol.api.list_offsets import (
    MAX_TIMESTAMP,
    ListOffsetsRequest,
    ListOffsetsRequestPartition,
    ListOffsetsRequestTopic,
    ListOffsetsResponsePartition,
)
from minikafka.protocol.batch import CRC_END, CRC_POSITION
from minikafka.protocol.compression import CompressionType
from minikafka.protocol.crc32c import crc32c
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ..in_process import Rebooted, ServedNode, as_after_kill, batch_of, serving

LATEST, EARLIEST, MAX, EARLIEST_LOCAL, TIERED, PENDING_UPLOAD = -1, -2, -3, -4, -5, -6


async def offset_at(
    node: ServedNode, timestamp: int, *, version: int = 11, leader_epoch: int = -1, index: int = 0
) -> ListOffsetsResponsePartition:
    """Return the result for one partition of `orders`."""
    partition = ListOffsetsRequestPartition(
        partition_index=index, current_leader_epoch=leader_epoch, timestamp=timestamp
    )
    topics = [ListOffsetsRequestTopic(name="orders", partitions=[partition])]
    answer = await node.call(ListOffsetsRequest(topics=topics), version)
    return answer.topics[0].partitions[0]


async def found(node: ServedNode, timestamp: int, version: int = 11) -> tuple[int, int]:
    """Return offset and timestamp for a time, without an error."""
    answer = await offset_at(node, timestamp, version=version)
    assert answer.error_code == ErrorCode.NONE
    return answer.offset, answer.timestamp


async def with_times(node: ServedNode, *batches: tuple[int, ...], compression: int = 0) -> None:
    """Create the topic `orders` with batches whose records have these timestamps."""
    await node.create("orders", message_timestamp_after_max_ms=str(2**62))
    for timestamps in batches:
        values = [b"v"] * len(timestamps)
        batch = batch_of(*values, timestamps=timestamps, compression=compression)
        assert (await node.produce("orders", batch)).error_code == ErrorCode.NONE


async def test_an_empty_partition_starts_and_ends_at_0(node: ServedNode) -> None:
    await node.create("orders")
    for sentinel in (LATEST, EARLIEST, EARLIEST_LOCAL):
        assert await found(node, sentinel) == (0, -1)
    for sentinel in (MAX, TIERED, PENDING_UPLOAD, 0, 5):
        assert await found(node, sentinel) == (-1, -1)


@pytest.mark.parametrize("version", range(1, 12))
async def test_every_version_returns_the_start_and_the_end(node: ServedNode, version: int) -> None:
    await with_times(node, (10,), (20, 30))
    assert await found(node, LATEST, version) == (3, -1)
    assert await found(node, EARLIEST, version) == (0, -1)


async def test_earliest_is_the_log_start(node: ServedNode) -> None:
    await with_times(node, (10,), (20,), (30,))
    node.partition("orders").log.advance_start(2)
    assert await found(node, EARLIEST) == (2, -1)
    assert await found(node, EARLIEST_LOCAL) == (2, -1)
    assert await found(node, 10) == (2, 30)


@pytest.mark.parametrize("sentinel", [TIERED, PENDING_UPLOAD])
async def test_nothing_is_tiered(node: ServedNode, sentinel: int) -> None:
    await with_times(node, (10,))
    assert await found(node, sentinel) == (-1, -1)


@pytest.mark.parametrize("codec", CompressionType)
async def test_a_timestamp_finds_a_record_inside_a_batch(
    node: ServedNode, codec: CompressionType
) -> None:
    await with_times(node, (10, 20, 30), (40, 50), compression=codec)
    expected = {0: (0, 10), 10: (0, 10), 11: (1, 20), 30: (2, 30), 31: (3, 40), 50: (4, 50)}
    for timestamp, answer in expected.items():
        assert await found(node, timestamp) == answer


async def test_a_timestamp_finds_the_first_offset_in_unordered_records(node: ServedNode) -> None:
    await with_times(node, (30, 10, 40), (20, 50))
    expected = {10: (0, 30), 31: (2, 40), 41: (4, 50)}
    for timestamp, answer in expected.items():
        assert await found(node, timestamp) == answer


async def test_a_timestamp_after_all_records_is_not_an_error(node: ServedNode) -> None:
    await with_times(node, (10,))
    assert await found(node, 11) == (-1, -1)
    assert await found(node, 2**63 - 1) == (-1, -1)


@pytest.mark.parametrize("codec", [CompressionType.none, CompressionType.lz4])
async def test_the_maximum_timestamp_is_that_of_a_record(
    node: ServedNode, codec: CompressionType
) -> None:
    await with_times(node, (10, 90, 20), (30, 90), compression=codec)
    assert await found(node, MAX) == (1, 90)


async def test_log_append_time_is_used_for_the_search(node: ServedNode) -> None:
    await node.create("orders", message_timestamp_type="LogAppendTime")
    await node.produce("orders", batch_of(b"a", b"b", timestamps=(1, 2)))
    now_ms = parts_of(node.node).clock.now_ms()
    assert await found(node, 1) == (0, now_ms)
    assert await found(node, now_ms + 1) == (-1, -1)


@pytest.mark.parametrize(
    ("sentinel", "first_version"),
    [(MAX, 7), (EARLIEST_LOCAL, 8), (TIERED, 9), (PENDING_UPLOAD, 11), (-7, 12), (-(2**63), 12)],
)
async def test_a_sentinel_is_refused_before_its_version(
    node: ServedNode, sentinel: int, first_version: int
) -> None:
    await with_times(node, (10,))
    for version in range(1, 12):
        answer = await offset_at(node, sentinel, version=version)
        known = version >= first_version
        expected = ErrorCode.NONE if known else ErrorCode.UNSUPPORTED_VERSION
        assert ErrorCode(answer.error_code) is expected


async def test_the_response_has_the_leader_epoch_of_the_record(tmp_path: Path) -> None:
    async with serving(tmp_path / "node", flush="os") as node:
        await with_times(node, (10,))
        killed = as_after_kill(tmp_path / "node")
    async with serving(killed, files=Rebooted()) as node:
        await node.produce("orders", batch_of(timestamps=(20,)))
        epochs = [(await offset_at(node, at)).leader_epoch for at in (10, 20, LATEST, EARLIEST)]
        assert epochs == [0, 1, 1, 0]
        for epoch, error_code in ((0, ErrorCode.FENCED_LEADER_EPOCH), (1, ErrorCode.NONE)):
            answer = await offset_at(node, LATEST, leader_epoch=epoch)
            assert ErrorCode(answer.error_code) is error_code
        assert (await offset_at(node, 10, version=3)).leader_epoch == -1


async def test_an_unknown_partition_is_an_error_of_its_own(node: ServedNode) -> None:
    await with_times(node, (10,))
    answer = await offset_at(node, LATEST, index=1)
    assert answer.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert answer.offset == -1


async def test_a_batch_that_cannot_be_decoded_is_an_error(
    node: ServedNode,
) -> None:
    await with_times(node, (10,))
    batch = batch_of(b"x", b"y", timestamps=(20, 30), compression=CompressionType.gzip)
    batch[70:74] = b"\xff" * 4
    batch[CRC_POSITION:CRC_END] = crc32c(memoryview(batch)[CRC_END:]).to_bytes(4, "big")
    assert (await node.produce("orders", batch)).base_offset == 1
    assert await found(node, 15) == (1, 30)


async def test_a_repeated_partition_is_refused_and_others_are_answered(
    node: ServedNode,
) -> None:
    await node.create("orders", partitions=2)
    partitions = [
        ListOffsetsRequestPartition(partition_index=index, timestamp=LATEST) for index in (0, 1, 0)
    ]
    topics = [
        ListOffsetsRequestTopic(name="orders", partitions=partitions[:2]),
        ListOffsetsRequestTopic(name="empty", partitions=[]),
        ListOffsetsRequestTopic(name="orders", partitions=partitions[2:]),
    ]
    answer = await node.call(ListOffsetsRequest(topics=topics), 11)
    (topic,) = answer.topics
    errors = [(each.partition_index, each.error_code) for each in topic.partitions]
    assert errors == [(0, ErrorCode.INVALID_REQUEST), (1, ErrorCode.NONE)]


async def test_other_requests_run_between_look_ups_by_timestamp(node: ServedNode) -> None:
    """Each may decode a large batch, and a request may name all partitions of the broker."""
    count = 50
    await node.create("orders", partitions=count)
    partitions = [ListOffsetsRequestPartition(partition_index=i, timestamp=5) for i in range(count)]
    request = ListOffsetsRequest(
        topics=[ListOffsetsRequestTopic(name="orders", partitions=partitions)]
    )
    answering = asyncio.create_task(node.call(request))
    turns = 0
    while not answering.done():
        turns += 1
        await asyncio.sleep(0)
    assert len(answering.result().topics[0].partitions) == count
    assert turns > count


@pytest.mark.parametrize("count", [10, 100])
@pytest.mark.parametrize("timestamp", [7, MAX_TIMESTAMP])
async def test_a_search_without_the_indexes_runs_in_steps(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch, timestamp: int, count: int
) -> None:
    """The largest timestamp is deleted, so the time index has no later entry."""
    monkeypatch.setattr(time_lookup, "HEADERS_PER_STEP", 5)
    await node.create("long", retention_ms="-1")
    for each in 9, *[5] * count, 7, *[6] * 4, 7:
        await node.produce("long", batch_of(timestamps=(each,)), acks=1)
    await node.produce("long", batch_of(timestamps=(1,)))
    log = node.partition("long").log
    log.log_start_offset = 1
    monkeypatch.setattr(type(log), "look_up", steps := Mock(wraps=log.look_up))
    wanted = [ListOffsetsRequestPartition(partition_index=0, timestamp=timestamp)]
    topics = [ListOffsetsRequestTopic(name="long", partitions=wanted)]
    (found,) = (await node.call(ListOffsetsRequest(topics=topics))).topics[0].partitions
    assert (found.offset, found.timestamp) == (count + 1, 7)
    assert steps.call_count > count / 5
