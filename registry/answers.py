"""Lets the rules use the results of slow work without waiting for it. PURE.

A rule must decide on one state, so it cannot wait while other requests change that. When it lacks
an answer, it raises `Unanswered`. Its caller gets the answer, and runs the rule again.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from .errors import invalid_schema

type Question = tuple[Any, ...]
"""A function of `formats/questions.py`, followed by its arguments."""


class Unanswered(Exception):
    """A rule needs answers. Record each one in `answers` before taking the next question."""

    def __init__(self, questions: Iterable[Question], answers: dict[Question, Any]) -> None:
        super().__init__()
        self.questions = (each for each in questions if each not in answers)
        self.answers = answers


class Answers:
    """The answers that one request has got. Each is a result or a ValueError."""

    def __init__(self, shared: dict[Question, Any]) -> None:
        """`shared` has the answers about stored schemas, which all requests use."""
        self._shared = shared
        self._own: dict[Question, Any] = {}

    def get[T, *Arguments](self, function: Callable[[*Arguments], T], *arguments: *Arguments) -> T:
        """Return the result of a function; raises INVALID_SCHEMA in place of its ValueError."""
        question = function, *arguments
        if question not in self._own:
            raise Unanswered([question], self._own)
        if isinstance(result := self._own[question], ValueError):
            raise invalid_schema(result)
        return result

    def shared(self, questions: Sequence[Question]) -> list[Any]:
        """Return answers about stored schemas, which later requests will need again."""
        try:
            return [self._shared[each] for each in questions]
        except KeyError:
            raise Unanswered(questions, self._shared) from None

    def first(self, questions: Sequence[Question]) -> Question | None:
        """Return the first question whose answer is not empty. Later ones are not asked."""

        def needed() -> Iterator[Question]:
            for each in questions:
                yield each
                if self._own[each]:
                    return

        if not all(each in self._own for each in needed()):
            raise Unanswered(needed(), self._own)
        return next((each for each in questions if self._own[each]), None)


def answer(question: Question) -> Any:
    """Answer a question in this process."""
    function, *arguments = question
    try:
        return function(*arguments)
    except ValueError as error:
        return ValueError(str(error))
