"""Moments at which the death of one worker could hold up the jobs of the others."""

import asyncio

import pytest

from minikafka.protocol.api import ApiKey

from .faults import pause_at
from .programs import SenderProgram, WorkerProgram
from .stage import Setup
from .waits import AFTER_KILL_S
from .world import QueueWorld


def test_a_worker_that_dies_between_its_two_requests_to_join_holds_up_no_delayed_job():
    async def story(world: QueueWorld) -> None:
        sender = SenderProgram(world)
        await sender.send(world.job(delay_s=0.3))
        await world.finish_jobs()
        pause_at(dying := WorkerProgram(world), [{ApiKey.JOIN_GROUP}])
        await world.until(lambda: dying.process.is_paused)
        await asyncio.sleep(0.1)
        dying.kill()
        WorkerProgram(world)  # It starts a rebalance, which waits for all known members.
        await sender.send(job := world.job(delay_s=2))
        await world.finish_jobs()
        assert job.starts_s[0] < dying.killed_s + AFTER_KILL_S

    assert QueueWorld(Setup()).play(story) == []


@pytest.mark.parametrize(
    ("share", "delay_s"), [(True, 0.3), (False, 0)], ids=["forwarder", "consumer"]
)
def test_a_request_to_join_that_a_reboot_has_swallowed_holds_up_no_job(share, delay_s):
    async def story(world: QueueWorld) -> None:
        await SenderProgram(world).send(world.job(delay_s=delay_s))
        await world.finish_jobs()
        (silent := world.workers[0]).process.pause()
        WorkerProgram(world)  # Its JoinGroup waits for the silent member.
        await asyncio.sleep(1.5)
        with world.disturbed():
            world.machines[0].lose_power()
            silent.kill()
            await world.heal()
        await SenderProgram(world).send(world.job(delay_s=delay_s))

    assert QueueWorld(Setup(share=share)).play(story) == []
