"""A job's next place has it before its last place gives it up.

Each test loses the write to the next place, kills the program, and lets a new worker finish the
job. Each has a mutant in tests/mutants.
"""

import asyncio
from random import Random

import pytest

from minikafka import Producer, ShareConsumer
from minikafka.protocol.api import ApiKey
from minikafka.tasks import Job, QueueWorker

from .faults import (
    ASKS_FOR_PROGRESS,
    CHECKS_THE_TOPIC,
    FROZEN_S,
    delete,
    lose_writes,
    pause_at,
    replace_topic_at,
)
from .history import AFTER_THE_RUN_S, FIRST_SUSPECT_DELIVERY, Kind
from .programs import SenderProgram
from .stage import Setup
from .stories import PATIENCE_S, both_groups, new_holder, play, warm_worker
from .world import QueueWorld


@pytest.mark.parametrize("delay_s", [0, 1])
def test_enqueue_returns_only_when_its_job_is_stored(delay_s):
    async def story(world: QueueWorld) -> None:
        sender, job = SenderProgram(world), world.job(delay_s=delay_s)
        sender.send(job)
        await lose_writes(sender, Random(0))
        assert sender.hanging
        assert not job.is_acknowledged

    play(story)


@both_groups
@pytest.mark.parametrize("kind", [Kind.FLAKY, Kind.REJECTED], ids=["retry", "letter"])
def test_a_failed_job_is_finished_only_when_its_copy_is_stored(kind, share):
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        SenderProgram(world).send(world.job(kind))
        await lose_writes(worker, Random(0))
        assert worker.hanging

    play(story, share)


def test_a_delayed_job_leaves_its_step_only_when_its_next_place_has_it():
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        await SenderProgram(world).send(world.job(delay_s=0.3))
        worker.loses_writes = True
        await world.until(lambda: worker.hanging)
        await lose_writes(worker, Random(0))

    play(story)


def test_a_record_that_is_no_job_leaves_its_step_only_when_it_is_parked():
    async def story(world: QueueWorld) -> None:
        worker, topic = await warm_worker(world), world.names.delay_topic
        await SenderProgram(world).send(world.job(delay_s=AFTER_THE_RUN_S))
        without_ticket = world.job()
        worker.loses_writes = True
        async with Producer(bootstrap_servers=world.bootstrap) as producer:
            envelope = Job.create("work", [without_ticket.number]).envelope
            await producer.send_and_wait(topic, envelope, partition=0)
        await world.until(lambda: worker.hanging)
        await lose_writes(worker, Random(0))
        assert without_ticket in world.stored(topic)

    play(story)


def test_a_delayed_job_stays_in_its_step_while_a_worker_holds_it():
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        await SenderProgram(world).send(world.job(delay_s=8.1))
        await asyncio.sleep(6)
        worker.kill()

    play(story)


def test_the_broker_gives_a_job_up_only_when_its_dead_letter_is_stored():
    async def story(world: QueueWorld) -> None:
        (await warm_worker(world)).kill()
        await delete(world, world.names.dead_letter_topic)
        await SenderProgram(world).send(world.job(Kind.REJECTED))
        options = {"bootstrap_servers": world.bootstrap, "acknowledgement_mode": "explicit"}
        async with ShareConsumer(world.names.topic, group_id=world.names.group, **options) as other:
            await other.acknowledge(await other.getone(), "reject")
        await asyncio.sleep(1)  # The next worker creates the topic again.

    play(story)


@both_groups
def test_a_running_job_is_neither_acknowledged_nor_deleted(share):
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        long, quick = world.job(duration_s=3), world.job()
        await SenderProgram(world).send(long, quick)
        await asyncio.sleep(2.5)
        assert (long.successes, quick.successes) == (0, 1)
        assert len(world.stored(world.names.topic)) == 2
        worker.kill()

    play(story, share)


