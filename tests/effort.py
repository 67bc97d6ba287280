"""How many random examples the tests try, and which ones."""

import os
import time
from collections.abc import Iterable, Sequence
from typing import TypeVar

import pytest

QUICK_DIVISOR = 10
_NEW_SEED = time.time_ns() % 1_000_000

T = TypeVar("T")

is_quick = False
"""Whether pytest runs with --quick, see quick.py."""
is_long = False
"""Whether pytest runs with --long, as in `make chaos`."""


def rounds(variable: str, default: int) -> int:
    """Return the number in an environment variable, or the default; fewer in a quick run."""
    return int(os.environ[variable]) if variable in os.environ else reduced(default)


def reduced(count: int) -> int:
    """Return a number of random examples: as it is, or a tenth in a quick run."""
    return -(-count // QUICK_DIVISOR) if is_quick else count


def sample(cases: Sequence[T]) -> Sequence[T]:
    """Return all cases, or the first and each tenth one in a quick run."""
    return cases[::QUICK_DIVISOR] if is_quick else cases


def variants(cases: Iterable[T], *kept: T) -> list[object]:
    """Return parameters of a test, of which only a long run has others than the `kept` ones."""
    return [each if each in kept else pytest.param(each, marks=pytest.mark.long) for each in cases]


def seed(default: int = 1) -> int:
    """Return MINIKAFKA_SEED, or the default; only a long run takes a new seed each time."""
    return int(os.environ.get("MINIKAFKA_SEED", _NEW_SEED if is_long else default))
