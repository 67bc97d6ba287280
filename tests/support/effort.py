"""How many variants and random examples the tests try, and which ones.

    run                 variants    random examples
    make test-quick     fewer       a tenth
    make test           some        a fifth
    --full, --long      all         all

A test with the marker `long` is left out of the first two. `variants` and the marker `long_except`
leave out some parameters of a test. The patterns of the marker match the ids in brackets, so it
also serves for parameters of fixtures and for combinations:

    @pytest.mark.long_except("confluent-*", "kcat-gzip")
"""

import os
import time
from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase
from typing import Any, TypeVar

import pytest

QUICK_DIVISOR = 10
DEFAULT_DIVISOR = 5
_NEW_SEED = time.time_ns() % 1_000_000

T = TypeVar("T")

is_quick = False
"""Whether pytest runs with --quick, see quick.py."""
is_full = True
"""Whether pytest runs with --full or --long. Other programs always make the full effort."""
is_long = False
"""Whether pytest runs with --long, as in `make chaos`."""


def divisor() -> int:
    """Return the number by which this run divides the random examples."""
    return QUICK_DIVISOR if is_quick else 1 if is_full else DEFAULT_DIVISOR


def rounds(variable: str, count: int) -> int:
    """Return the number in an environment variable, or this run's share of `count`."""
    return int(os.environ[variable]) if variable in os.environ else reduced(count)


def reduced(count: int) -> int:
    """Return this run's share of a number of random examples, rounded up."""
    return -(-count // divisor())


def sample(cases: Sequence[T]) -> Sequence[T]:
    """Return this run's share of the cases, from the first one on."""
    return cases[:: divisor()]


def variants(cases: Iterable[T], *kept: T) -> list[object]:
    """Return parameters of a test, of which only a long run has others than the `kept` ones."""
    return [each if each in kept else pytest.param(each, marks=pytest.mark.long) for each in cases]


def seed(default: int = 1) -> int:
    """Return MINIKAFKA_SEED, or the default; only a long run takes a new seed each time."""
    return int(os.environ.get("MINIKAFKA_SEED", _NEW_SEED if is_long else default))


def has_chosen_examples() -> bool:
    """Whether a variable sets the number of examples for Hypothesis, as in `make sequences`."""
    return any(name.endswith("_EXAMPLES") for name in os.environ)


def mark_long_variants(tests: Sequence[pytest.Function]) -> None:
    """Apply the marker `long_except` to the variants of one test function.

    Raises ValueError for a pattern that matches none, because the test would silently be left out.
    """
    marker = tests[0].get_closest_marker("long_except")
    if marker is None:
        return
    kept = set[pytest.Function]()
    for pattern in marker.args:
        matches = {each for each in tests if fnmatchcase(each.callspec.id, pattern)}
        if not (matches or is_quick or is_full):  # These runs may have other parameters.
            raise ValueError(f"{tests[0].originalname} has no variant {pattern!r}")
        kept |= matches
    for each in set(tests) - kept:
        each.add_marker("long")


def reduce_examples(items: Iterable[pytest.Item]) -> None:
    """Give the tests of Hypothesis this run's share of their examples."""
    owners = {_owner_of_settings(item) for item in items if item.get_closest_marker("hypothesis")}
    for owner, name in owners:
        settings = getattr(owner, name)
        setattr(owner, name, type(settings)(settings, max_examples=reduced(settings.max_examples)))


def _owner_of_settings(item: Any) -> tuple[object, str]:
    """Return the object and the attribute in which Hypothesis keeps the settings of a test."""
    if item.name == "runTest":  # a state machine
        return item.cls, "settings"
    return item.function, "_hypothesis_internal_use_settings"
