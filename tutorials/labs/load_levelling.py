"""Lab 1, load levelling: the same burst of requests, without a queue and with one.

    direct    generator ──HTTP──> service: process, then respond
    queued    generator ──HTTP──> service: write to the topic, then respond
                                      topic ──> group of workers: process

Generator, service and workers are separate processes, and so is the broker, which the caller
starts. Each request occupies one of `slots` while it is processed. Both runs have the same number
of slots; by default, the service can process half of the load. At the end, accounts.py compares
the response to each request with the sink, which lists the processed requests.

Each worker has one partition, which gets requests in proportion to the worker's slots. With equal
shares, a worker with fewer slots would still be busy when the others are idle.
"""

import asyncio
import pickle
from collections.abc import Callable
from contextlib import AsyncExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from ...client.admin import AdminClient, NewTopic
from .accounts import Mode, Report, report_of
from .child import Child, ChildFailed
from .drain import DrainSettings
from .generator import GeneratorSettings
from .jmeter import JmeterSettings
from .outcomes import Outcomes
from .service import TOPIC, ServiceSettings
from .sink import Sink

LOOK_S: Final = 0.25
SETTLE_S: Final = 1.0
"""After all answered requests are processed, wait this long for others to be processed."""

STALL_S: Final = 60.0
"""If no request is processed for this long, the remaining ones count as lost.

A group needs less time to detect a failed member and to reassign its partitions.
"""

type Progress = Callable[[str, int, int], None]
"""A function that shows the progress: (label, number of processed requests, total)."""


@dataclass(frozen=True, slots=True)
class Plan:
    """The settings of the experiment; `slots=0` selects enough slots for half of the load.

    `jmeter` is the program that starts Apache JMeter, if that is to send the requests.
    """

    rate: float = 5000.0
    seconds: float = 60.0
    timeout_s: float = 2.0
    work_ms: float = 20.0
    slots: int = 0
    backlog: int = 20_000
    workers: int = 2
    jmeter: str | None = None

    @property
    def count(self) -> int:
        """The total number of requests."""
        return max(1, round(self.rate * self.seconds))

    @property
    def slot_count(self) -> int:
        """The number of requests that are processed at the same time."""
        return self.slots or max(1, round(self.rate / 2 * self.work_ms / 1000))

    @property
    def capacity(self) -> float:
        """The number of requests that can be processed per second."""
        return self.slot_count * 1000 / self.work_ms

    def worker_slots(self) -> list[int]:
        """Return the number of slots of each worker; there are no more workers than slots."""
        count = min(self.workers, self.slot_count)
        return [len(range(n, self.slot_count, count)) for n in range(count)]


class Run:
    """One run of the experiment: its processes, and their files in `directory`."""

    def __init__(
        self, plan: Plan, mode: Mode, bootstrap: str, directory: Path, progress: Progress
    ) -> None:
        """`bootstrap` is only used with a queue; `directory` must exist, for this run only."""
        self._plan = plan
        self._mode: Mode = mode
        self._bootstrap = bootstrap
        self._directory = directory
        self._progress = progress
        self._sink = Sink(directory / "sink.db")
        self._outcomes_file = directory / "outcomes"
        self._generator: Child | None = None
        self._service: Child | None = None
        self._members: list[Child] = []

    async def measure(self, *, allow_partial: bool = False) -> Report:
        """Run the experiment and return its results; raises ChildFailed or KafkaError.

        A cancellation stops all processes. With `allow_partial`, the call then returns the
        measurements so far, if there are any, instead of raising CancelledError.
        """
        try:
            return await self._measure(allow_partial)
        finally:
            self._sink.close()

    async def _measure(self, allow_partial: bool) -> Report:
        is_interrupted = False
        try:
            await self._start()
            await self._watch_load()
            if self._mode == "queued":
                await self._watch_drain()
        except asyncio.CancelledError:
            if not allow_partial:
                raise
            is_interrupted = True
        finally:
            await self._stop()
        if not self._outcomes_file.exists():
            raise asyncio.CancelledError  # Interrupted before there was anything to measure.
        return report_of(self._mode, self._outcomes(), self._sink.finished(), is_interrupted)

    async def _start(self) -> None:
        plan, sink = self._plan, str(self._directory / "sink.db")
        work_s, shares = plan.work_ms / 1000, plan.worker_slots()
        if self._mode == "queued":
            await self._create_topic(len(shares))
            for index, slots in enumerate(shares):
                member = DrainSettings(self._bootstrap, index, slots, work_s, sink)
                log = self._directory / f"drain-{index}.log"
                self._members.append(Child("drain", member, log))
                await self._members[-1].start()
        service = ServiceSettings(
            self._mode, plan.slot_count, work_s, plan.backlog, sink, self._bootstrap, len(shares)
        )
        self._service = Child("service", service, self._directory / "service.log")
        port = int(await self._service.start())
        load = (port, plan.rate, plan.count, plan.timeout_s, str(self._outcomes_file))
        log = self._directory / "generator.log"
        if plan.jmeter:
            self._generator = Child("jmeter", JmeterSettings(*load, plan.jmeter), log)
        else:
            self._generator = Child("generator", GeneratorSettings(*load), log)
        await self._generator.start()

    async def _create_topic(self, partitions: int) -> None:
        topic = NewTopic(TOPIC, num_partitions=partitions)
        async with AdminClient(bootstrap_servers=self._bootstrap) as admin:
            await admin.create_topics([topic])

    async def _watch_load(self) -> None:
        """Wait until the generator exits, and report the progress."""
        generator = self._generator
        if generator is None:
            return
        while generator.is_running:
            self._look()
            await asyncio.sleep(LOOK_S)
        await generator.wait()

    async def _watch_drain(self) -> None:
        """Wait until all requests in the queue are processed, or none has been for STALL_S."""
        loop = asyncio.get_running_loop()
        promised = self._outcomes().answered
        count, since = self._sink.count(), loop.time()
        while loop.time() - since < (SETTLE_S if count >= promised else STALL_S):
            await asyncio.sleep(LOOK_S)
            self._look()
            if self._sink.count() != count:
                count, since = self._sink.count(), loop.time()

    def _look(self) -> None:
        """Report the progress; raise ChildFailed if the service or all workers have exited."""
        if self._service is not None and not self._service.is_running:
            raise ChildFailed(f"a process of the lab has ended too early: {self._service}")
        if self._members and not any(member.is_running for member in self._members):
            raise ChildFailed(f"no worker is left: {self._members[0]}")
        self._progress(f"finished ({self._mode})", self._sink.count(), self._plan.count)

    async def _stop(self) -> None:
        """Stop all processes: first the generator, then the service, then the workers."""
        async with AsyncExitStack() as stack:  # It stops the others if Ctrl-C interrupts one stop.
            for each in (*self._members, self._service, self._generator):
                if each is not None:
                    stack.push_async_callback(each.stop)

    def _outcomes(self) -> Outcomes:
        return pickle.loads(self._outcomes_file.read_bytes())  # noqa: S301 (our own process)
