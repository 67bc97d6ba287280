"""What a worker does between the end of one run and the start of the next."""

import asyncio
import signal
import threading
from contextlib import nullcontext
from unittest import mock

import pytest

from minikafka import Tasks, Threads, Worker
from minikafka.worker import worker as module
from minikafka.worker.partitions import source

from ..client.recreated_topic import topic as topic
from ..support.waiting import DEADLINE_S, until
from .workers import wait_or_work


async def test_the_error_of_one_worker_stops_all_and_is_raised():
    workers = [mock.Mock(run=mock.AsyncMock(side_effect=[each])) for each in (None, KeyError)]
    with pytest.raises(KeyError):
        await module._run_together(workers)
    assert all(each.stop.called for each in workers)


async def test_the_first_signal_lets_the_handler_finish(topic, monkeypatch):
    async def handle(record) -> None:
        handlers[0](signal.SIGTERM)
        await asyncio.sleep(0)

    handlers = []
    monkeypatch.setattr(module, "handling_stop_signals", lambda e: nullcontext(handlers.append(e)))
    monkeypatch.setattr(module, "limit_exit", mock.Mock())
    await topic.create([b"job"])
    await Worker(topic.consumer("assign"), handle).run_until_signal()
    assert await topic.committed() == 1


async def test_a_closed_worker_runs_again_and_counts_no_failures_of_tasks(topic):
    await topic.create([b"wait"])
    worker = Worker(topic.consumer("classic"), wait_or_work)
    await (await worker.start()).close()
    async with worker:
        await worker.run(until=lambda statistics: statistics.retried)
    assert (worker.statistics.retried, worker.statistics.task_failures) == (1, {})


async def test_a_stop_takes_back_the_record_that_waits_for_a_thread(topic):
    calls, go = [], threading.Event()

    def handle(record) -> None:
        calls.append(record.value)
        go.wait(DEADLINE_S)

    await topic.create([b"runs", b"waits"])
    async with Worker(topic.consumer("assign"), handle, concurrency=Threads(1)) as worker:
        run = asyncio.create_task(worker.run())
        await until(lambda: calls and worker.statistics.in_flight == 2)
        worker.stop()
        await until(lambda: worker._stopped_s)
        go.set()
        await run
    assert calls == [b"runs"]


async def test_a_slow_first_fetch_does_not_repeat_what_the_last_worker_has_finished(
    topic, shared_broker
):
    options = {"concurrency": Tasks(2), "commit_interval_ms": 1}
    await topic.create([b"wait", b"finished"])
    async with Worker(topic.consumer("assign"), wait_or_work, **options) as first:
        await first.run(until=lambda statistics: statistics.done)
    await topic.send([b"new"])
    calls = []
    second = Worker(topic.consumer("assign"), lambda e: calls.append(e.value), commit_interval_ms=1)
    with shared_broker.faults.delay("Fetch", 3 * source.TURN_MS, count=1):
        async with second:
            await second.run(until=lambda _: b"new" in calls)
    assert calls == [b"wait", b"new"]


async def test_a_worker_waits_for_a_slow_commit_and_warns_of_one_that_hangs(
    topic, monkeypatch, caplog
):
    async def commit(_) -> None:
        await asyncio.sleep(durations_s[0])
        del durations_s[0]

    durations_s = [0.01, 3600]
    monkeypatch.setattr(source, "URGENT_COMMIT_S", DEADLINE_S)
    monkeypatch.setattr(source, "LAST_COMMIT_S", 0.01)
    await topic.create([])
    async with Worker(topic.consumer("assign"), print, stop_timeout_s=0.01) as worker:
        with mock.patch.object(worker._source._commits, "finish", commit):
            await worker._source._commit_first()
            assert durations_s == [3600]
            await worker.run(until=lambda _: True)
    assert "stop_timeout_s" in caplog.text
