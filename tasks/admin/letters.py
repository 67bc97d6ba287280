"""Selects and resends dead letters, except those of cancelled jobs, which stay in their topic."""

from collections.abc import AsyncGenerator, Container, Mapping
from contextlib import aclosing
from typing import Any, NamedTuple

from ...protocol.envelope import call_in, id_in
from ...worker import DeadLetter, DeadLetterTopic
from .task_filter import TaskFilter


class Resent(NamedTuple):
    """How many dead letters were resent now, resent before, and skipped as cancelled."""

    resent: int
    already_resent: int
    cancelled: int


class Letters(NamedTuple):
    """A dead letter topic, and the ids of its queue's cancelled jobs; other topics have none."""

    topic: DeadLetterTopic
    cancelled: Container[str | None]

    def is_cancelled(self, letter: DeadLetter) -> bool:
        """Return whether a dead letter belongs to a cancelled job, and was not resent."""
        return not letter.is_resent and id_in(letter.value) in self.cancelled

    async def select(
        self, task: str | None = None, **conditions: Any
    ) -> AsyncGenerator[DeadLetter]:
        """Call `DeadLetterTopic.letters`; `task` may also be the end of a dotted name."""
        wanted = None if task is None else await self._filter_for(task)
        async with aclosing(self.topic.letters(**conditions)) as letters:
            async for letter in letters:
                if wanted is None or wanted.matches(_task_of(letter)):
                    yield letter

    async def resend(
        self, task: str | None = None, ends: Mapping[int, int] | None = None, **arguments: Any
    ) -> Resent:
        """Call `DeadLetterTopic.resend`, and skip the cancelled jobs: a worker would drop them.

        `task` may also be the end of a dotted name. Raises ValueError if it fits several tasks.
        With `ends`, resend only the letters below these offsets of their partitions.
        """
        count = 0

        def skip(letter: DeadLetter) -> bool:
            nonlocal count
            if ends is not None and letter.offset >= ends.get(letter.partition, 0):
                return True
            count += (is_cancelled := self.is_cancelled(letter))
            return is_cancelled

        full_name = None if task is None else await self._full_name_of(task)
        result = await self.topic.resend(**arguments, task=full_name, skip=skip)
        return Resent(*result, count)

    async def _filter_for(self, task: str) -> TaskFilter:
        async with aclosing(self.topic.letters(task=task)) as exact:
            return TaskFilter(task, is_full_name=await anext(exact, None) is not None)

    async def _full_name_of(self, task: str) -> str:
        names = sorted({_task_of(each) or task async for each in self.select(task)})
        if len(names) > 1:
            raise ValueError(
                f"nothing was resent, because {task!r} is the end of several task names, such as "
                f"{names[0]!r:.200} and {names[1]!r:.200}: give the full name"
            )
        return names[0] if names else task


def _task_of(letter: DeadLetter) -> str | None:
    call = call_in(letter.original_topic, letter.value)
    return None if call is None else call.task
