"""Three simulated nodes with one partition, for tests that follow a script."""

import asyncio
from collections.abc import Awaitable, Callable
from random import Random
from typing import Any

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.replica.partition import Partition
from minikafka.client.admin import AdminClient, NewTopic
from minikafka.client.producer import Producer

from ..parts import parts_of
from .loop import SimulatedLoop
from .machine import EPOCH_MS, Machine

CHECK_S = 1.0
"""Time between two checks of retention, and between two compactions."""
DEADLINE_S = 60.0


class ThreeNodes:
    """Nodes 1 to 3, and clients with the right time. `run` starts them."""

    def __init__(self, **options: Any) -> None:
        self.loop = SimulatedLoop(Random(1))
        voters = ",".join(f"{each}@127.0.1.{each}:19092" for each in (1, 2, 3))
        self.machines: dict[int, Machine] = {}
        for each in (1, 2, 3):
            host = f"127.0.1.{each}"
            config = BrokerConfig(
                node_id=each,
                listen=f"{host}:9092",
                controller_listen=f"{host}:19092",
                data_dir="/srv/minikafka",
                voters=voters,
                log_retention_check_interval_ms=int(CHECK_S * 1000),
                log_cleaner_backoff_ms=int(CHECK_S * 1000),
                **options,
            )
            self.machines[each] = Machine(self.loop, host, config, Random(each))
        self.servers = ",".join(f"{each.host}:9092" for each in self.machines.values())
        self.admin: AdminClient
        self.producer: Producer

    def run(self, test: Callable[["ThreeNodes"], Awaitable[None]]) -> None:
        """Start the nodes, and run `test` as a client."""
        servers = self.servers

        async def client() -> None:
            await self.start(1, 2, 3)
            self.admin = AdminClient(bootstrap_servers=servers, random=Random(1))
            self.producer = Producer(
                bootstrap_servers=servers, random=Random(1), wall_clock=lambda: self.now_ms / 1000
            )
            async with self.admin, self.producer:
                await test(self)

        async def main() -> None:
            await self.loop.new_process("127.0.2.1", "client").create_task(client())

        try:
            self.loop.run_until_complete(main())
        finally:
            self.loop.end()

    @property
    def now_ms(self) -> int:
        """The right time."""
        return EPOCH_MS + int(self.loop.now_s * 1000)

    @property
    def controller_id(self) -> int:
        """The id of the active controller."""
        running = {number: each.node for number, each in self.machines.items() if each.is_ready}
        return next(
            number for number, node in running.items() if parts_of(node).controller.is_active
        )

    async def until(self, condition: Callable[[], object]) -> None:
        """Let simulated time pass until the condition holds."""
        async with asyncio.timeout(DEADLINE_S):
            while not condition():
                await asyncio.sleep(0.05)

    async def checks(self, count: int = 5) -> None:
        """Let simulated time pass for some checks of retention."""
        await asyncio.sleep(count * CHECK_S)

    async def start(self, *node_ids: int) -> None:
        """Start nodes, and wait until they serve."""
        for each in node_ids:
            self.machines[each].start()
        await self.until(lambda: all(self.machines[each].is_ready for each in node_ids))

    async def stop(self, *node_ids: int) -> None:
        """Stop nodes cleanly."""
        for each in node_ids:
            self.machines[each].stop()
        await self.until(lambda: not any(self.machines[each].is_on for each in node_ids))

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
        return parts_of(self.machines[node_id].node).replicas.find("orders", 0)

    def first_stored(self) -> list[int]:
        """Return the offset at which the files of `orders` begin, for each node."""
        return [self.replica(each).log.segments[0].base_offset for each in self.machines]
