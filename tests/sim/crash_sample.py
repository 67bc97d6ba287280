"""Runs a node several times on one disk, and checks the states that a crash could leave."""

from dataclasses import dataclass, field
from itertools import count
from random import Random
from typing import Any, Self

import pytest

from ..broker.in_process import ServedNode
from ..support import effort
from .crash import crash
from .disk import SimulatedDisk
from .files import SimulatedFiles
from .log_states import WAYS, Failure
from .loop import run_simulated
from .node_run import start_node

LIVES = 3
"""The number of starts of the node."""
MAX_SHOWN = 10


@dataclass
class CrashSample:
    """The states of one seed; `share` is the probability of checking an operation."""

    seed: int
    share: float = 0.2
    states: int = 0
    failures: list[Failure] = field(default_factory=list)
    expected: Any = None
    """What a crash may leave now. It is replaced, never changed."""

    async def prepare(self, served: ServedNode) -> None:
        """Create the topic, before the first crash."""

    async def live(self, served: ServedNode, random: Random, life: int) -> None:
        """Use the node, and keep `expected` up to date."""

    async def check(self, served: ServedNode, expected: Any) -> None:
        """Check a node that has started after a crash."""

    def run(self) -> Self:
        """Run the seed, and then check its states."""
        disk, random = SimulatedDisk(), Random(self.seed)
        taken: list[tuple[int, int, SimulatedDisk, Any]] = []

        def take() -> None:
            dice = Random((self.seed << 32) | disk.operations)
            if dice.random() < self.share:
                choice = dice.randrange(len(WAYS))
                image = crash(disk, WAYS[choice], dice)
                taken.append((disk.operations, choice, image, self.expected))

        async def live(life: int) -> None:
            served = await start_node(SimulatedFiles(disk), life, "fsync")
            if life == 0:
                await self.prepare(served)
                disk.on_operation = take
            await self.live(served, random, life)
            if random.random() < 0.5:  # Otherwise it is killed.
                await served.close()

        async def check(image: SimulatedDisk, expected: Any) -> None:
            await self.check(await start_node(SimulatedFiles(image), LIVES, "fsync"), expected)

        for life in range(LIVES):
            run_simulated(live(life))
            disk.end_process()
        for operation, choice, image, expected in taken:
            self.states += 1
            try:
                run_simulated(check(image, expected))
            except Exception as error:  # noqa: BLE001 - any error is a failure
                self.failures.append(Failure(self.seed, "fsync", operation, choice, error))
        return self

    @classmethod
    def search(cls, title: str, wanted_states: int) -> None:
        """Run seeds until enough states are checked, and fail the test if any is bad."""
        states, found = 0, list[str]()
        for seed in count(effort.seed(0)):
            sample = cls(seed, effort.scaled(20) / 100).run()
            states += sample.states
            found += map(str, sample.failures)
            if states >= wanted_states or len(found) > MAX_SHOWN:
                break
        print(f"\n{title}: {states:,} crash states, {len(found)} bad")
        if found:
            pytest.fail("\n".join(found[:MAX_SHOWN]), pytrace=False)
