"""Checks the crash states of a node that stores the state of a share partition.

A leader accepts records in a random order, so that the log gets snapshots and updates. After a
crash, the state must be that of the last confirmed write, or of the one that was in progress.
"""

from minikafka.broker.share.persister import Persister
from minikafka.broker.share.state import DeliveryState, SharePartitionKey, ShareState, StateBatch

from ..broker.handlers.share_member import GROUP, ShareMember
from ..broker.in_process import ServedNode
from ..support.parts import parts_of
from .crash_sample import LIVES, CrashSample

TOPIC, RECORDS = "jobs", 60
WRITES = 6
"""In each life of the node."""


class ShareSample(CrashSample):
    """It expects one of several sets of accepted offsets."""

    async def prepare(self, served):
        self.expected = (frozenset(),)
        await served.create(TOPIC)

    async def live(self, served, random, life):
        """Accept some records."""
        persister, key, state = await _lead(served, life)
        for _ in range(WRITES):
            (accepted,) = self.expected
            new = random.sample(range(RECORDS), random.choice([1, 1, 8]))
            self.expected = accepted, accepted.union(new)
            start_offset = min(set(range(RECORDS + 1)) - self.expected[1])
            batches = [StateBatch(each, each, DeliveryState.ACKNOWLEDGED, 1) for each in new]
            assert not await persister.write(key, state.state_epoch, life, start_offset, batches)
            self.expected = self.expected[1:]

    async def check(self, served, expected):
        _, _, state = await _lead(served, LIVES)
        ranges = [(0, state.start_offset - 1), *(each[:2] for each in state.batches)]
        accepted = {offset for first, last in ranges for offset in range(first, last + 1)}
        assert accepted in expected, f"found {sorted(accepted)}, confirmed {sorted(expected[0])}"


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
