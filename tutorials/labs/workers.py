"""Lab 2, workers: compares a single thread, many threads, a thread pool, and processes.

    this process ──at a fixed rate──> topic ──> Worker, in another process ──> journal

Each measurement uses a new topic and a new worker. It starts when the worker has joined its group
and has started its threads or processes.

    matrix    4 kinds of workers, 3 kinds of work, a heavy and a light load
    sweep     thread pools of 1 to 64 threads, with waiting and computing, under heavy load
    outputs   the 3 kinds with threads only, printing to a fast output and to two slow ones
"""

import asyncio
import math
import time
from collections.abc import AsyncGenerator, Sequence
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Final, get_args

from ...client.admin import AdminClient, NewTopic
from ...client.producer import Producer
from .cell import Cell, Load, measure
from .child import Child, ChildFailed
from .journal import ENTRY_BYTES, entries
from .work import Kind, Way
from .worker_process import WorkerSettings

HEAVY: Final = Load("heavy", rate=5000, seconds=10)
LIGHT: Final = Load("light", rate=100, seconds=50)
KINDS: Final[tuple[Kind, ...]] = ("printing", "waiting", "computing")
OUTPUTS: Final[tuple[Kind, ...]] = ("printing", "console", "network")
WAYS: Final[tuple[Way, ...]] = get_args(Way)
SWEEP_KINDS: Final[tuple[Kind, ...]] = ("waiting", "computing")
SWEEP_SIZES: Final = (1, 2, 3, 4, 6, 8, 10, 16, 32, 64)
SWEEP_SHARE: Final = 0.2
"""Duration of a sweep's load, as a share of the heavy one's; this is enough to see the effect."""

PARTITIONS: Final = 4
WARM_UP_RECORDS: Final = 40
WARM_UP_SHARE: Final = 0.1
TICK_S: Final = 0.001
LOOK_S: Final = 0.1
STALL_S: Final = 30.0
"""If no record is processed for this long, the remaining ones count as unfinished."""


@dataclass(frozen=True, slots=True)
class Trial:
    """One measurement: the kind of worker, the kind of work, the load and the size of the pool."""

    way: Way
    kind: Kind
    load: Load
    size: int = 0

    @property
    def warm_up_count(self) -> int:
        """The number of records before the measured ones; few, if the load itself has few."""
        return min(WARM_UP_RECORDS, math.ceil(self.load.count * WARM_UP_SHARE))

    def __str__(self) -> str:
        """Return a name for progress messages, such as "pool of 8, waiting, heavy"."""
        size = f" of {self.size}" if self.size else ""
        return f"{self.way}{size}, {self.kind}, {self.load.name}"


def matrix(scale: float, kinds: Sequence[Kind] = KINDS, ways: Sequence[Way] = WAYS) -> list[Trial]:
    """Return the measurements for all combinations; `scale` multiplies the loads' duration."""
    loads = [Load(load.name, load.rate, load.seconds * scale) for load in (HEAVY, LIGHT)]
    return [Trial(way, kind, load) for load in loads for kind in kinds for way in ways]


def sweep(scale: float, kinds: Sequence[Kind] = SWEEP_KINDS) -> list[Trial]:
    """Return the measurements of thread pools of all sizes, for each kind of work."""
    load = Load("sweep", HEAVY.rate, HEAVY.seconds * SWEEP_SHARE * scale)
    return [Trial("pool", kind, load, size) for kind in kinds for size in SWEEP_SIZES]


def outputs(records: int) -> list[Trial]:
    """Return the measurements of a burst of records at the heavy load's rate, for each output."""
    load = Load(HEAVY.name, HEAVY.rate, records / HEAVY.rate)
    return [Trial(way, kind, load) for kind in OUTPUTS for way in WAYS if way != "processes"]


async def measure_all(
    trials: Sequence[Trial], bootstrap: str, directory: Path
) -> AsyncGenerator[Cell]:
    """Yield the results of one measurement after the other, so that a caller can stop early."""
    async with (
        Producer(bootstrap_servers=bootstrap) as producer,
        AdminClient(bootstrap_servers=bootstrap) as admin,
    ):
        for number, trial in enumerate(trials):
            topic = f"trial-{number}"
            await admin.create_topics([NewTopic(topic, num_partitions=PARTITIONS)])
            cell = _CellRun(trial, topic, producer, directory / topic)
            yield await cell.measure(bootstrap)
            await admin.delete_topics([topic])


class _CellRun:
    """Runs one measurement, with a topic and a journal of its own."""

    def __init__(self, trial: Trial, topic: str, producer: Producer, journal: Path) -> None:
        self._trial = trial
        self._topic = topic
        self._producer = producer
        self._journal = journal

    async def measure(self, bootstrap: str) -> Cell:
        """Start a worker, send records, wait until they are processed, and return the results."""
        trial = self._trial
        settings = WorkerSettings(
            bootstrap, self._topic, trial.way, trial.kind, trial.size, str(self._journal)
        )
        worker = Child("worker_process", settings, self._journal.with_suffix(".log"))
        self._journal.touch()
        try:
            await worker.start()
            await self._warm_up(worker)
            began, late_s = await self._feed()
            await self._wait(worker, trial.load.count + trial.warm_up_count)
        finally:
            await worker.stop()
        names = (trial.way, trial.kind, trial.load, trial.size)
        return measure(names, began, late_s, entries(self._journal.read_bytes()))

    async def _warm_up(self, worker: Child) -> None:
        """Send records that are not measured, and wait until the worker has processed them."""
        trial = self._trial
        for number in range(trial.warm_up_count):
            await self._send(trial.load.count + number)
        await self._wait(worker, trial.warm_up_count)

    async def _feed(self) -> tuple[float, list[float]]:
        """Send each record when it is due; return the start time, and the delay of each record."""
        load = self._trial.load
        late_s: list[float] = []
        began = time.monotonic()
        for id in count():
            while (now := time.monotonic()) < began + id / load.rate:
                await asyncio.sleep(TICK_S)
            if id == load.count:
                break
            await self._send(id)
            late_s.append(now - began - id / load.rate)
        await self._producer.flush()
        return began, late_s

    async def _send(self, id: int) -> None:
        """Send a record with a unique key, so that it need not wait for earlier records."""
        text = str(id).encode()
        await self._producer.send(self._topic, text, key=text)

    async def _wait(self, worker: Child, wanted: int) -> None:
        """Wait until `wanted` records are processed, or until none has been for STALL_S."""
        loop = asyncio.get_running_loop()
        done, since = self._finished(), loop.time()
        while done < wanted and loop.time() - since < STALL_S:
            if not worker.is_running:
                raise ChildFailed(f"a process of the lab has ended too early: {worker}")
            await asyncio.sleep(LOOK_S)
            if self._finished() != done:
                done, since = self._finished(), loop.time()

    def _finished(self) -> int:
        return self._journal.stat().st_size // ENTRY_BYTES
