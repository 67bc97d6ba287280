"""The files of a broker whose data is removed with it, as it is in most tests."""

import asyncio
from collections.abc import Callable, Sequence

from ...broker.log.files import File, Files
from ..directories import is_temporary
from .system_calls import ReplaceableCalls

DELETION_DELAY_S = 0.05


class TemporaryFiles(Files):
    """Flushes nothing, since the data need not survive the machine, and deletes files later.

    Both shorten `reset`. On macOS a flush takes 18 ms, and a new topic needs several. A thread that
    deletes files would compete with the event loop.
    """

    reserve_bytes = 0

    def __init__(self, calls: ReplaceableCalls) -> None:
        super().__init__(calls)
        self._replaceable = calls
        self._deletions: list[Callable[[], None]] = []

    async def flush(self, files: Sequence[File | str], *, has_records: bool = False) -> None:
        """Do nothing, unless a fault makes flushes slow."""
        if self._replaceable.is_replaced("fdatasync"):
            await super().flush(files, has_records=has_records)
        else:
            await asyncio.sleep(0)

    def flush_now(self, files: Sequence[File | str]) -> None:
        """Do nothing, unless a fault makes flushes slow."""
        if self._replaceable.is_replaced("fdatasync"):
            super().flush_now(files)

    def in_background(self, job: Callable[[], None]) -> None:
        """Run the jobs of the next milliseconds together in one thread."""
        self._deletions.append(job)
        if len(self._deletions) == 1:
            asyncio.get_running_loop().call_later(DELETION_DELAY_S, self._delete)

    def _delete(self) -> None:
        jobs, self._deletions = self._deletions, []

        def run() -> None:
            for job in jobs:
                self._run(job)

        super().in_background(run)


def files_for(data_dir: str, calls: ReplaceableCalls) -> Files:
    """Return the files of a broker with this data directory."""
    return TemporaryFiles(calls) if is_temporary(data_dir) else Files(calls)
