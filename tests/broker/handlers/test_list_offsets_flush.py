"""ListOffsets includes records that were acknowledged with acks=1, before their flush."""

import asyncio
from dataclasses import replace

import pytest

from minikafka.broker.handlers import list_offsets
from minikafka.broker.log.files import Files
from minikafka.protocol.api.list_offsets import (
    ListOffsetsRequest,
    ListOffsetsRequestPartition,
    ListOffsetsRequestTopic,
)

from ...support.parts import parts_of
from ...support.waiting import DEADLINE_MS, DEADLINE_S, until
from ..in_process import batch_of, serving

LATEST, EARLIEST, MAX = -1, -2, -3


class HeldFlushes(Files):
    def __init__(self):
        super().__init__()
        self.may_flush = asyncio.Event()

    async def flush(self, files, *, has_records=False):
        if has_records:
            await self.may_flush.wait()
        await super().flush(files, has_records=has_records)


@pytest.fixture
def files():
    return HeldFlushes()


@pytest.fixture
async def node(tmp_path, files, monkeypatch):
    monkeypatch.setattr(list_offsets, "MAX_FLUSH_WAIT_MS", 2 * DEADLINE_MS)
    async with serving(tmp_path, files=files) as node:
        await node.create("orders")
        yield node
        files.may_flush.set()


async def offset(node, timestamp):
    wanted = ListOffsetsRequestPartition(partition_index=0, timestamp=timestamp)
    topics = [ListOffsetsRequestTopic(name="orders", partitions=[wanted])]
    answer = await asyncio.wait_for(node.call(ListOffsetsRequest(topics=topics), 11), DEADLINE_S)
    return answer.topics[0].partitions[0].offset


@pytest.mark.parametrize(("timestamp", "expected"), [(LATEST, 1), (MAX, 0), (0, 0)])
async def test_the_answer_waits_for_the_flush(node, files, timestamp, expected):
    await node.produce("orders", batch_of(b"a"), acks=1)
    answer = asyncio.create_task(offset(node, timestamp))
    replicas = parts_of(node.node).replicas
    await until(lambda: answer.done() or replicas.count_waiting(node.partition("orders")))
    files.may_flush.set()
    assert await answer == expected


async def test_a_flush_that_takes_too_long_is_left_out(node, monkeypatch):
    monkeypatch.setattr(list_offsets, "MAX_FLUSH_WAIT_MS", 10)
    await node.produce("orders", batch_of(b"a"), acks=1)
    assert await offset(node, LATEST) == 0


async def test_a_disk_that_is_known_to_hang_is_not_awaited(node):
    await node.produce("orders", batch_of(b"a"), acks=1)
    parts_of(node.node).replicas.faults.disk.hangs = True
    assert await offset(node, LATEST) == 0


async def test_the_start_needs_no_flush(node):
    await node.produce("orders", batch_of(b"a"), acks=1)
    assert await offset(node, EARLIEST) == 0


async def test_a_record_that_is_not_acknowledged_yet_is_not_awaited(node):
    replicas, partition = parts_of(node.node).replicas, node.partition("orders")
    replicas.append(partition, memoryview(bytearray(batch_of(b"a", timestamps=(1,)))), 1)
    replicas.settle()
    assert partition.log.written_offset == 1
    assert await offset(node, LATEST) == 0


@pytest.mark.parametrize(("isr", "minimum", "end"), [((1,), 1, 1), ((1, 2), 1, 0), ((1,), 2, 0)])
async def test_with_followers_only_a_flush_that_moves_the_end_is_awaited(
    node, files, isr, minimum, end
):
    parts, partition = parts_of(node.node), node.partition("orders")
    image = parts.controller.image
    led = replace(image.topics["orders"].partitions[0], replicas=(1, 2), isr=isr, leader_epoch=1)
    partition.configure(replace(partition.config, min_insync_replicas=minimum))
    partition.lead(led, image.brokers, parts.replicas.now_ms())
    await node.produce("orders", batch_of(b"a"), acks=1)
    answer = asyncio.create_task(offset(node, LATEST))
    await until(lambda: answer.done() or parts.replicas.count_waiting(partition))
    files.may_flush.set()
    assert await answer == end


async def test_a_record_that_was_truncated_is_not_awaited(node):
    await node.produce("orders", batch_of(b"a"), acks=1)
    node.partition("orders").log.truncate_to(0)
    assert await offset(node, LATEST) == 0
