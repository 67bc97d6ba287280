"""The parameters of a run, drawn from its seed: the cluster, its clients, and its faults.

Each seed enables only some of the faults, and has a small or large cluster, and small or normal
segments (swarm testing). If all faults were always enabled, some would hide the effects of others.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import Literal

FAULTS = (
    "kill",
    "power",
    "stop",
    "pause",
    "isolate",
    "one-way",
    "pair",
    "reset",
    "refuse",
    "slow-link",
    "slow-disk",
    "bad-disk",
    "full-disk",
    "clock",
    "client",
)
LEASE_FAULTS = ("slow-nodes", "no-controller", "minority")
"""Faults that outlast a lease. They make a run much longer, so a seed draws at most one."""
RARE_FAULTS = (
    "first-batch",
    "away",
    "new-disk",
    "blackout",
    "damage",
    "wrong-day",
    "hung-disk",
    "restore",
    *LEASE_FAULTS,
    "wrong-name",
)
"""Faults that need special clients or a cluster that can survive them; see `_can_have`."""
OLDER_SEEDS = {
    **dict.fromkeys((18, 302, 1316, 2007, 3013, 20057), "damage"),
    **dict.fromkeys((43, 1020, 1068), "slow-nodes"),
}
"""Stored seeds, each with the first rare fault that it predates. These would displace its own."""
OPERATIONS = ("elect", "reassign", "min-isr", "topic")
"""The operations of the operator, see `operator`."""
FAULTS_OF_ONE_NODE = tuple(each for each in FAULTS if each != "pair")
CLUSTER_FAULTS_NEED = 3


@dataclass(frozen=True)
class Shares:
    """The parameters of the share group."""

    members: int = 0
    partitions: int = 1
    lock_ms: int = 1000
    delivery_limit: int = 2
    has_dead_letters: bool = False
    has_transactions: bool = False
    isolation_level: Literal["read_uncommitted", "read_committed"] = "read_uncommitted"


@dataclass(frozen=True)
class Setup:
    """The parameters of one run."""

    seed: int
    nodes: int = 1
    partitions: int = 2
    replication_factor: int = 1
    min_insync_replicas: int = 1
    segment_bytes: int = 1 << 20
    flush: str = "fsync"
    producers: int = 2
    unsafe_producers: int = 0
    """The number of producers with acks=1."""
    readers: int = 1
    members: int = 2
    """The number of members of the group that use the classic protocol."""
    strategy: str = "range"
    """Their assignment strategy."""
    consumers: int = 0
    """The number of its members with the consumer protocol, which come and go."""
    shares: Shares = Shares()
    counters: int = 0
    """The number of clients with transactions."""
    pace_s: float = 0.05
    """Average time between two records of a producer."""
    value_bytes: int = 40
    faults: tuple[str, ...] = ()
    operations: tuple[str, ...] = ()
    observers: int = 0
    """The number of nodes without a vote in the quorum."""
    replica_wait_ms: int = 0
    """How long tombstones and markers wait for a replica that is away."""
    delay_s: float = 0.0005
    jitter_s: float = 0.002
    split: float = 0.05
    safety_s: float = 20.0

    def __str__(self) -> str:
        return (
            f"{self.nodes} nodes, {self.partitions} partitions x {self.replication_factor}, "
            f"min ISR {self.min_insync_replicas}, segments of {self.segment_bytes}, {self.flush}, "
            f"{self.observers} observers, {self.counters} counters, "
            f"{self.members} members ({self.strategy}), {self.consumers} consumers, {self.shares}, "
            f"operations: {' '.join(self.operations) or 'none'}, "
            f"faults: {' '.join(self.faults) or 'none'}"
        )


def draw_setup(
    seed: int, nodes: int | None = None, counters: int | None = None, rare: Sequence[str] = ()
) -> Setup:
    """Return the setup of a seed; `nodes` replaces the number of nodes that it draws.

    With `counters`, the cluster has this number of clients with transactions, and one producer.
    `rare` replaces the RARE_FAULTS that the seed draws; those that its cluster cannot have are
    left out.
    """
    setup = _draw_cluster(seed, nodes, counters)
    random = Random(f"rare {seed}")
    known = (
        RARE_FAULTS[: RARE_FAULTS.index(OLDER_SEEDS[seed])] if seed in OLDER_SEEDS else RARE_FAULTS
    )
    drawn = [each for each in known if random.random() < 0.4 and counters is None]
    lease_fault = random.choice([each for each in drawn if each in LEASE_FAULTS] or [None])
    drawn = [each for each in drawn if each not in LEASE_FAULTS or each == lease_fault]
    possible = [each for each in rare or drawn if _can_have(setup, each)]
    wait_ms = Random(f"wait {seed}").choice((0, 3_600_000))
    setup = replace(setup, faults=(*setup.faults, *possible), replica_wait_ms=wait_ms)
    if "minority" in possible and "topic" not in setup.operations:  # See `leases`.
        setup = replace(setup, operations=(*setup.operations, "topic"))
    return _with_new_groups(setup) if counters is None else setup


def draw_lease_setup(seed: int, nodes: int | None = None) -> Setup:
    """Return a short run in which leases run out, with few other faults and few clients.

    It always has a group, transactions and jobs.
    """
    random = Random(f"leases {seed}")
    rare = (*random.choices(LEASE_FAULTS, weights=(2, 1, 1)), "wrong-name")
    setup = draw_setup(seed, nodes or random.choice((3, 3, 5)), rare=rare)
    others = [each for each in setup.faults if each not in rare]
    return replace(
        setup,
        faults=(*rare, *random.sample(others, min(len(others), 2))),
        producers=1,
        readers=0,
        members=seed % 2,
        consumers=1 - seed % 2,
        counters=1,
        pace_s=0.5,
        safety_s=12.0,
    )


def _with_new_groups(setup: Setup) -> Setup:
    random = Random(f"groups {setup.seed}")
    has_transactions = random.random() < 0.4
    reads_committed = has_transactions and random.random() < 0.75
    shares = Shares(
        members=random.choice((2, 2, 3)),
        partitions=random.choice((1, 1, 2)),
        lock_ms=random.choice((1000, 3000)),
        delivery_limit=random.choice((2, 3, 5)),
        has_dead_letters=random.random() < 0.6,
        has_transactions=has_transactions,
        isolation_level="read_committed" if reads_committed else "read_uncommitted",
    )
    strategy = random.choice(("range", "cooperative-sticky"))
    consumers = random.choice((1, 1, 2) if setup.members else (2, 3))
    return replace(setup, strategy=strategy, consumers=consumers, shares=shares)


def _can_have(setup: Setup, fault: str) -> bool:
    match fault:
        case "away" | "hung-disk" | "slow-nodes" | "no-controller" | "minority" | "wrong-name":
            return setup.nodes >= CLUSTER_FAULTS_NEED
        case "new-disk":
            return setup.nodes >= CLUSTER_FAULTS_NEED and setup.replication_factor > 1
        case "blackout":
            return setup.flush == "os" and _can_have(setup, "new-disk")
        case "damage":  # Each committed record must have a second copy.
            has_copies = setup.min_insync_replicas > 1 and "min-isr" not in setup.operations
            return has_copies and _can_have(setup, "new-disk")
        case "wrong-day":  # A single node that starts with a wrong clock cannot know.
            return _can_have(setup, "new-disk")
        case _:
            return True


def _draw_cluster(seed: int, nodes: int | None, counters: int | None) -> Setup:
    random = Random(f"setup {seed}")
    drawn = random.choice((1, 3, 3, 3, 5))
    nodes = drawn if nodes is None else nodes
    factor = min(nodes, random.choice((1, 2, 3, 3, 3, 3)))
    known = FAULTS if nodes >= CLUSTER_FAULTS_NEED else FAULTS_OF_ONE_NODE
    faults = tuple(each for each in known if random.random() < 0.5) or ("kill",)
    flush = random.choice(("fsync", "fsync", "fsync", "os"))
    if flush == "os":  # A power failure may lose records; see also below.
        faults = tuple(each for each in faults if each != "power") or ("kill",)
    more = Random(
        f"more {seed}"
    )  # A separate generator, so that older seeds keep their parameters.
    is_operated = nodes >= CLUSTER_FAULTS_NEED and more.random() < 0.5
    setup = Setup(
        seed=seed,
        nodes=nodes,
        partitions=random.choice((1, 2, 3)),
        replication_factor=factor,
        min_insync_replicas=1 if factor == 1 else random.choice((1, 2, 2, 2)),
        segment_bytes=random.choice((700, 3000, 1 << 20)),
        flush=flush,
        producers=random.choice((1, 2, 3)),
        unsafe_producers=random.choice((0, 0, 1)),
        readers=random.choice((1, 1, 2)),
        members=random.choice((0, 1, 2, 3)),
        pace_s=random.choice((0.05, 0.1, 0.2)),
        value_bytes=random.choice((10, 40, 300)),
        faults=faults,
        operations=tuple(each for each in OPERATIONS if is_operated and more.random() < 0.5),
        observers=nodes - 3 if nodes > CLUSTER_FAULTS_NEED and more.random() < 0.5 else 0,
        delay_s=random.choice((0.0001, 0.0005, 0.005)),
        jitter_s=random.choice((0.0, 0.002, 0.02)),
        split=random.choice((0.0, 0.05, 0.3)),
    )
    is_replicated = setup.replication_factor > setup.min_insync_replicas > 1
    if flush == "os" and is_replicated and more.random() < 0.5:
        # Only one disk at a time may lose data, so no other one may fail.
        faults = tuple(each for each in faults if each != "bad-disk")
        setup = replace(setup, faults=(*faults, "power"))
    if counters is not None:
        return replace(
            setup,
            partitions=max(counters, 1),  # Each counting client needs one.
            producers=1,
            unsafe_producers=0,
            readers=0,
            members=0,
            counters=counters,
            faults=tuple(dict.fromkeys((*setup.faults, "client"))),
        )
    # Transactions double the duration of a run, so only some seeds have them.
    return replace(setup, counters=Random(f"counters {seed}").choice((0, 0, 0, 0, 1, 2)))
