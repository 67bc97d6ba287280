"""No checksum covers the base offset of a batch, and a young log has no checkpoint to go by."""

import pytest

from .cluster import DATA_DIR
from .three_nodes import ThreeNodes


def batches(nodes: ThreeNodes, node_id: int) -> list:
    return list(nodes.replica(node_id).log.headers(0))


@pytest.mark.parametrize("replicas", [[1, 2, 3], [3]], ids=["follower", "only replica"])
def test_a_batch_that_a_flipped_bit_has_moved_into_the_next_segment_is_not_kept(replicas):
    async def test(nodes: ThreeNodes) -> None:
        await nodes.fill(replicas)
        written, machine = batches(nodes, 3), nodes.machine(3)
        first = nodes.replica(3).log.segments[0]
        *before, (position, _) = first.headers(0)
        machine.kill()
        path = f"{DATA_DIR}/orders-0/{0:020d}.log"
        content = bytearray(machine.disk.tree()[path])
        content[position + 7] ^= 0x04
        machine.disk.overwrite(path, bytes(content))
        await nodes.start(3)
        await nodes.checks()
        assert batches(nodes, 3) == (written if len(replicas) > 1 else written[: len(before)])

    ThreeNodes(flush="os").run(test)
