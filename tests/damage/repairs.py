"""Where tests damage a log, and how they see that it is repaired."""

from random import Random

from minikafka import Consumer

from ..sim.three_nodes import ThreeNodes
from ..support.parts import parts_of

FIRST_LOG = f"/srv/minikafka/orders-0/{0:020d}.log"
VALUE_BIT, BASE_OFFSET_BIT = 70 * 8, 7 * 8


def is_repaired(nodes: ThreeNodes, node_id: int) -> bool:
    return parts_of(nodes.machine(node_id).node).replicas.faults.repaired_replicas > 0


async def read_keys(nodes: ThreeNodes, count: int, first: int = 0) -> list[int]:
    async with Consumer(bootstrap_servers=nodes.bootstrap, random=Random(1)) as consumer:
        consumer.assign([("orders", 0)])
        consumer.seek(("orders", 0), first)
        return [int((await consumer.getone()).key) for _ in range(count)]
