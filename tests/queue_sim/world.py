"""A simulated cluster with one queue, which a story drives.

    async def story(world): ...
    assert QueueWorld(Setup()).play(story) == []

After the story, healthy workers get time to finish all jobs and are stopped. Then the promises of
`history` are checked.
"""

import asyncio
import math
import traceback
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from random import Random
from typing import Any
from unittest.mock import patch

from minikafka.broker.handlers import share_fetch
from minikafka.client.admin import AdminClient
from minikafka.client.errors import KafkaError
from minikafka.protocol.records import iterate, iterate_batches
from minikafka.tasks import Job, Queue, upkeep

from ..parts import parts_of
from ..sim.cluster import SimulatedCluster, voters
from ..sim.transport import Transport
from ..sim.world import read_log
from .environment import simulated_environment
from .history import JobHistory, Kind
from .programs import QUEUE, Program, WorkerProgram, log

LOCK_S = 9
"""Shorter than the default, so that long jobs need renewals in a short run."""
RECOVERY_S = LOCK_S + 3.0
"""The time for the clients after a fault of the cluster; a lost response costs a lock's time."""
MAX_TURNS = 2_000_000


@dataclass(frozen=True)
class Setup:
    """The cluster and the queue of a run."""

    seed: int = 0
    nodes: int = 1
    share: bool = True
    partitions: int = 2
    slots: int = 4
    sweep_every_s: float = 2.0
    jitter_s: float = 0.0
    patience_s: float = 70.0
    """At the end, the jobs that are left count as lost if none has started for so long."""


