"""Sends a burst of jobs through `minikafka.tasks`, and accounts for each of them.

    this process ──aenqueue──> cluster ──> workers ──> one journal each ──> this process counts

Calls start at a fixed rate, whether or not earlier ones have returned, as the requests of a web
service do. The time of a call counts from the moment at which it was due.
"""

import asyncio
import gc
import math
import time
import uuid
from array import array
from collections.abc import Callable
from contextlib import AsyncExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from ...client.errors import KafkaError
from ...tasks.sending import close_senders
from . import journal
from .burst_worker import QueueSettings, declare
from .child import START_TIMEOUT_S, Child, ChildFailed
from .pauses import Pauses

TEXT: Final = "x" * 100
TICK_S: Final = 0.002
POLL_S: Final = 0.1
MAX_CALLS: Final = 5000
"""How many calls may be unfinished; later ones then start late."""
MAX_CALL_MS: Final = 250
"""The time within which 99% of the calls should return."""
YOUNG_OBJECTS: Final = 20_000
"""How many new objects start a garbage collection. A waiting call has about 15."""
WARM_UP: Final = -1
"""The number of the jobs that are sent before the burst, which do not count."""


@dataclass(frozen=True, slots=True)
class Plan:
    """The load, in jobs per second, and its workers."""

    rate: float = 5000.0
    seconds: float = 60.0
    workers: int = 2
    kills: bool = True
    """Whether the first worker is killed when half of the jobs are enqueued."""
    patience_s: float = 60.0
    """After the burst, the missing jobs count as lost if none has run for so long."""
    max_late_s: float = math.inf
    """The run ends in any case when so much time has passed after the planned end of the burst."""

    @property
    def count(self) -> int:
        """The number of jobs."""
        return max(1, round(self.rate * self.seconds))


@dataclass(frozen=True, slots=True)
class Report:
    """What has become of the jobs of a burst."""

    enqueued: int
    refused: int
    """The calls that have raised an error. Their jobs may have run nevertheless."""
    ran: int
    repeated: int
    """The jobs that ran more than once."""
    lost: int
    """The jobs that were enqueued and did not run."""
    call_p50_ms: float
    call_p99_ms: float
    drain_s: float
    """The time from the planned end of the burst until the last job ran."""
    longest_collection_ms: float
    """The longest garbage collection in the process that sends."""
    longest_flush_ms: float
    """The longest flush of a small file beside the journals, which shows if the disk stalled."""


