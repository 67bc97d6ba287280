"""One short story for each promise of `calls`; the seeds mix them with faults."""

import asyncio

import pytest

from minikafka.tasks.worker import jobs_in_flight, tries

from . import episodes
from .history import ALWAYS_FAILING, FIRST_SUSPECT_DELIVERY, MAX_ATTEMPTS, Kind
from .programs import SenderProgram, WorkerProgram
from .stage import Setup
from .stories import new_holder, warm_worker
from .waits import WaitCheck
from .world import QueueWorld


def play(story, **setup) -> None:
    world = QueueWorld(Setup(**{"partitions": 1, "patience_s": 20, **setup}))
    world.has_accidents = False
    violations = world.play(story)
    assert not violations, "\n".join(violations)


def long(*values):
    return pytest.param(*values, marks=pytest.mark.long)


@pytest.mark.parametrize("share", [True, long(False)])
def test_an_old_worker_uses_no_attempt(share):
    play(episodes.deploy_new_task, share=share)


def test_a_task_that_no_worker_knows_ends_as_a_dead_letter(monkeypatch):
    monkeypatch.setattr(tries, "UNKNOWN", tries.Limits(5, 0.1, 0.1))

    async def story(world: QueueWorld) -> None:
        WorkerProgram(world, is_old=True)
        await SenderProgram(world).send(world.job(Kind.HOPELESS, is_new_task=True))

    play(story)


@pytest.mark.parametrize(
    "setup",
    [{}, long({"share": False}), {"has_children": True}],
    ids=["share", "consumer", "children"],
)
def test_every_bad_job_ends(setup):
    async def story(world: QueueWorld) -> None:
        await episodes.send_bad_jobs(world)
        await world.finish_jobs()
        calls = {job.kind: len(job.starts_s) for job in world.jobs if job.is_dead_letter}
        assert calls[Kind.DISRUPTIVE] == 2 * MAX_ATTEMPTS
        assert calls.keys() >= set(ALWAYS_FAILING)

    play(story, has_hook=True, **setup)


def test_an_old_worker_does_not_renew_the_excuse_of_a_job():
    async def story(world: QueueWorld) -> None:
        worker, job = WorkerProgram(world), world.job(Kind.DISRUPTIVE, is_new_task=True)
        await SenderProgram(world).send(job)
        await world.until(lambda: job.failures)
        worker.stop()
        old = WorkerProgram(world, is_old=True)
        await world.until(lambda: old.statistics.retried)
        old.stop()

    play(story, patience_s=40)


def test_a_worker_whose_children_fail_gets_no_job():
    play(episodes.fail_to_start, has_children=True)


@pytest.mark.parametrize(("duration_s", "count"), [(0.2, 1), long(0, 3)])
def test_a_killer_buries_no_job_of_another_queue(duration_s, count):
    async def story(world: QueueWorld) -> None:
        sender = SenderProgram(world, is_neighbour=True)
        await SenderProgram(world).send(world.job(duration_s=2))
        for _ in range(count):
            await sender.send(world.job(Kind.KILLER, duration_s, is_neighbour=True))
            for _ in range(4):
                WorkerProgram(world)
                await world.until(lambda: not world.workers)

    play(story, has_neighbour=True)


def test_a_delayed_killer_has_no_more_calls_than_another():
    async def story(world: QueueWorld) -> None:
        await warm_worker(world)
        await SenderProgram(world).send(world.job(Kind.KILLER, delay_s=0.2))
        await world.finish_jobs()
        await world.outlast_killers()

    play(story)


@pytest.mark.parametrize(
    ("drain_s", "delivery"),
    [(2, 9), long(2, FIRST_SUSPECT_DELIVERY), long(60, FIRST_SUSPECT_DELIVERY)],
)
def test_a_suspect_runs_although_long_jobs_keep_coming(monkeypatch, drain_s, delivery):
    for name, value in {"LONG_S": 0.5, "PATIENCE_S": 2, "DRAIN_S": drain_s}.items():
        monkeypatch.setattr(jobs_in_flight, name, value)

    async def story(world: QueueWorld) -> None:
        sender, suspect = SenderProgram(world), world.job(duration_s=3)
        await sender.send(suspect)
        for _ in range(delivery - 2):
            (await new_holder(world, suspect)).kill()
        (last := await new_holder(world, suspect)).stop()
        await asyncio.sleep(0.5)
        await sender.send(other := world.job(duration_s=8))
        worker = await new_holder(world, other)
        last.kill()
        while suspect not in worker.running:
            assert world.loop.now_s < last.killed_s + 15
            await sender.send(world.job(duration_s=2))
            await asyncio.sleep(1)
        assert worker.running == ([other, suspect] if drain_s == 2 else [suspect])

    play(story)


@pytest.mark.parametrize(("partitions", "postpone_s"), [(1, 0.25), long(2, 0.25), long(1, 0)])
def test_postponed_jobs_leave_room_in_the_window(partitions, postpone_s, monkeypatch):
    if not postpone_s:  # Such jobs fill this small window between two looks.
        monkeypatch.setattr("minikafka.tasks.worker.retry_routing.FRESH_S", 0)

    async def story(world: QueueWorld) -> None:
        world.postpone_s = postpone_s
        await episodes.narrow_window(world, 120)
        await warm_worker(world)
        checking, sender = asyncio.create_task(WaitCheck(world).run()), SenderProgram(world)
        await episodes.wait_for_lock(world, 7)
        await asyncio.sleep(4.5)
        for _ in range(4):
            await sender.send(world.job())
        await world.finish_jobs()
        checking.cancel()

    play(story, partitions=partitions)


@pytest.mark.parametrize(("nodes", "stops"), [(1, False), long(1, True), long(3, False)])
def test_a_restart_of_the_brokers_repeats_no_job(nodes, stops):
    async def story(world: QueueWorld) -> None:
        workers = [WorkerProgram(world) for _ in range(3)]
        restarting = asyncio.create_task(episodes.restart_brokers(world))
        await world.until(lambda: len(world.jobs) > 3 and world.jobs[3].starts_s)
        if stops:
            next(each for each in workers if each.running).stop()
        await restarting
        await world.finish_jobs()
        assert [len(job.starts_s) for job in world.jobs] == [1] * 5

    play(story, nodes=nodes, partitions=2, slots=2)
