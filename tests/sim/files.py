"""The broker's `Files` on a simulated disk; only the threads of `flush` are replaced.

A flush takes `flush_s` for each file. In threads, FLUSH_THREADS files share that time, and end in
random order. In the event loop, a slow flush blocks its process, but only after the current
callback, which a simulation cannot interrupt.

After `hold()`, flushes wait until `release()` is called for them. With `is_instant`, a flush needs
no event loop. While the disk hangs, flushes in threads do not end.
"""

import asyncio
from collections.abc import Callable, Sequence
from random import Random

from minikafka.broker.log.files import FLUSH_THREADS, File, Files, RunningFlush
from minikafka.broker.runtime.process import WallClock

from .disk import SimulatedDisk
from .process import PROCESS

FLUSH_S = 0.001
"""The time for which a fast disk flushes one file, and that between the ends of two flushes."""
HANG_S = 0.1
"""The interval at which an endless flush checks whether the disk still hangs."""


class SimulatedFiles(Files):
    """`Files` with a simulated disk."""

    # Simulated logs are short, and would otherwise have neither checksums nor savepoints.
    block_bytes = 128
    savepoint_batches = 3

    def __init__(
        self,
        disk: SimulatedDisk,
        random: Random | None = None,
        *,
        is_instant: bool = False,
        clock: WallClock | None = None,
    ) -> None:
        self._calls = disk  # type: ignore[assignment] # it has the methods of SystemCalls
        self._failure = None
        self._running = set()
        self.hangs: Callable[[bool], bool] = lambda has_records: False
        """Returns whether flushes of records, or of other files, are endless at the moment."""
        self.disk = disk
        if disk.capacity_bytes is None:  # Copying the reserve would slow down each crash.
            self.reserve_bytes = 0
        self._random = random
        self._is_instant = is_instant
        self._is_held = False
        self._clock = clock
        self.flush_s = FLUSH_S
        self.held: list[asyncio.Future[None]] = []

    def boot_id(self) -> str:
        return f"boot {self.disk.boot}"

    def max_open_logs(self) -> int:
        """Return the same on every machine: heartbeats contain it."""
        return 10_000

    def modified_ms(self, path: str) -> int:
        """Return the current time, so that retention never deletes a segment for its age."""
        return self._clock.now_ms() if self._clock is not None else 0

    def volume_space(self, path: str) -> tuple[int, int]:
        """Return the space of the disk; an endless one always has enough."""
        if (capacity_bytes := self.disk.capacity_bytes) is not None:
            return capacity_bytes, capacity_bytes - self.disk.used_bytes()
        return 1 << 40, 1 << 39

    async def _flush_once(self, files: Sequence[File | str], *, has_records: bool) -> None:
        if self._is_held:
            self.held.append(asyncio.get_running_loop().create_future())
            await self.held[-1]
        for number, file in enumerate(self.shuffled(files)):
            if not self._is_instant:
                wait_s = FLUSH_S if number % FLUSH_THREADS else self.flush_s
                await self._wait_for_disk(RunningFlush(has_records), wait_s)
            super().flush_now([file])
        super().flush_now([])

    def flush_now(self, files: Sequence[File | str]) -> None:
        super().flush_now(files)
        if files and self.flush_s > FLUSH_S and (process := PROCESS.get()) is not None:
            process.block(len(files) * self.flush_s)

    async def _wait_for_disk(self, flush: RunningFlush, wait_s: float) -> None:
        self._running.add(flush)
        try:
            await asyncio.sleep(wait_s)
            while self.hangs(flush.has_records):
                await asyncio.sleep(HANG_S)
        finally:
            self._running.remove(flush)

    def in_background(self, job: Callable[[], None]) -> None:
        """Run the job immediately, so that crashes are tested between all its operations."""
        outside = PROCESS.set(None)  # A thread does not block the event loop.
        try:
            self._run(job)
        finally:
            PROCESS.reset(outside)

    def shuffled(self, files: Sequence[File | str]) -> list[File | str]:
        """Return the files in random order."""
        mixed = list(files)
        if self._random is not None:
            self._random.shuffle(mixed)
        return mixed

    def hold(self) -> None:
        """Make all new flushes wait."""
        self._is_held = True

    def release(self, index: int = 0) -> None:
        """Complete one of the waiting flushes."""
        self.held.pop(index).set_result(None)

    def close(self) -> None:
        """Do nothing, because there are no threads."""
