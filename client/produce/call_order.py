"""Keeps the records of a topic in the order of their `send` calls, while some calls wait. PURE.

A call that may wait before its records reach the buffer, as for the topic's metadata, first takes a
place in the topic's line. So does every later call, as long as that line exists.

A call leaves behind what is to be done in its turn. So the whole line empties in one step, and new
calls are fast again. If each call had to wake up for its turn, busy tasks would join the line as
fast as others leave it.
"""

import operator
from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple, Self

Lines = dict[str, deque["Place"]]
"""The places of the unfinished calls of each topic, oldest first; no line is empty."""


class Turn(NamedTuple):
    """When a call may append its records, and to which transaction they belong."""

    run: Callable[[Callable[[], object]], object]
    """Calls a function when the earlier calls allow it; see `Place`."""
    transaction_count: int | None
    """How many transactions had begun before the call; None if it has not waited since."""

    def is_outlived(self, transaction_count: int) -> bool:
        """Return whether another transaction has begun, which must not get the call's records."""
        return self.transaction_count not in (None, transaction_count)


AT_ONCE: Final = Turn(operator.call, None)


class Place:
    """The place of one call in its topic's line, which it holds until the end of a `with` block."""

    __slots__ = ("_action", "_is_finished", "_lines", "_topic")

    def __init__(self, lines: Lines, topic: str) -> None:
        """Join the end of the line."""
        self._lines = lines
        self._topic = topic
        self._action: Callable[[], object] | None = None
        self._is_finished = False
        lines.setdefault(topic, deque()).append(self)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._is_finished = True
        self._advance()

    def in_turn(self, action: Callable[[], object]) -> None:
        """Call `action` once all earlier calls are finished; later calls go on waiting."""
        self._action = action
        self._advance()

    def finish_in_turn(self, action: Callable[[], object]) -> None:
        """Call `action` once all earlier calls are finished, and then let later calls follow."""
        self._is_finished = True
        self.in_turn(action)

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
