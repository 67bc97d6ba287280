"""Exercises of chapter 12: transactions."""

from collections.abc import Callable
from typing import Any

from ..checks.missing import expect


def exercise_1(last_stable_offset: Callable[..., Any]) -> None:
    """Check that `last_stable_offset` returns where the first open transaction begins."""
    for log, expected in (
        ([], 0),
        ([("a", "record"), ("a", "commit")], 2),
        ([("a", "record"), ("a", "record")], 0),
        ([("a", "record"), ("b", "record"), ("a", "record"), ("a", "abort")], 1),
        ([("a", "record"), ("b", "record"), ("b", "commit"), ("b", "record")], 0),
        ([("a", "record"), ("a", "commit"), ("b", "record"), ("a", "record")], 2),
    ):
        answer = last_stable_offset(log)
        expect(
            answer == expected,
            f"last_stable_offset({log}) returns {answer!r}, not {expected}.",
            "Remember the first offset of each producer's transaction until its marker.",
        )


def exercise_2(can_happen: dict[str, object]) -> None:
    """Check the answers: what can happen to an order and its invoice."""
    expected = (True, False, True, False)
    for (event, answer), is_possible in zip(can_happen.items(), expected, strict=True):
        expect(
            answer is is_possible,
            f"The answer for {event!r} is not {answer!r}.",
            "Which records are in the log after the crash, and which of them are committed?",
        )
