"""Exercises of chapter 9: majorities and votes."""

from collections.abc import Callable
from typing import Any

from ..checks.missing import expect, has_elements


def exercise_1(may_fail: Callable[..., Any]) -> None:
    """Check that `may_fail` returns the number of voters that may fail."""
    for voters in (3, 5, 1, 4, 7):
        answer, expected = may_fail(voters), (voters - 1) // 2
        expect(
            answer == expected,
            f"may_fail({voters}) returns {answer!r}.",
            "More than half of all voters must remain.",
        )


def exercise_2(answers: tuple[Any, Any]) -> None:
    """Check the voters that can win an election, before and after a majority has a record."""
    can_win, can_win_later = answers
    expect(
        has_elements(can_win, {"A", "B", "C"}),
        f"The possible winners are not {can_win!r}.",
        "Sort the logs as is_up_to_date does. A candidate needs three votes, including its own.",
    )
    expect(
        has_elements(can_win_later, {"B", "C", "E"}),
        f"After the copy, the possible winners are not {can_win_later!r}.",
        "Which votes can A still get? A voter also accepts a log that is equal to its own.",
    )


def exercise_3(leader: object) -> None:
    """Check the leader when two of three voters have failed."""
    expect(
        leader is None,
        f"{leader!r} is not the leader.",
        "How many votes does a leader need, and how many voters are left?",
    )
