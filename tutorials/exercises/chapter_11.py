"""Exercises of chapter 11: queues and threads."""

import math
from collections.abc import Callable
from typing import Any

from ..checks.missing import expect


def exercise_1(seconds_to_catch_up: Callable[..., Any]) -> None:
    """Check that `seconds_to_catch_up` returns the time that a queue needs after a burst."""
    for rate, seconds, capacity, expected in (
        (200, 2, 100, 2.0),
        (5000, 60, 2000, 90.0),
        (150, 1, 100, 0.5),
        (50, 10, 100, 0.0),
    ):
        answer = seconds_to_catch_up(rate, seconds, capacity)
        expect(
            answer is not None and math.isclose(answer, expected, abs_tol=1e-6),
            f"seconds_to_catch_up({rate}, {seconds}, {capacity}) returns {answer!r}.",
            "How many requests are waiting at the end of the burst? It can be none.",
        )


def exercise_2(threads_needed: Callable[..., Any]) -> None:
    """Check that `threads_needed` returns the number of threads for requests that wait."""
    for rate, wait_s, expected in (
        (500, 0.01, 5),
        (5000, 0.005, 25),
        (150, 0.01, 2),
        (120, 0.01, 2),
        (300, 0.01, 3),
    ):
        answer = threads_needed(rate, wait_s)
        expect(
            answer == expected,
            f"threads_needed({rate}, {wait_s}) returns {answer!r}.",
            "Multiply the requests per second by the seconds that each one waits, and round up.",
        )


def exercise_3(busy_threads: object) -> None:
    """Check the number of busy threads if all records have the same key."""
    expect(
        busy_threads == 1,
        f"The answer is not {busy_threads!r}.",
        "Records with the same key are processed in order.",
    )
