"""At each quiet moment of a seeded story, the counts and searches of a queue agree with a model.

The model knows only what senders and operators have done, and which calls of tasks have ended.
"""

import asyncio
from random import Random

import pytest

from minikafka import ErrorCode, KafkaError
from minikafka.tasks import Job
from minikafka.tasks.admin import counting
from minikafka.tasks.admin.admin import KINDS, QueueAdmin
from minikafka.tasks.admin.job_states import WAITING_OR_FINISHED
from minikafka.tasks.admin.search import JobQuery, Search
from minikafka.tasks.admin.state import QueueState

from .history import AFTER_THE_RUN_S, JobHistory, Kind
from .operators import Operator
from .programs import SenderProgram, WorkerProgram
from .stage import Setup
from .stories import both_groups
from .world import QueueWorld

STEPS = 12
QUIET_S = 1.3
"""Longer than the time between two commits, and shorter than that between two ticks."""
LONG_S = 14


class Story:
    """Changes a queue at random, and compares its figures with the model after each step."""

    def __init__(self, world: QueueWorld, admin: QueueAdmin, *, may_be_unsure: bool) -> None:
        self.world, self.admin, self.may_be_unsure = world, admin, may_be_unsure
        self.random = Random(world.setup.seed)
        self.sender, self.operator = SenderProgram(world), Operator(world)
        self.is_paused = False
        self.purged: set[tuple[JobHistory, str]] = set()
        self.must_not_start: dict[JobHistory, int] = {}

    def model(self) -> dict[str, set[JobHistory]]:
        self.world.stored(self.world.names.topic)  # This adds the ticks that have not run.
        jobs: dict[str, set[JobHistory]] = {kind: set() for kind in KINDS}
        for job in self.world.jobs:
            is_dead = job.kind is Kind.REJECTED and job.failures
            kind = "dead" if is_dead else "delayed" if job.sleeps else "waiting"
            if not (job.successes or job.is_cancelled or (job, kind) in self.purged):
                jobs[kind].add(job)
        return jobs

    def events(self) -> object:
        return self.model(), [(len(e.starts_s), e.successes) for e in self.world.jobs]

    async def be_quiet(self) -> object:
        """Wait until nothing has happened for QUIET_S; return the `events` so far."""
        loop, seen, since_s = self.world.loop, None, 0.0
        while (events := self.events()) != seen or loop.now_s < since_s + QUIET_S:
            if events != seen:
                seen, since_s = events, loop.now_s
            await asyncio.sleep(0.1)
        return seen

    async def state(self) -> QueueState:
        return await self.admin.describe_queue(self.world.names.group, self.world.now_ms)

    async def check(self) -> None:
        while True:
            events, search = await self.be_quiet(), Search(JobQuery(["waiting"]), 1000)
            await self.admin.search(state := await self.state(), search)
            if events == self.events():
                break
        model, (found, _) = self.model(), search.result()
        for kind in KINDS:
            self.compare(getattr(state, kind), len(model[kind]), kind in state.upper_bounds)
        retries = sum(job.kind is Kind.BROKEN for job in model["delayed"])
        assert state.retrying == retries or state.may_have_more_retries
        assert self.may_be_unsure or not state.upper_bounds
        states = {self.job_of(each): each.state for each in found}
        assert {job for job in states if states[job] == "waiting"} <= model["waiting"] <= {*states}
        assert self.may_be_unsure or WAITING_OR_FINISHED not in states.values()
        assert all(len(job.starts_s) == count for job, count in self.must_not_start.items())

    def compare(self, count: int, expected: int, is_bound: bool) -> None:
        assert count >= expected if is_bound else count == expected, (count, expected, is_bound)

    def job_of(self, found) -> JobHistory:
        if found.arguments:
            return self.world.jobs[int(found.arguments)]
        ticks = self.world.values(self.world.names.topic)
        return self.world.history_of(
            Job.parse(next(e for e in ticks if found.job_id.encode() in e))
        )

    async def enqueue(self) -> None:
        kinds = [Kind.GOOD] * 4 + [Kind.BROKEN, Kind.REJECTED]
        jobs = [self.world.job(duration_s=LONG_S) for _ in range(self.random.randrange(3))]
        jobs += [self.world.job(each) for each in self.random.choices(kinds, k=6)]
        jobs += [self.world.job(delay_s=each) for each in (0.6, AFTER_THE_RUN_S)]
        for job in jobs:
            await self.sender.send(job)
        await asyncio.sleep(1)

    async def pause_or_resume(self) -> None:
        await (self.operator.resume() if self.is_paused else self.operator.pause_queue())
        self.is_paused = not self.is_paused

    async def cancel(self) -> None:
        """Cancel an unfinished job of each kind, and any job, which may be finished."""
        for jobs in (*self.model().values(), self.world.jobs):
            if sent := sorted((e for e in jobs if e.job_id), key=lambda job: job.number):
                await self.operator.cancel(self.random.choice(sent))

    async def purge(self) -> None:
        await self.be_quiet()
        kind, state = self.random.choice(["waiting", *KINDS]), await self.state()
        jobs, plan = self.model()[kind], await self.admin.plan_purge(state, [kind])
        result = await self.admin.purge(state, plan.deletions, self.world.now_ms)
        self.compare(result.counts.get(kind, 0), len(jobs), kind in result.upper_bounds)
        for job in jobs:
            self.purged.add((job, kind))
            job.may_be_deleted = True
            if not result.may_be_fetched:
                self.must_not_start[job] = len(job.starts_s)

    async def play(self) -> None:
        worker = WorkerProgram(self.world)
        await self.world.until(lambda: worker.is_working)
        steps = [self.enqueue, self.enqueue, self.pause_or_resume, self.cancel, self.purge]
        for step in [self.enqueue, *self.random.choices(steps, k=STEPS)]:
            await step()
            await self.check()
        if self.is_paused:
            await self.pause_or_resume()
        await self.check()
        worker.stop()
        await self.world.until(lambda: not self.world.workers)
        await self.check()


async def deny(*_: object) -> None:
    raise KafkaError.of(ErrorCode.CLUSTER_AUTHORIZATION_FAILED)


@both_groups
@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(each, marks=pytest.mark.long) for each in range(1, 30))]
)
def test_each_count_is_true_or_an_upper_bound_and_no_finished_job_waits(share, seed, monkeypatch):
    async def story(world: QueueWorld) -> None:
        async with world.admin() as admin:
            await Story(world, admin, may_be_unsure=is_long or is_denied).play()

    is_long, is_denied = seed % 3 == 1, seed % 3 == 2 and share
    if is_long:  # So that the queue is too long to read.
        monkeypatch.setattr(counting, "max_jobs", lambda **_: 6)
    if is_denied:
        monkeypatch.setattr("minikafka.tasks.admin.admin.finished_offsets", deny)
    violations = QueueWorld(Setup(seed=seed, share=share, has_schedule=True)).play(story)
    assert not violations, "\n".join(violations)
