"""Keeps the records of a topic in the order of their `send` calls, while some calls wait. PURE.

A call that may wait before its records reach the buffer, as for the topic's metadata, first takes a
place in the topic's line. So does every later call, as long as that line exists.

A call leaves behind what is to be done in its turn. So the whole line empties in one step, and new
calls are fast again. If each call had to wake up for its turn, busy tasks would join the line as
fast as others leave it.
"""

from collections import deque
from collections.abc import Callable
from typing import Self

type Lines = dict[str, deque[Place]]
"""The places of the unfinished calls of each topic, oldest first; no line is empty."""


class Place:
    """The place of one call in its topic's line, which it holds until the end of a `with` block."""

    def __init__(
        self, lines: Lines, topic: str, transaction_count: int = 0, *, is_single: bool = False
    ) -> None:
        """Join the end of the line. If the call has a single action, later calls follow at once."""
        self.transaction_count = transaction_count
        """How many transactions had begun before the call; a later one must not get its records."""
        self._lines = lines
        self._topic = topic
        self._is_single = is_single
        self._action: Callable[[], object] | None = None
        self._is_finished = False
        lines.setdefault(topic, deque()).append(self)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._is_finished = True
        self._advance()

    def in_turn(self, action: Callable[[], object]) -> None:
        """Call `action` once all earlier calls are finished."""
        self._action, self._is_finished = action, self._is_single
        self._advance()

    def _advance(self) -> None:
        while line := self._lines.get(self._topic):
            first = line[0]
            action, first._action = first._action, None
            if action is not None:
                action()
            if not first._is_finished:
                return
            line.popleft()
            if not line:
                del self._lines[self._topic]
