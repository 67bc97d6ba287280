"""No checksum covers the base offset of a batch, and a young log has no checkpoint to go by."""

import pytest

from .three_nodes import ThreeNodes


def batches(nodes: ThreeNodes, node_id: int) -> list:
    return list(nodes.replica(node_id).log.headers(0))


def kill_and_move(nodes: ThreeNodes, offset: int) -> None:
    """Kill node 3, and flip a bit in the base offset of one of its batches."""
    nodes.kill_and_flip(3, offset, 7, 0x04)


@pytest.mark.parametrize("offset", [8, 9])
def test_a_moved_batch_in_the_active_segment_is_not_taken_for_a_gap_of_compaction(offset):
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill([1, 2, 3], cleanup_policy="compact")
        kill_and_move(nodes, offset)
        for number in range(10, 20):
            await nodes.producer.send_and_wait("orders", b"value", key=b"%d" % number)
        await nodes.start(3)
        await nodes.checks()
        assert [each.base_offset for each in batches(nodes, 3)] == list(range(20))

    ThreeNodes(flush="os").run(test)


@pytest.mark.parametrize("replicas", [[1, 2, 3], [3]], ids=["follower", "only replica"])
def test_a_batch_that_a_flipped_bit_has_moved_into_the_next_segment_is_not_kept(replicas):
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill(replicas)
        written = batches(nodes, 3)
        offset = nodes.replica(3).log.segments[0].next_offset - 1
        kill_and_move(nodes, offset)
        await nodes.start(3)
        await nodes.checks()
        assert batches(nodes, 3) == (written if len(replicas) > 1 else written[:offset])

    ThreeNodes(flush="os").run(test)