class Tally:
    """Counts the calls and runs of the jobs with the numbers from 0 to `count` - 1."""

    def __init__(self, count: int) -> None:
        """Start without a call."""
        self.ended = self.enqueued = self.ran = self.missing = 0
        self.last_run_s = 0.0
        self._is_enqueued = bytearray(count)
        self._runs = array("I", [0]) * count
        self._calls_s = array("d")

    def add_call(self, number: int, duration_s: float, has_succeeded: bool) -> None:
        """Note the end of a call, which may come after the run of its job."""
        self._calls_s.append(duration_s)
        self.ended += 1
        if has_succeeded:
            self._is_enqueued[number] = True
            self.enqueued += 1
            self.missing += not self._runs[number]

    def add_run(self, number: int, at_s: float) -> None:
        """Note that a worker has run a job."""
        self._runs[number] += 1
        if self._runs[number] == 1:
            self.ran += 1
            self.missing -= self._is_enqueued[number]
            self.last_run_s = max(self.last_run_s, at_s)

    def report(self, end_s: float, pauses: Pauses) -> Report:
        """Return the results of a burst that was planned to end at `end_s`."""
        calls_s = sorted(self._calls_s) or [0.0]
        return Report(
            enqueued=self.enqueued,
            refused=self.ended - self.enqueued,
            ran=self.ran,
            repeated=sum(runs > 1 for runs in self._runs),
            lost=self.missing,
            call_p50_ms=calls_s[len(calls_s) // 2] * 1000,
            call_p99_ms=calls_s[len(calls_s) * 99 // 100] * 1000,
            drain_s=max(0.0, self.last_run_s - end_s),
            longest_collection_ms=pauses.collection_s * 1000,
            longest_flush_ms=pauses.flush_s * 1000,
        )


def _tune_collector() -> None:
    """Tune the garbage collector of this process, as a busy web service would after its start.

    A collection stops all calls, and the waiting calls give the next one more to visit. So
    collections skip the objects that exist now, such as modules, and start less often.
    """
    gc.freeze()
    gc.set_threshold(YOUNG_OBJECTS)


class Burst:
    """One run, on a new queue of a running cluster."""

    def __init__(
        self,
        plan: Plan,
        bootstrap: str,
        directory: Path,
        say: Callable[[str], None] = lambda text: None,
        progress: Callable[[str, int, int], None] = lambda label, done, total: None,
    ) -> None:
        """`directory` gets the journals and the logs of the workers."""
        name = f"burst-{uuid.uuid4().hex[:8]}"
        paths = [directory / f"{name}-{number}.journal" for number in range(plan.workers)]
        self._plan, self._say, self._progress = plan, say, progress
        self._task = declare(QueueSettings(bootstrap, name, ""), lambda entry: None)
        self._workers = [
            Child("burst_worker", QueueSettings(bootstrap, name, str(p)), p.with_suffix(".log"))
            for p in paths
        ]
        self._read_bytes = dict.fromkeys(paths, 0)
        self._tally = Tally(plan.count)
        self._directory = directory

    async def measure(self) -> Report:
        """Start the workers, send the burst, and wait for its jobs; raises ChildFailed."""
        pauses = Pauses()
        async with AsyncExitStack() as stack:
            stack.push_async_callback(asyncio.to_thread, close_senders, self._task.queue._cluster)
            for worker in self._workers:
                stack.push_async_callback(worker.kill)
                await worker.start()
            await self._warm_up()
            stack.callback(gc.set_threshold, *gc.get_threshold())
            _tune_collector()
            await stack.enter_async_context(pauses.watching(self._directory))
            began_s = time.monotonic()
            sending = asyncio.create_task(self._send_all(began_s))
            stack.push_async_callback(asyncio.wait, [sending])
            stack.callback(sending.cancel)
            await self._follow(sending, began_s + self._plan.seconds)
        self._read_journals()
        return self._tally.report(began_s + self._plan.seconds, pauses)

    async def _warm_up(self) -> None:
        """Return when each worker has run a job."""
        give_up_s = time.monotonic() + START_TIMEOUT_S
        for worker, path in zip(self._workers, self._read_bytes, strict=True):
            while not path.stat().st_size:
                if time.monotonic() > give_up_s:
                    raise ChildFailed(f"a worker of the lab runs no job: {worker}")
                await self._task.queue.aenqueue_many(self._task.job(WARM_UP, "") for _ in range(50))
                await asyncio.sleep(POLL_S)

    async def _send_all(self, began_s: float) -> None:
        tally = self._tally

        async def call(number: int, due_s: float) -> None:
            has_succeeded = True
            try:
                await self._task.aenqueue(number, TEXT)
            except KafkaError:
                has_succeeded = False
            tally.add_call(number, time.monotonic() - due_s, has_succeeded)

        async with asyncio.TaskGroup() as calls:
            for number in range(self._plan.count):
                due_s = began_s + number / self._plan.rate
                if (early_s := due_s - time.monotonic()) > 0:
                    await asyncio.sleep(max(early_s, TICK_S))
                while number - tally.ended >= MAX_CALLS:
                    await asyncio.sleep(TICK_S)
                calls.create_task(call(number, due_s))

    async def _follow(self, sending: asyncio.Task[None], end_s: float) -> None:
        """Show the progress and kill a worker; return when no more jobs are expected."""
        plan, tally, alive = self._plan, self._tally, list(self._workers)
        while time.monotonic() < end_s + plan.max_late_s:
            await asyncio.sleep(POLL_S)
            self._read_journals()
            self._progress("jobs enqueued", tally.enqueued, plan.count)
            self._progress("jobs run", tally.ran, plan.count)
            if plan.kills and alive == self._workers and 2 * tally.enqueued >= plan.count:
                await (victim := alive.pop(0)).kill()
                self._say(f"Killed one of the workers (kill -9 {victim.pid}).")
            if failed := [each for each in alive if not each.is_running]:
                raise ChildFailed(f"a process of the lab failed: {failed[0]}")
            is_stuck = time.monotonic() > max(end_s, tally.last_run_s) + plan.patience_s
            if sending.done() and (is_stuck or not tally.missing):
                return await sending

    def _read_journals(self) -> None:
        for path, position in self._read_bytes.items():
            with path.open("rb") as file:
                file.seek(position)
                entries = journal.entries(file.read())
            self._read_bytes[path] += len(entries) * journal.ENTRY_BYTES
            for number, _, ended_s in entries:
                if number != WARM_UP:
                    self._tally.add_run(number, ended_s)
