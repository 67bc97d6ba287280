"""Long work on a log, as a generator that pauses often and yields the offset that it has reached.

A running node serves requests between the steps. A start and a command use `run_through`.
"""

from collections.abc import Callable, Generator

type LogSteps[Result] = Generator[int, None, Result]
"""Work on a log that yields the offset that it has reached, and returns a result."""

STEP_BYTES = 1 << 20
"""The work of one step."""
BATCH_COST_BYTES = 1 << 10
"""A batch takes as long as this many bytes, in addition to its own."""


def ignore_progress(offset: int) -> None:
    """Do nothing after a step."""


def run_through[Result](
    steps: LogSteps[Result], on_step: Callable[[int], None] = ignore_progress
) -> Result:
    """Run all steps without a pause, and return their result."""
    while True:
        try:
            offset = next(steps)
        except StopIteration as end:
            return end.value
        on_step(offset)


class Pace:
    """Divides a pass over batches into steps."""

    __slots__ = ("_work_bytes",)

    def __init__(self) -> None:
        self._work_bytes = 0

    def ends_step(self, size_bytes: int) -> bool:
        """Count a batch of this size, and return whether it is time to pause."""
        self._work_bytes += size_bytes + BATCH_COST_BYTES
        if self._work_bytes < STEP_BYTES:
            return False
        self._work_bytes = 0
        return True
