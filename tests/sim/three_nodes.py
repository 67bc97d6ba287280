"""Three simulated nodes with one partition, for tests that follow a script."""

import asyncio
from collections.abc import Awaitable, Callable
from random import Random
from typing import Any

from minikafka.broker.replica.partition import Partition
from minikafka.client.admin import AdminClient, NewTopic
from minikafka.client.producer import Producer

from ..support.parts import parts_of
from .cluster import SimulatedCluster, voters

CHECK_S = 1.0
"""Time between two checks of retention, and between two compactions."""


class ThreeNodes(SimulatedCluster):
    """Nodes 1 to 3, and clients with the right time. `run` starts them."""

    check_every_s = 0.05

    def __init__(self, **options: Any) -> None:
        super().__init__(Random(1))
        for each in (1, 2, 3):
            self.add_machine(
                Random(each),
                voters=voters(3),
                log_retention_check_interval_ms=int(CHECK_S * 1000),
                log_cleaner_backoff_ms=int(CHECK_S * 1000),
                **options,
            )
        self.admin: AdminClient
        self.producer: Producer

    def run(self, test: Callable[[ThreeNodes], Awaitable[None]]) -> None:
        """Start the nodes, and run `test` as a client."""
        servers = self.bootstrap

        async def client() -> None:
            await self.start(1, 2, 3)
            self.admin = AdminClient(bootstrap_servers=servers, random=Random(1))
            self.producer = Producer(
                bootstrap_servers=servers, random=Random(1), wall_clock=lambda: self.now_ms / 1000
            )
            async with self.admin, self.producer:
                await test(self)

        self.run_client(client())

    async def checks(self, count: int = 5) -> None:
        """Let simulated time pass for some checks of retention."""
        await asyncio.sleep(count * CHECK_S)

    async def start(self, *node_ids: int) -> None:
        """Start nodes, and wait until they serve."""
        for each in node_ids:
            self.machine(each).start()
        await self.until(lambda: all(self.machine(each).is_ready for each in node_ids))

    async def stop(self, *node_ids: int) -> None:
        """Stop nodes cleanly."""
        await self.shut_down(*map(self.machine, node_ids))

    async def fill(self, replicas: list[int], **configs: str) -> None:
        """Create the topic `orders` with ten records, in several segments."""
        named = {name.replace("_", "."): value for name, value in configs.items()}
        topic = NewTopic(
            "orders", configs={"segment.bytes": "300", **named}, replica_assignments={0: replicas}
        )
        await self.admin.create_topics([topic])
        for number in range(10):
            await (await self.producer.send("orders", b"value", key=b"%d" % number))
        await self.until(lambda: all(self.replica(each).high_watermark == 10 for each in replicas))

    def replica(self, node_id: int) -> Partition:
        """Return the replica of `orders` on a node."""
        return parts_of(self.machine(node_id).node).replicas.find("orders", 0)

    def kill_and_flip(self, node_id: int, offset: int, position: int, mask: int) -> None:
        """Kill a node, and flip bits of the byte at `position` in its batch with `offset`."""
        machine, segment = self.machine(node_id), self.replica(node_id).log.segment_of(offset)
        position += segment.position_of(offset)
        machine.kill()
        content = bytearray(machine.disk.tree()[segment.path("log")])
        content[position] ^= mask
        machine.disk.overwrite(segment.path("log"), bytes(content))

    def first_stored(self) -> list[int]:
        """Return the offset at which the files of `orders` begin, for each node."""
        return [self.replica(each).log.segments[0].base_offset for each in (1, 2, 3)]
