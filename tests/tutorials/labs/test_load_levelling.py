"""The lab end to end, small: real processes, a real node, and counts that cannot be otherwise."""

import asyncio
import os
import signal
from collections import Counter, deque
from pathlib import Path

import pytest

from minikafka import AdminClient, Consumer
from minikafka.client.administration.positions import find_group
from minikafka.testing.broker import Broker
from minikafka.tutorials.labs.accounts import Report
from minikafka.tutorials.labs.child import Child, ChildFailed
from minikafka.tutorials.labs.drain import GROUP, reserve_slot
from minikafka.tutorials.labs.load_levelling import Plan, Run
from minikafka.tutorials.labs.service import TOPIC

from ...support.waiting import DEADLINE_S

pytestmark = pytest.mark.slow

RATE = 200.0
COUNT = 200


def ignore(what: str, done: int, total: int) -> None:
    """Nobody looks on."""


def kill(child: Child | None) -> None:
    """SIGKILL, which nobody can prepare for."""
    assert child is not None
    assert child.pid is not None
    os.kill(child.pid, signal.SIGKILL)


class RunWhoseServiceDies(Run):
    """The service is killed as soon as it serves."""

    async def _start(self) -> None:
        await super()._start()
        kill(self._service)


async def direct(directory: Path, plan: Plan) -> Report:
    return await Run(plan, "direct", "", directory, ignore).measure()


async def test_without_a_queue_requests_are_lost(tmp_path: Path):
    plan = Plan(rate=RATE, seconds=1, timeout_s=0.3, work_ms=100, slots=2)
    account = (await direct(tmp_path, plan)).account
    assert account.sent == COUNT
    assert account.answered + account.timed_out + account.failed == COUNT
    assert account.timed_out > 0
    assert account.lost > 0
    assert account.broken_promises == 0


async def test_a_short_backlog_turns_time_outs_into_refusals(tmp_path: Path):
    plan = Plan(rate=RATE, seconds=1, timeout_s=20, work_ms=100, slots=2, backlog=2)
    account = (await direct(tmp_path, plan)).account
    assert (account.sent, account.timed_out) == (COUNT, 0)
    assert account.answered + account.refused == COUNT
    assert account.refused == account.lost > 0


async def test_with_a_queue_each_request_is_finished_once(tmp_path: Path, broker: Broker):
    plan = Plan(rate=RATE, seconds=1, timeout_s=30, work_ms=10)
    report = await Run(plan, "queued", broker.bootstrap_servers, tmp_path, ignore).measure()
    account = report.account
    assert (account.sent, account.answered, account.finished) == (COUNT, COUNT, COUNT)
    assert (account.lost, account.broken_promises) == (0, 0)
    assert max(report.curves.depth) <= COUNT
    assert report.curves.depth[-1] == 0
    assert not report.is_interrupted


@pytest.mark.slow
async def test_an_interrupted_run_keeps_what_was_measured(tmp_path: Path):
    some_are_finished = asyncio.Event()

    def look(what: str, done: int, total: int) -> None:
        if done:
            some_are_finished.set()

    plan = Plan(rate=RATE, seconds=600, timeout_s=30, work_ms=10)
    run = asyncio.create_task(Run(plan, "direct", "", tmp_path, look).measure(allow_partial=True))
    async with asyncio.timeout(DEADLINE_S):
        await some_are_finished.wait()
        run.cancel()
        report = await run
    assert report.is_interrupted
    assert 0 < report.account.answered <= report.account.sent < plan.count
    assert (report.account.lost, report.account.broken_promises) == (None, None)


@pytest.mark.slow
async def test_a_cancelled_run_has_no_report_and_leaves_no_process(tmp_path: Path):
    def cancel(what: str, done: int, total: int) -> None:
        task.cancel()

    run = Run(Plan(rate=RATE, seconds=600), "direct", "", tmp_path, cancel)
    task = asyncio.create_task(run.measure())
    with pytest.raises(asyncio.CancelledError):
        await task
    assert (run._generator.is_running, run._service.is_running) == (False, False)


async def test_a_service_that_dies_ends_the_lab_with_a_sentence(tmp_path: Path):
    run = RunWhoseServiceDies(Plan(rate=RATE, seconds=600), "direct", "", tmp_path, ignore)
    with pytest.raises(ChildFailed, match="service"):
        await run.measure()


def test_slots_are_dealt_out_and_none_is_lost():
    assert Plan(rate=5000, work_ms=20).slot_count == 50
    assert Plan(slots=7, workers=3).worker_slots() == [3, 2, 2]
    assert Plan(slots=2, workers=3).worker_slots() == [1, 1]


def test_a_worker_uses_all_its_slots_and_saves_up_no_idle_time():
    slots_free_s = deque([0.0, 0.0])
    arrivals_s = [10, 10, 10, 11, 11, 30]
    assert [reserve_slot(slots_free_s, each, 2) for each in arrivals_s] == [12, 12, 14, 14, 16, 32]


async def test_each_worker_gets_requests_in_proportion_to_its_slots(tmp_path: Path, broker: Broker):
    shares: dict[str, list[int]] = {}

    class WatchedRun(Run):
        async def _watch_drain(self) -> None:
            await super()._watch_drain()
            async with Consumer(TOPIC, bootstrap_servers=broker.bootstrap_servers) as consumer:
                counts = Counter([record.partition async for record in consumer.until_end()])
            async with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
                group = await find_group(admin, GROUP)
            for member in group.members:
                shares[member.client_id] = [counts[each.partition] for each in member.assignment]

    plan = Plan(rate=RATE, seconds=1, timeout_s=30, work_ms=50, slots=5)
    await WatchedRun(plan, "queued", broker.bootstrap_servers, tmp_path, ignore).measure()
    assert plan.worker_slots() == [3, 2]
    assert shares == {"drain-00": [120], "drain-01": [80]}
