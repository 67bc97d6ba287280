"""What a suite declares: its targets, which become columns, and its cases, which become rows."""

from collections.abc import Callable, Generator, Sequence
from dataclasses import dataclass
from statistics import quantiles

from .cluster import Cluster
from .targets import Setup, Target

type Figures = dict[str, float]
"""The values of one round, by a name that ends with their unit."""
type Rounds = Generator[Figures]
"""Prepares a measurement, measures once for each `next`, and cleans up when it is closed."""


@dataclass(frozen=True, slots=True)
class Effort:
    """How much is measured."""

    rounds: int = 3
    scale: float = 1.0
    """The factor for all sizes and durations."""
    warms_up: bool = True

    def count(self, full: int) -> int:
        """Return a number of records, partitions or members in this scale."""
        return max(2, round(full * self.scale))

    def seconds(self, full: float = 1.0) -> float:
        """Return a duration in this scale."""
        return full * self.scale


@dataclass(frozen=True, slots=True)
class Case:
    """One measurement, which gives a row for each of its figures."""

    name: str
    measure: Callable[[Cluster, Effort], Rounds]
    warm_up_s: float | None = 3.0
    """A JVM first repeats the case for at least so long, other targets run it once; None: no."""
    is_goal: bool = False
    """Whether `python -m benchmarks goals` runs it."""
    is_final: bool = False
    """It leaves a cluster too busy to run beside another: each has all its rounds, and stops."""
    without: Sequence[Target] = ()
    """The targets of the suite that cannot do this."""
    max_warm_up_s: float = 90.0
    """After this time, a JVM is measured even if it is still compiling."""


@dataclass(frozen=True, slots=True)
class Suite:
    """One table; its ratios compare the first target with each other one."""

    name: str
    targets: Sequence[Target]
    cases: Sequence[Case]
    setup: Setup = Setup()  # noqa: RUF009  (it is frozen)
    packages: Sequence[str] = ()
    """The clients whose versions the table names."""
    prepare: Callable[[Cluster, Effort], None] | None = None
    """Runs once on each new cluster, in place of the warm-up of a JVM; it needs its own `setup`."""
    touches_memory: bool = True
    """Whether `machine.touch_memory` runs first. That makes writes faster, but not steadier."""
    compared_with: str | None = None
    """The name of the one target whose ratio docs/performance.md shows; by default the second."""


def percentiles(values: Sequence[float], unit: str) -> Figures:
    """Return the p50 and p99 of at least two values."""
    cuts = quantiles(values, n=100, method="inclusive")
    return {f"p50, {unit}": cuts[49], f"p99, {unit}": cuts[98]}
