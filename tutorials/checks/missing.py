"""The exception that ends a check."""

from collections.abc import Callable, Iterable, Sequence
from itertools import islice
from typing import Any, Final, cast

MAX_ELEMENTS: Final = 10_000
"""The most that are read from an answer, which may be an endless generator."""


class Missing(Exception):
    """The first thing that is missing or wrong: `problem` and `hint` are sentences.

    If a record is lost or duplicated, `story` has the events that led there, one sentence each.
    """

    def __init__(self, problem: str, hint: str, story: Sequence[str] = ()) -> None:
        super().__init__(problem, hint)
        self.problem = problem
        self.hint = hint
        self.story = story

    def summary(self) -> str:
        """Return the problem, and the hint if there is one."""
        return f"{self.problem}\nHint: {self.hint}" if self.hint else self.problem

    def told(self) -> str:
        """Return the story as numbered lines; empty if there is none."""
        return "".join(f"{number:3}. {event}\n" for number, event in enumerate(self.story, 1))


def expect(condition: object, problem: str, hint: str) -> None:
    """Raise Missing unless the condition holds."""
    if not condition:
        raise Missing(problem, hint)


def has_elements(answer: Any, expected: set[object]) -> bool:
    """Return whether an answer, such as a set, a list or a range, has exactly these elements."""
    if not hasattr(answer, "__iter__"):
        return False
    elements = list(islice(cast(Iterable[object], answer), MAX_ELEMENTS))
    return len(elements) < MAX_ELEMENTS and set(elements) == expected


def claim(check: Callable[..., None]) -> str:
    """Return what a check proves: its docstring."""
    return (check.__doc__ or "").partition("\n")[0]