class QueueWorld(SimulatedCluster):
    """The brokers, the programs and the jobs of one run."""

    def __init__(self, setup: Setup) -> None:
        super().__init__(Random(f"loop {setup.seed}"))
        self.setup = setup
        self.names = Queue(QUEUE).names
        self.jobs: list[JobHistory] = []
        self.programs: dict[str, Program] = {}
        """All that have ever run, by their hosts."""
        self.violations: list[str] = []
        self.faults = Counter[str]()
        self.may_repeat = False
        self.calm_from_s = 0.0
        """When the clients must have recovered from the last fault of the cluster."""
        self.loop.max_turns = MAX_TURNS
        self.loop.network.delay_s, self.loop.network.jitter_s = 0.0005, setup.jitter_s
        self.loop.set_exception_handler(self._unhandled)
        for node_id in range(1, setup.nodes + 1):
            machine = self.add_machine(
                Random(f"node {node_id} {setup.seed}"),
                **({"voters": voters(setup.nodes)} if setup.nodes > 1 else {}),
                offsets_topic_num_partitions=2,
                share_coordinator_state_topic_num_partitions=2,
                transaction_state_log_num_partitions=2,
                group_share_min_record_lock_duration_ms=LOCK_S * 1000,
                group_share_record_lock_duration_ms=LOCK_S * 1000,
                log_cleaner_enable=False,
            )
            machine.on_end = lambda ended, why: self.violation(f"exited: {ended.name}: {why}")

    def play(self, story: Callable[["QueueWorld"], Awaitable[None]]) -> list[str]:
        """Run a story, and return the violations; each begins with one word for its kind."""
        with simulated_environment(self.loop, self.setup.seed), self._observed():
            return self.run_client(self._main(story))

    def violation(self, text: str) -> None:
        """Note that a promise is broken."""
        log.error("VIOLATION %s", text)
        self.violations.append(f"{text}, at {self.loop.now_s:.1f} s")

    def job(self, kind: Kind = Kind.GOOD, duration_s: float = 0, delay_s: float = 0) -> JobHistory:
        """Return a new job for a sender."""
        self.jobs.append(JobHistory(len(self.jobs), kind, duration_s, delay_s, self.loop.now_s))
        return self.jobs[-1]

    def admin(self) -> AdminClient:
        """Return a client for `async with`."""
        return AdminClient(bootstrap_servers=self.bootstrap)

    @property
    def all_workers(self) -> list[WorkerProgram]:
        """The workers, also those that have ended."""
        return [each for each in self.programs.values() if isinstance(each, WorkerProgram)]

    @property
    def workers(self) -> list[WorkerProgram]:
        """The workers whose processes exist."""
        return [each for each in self.all_workers if not each.process.is_dead]

    @contextmanager
    def disturbed(self) -> Iterator[None]:
        """Allow delays, errors and repeats in a `with` block, and for a while after it."""
        self.calm_from_s, self.may_repeat = math.inf, True
        yield
        self.calm_from_s = self.loop.now_s + RECOVERY_S

    async def heal(self) -> None:
        """Start the nodes that are off, and wait until all replicas are in sync."""
        for machine in self.machines:
            if not machine.is_on:
                machine.start()
        await self.until(self._is_healthy, lambda: "the cluster is not healthy")

    def topic_ids(self, name: str) -> set[bytes]:
        """Return the ids that the running nodes have for a topic."""
        images = (parts_of(each.node).controller.image for each in self.machines if each.is_ready)
        return {image.topics[name].topic_id for image in images if name in image.topics}

    def stored(self, topic: str) -> list[bytes]:
        """Return the values of the committed records that a topic has now."""
        return [
            value
            for machine in self.machines
            if machine.is_ready
            for (name, _), partition in parts_of(machine.node).replicas.partitions.items()
            if name == topic and partition.is_leader
            for offset, value in read_log(partition.log, partition.high_watermark)
            if offset >= partition.log.log_start_offset
        ]

    def note_dead_letters(self) -> None:
        """Add the dead letters that are stored to the history."""
        for value in self.stored(self.names.dead_letter_topic):
            self._job_in(value).is_dead_letter = True

    async def finish_jobs(self) -> None:
        """Keep a worker running until no job is owed, or until none has started for a long time."""
        began_s = self.loop.now_s
        while True:
            self.note_dead_letters()
            last_s = max([began_s, *(job.starts_s[-1] for job in self.jobs if job.starts_s)])
            is_stuck = self.loop.now_s > last_s + self.setup.patience_s
            if is_stuck or not any(job.is_owed for job in self.jobs):
                return
            if not self.workers:
                WorkerProgram(self)
            await asyncio.sleep(0.5)

    async def _main(self, story: Callable[["QueueWorld"], Awaitable[None]]) -> list[str]:
        try:
            await self.heal()
            await story(self)
            await self.finish_jobs()
            for worker in self.workers:
                worker.stop()
            await self.until(lambda: not self.workers, lambda: "a worker does not stop")
        except (AssertionError, KafkaError):
            self.violation(f"stuck: {traceback.format_exc()}")
        self.note_dead_letters()
        at_the_end = [each for job in self.jobs for each in job.violations(self.may_repeat)]
        return at_the_end + self.violations

    def _is_healthy(self) -> bool:
        return all(each.is_ready for each in self.machines) and all(
            len(partition.isr) == len(partition.replicas) and partition.leader >= 0
            for machine in self.machines
            for topic in parts_of(machine.node).controller.image.topics.values()
            for partition in topic.partitions.values()
        )

    def _job_in(self, envelope: bytes | None) -> JobHistory:
        return self.jobs[Job.parse(envelope).args[0]]

    def _unhandled(self, _: object, context: dict[str, Any]) -> None:
        self.violation(f"unhandled: {context['message']}: {context.get('exception')!r}")

    def _note_delivery(self, host: str, delivery: Any) -> None:
        batches = iterate_batches(delivery.records.read())
        values = {record.offset: record.value for batch in batches for record in iterate(batch)}
        for run in delivery.acquired:
            for offset in values.keys() & range(run.first_offset, run.end_offset):
                job = self._job_in(values[offset])
                job.holder, job.delivery_count = host, run.status.delivery_count
                log.info("%s goes to %s, delivery %d", job, self.programs[host], job.delivery_count)

    @contextmanager
    def _observed(self) -> Iterator[None]:
        """Show each request to its program, and each delivery to the history."""
        write, world = Transport.write, self

        def observed_write(transport: Transport, data: bytes) -> None:
            program = self.programs.get(transport.address[0])
            if program is None or program.lets_through(transport, data):
                write(transport, data)

        class ObservedFetch(share_fetch.ShareFetch):
            def _add(self, key: Any, delivery: Any) -> None:
                super()._add(key, delivery)
                world._note_delivery(self._client._exchange.client_host, delivery)

        with (
            patch.object(Transport, "write", observed_write),
            patch.object(share_fetch, "ShareFetch", ObservedFetch),
            patch.object(upkeep, "SWEEP_EVERY_S", self.setup.sweep_every_s),
        ):
            yield
