"""Exercises of chapter 10: failures and new leaders."""

from collections.abc import Callable
from typing import Any

from ..checks.missing import expect, has_elements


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


def exercise_3(answers: tuple[Any, Any]) -> None:
    """Check what a leader that is cut off acknowledges, and what remains of it."""
    acknowledged, in_the_log = answers
    expect(
        has_elements(acknowledged, {"apples", "figs"}),
        f"The records that A acknowledges are not {acknowledged!r}.",
        "Which replicas does A wait for with each value of acks? Can it change that list alone?",
    )
    expect(
        has_elements(in_the_log, {"apples", "plums"}),
        f"The records in the log are not {in_the_log!r}.",
        "The log of the new leader counts. Which record does a producer send again?",
    )
