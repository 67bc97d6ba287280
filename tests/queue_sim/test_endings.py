"""Hooks and receipts, with a fault between their steps; endings has the promises."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial
from random import Random

import pytest

from minikafka.protocol.api import ApiKey
from minikafka.tasks.worker import hook_sender, receipt_writer
from minikafka.tasks.worker.hook_sender import LOOK_EVERY_S, MARK_WITHIN_S

from .endings import hook
from .faults import delete, lose_writes
from .history import Kind
from .programs import SenderProgram, WorkerProgram
from .stage import Setup
from .stories import warm_worker
from .world import QueueWorld

ROUND_S = LOOK_EVERY_S + MARK_WITHIN_S + 1

both_groups = pytest.mark.parametrize("share", [True, pytest.param(False, marks=pytest.mark.long)])


def play(story: Callable[[QueueWorld], Awaitable[None]], share: bool = True) -> None:
    setup = Setup(share=share, partitions=1, has_hook=True, keeps_done=True, patience_s=2 * ROUND_S)
    assert QueueWorld(setup).play(story) == []


@both_groups
def test_a_job_is_finished_only_when_its_receipt_is_stored(share):
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        SenderProgram(world).send(job := world.job())
        await lose_writes(worker, Random(0))
        assert job.successes == 1

    play(story, share)


@both_groups
def test_jobs_go_on_while_receipts_fail_and_get_them_afterwards(share, monkeypatch):
    monkeypatch.setattr(receipt_writer, "MAX_PATIENCE_S", 1)

    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        worker.loses_writes = True
        for _ in range(2):
            await SenderProgram(world).send(*(world.job() for _ in range(5)))
            await world.until(lambda: not world.stored(world.names.topic))
        worker.loses_writes = False

    play(story, share)


def test_a_worker_that_stops_writes_the_receipts_that_have_failed(monkeypatch):
    monkeypatch.setattr(receipt_writer, "MAX_PATIENCE_S", 1)

    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        worker.loses_writes = True
        await SenderProgram(world).send(world.job())
        await world.until(lambda: not world.stored(world.names.topic))
        earlier = len(worker.hanging)
        await world.until(lambda: len(worker.hanging) > earlier)  # The next write fails too.
        worker.loses_writes = False
        worker.stop()
        await world.until(lambda: not world.workers)

    play(story)


def test_a_worker_drops_the_oldest_receipts_that_it_cannot_write(monkeypatch):
    monkeypatch.setattr(receipt_writer, "MAX_PATIENCE_S", 1)
    monkeypatch.setattr(receipt_writer, "MAX_BACKLOG_BYTES", 500)

    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        worker.loses_writes = True
        for _ in range(6):
            await SenderProgram(world).send(newest := world.job())
            await world.until(lambda: not world.stored(world.names.topic))
        worker.loses_writes = False
        await asyncio.sleep(5)
        _, *backlog = world.values(world.names.receipt_topic)
        assert sum(map(len, backlog)) <= receipt_writer.MAX_BACKLOG_BYTES
        for job in world.jobs:
            job.may_be_deleted = job is not newest

    play(story)


@pytest.mark.parametrize("deletes_letters", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_hook_runs_although_its_worker_dies_right_after_the_letter(deletes_letters):
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        if deletes_letters:
            await SenderProgram(world).send(world.job(Kind.REJECTED))
            await asyncio.sleep(ROUND_S)
            await delete(world, world.names.dead_letter_topic)

        def on_request(api: ApiKey) -> None:
            worker.loses_writes = bool(world.stored(world.names.dead_letter_topic))

        worker.on_request = on_request
        SenderProgram(world).send(job := world.job(Kind.REJECTED))
        await world.until(lambda: worker.hanging)
        worker.kill()
        assert not job.hook_calls
        job.kind = Kind.GOOD  # So its next delivery writes no second letter.
        await world.finish_jobs()
        job.kind = Kind.REJECTED

    play(story)


def test_a_hook_runs_although_its_worker_dies_right_after_the_mark():
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        checkpoints = world.values(world.names.hook_topic)

        def has_mark() -> bool:
            return world.values(world.names.hook_topic) != checkpoints

        worker.on_request = lambda _: setattr(worker, "loses_writes", has_mark())
        SenderProgram(world).send(job := world.job(Kind.REJECTED))
        await world.until(has_mark)
        worker.kill()
        job.kind = Kind.GOOD  # So its next delivery writes no second letter.
        await world.finish_jobs()
        job.kind = Kind.REJECTED

    play(story)


def test_workers_that_catch_up_repeat_no_hook():
    async def story(world: QueueWorld) -> None:
        WorkerProgram(world), WorkerProgram(world)
        await SenderProgram(world).send(*(world.job(Kind.REJECTED) for _ in range(6)))
        await asyncio.sleep(ROUND_S)

    play(story)


@pytest.mark.parametrize("is_removed", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_hook_applies_for_as_long_as_any_worker_has_it(is_removed, monkeypatch):
    monkeypatch.setattr(hook_sender, "LOOK_EVERY_S", 2)
    monkeypatch.setattr(hook_sender, "DECLARE_EVERY_S", 2)
    monkeypatch.setattr(hook_sender, "KEEP_HOOK_MS", 15_000)

    async def story(world: QueueWorld) -> None:
        with_hook = await warm_worker(world)
        await asyncio.sleep(2 * MARK_WITHIN_S)  # From now on, it has no new letters to look at.
        world.setup = replace(world.setup, has_hook=False)
        without = WorkerProgram(world)
        await asyncio.sleep(ROUND_S)
        with_hook.kill()
        await asyncio.sleep(ROUND_S * is_removed)
        await SenderProgram(world).send(job := world.job(Kind.REJECTED))
        await world.finish_jobs()
        without.kill()
        WorkerProgram(world).queue.tasks["work"].on_dead(partial(hook, world))
        await asyncio.sleep(15)
        assert bool(job.hook_successes) != is_removed

    play(story)


@pytest.mark.long
def test_deleted_topics_of_hooks_and_receipts_come_back_and_a_killer_gets_its_hook():
    async def story(world: QueueWorld) -> None:
        await warm_worker(world)
        async with world.admin() as admin:
            await admin.delete_topics([world.names.hook_topic, world.names.receipt_topic])
        world.jobs[0].may_be_deleted = True
        for kind in Kind.GOOD, Kind.REJECTED, Kind.KILLER:
            await SenderProgram(world).send(world.job(kind))
            await world.finish_jobs()

    play(story)
