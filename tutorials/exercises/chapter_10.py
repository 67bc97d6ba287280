"""Exercises of chapter 10: failures and new leaders."""

from collections.abc import Callable
from typing import Any

from ..checks.missing import expect


def exercise_1(longest_pause: Callable[..., Any]) -> None:
    """Check that `longest_pause` returns the longest time between two successive moments."""
    for moments, expected in (
        ([0.0, 1.0, 4.0, 6.0], 3.0),
        ([2.5, 3.0], 0.5),
        ([0.0, 9.0, 9.0], 9.0),
        ([0.0, 1.0, 5.0], 4.0),
    ):
        answer = longest_pause(moments)
        expect(
            answer == expected,
            f"longest_pause({moments}) returns {answer!r}, not {expected}.",
            "`zip(moments, moments[1:])` returns each moment and the next one.",
        )


def exercise_2(still_works: dict[str, object]) -> None:
    """Check the answers: what a cluster can do when two of three brokers have failed."""
    expect(len(still_works) == 3, "Some answers are missing.", "Keep all lines of the cell.")
    for action, answer in still_works.items():
        expect(
            answer is False,
            f"The answer for {action!r} is not {answer!r}.",
            "Who makes this decision, and how many voters must agree?",
        )


def exercise_3(new_leader: Callable[..., Any]) -> None:
    """Check that `new_leader` returns the leader that a controller chooses."""
    for replicas, in_sync, alive, expected in (
        ([1, 2, 3], {1, 2, 3}, {2, 3}, 2),
        ([3, 1, 2], {1, 2, 3}, {1, 2}, 1),
        ([1, 2, 3], {1, 3}, {2, 3}, 3),
        ([1, 3, 2], {1, 2, 3}, {2, 3}, 3),
        ([1, 2, 3], {1}, {2, 3}, None),
    ):
        answer = new_leader(replicas, in_sync, alive)
        expect(
            answer == expected,
            f"new_leader({replicas}, {in_sync}, {alive}) returns {answer!r}, not {expected}.",
            "Of the replicas that may lead, the first one in the list does.",
        )
