"""Resends dead letters, except those of cancelled jobs, which stay in their topic."""

from collections.abc import Container
from typing import Any, NamedTuple

from ...client.work.dead_letters.letter import DeadLetter
from ...client.work.dead_letters.topic import DeadLetterTopic
from ...protocol.envelope import id_in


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

    async def resend(self, **arguments: Any) -> Resent:
        """Call `DeadLetterTopic.resend`, and skip the cancelled jobs: a worker would drop them."""
        count = 0

        def skip(letter: DeadLetter) -> bool:
            nonlocal count
            count += (is_cancelled := self.is_cancelled(letter))
            return is_cancelled

        result = await self.topic.resend(**arguments, skip=skip)
        return Resent(*result, count)
