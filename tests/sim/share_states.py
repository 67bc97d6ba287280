"""Checks the crash states of a node that stores the state of a share partition.

A leader accepts records in a random order, so that the log gets snapshots and updates. After a
crash, the state must be that of the last confirmed write, or of the one that was in progress.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random

from minikafka.broker.share.persister import Persister
from minikafka.broker.share.state import DeliveryState, SharePartitionKey, ShareState, StateBatch

from ..broker.handlers.share_member import GROUP, ShareMember
from ..broker.in_process import ServedNode
from ..parts import parts_of
from .crash import crash
from .disk import SimulatedDisk
from .files import SimulatedFiles
from .log_states import WAYS, Failure
from .loop import run_simulated
from .node_run import start_node

TOPIC, RECORDS = "jobs", 60
LIVES, WRITES = 3, 6
"""The number of starts of the node, and of writes in each."""


@dataclass
class ShareSample:
    """The states of one seed; `share` is the probability of checking an operation."""

    seed: int
    share: float = 0.2
    states: int = 0
    failures: list[Failure] = field(default_factory=list)
    _allowed: tuple[frozenset[int], ...] = (frozenset(),)
    """The sets of accepted offsets that a crash may leave now."""

    def run(self) -> "ShareSample":
        """Run the seed, and then check its states."""
        disk, random = SimulatedDisk(), Random(self.seed)
        taken: list[tuple[int, int, SimulatedDisk, tuple[frozenset[int], ...]]] = []

        def take() -> None:
            dice = Random((self.seed << 32) | disk.operations)
            if dice.random() < self.share:
                choice = dice.randrange(len(WAYS))
                image = crash(disk, WAYS[choice], dice)
                taken.append((disk.operations, choice, image, self._allowed))

        for life in range(LIVES):
            run_simulated(self._live(disk, random, life, take))
            disk.end_process()
        for operation, choice, image, allowed in taken:
            self.states += 1
            try:
                run_simulated(_check(image, allowed))
            except Exception as error:  # noqa: BLE001 - any error is a failure
                self.failures.append(Failure(self.seed, "fsync", operation, choice, error))
        return self

    async def _live(
        self, disk: SimulatedDisk, random: Random, life: int, take: Callable[[], None]
    ) -> None:
        """Start the node, accept some records, and stop or kill it."""
        served = await start_node(SimulatedFiles(disk), life, "fsync")
        if life == 0:
            await served.create(TOPIC)
            disk.on_operation = take
        persister, key, state = await _lead(served, life)
        for _ in range(WRITES):
            (accepted,) = self._allowed
            new = random.sample(range(RECORDS), random.choice([1, 1, 8]))
            self._allowed = accepted, accepted.union(new)
            start_offset = min(set(range(RECORDS + 1)) - self._allowed[1])
            batches = [StateBatch(each, each, DeliveryState.ACKNOWLEDGED, 1) for each in new]
            assert not await persister.write(key, state.state_epoch, life, start_offset, batches)
            self._allowed = self._allowed[1:]
        if random.random() < 0.5:
            await served.close()


async def _lead(
    served: ServedNode, leader_epoch: int
) -> tuple[Persister, SharePartitionKey, ShareState]:
    """Join the group, and read the state of the assigned partition as its leader does."""
    (partition,) = (await ShareMember(served).join(TOPIC)).partitions
    persister, key = (
        Persister(parts_of(served.node).coordinators.parts),
        SharePartitionKey(GROUP, *partition),
    )
    state = await persister.read(key, leader_epoch)
    assert isinstance(state, ShareState), f"an assigned partition has no state: {state!r}"
    return persister, key, state


async def _check(image: SimulatedDisk, allowed: tuple[frozenset[int], ...]) -> None:
    """Start the node on the disk after a crash, and read the state."""
    _, _, state = await _lead(await start_node(SimulatedFiles(image), LIVES, "fsync"), LIVES)
    ranges = [(0, state.start_offset - 1), *(each[:2] for each in state.batches)]
    accepted = {offset for first, last in ranges for offset in range(first, last + 1)}
    assert accepted in allowed, f"found {sorted(accepted)}, confirmed {sorted(allowed[0])}"
