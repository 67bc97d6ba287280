"""A simulated cluster without clients and random faults, which a test drives step by step.

async def story(world): ...
Scenario(nodes=3).play(story)
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from minikafka.client.admin import AdminClient, NewTopic
from minikafka.client.producer import Producer

from ..support.parts import parts_of
from .machine import EPOCH_MS, Machine
from .setup import Setup
from .world import START_S, World


class Scenario(World):
    """Runs a story while `watch` checks the invariants."""

    def __init__(self, nodes: int, observers: int = 0, seed: int = 1, **setup: Any) -> None:
        super().__init__(
            Setup(seed, nodes, producers=0, readers=0, members=0, observers=observers, **setup)
        )

    def play(self, story: Callable[[Scenario], Awaitable[None]]) -> None:
        """Start all nodes, run the story, and fail at any violation."""
        self._story = story
        violations = self.run().violations
        assert not violations, "\n".join(violations)

    async def _main(self) -> None:
        await self.restart_until(lambda: all(each.is_ready for each in self.machines))
        await self._as_client(self._story(self))

    async def restart_until(self, condition: Callable[[], Any]) -> None:
        """Start the nodes that are off, and wait for a condition."""
        await self._until(condition, "the condition of the story", START_S)

    async def heal(self) -> None:
        """Wait until all nodes run, vote and are in sync."""
        await self.restart_until(
            lambda: self._is_healthy() and all(map(self.watch.has_recovered, self.machines))
        )

    @property
    def follower(self) -> Machine:
        """The machine of another voter."""
        return self.others(self.controller)[0]

    def admin(self) -> AdminClient:
        """Return a client for `async with`."""
        return AdminClient(**self._client_options("admin"))

    def producer(self, **options: Any) -> Producer:
        """Return a client for `async with`."""
        return Producer(**self._client_options("producer"), **options)

    async def create(self, topic: NewTopic) -> None:
        """Create a topic, and wait until all running nodes know it."""
        await self._prepare(lambda admin: admin.create_topics([topic]))
        images = [parts_of(each.node).controller.image for each in self.machines if each.is_ready]
        while not all(topic.name in each.topics for each in images):
            await asyncio.sleep(self.check_every_s)

    async def write(self, topic: str, partitions: int, value: bytes) -> None:
        """Write one record to each partition."""
        async with self.producer() as producer:
            for index in range(partitions):
                await producer.send_and_wait(topic, value, partition=index, timestamp_ms=EPOCH_MS)

    async def read(self, topic: str, partitions: int) -> list[bytes]:
        """Return the values of all records of a topic."""
        return [
            each.value for each in await self._read_topic(topic, partitions, "read_uncommitted")
        ]
