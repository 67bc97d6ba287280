"""Keeps a worker from starting a delayed job before it has committed the job's move.

The worker's forwarder moves a job that is due from the delay topic to the job's own topic.

    the forwarder writes the job to its topic ──> it commits ──> the job may start here

If the job killed the process before the commit, the next forwarder would write it again, with a new
count of deliveries, and so on without end. In another process, the job cannot prevent the commit.
"""

import asyncio
from collections.abc import Generator, Iterable
from contextlib import contextmanager
from typing import Final

from ..client.record import ConsumerRecord

COMMIT_S: Final = 1.0
"""The longest wait for a commit, whose coordinator may be down."""


class Moves:
    """The delayed jobs that this worker is copying out of a delay topic, and has not committed."""

    def __init__(self) -> None:
        """Start to track the jobs being copied out of a delay topic; at first there are none."""
        self.open: dict[asyncio.Future[None], set[bytes | None]] = {}
        """For each move in progress: a future that is done at its end, and its records' values."""

    @contextmanager
    def moving(self, records: Iterable[ConsumerRecord]) -> Generator[None]:
        """Mark these records as being moved during a `with` block, so that `wait_for` waits."""
        end: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        if values := {each.value for each in records}:
            self.open[end] = values
        try:
            yield
        finally:
            self.open.pop(end, None)
            end.set_result(None)

    async def wait_for(self, fetched: Iterable[ConsumerRecord]) -> None:
        """Wait until this worker has committed the move of these jobs out of the delay topic.

        Waits for COMMIT_S at most. A move that takes longer is not waited for a second time.
        """
        values = {each.value for each in fetched}
        if ends := [end for end, moved in self.open.items() if not moved.isdisjoint(values)]:
            await asyncio.wait(ends, timeout=COMMIT_S)
            for end in ends:
                self.open.pop(end, None)