def test_a_worker_gives_a_job_back_only_when_its_copy_is_stored():
    async def story(world: QueueWorld) -> None:
        sender, suspect = SenderProgram(world), world.job(duration_s=2)
        await sender.send(suspect)
        for _ in range(FIRST_SUSPECT_DELIVERY - 2):
            (await new_holder(world, suspect)).kill()
        last = await new_holder(world, suspect)
        last.stop()
        await asyncio.sleep(0.5)
        await sender.send(other := world.job(duration_s=2))
        worker = await new_holder(world, other)
        last.kill()
        await world.until(lambda: suspect.holder == worker.host)
        worker.stop()  # The suspect waits for the other job, and cannot afford a release.
        await lose_writes(worker, Random(0))
        assert worker.hanging

    play(story)


@both_groups
@pytest.mark.parametrize("moment", [ASKS_FOR_PROGRESS, CHECKS_THE_TOPIC], ids=["asks", "checks"])
def test_the_progress_in_a_deleted_topic_deletes_no_job_of_the_new_one(moment, share):
    async def story(world: QueueWorld) -> None:
        await warm_worker(world)
        await SenderProgram(world).send(*(world.job() for _ in range(30)))
        with world.disturbed():
            await replace_topic_at(world, moment)

    play(story, share)


@pytest.mark.parametrize("is_checked", [True, False])
def test_only_the_broker_can_keep_a_late_request_from_a_new_topic(monkeypatch, is_checked):
    async def story(world: QueueWorld) -> None:
        await warm_worker(world)
        await SenderProgram(world).send(*(world.job() for _ in range(30)))
        with world.disturbed():
            await replace_topic_at(world, CHECKS_THE_TOPIC)

    monkeypatch.setattr("minikafka.worker.deleting.MAX_CHECK_AGE_MS", 3_600_000)
    setup = Setup(
        partitions=1, delete_every_s=1, patience_s=PATIENCE_S, checks_topic_ids=is_checked
    )
    assert (QueueWorld(setup).play(story) == []) is is_checked


def test_a_job_that_arrives_after_the_lag_was_read_is_not_deleted():
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        pause_at(worker, ASKS_FOR_PROGRESS)
        await world.until(lambda: worker.process.is_paused)
        await SenderProgram(world).send(job := world.job(duration_s=2))
        worker.process.resume()
        await asyncio.sleep(1)
        assert job in world.stored(world.names.topic)

    play(story)


def test_no_job_is_deleted_before_a_new_leader_has_read_the_state():
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        worker.kill()
        with world.disturbed():
            for machine in world.machines:
                await world.shut_down(machine)
                await world.heal()
        async with QueueWorker(worker.queue)._upkeep as upkeep:
            await upkeep.delete_finished()
            assert world.stored(world.names.topic) == world.jobs
            await warm_worker(world)
            await asyncio.sleep(0.5)
            await upkeep.delete_finished()
            assert world.stored(world.names.topic) == []

    assert QueueWorld(Setup(nodes=3, partitions=1, delete_every_s=600)).play(story) == []


def test_the_progress_in_a_deleted_delay_topic_deletes_no_job_of_the_new_one():
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        pause_at(worker, [{ApiKey.PRODUCE}, {ApiKey.OFFSET_COMMIT}, {ApiKey.METADATA}])
        await SenderProgram(world).send(world.job(delay_s=0.2))
        await world.until(lambda: worker.process.is_paused)
        with world.disturbed():
            await asyncio.sleep(FROZEN_S)
            await delete(world, world.names.delay_topic)
            await SenderProgram(world).send(world.job(delay_s=0.2))
            worker.process.resume()

    play(story, delete_every_s=60)


@both_groups
def test_a_stop_during_an_outage_lets_the_running_job_finish(share):
    async def story(world: QueueWorld) -> None:
        worker = await warm_worker(world)
        await SenderProgram(world).send(job := world.job(duration_s=8))
        await world.until(lambda: worker.running)
        with world.disturbed():
            world.machines[0].kill()
            await asyncio.sleep(0.5)
            worker.stop()
            await world.until(lambda: not world.workers)
            assert job.successes == 1
            await world.heal()

    play(story, share)
