"""Loading the state of a coordinator from its partition."""

import asyncio
from types import SimpleNamespace

from minikafka.broker.coordinator.shard import CompactedShard
from minikafka.broker.runtime.steps import Background
from minikafka.protocol.records import BatchBuilder

BATCHES = 2_000
"""As many as 200 KB of commits."""
SHARDS = 8


def batch_at(offset: int) -> bytes:
    builder = BatchBuilder()
    builder.append(0, b"a group, a topic and a partition", b"%d" % offset)
    return bytes(builder.build(offset))


class StoredPartition:
    """A partition in memory, which counts the batches that are read."""

    leader_epoch = 0
    high_watermark = BATCHES
    log = SimpleNamespace(log_start_offset=0, log_end_offset=BATCHES)
    batches = [batch_at(offset) for offset in range(BATCHES)]

    def __init__(self) -> None:
        self.read_batches = 0

    def read(self, offset: int, max_bytes: int, at_least_one: bool) -> SimpleNamespace:
        assert at_least_one
        count = max(max_bytes // len(self.batches[-1]), 1)
        found = self.batches[offset : offset + count]
        self.read_batches += len(found)
        return SimpleNamespace(read=lambda: b"".join(found))


class KeptShard(CompactedShard):
    """A shard that keeps the values as they are."""

    def restore(self, key: bytes, value: bytes, producer_id: int) -> None:
        self.state = {key: value}


async def test_other_tasks_run_often_while_many_shards_load() -> None:
    loop = asyncio.get_running_loop()
    partition = StoredPartition()
    shards = [KeptShard(partition, None, None, loop) for _ in range(SHARDS)]
    background = Background()
    loading = asyncio.gather(*(background.finish(shard.load()) for shard in shards))
    most = 0
    while not loading.done():
        before = partition.read_batches
        await asyncio.sleep(0)
        most = max(most, partition.read_batches - before)
    await loading
    assert [shard.state for shard in shards] == [
        {b"a group, a topic and a partition": b"1999"}
    ] * SHARDS
    assert partition.read_batches == BATCHES * SHARDS
    assert most < 400
