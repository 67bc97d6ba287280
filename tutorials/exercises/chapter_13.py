"""Exercises of chapter 13: share groups."""

from collections.abc import Callable
from typing import Any

from ..checks.missing import expect, has_elements


def exercise_1(deliverable: Callable[..., Any]) -> None:
    """Check that `deliverable` returns the available offsets in the window."""
    cases: list[tuple[set[int], set[int], int, set[object]]] = [
        (set(), set(), 3, {0, 1, 2}),
        ({0, 1}, set(), 3, {2, 3, 4}),
        ({0, 2}, {1}, 4, {3, 4}),
        ({1, 2}, {0}, 3, set()),
        ({1, 2}, set(), 3, {0}),
    ]
    for finished, locked, size, expected in cases:
        answer = deliverable(set(finished), set(locked), size)
        expect(
            has_elements(answer, expected),
            f"deliverable({finished}, {locked}, {size}) returns {answer!r}, not {expected}.",
            "The window begins at the lowest offset that is not finished, even if it is locked.",
        )


def exercise_2(idle_seconds: float) -> None:
    """Check how long the other workers wait for one slow record."""
    expect(
        idle_seconds != 0,
        "The other workers cannot continue for all 7 s.",
        "The start offset stays at the slow record.",
    )
    expect(
        idle_seconds != 4,
        "This is how long they work.",
        "How much of the 7 s is left when the window is full?",
    )
    expect(
        round(idle_seconds, 1) == 3,
        "They wait for another time.",
        "How long do they need for the records in the window?",
    )


def exercise_3(can_happen: dict[str, object]) -> None:
    """Check the answers: what can happen to the records of a share group."""
    expected = (True, True, False, True)
    for (event, answer), is_possible in zip(can_happen.items(), expected, strict=True):
        expect(
            answer is is_possible,
            f"The answer for {event!r} is not {answer!r}.",
            "What does the broker do when a lock expires, and what does the slow worker do?",
        )
