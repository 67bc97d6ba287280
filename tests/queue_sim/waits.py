"""Checks that no due job waits while a worker of a share group has a free slot.

The time of a job counts only while the cluster is healthy and one and the same worker is idle.
What the other workers do is not an excuse, except for the jobs that they hold:

    the other worker                    its jobs, and delayed jobs, which it may be moving
    is busy or stops                    start within MAX_WAIT_S
    was killed                          start within AFTER_KILL_S
    is silent, with open connections    wait for a timeout
    is slow, or starts a child          wait until that is over

A job that is close to its limit of deliveries runs alone, so its worker does not count as idle.
Nor does a worker whose lifespan is closed.
A job may wait longer after an old worker has had it, and so may a retry for room in a window.
"""

import asyncio
import math

from .history import JobHistory
from .programs import WorkerProgram
from .world import QueueWorld

MAX_WAIT_S = 1.5
AFTER_KILL_S = 5.0
AFTER_SILENCE_S = 20.0
"""Longer than a lock, and than a session with the rebalance after it."""
CHECK_EVERY_S = 0.1


class WaitCheck:
    """Looks at all workers and jobs at short intervals."""

    def __init__(self, world: QueueWorld) -> None:
        self._world = world
        self._idle_from_s: dict[WorkerProgram, float] = {}
        self._holds_until_s: dict[str | None, float] = {}
        """For the host of each worker, until when it may hold jobs back."""
        self._excused_until_s: dict[JobHistory, float] = {}

    async def run(self) -> None:
        """Report each job that waits too long, once."""
        world = self._world
        while True:
            await asyncio.sleep(CHECK_EVERY_S)
            now_s, owed = world.loop.now_s, [job for job in world.jobs if job.is_owed]
            self._look_at_workers(now_s)
            idle = min(self._idle_from_s, key=self._idle_from_s.__getitem__, default=None)
            free_from_s = max(
                self._idle_from_s.get(idle, math.inf), world.calm_from_s, world.paused_until_s
            )
            # A call that has lost its lock may fail while the job runs in another worker.
            running = {job for worker in world.workers for job in worker.running}
            for job in owed:
                if job.due_s is None or job in running or self._is_excused(job, now_s):
                    continue
                if (waited_s := now_s - max(job.due_s, free_from_s)) > MAX_WAIT_S:
                    world.violation(f"waits: {job} for {waited_s:.1f} s beside the idle {idle}")
                    self._excused_until_s[job] = math.inf

    def _look_at_workers(self, now_s: float) -> None:
        world = self._world
        with_suspects = {
            job.holder for job in world.jobs if job.is_suspect and not job.is_dead_letter
        }
        for worker in world.all_workers:
            has_slot = len(worker.running) < world.setup.slots and worker.host not in with_suspects
            is_ready = not (worker.starting_children or worker.lacks_lifespan)
            if worker.is_working and has_slot and is_ready:
                self._idle_from_s.setdefault(worker, now_s)
            else:
                self._idle_from_s.pop(worker, None)
            until_s = worker.killed_s + (AFTER_SILENCE_S if worker.has_vanished else AFTER_KILL_S)
            is_silent = worker.process.is_paused or worker.is_slow or worker.loses_writes
            if not worker.process.is_dead and (is_silent or worker.starting_children):
                until_s = now_s + AFTER_KILL_S
            self._holds_until_s[worker.host] = max(self._holds_until_s.get(worker.host, 0), until_s)

    def _is_excused(self, job: JobHistory, now_s: float) -> bool:
        if job.is_new_task or job.is_neighbour or (self._world.has_narrow_window and job.starts_s):
            return True
        holds = self._holds_until_s
        until_s = (
            max(holds.values(), default=0) if job.uses_delay_topic else holds.get(job.holder, 0)
        )
        self._excused_until_s[job] = max(self._excused_until_s.get(job, 0), until_s)
        return now_s < self._excused_until_s[job] or job.is_suspect
