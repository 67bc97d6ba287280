"""A replica is repaired although the others have removed its damaged batch while it was down."""

import pytest

from minikafka import TopicPartition

from ..support.parts import parts_of
from .three_nodes import ThreeNodes

FLIPS = {"higher epoch": (15, 0x40), "lower epoch": (15, 0x01), "record": (65, 0x01)}
"""A position in the batch, and the bit that flips there."""
DAMAGED_OFFSET, END_OFFSET = 13, 46


async def write(nodes: ThreeNodes, keys: range) -> None:
    for key in keys:
        await nodes.producer.send_and_wait("orders", b"value", key=b"%d" % key)


async def miss_records_with_damage(nodes: ThreeNodes, flip: str, has_checkpoint: bool) -> None:
    """Kill node 3 in leader epoch 1, damage a batch that its start must read, and write on."""
    for node_id in (1, 3) if has_checkpoint else (1,):
        await nodes.stop(node_id)
        await nodes.start(node_id)
    await write(nodes, range(10, 20))
    await nodes.until(lambda: nodes.replica(3).high_watermark == 20)
    nodes.kill_and_flip(3, DAMAGED_OFFSET, *FLIPS[flip])
    await write(nodes, range(END_OFFSET - 20))


async def check_repair(nodes: ThreeNodes) -> None:
    """Start node 3 twice, and compare its records with those of the leader."""
    for _ in range(2):
        await nodes.start(3)
        await nodes.checks(3)
        assert not parts_of(nodes.machine(3).node).replicas.unloaded
        assert nodes.replica(3).high_watermark == END_OFFSET
        leaders, own = (
            [each for each in log.headers(log.log_start_offset) if each.record_count]
            for log in (nodes.replica(2).log, nodes.replica(3).log)
        )
        assert own == leaders
        nodes.machine(3).kill()


@pytest.mark.long_except("higher epoch-False", "lower epoch-True")
@pytest.mark.parametrize("has_checkpoint", [False, True])
@pytest.mark.parametrize("flip", FLIPS)
def test_the_others_have_compacted_the_batch(flip, has_checkpoint):
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3], cleanup_policy="compact", min_cleanable_dirty_ratio="0")
        await miss_records_with_damage(nodes, flip, has_checkpoint)
        await nodes.checks(3)
        await check_repair(nodes)

    ThreeNodes(flush="os").run(test)


@pytest.mark.long_except("higher epoch-True-14", "record-False-30")
@pytest.mark.parametrize("start_offset", [DAMAGED_OFFSET + 1, 30])
@pytest.mark.parametrize("has_checkpoint", [False, True])
@pytest.mark.parametrize("flip", FLIPS)
def test_the_others_have_deleted_the_batch(flip, has_checkpoint, start_offset):
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3])
        await miss_records_with_damage(nodes, flip, has_checkpoint)
        await nodes.admin.delete_records({TopicPartition("orders", 0): start_offset})
        await check_repair(nodes)

    ThreeNodes(flush="os").run(test)
