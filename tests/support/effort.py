"""How many random examples the tests try: all with `pytest --long`, and otherwise a fifth.

The active profile of Hypothesis holds that share, also for tests that do not use Hypothesis.
"""

import os
from collections.abc import Iterable, Sequence

import pytest
from hypothesis import HealthCheck, Phase, settings
from hypothesis.internal.conjecture import providers

ALL_EXAMPLES = 100


def register_profiles() -> None:
    """Register `short` and `long`, with the same examples in each run, and `new` with new ones."""
    # Hypothesis would mix in the constants of those of our modules that happen to be imported.
    providers.is_local_module_file = lambda _: False
    phases = set(Phase)
    if os.environ.get("HYPOTHESIS_SHRINK") == "0":  # Shrinking takes up to five minutes.
        phases -= {Phase.shrink, Phase.explain}
    base = settings(
        deadline=None, derandomize=True, suppress_health_check=[HealthCheck.too_slow], phases=phases
    )
    new_examples = int(os.environ.get("MINIKAFKA_EXAMPLES", ALL_EXAMPLES))
    settings.register_profile("short", base, max_examples=ALL_EXAMPLES // 5)
    settings.register_profile("long", base, max_examples=ALL_EXAMPLES)
    settings.register_profile("new", base, max_examples=new_examples, derandomize=False)


def is_long() -> bool:
    """Return whether this run tries all examples, as every program other than pytest does."""
    return settings.default.max_examples >= ALL_EXAMPLES


def scaled(count: int) -> int:
    """Return this run's share of a number of random examples, rounded up."""
    return -(-count * settings.default.max_examples // ALL_EXAMPLES)


def rounds(variable: str, count: int) -> int:
    """Return the number in an environment variable, or this run's share of `count`."""
    return int(os.environ.get(variable, scaled(count)))


def sample[T](cases: Sequence[T]) -> Sequence[T]:
    """Return this run's share of the cases, from the first one on."""
    return cases if is_long() else cases[::5]


def variants[T](cases: Iterable[T], *kept: T) -> list[object]:
    """Return the parameters of a test, and mark all but the `kept` ones as long."""
    return [each if each in kept else pytest.param(each, marks=pytest.mark.long) for each in cases]


def seed(default: int = 1) -> int:
    """Return MINIKAFKA_SEED, or the default."""
    return int(os.environ.get("MINIKAFKA_SEED", default))
