"""What a seed draws, and how long an operation may take with it.

With an even seed, a fast cluster meets two or three tolerated faults, one after the other. With an
odd seed, it is slow in one of these ways, which docs/network.md states as its model:

    mix        any of: slow flushes, pauses of processes in no fixed order, slow links
    follower   the flushes of one node take any time; it is not the controller
    turns      the nodes run for a fixed share of the time, as under a CPU quota

Only a mix is followed by the failure of a node. The other two leave no reserve for it.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random
from typing import NamedTuple

from ..sim.files import FLUSH_S
from ..sim.starving import SLICES, Slices
from .faults import EARLIER, FAILURES
from .former_leader import former_leader
from .reused_name import reused_name
from .tolerated import ALONE, OVERLAPPED, SECOND_FAULTS

RANGES_S = {"flush_s": (0.02, 2), "pause_s": (0.1, 1.6), "round_trip_s": (0.01, 0.2)}
FOLLOWER_FLUSH_S = (2, 30)
HANGING_S = 11
"""After a flush of this length, the other nodes continue without the slow one."""

BASE_S = 20
UNITS = {
    "write": 10,
    "read": 20,
    "commit": 10,
    "transaction": 30,
    "job": 30,
    "new producer": 20,
    "classic join": 30,
    "consumer join": 30,
    "topic": 40,
    "new admin": 40,
    "each partition": 100,
    "election": 0,
    "start": 100,
}
"""An operation may take BASE_S plus this many times `Plan.unit_s`."""
FAILOVER_UNITS = 60
"""It gets these in addition while a node fails or returns."""
REQUEST_TIMEOUT_S = {"topic": 30, "new admin": 30}
"""An admin client waits this long for a silent node, which may be executing its request."""
IN_TURNS_S = {"write": 6, "read": 10, "commit": 10, "transaction": 20, "job": 20}
"""With `turns`, only these operations have a bound, because the others need a controller."""


@dataclass
class Slowness:
    """The speed of one node."""

    flush_s: float = FLUSH_S
    pause_s: float = 0
    """The longest pause of its process."""
    share: float = 0.2
    """The share of the time for which it runs, if it has pauses."""
    round_trip_s: float = 0.001

    def __str__(self) -> str:
        return f"{self.flush_s:.2f}/{self.pause_s:.2f}@{self.share:.0%}/{self.round_trip_s:.2f}"


class Episode(NamedTuple):
    """A tolerated fault."""

    fault: Callable
    hits_controller: bool = False
    then: Callable | None = None
    """The second fault, during the first."""
    is_idle: bool = False
    """Whether the clients send nothing until both have begun."""

    def __str__(self) -> str:
        words = [
            self.fault.__name__,
            "of the",
            "controller" if self.hits_controller else "follower",
        ]
        words += ["while idle"] * self.is_idle
        words += [f"with a {self.then.__name__}"] if self.then else []
        return " ".join(words)


@dataclass
class Plan:
    """One run. The first of `nodes` is for the node that is the controller when it begins."""

    nodes: list[Slowness] = field(default_factory=lambda: [Slowness() for _ in range(3)])
    turns: Slices | None = None
    is_secure: bool = False
    starts_slow: bool = False
    """Whether the cluster is created on the slow machines."""
    earlier: list[Callable] = field(default_factory=list)
    failures: list[Callable] = field(default_factory=list)
    is_quiet: bool = False
    """Whether the clients create no topics and groups around a fault, which could end a stall."""
    episodes: list[Episode] = field(default_factory=list)
    """A plan with these has no slowness."""
    adds_partitions: bool = False
    """Whether producers add each partition to a transaction by a request, as librdkafka does."""

    @property
    def unit_s(self) -> float:
        """The sum of the longest flush, the longest pause and the longest round trip."""
        return sum(min(max(getattr(e, name) for e in self.nodes), HANGING_S) for name in RANGES_S)

    def limits_s(self, *, is_failover: bool = False) -> dict[str, float]:
        """Return the bound of each operation that must succeed during the slowness."""
        if self.turns:
            return IN_TURNS_S
        limits_s = {name: BASE_S + units * self.unit_s for name, units in UNITS.items()}
        if is_failover:
            for name in limits_s:
                limits_s[name] += FAILOVER_UNITS * self.unit_s + REQUEST_TIMEOUT_S.get(name, 0)
        return limits_s

    def __str__(self) -> str:
        if self.episodes:
            protocol = "; AddPartitionsToTxn" * self.adds_partitions
            return ", then ".join(map(str, self.episodes)) + protocol
        words = [self.turns] if self.turns else [*self.nodes]
        words += ["secure"] * self.is_secure + ["from the start"] * self.starts_slow
        words += ["quiet"] * self.is_quiet
        words += [f"after {each.__name__}" for each in self.earlier]
        words += [f"then {each.__name__}" for each in self.failures]
        return " ".join(map(str, words))


def draw(seed: int) -> Plan:
    """Return the plan of a seed."""
    random = Random(f"plan {seed}")
    if seed % 2 == 0:
        episodes = [_draw_episode(random) for _ in range(2)]
        plan = Plan(episodes=episodes, adds_partitions=random.random() < 0.4)
        if random.random() < 0.2:
            episodes.append(Episode(reused_name, hits_controller=random.random() < 0.5))
        return plan
    plan = Plan([Slowness() for _ in range(random.choice((3, 3, 5)))])
    plan.is_secure = random.random() < 0.5
    plan.earlier = random.sample(EARLIER, random.randrange(3))
    kind = random.choices(("mix", "follower", "turns"), (16, 3, 1))[0]
    if kind == "turns":
        plan.nodes, plan.turns = plan.nodes[:3], random.choice(SLICES)
    elif kind == "follower":
        plan.nodes[1].flush_s = _between(random, *FOLLOWER_FLUSH_S)
    else:
        _draw_mix(random, plan.nodes)
        plan.starts_slow = not plan.earlier and random.random() < 0.6
        plan.failures = random.choices(FAILURES, k=random.choice((1, 1, 2)))
    plan.is_quiet = random.random() < 0.4
    return plan


def _draw_episode(random: Random) -> Episode:
    hits_controller = random.random() < 0.5
    kind = random.choices(("alone", "overlapped", "former leader"), (3, 6, 1))[0]
    if kind == "alone":
        return Episode(random.choice(ALONE), hits_controller)
    if kind == "former leader":
        return Episode(former_leader, hits_controller=True, is_idle=random.random() < 0.6)
    then = random.choice((None, *SECOND_FAULTS, *SECOND_FAULTS))
    return Episode(random.choice(OVERLAPPED), hits_controller, then, random.random() < 0.4)


def _draw_mix(random: Random, nodes: list[Slowness]) -> None:
    """Each kind of slowness is absent, or hits some nodes alike, or each to its own degree."""
    for name in random.sample(sorted(RANGES_S), random.choice((0, 1, 1, 1, 2, 2, 2, 3, 3))):
        alike = _between(random, *RANGES_S[name]) if random.random() < 0.5 else None
        for each in random.sample(nodes, random.choice((1, 2, len(nodes), len(nodes)))):
            setattr(each, name, alike or _between(random, *RANGES_S[name]))
    for each in nodes:
        each.share = random.uniform(0.1, 0.6)


def _between(random: Random, least: float, most: float) -> float:
    """Return a number of which each order of magnitude is equally likely."""
    return math.exp(random.uniform(math.log(least), math.log(most)))
