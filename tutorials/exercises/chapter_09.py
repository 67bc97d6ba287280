"""Exercises of chapter 9: majorities and votes."""

from collections.abc import Callable
from itertools import product
from typing import Any

from ..checks.missing import expect


def exercise_1(may_fail: Callable[..., Any]) -> None:
    """Check that `may_fail` returns the number of voters that may fail."""
    for voters in (3, 5, 1, 4, 7):
        answer, expected = may_fail(voters), (voters - 1) // 2
        expect(
            answer == expected,
            f"may_fail({voters}) returns {answer!r}.",
            "More than half of all voters must remain.",
        )


def exercise_2(may_vote: Callable[..., Any]) -> None:
    """Check that `may_vote` compares the logs of a voter and a candidate correctly."""
    logs: tuple[list[int], ...] = ([1], [1, 1], [1, 2, 2], [1, 3], [1, 1, 1, 1], [1, 1, 4], [])
    for own, candidate in product(logs, repeat=2):
        answer = may_vote(list(own), list(candidate))
        newest = [log[-1] if log else 0 for log in (candidate, own)]
        expected = (newest[0], len(candidate)) >= (newest[1], len(own))
        expect(
            answer is not None and bool(answer) == expected,
            f"may_vote({own}, {candidate}) returns {answer!r}.",
            "Compare the epochs of the last records first. A log can be empty.",
        )


def exercise_3(leader: object) -> None:
    """Check the leader when two of three voters have failed."""
    expect(
        leader is None,
        f"{leader!r} is not the leader.",
        "How many votes does a leader need, and how many voters are left?",
    )
