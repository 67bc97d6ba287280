"""Lets the deserializers of a blocking client run in its callers' threads, one at a time."""

import threading
from collections.abc import Callable
from typing import Final

from ...hosting.real_time import block_for, monotonic_s
from ..errors import KafkaTimeout

RETRY_S: Final = 0.001


class Turn:
    """A lock with a time limit that an interrupted caller cannot leave held, also with gevent.

    `with lock` has no time limit, and `acquire(timeout=...)` breaks the rule "No call" in
    `__init__.py`. So a caller instead leaves a mark, which it can recognize later.
    """

    def __init__(self, timeout_ms: int) -> None:
        """Wait for at most `timeout_ms` for any one other caller."""
        self._timeout_ms = timeout_ms
        self._slot: dict[None, list[int]] = {}

    def run[Argument, Result](
        self, function: Callable[[Argument], Result], argument: Argument
    ) -> Result:
        """Call a function while no other thread does; raises KafkaTimeout."""
        slot, mark = self._slot, [threading.get_ident()]
        try:
            if slot.setdefault(None, mark) is not mark:
                self._wait(mark)
            return function(argument)
        finally:
            # "No call": the result must be returned, and the turn must end.
            if None in slot and slot[None] is mark:
                del slot[None]

    def _wait(self, mark: list[int]) -> None:
        last, until_s = None, 0.0
        while (holder := self._slot.setdefault(None, mark)) is not mark:
            if holder == mark:
                raise RuntimeError("a deserializer must not read records from its own consumer")
            if holder is not last:
                last, until_s = holder, monotonic_s() + self._timeout_ms / 1000
            if monotonic_s() > until_s:
                raise KafkaTimeout(
                    f"a deserializer in another thread has not returned within "
                    f"{self._timeout_ms} ms (default_api_timeout_ms)"
                )
            block_for(RETRY_S)
