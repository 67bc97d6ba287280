"""One job holds up no others, and is not repeated. tests/kafka runs some of these too."""

import asyncio
import time
from unittest import mock

import pytest

from minikafka import ConfigChange, ConfigResource, Tasks, Worker, sync
from minikafka.client.group import driver
from minikafka.worker.partitions import source
from minikafka.worker.shares import backlog

from ..client.recreated_topic import Topic, expel
from ..client.recreated_topic import topic as topic
from ..support import effort
from ..support.waiting import DEADLINE_S, until
from .workers import wait_or_work, working


@pytest.mark.parametrize("kind", effort.variants(["classic", "cooperative", "consumer"], "classic"))
async def test_jobs_that_block_beyond_the_session_are_committed(topic, kind, caplog, monkeypatch):
    monkeypatch.setattr(driver, "PULSE_MS", 10)
    monkeypatch.setattr(driver, "BLOCKED_MS", 50)
    monkeypatch.setattr(source, "URGENT_COMMIT_S", DEADLINE_S)
    calls = []

    async def handle(record) -> None:
        with sync.AdminClient(bootstrap_servers=topic.servers) as admin:
            found = admin.list_group_offsets(topic.name).get(topic.first)
        calls.append((record.offset, found.offset if found else 0))
        time.sleep(0.1)
        expel(topic)
        worker.pause()

    await topic.create([b"first", b"second"])
    async with working(Worker(topic.consumer(kind), handle, commit_interval_ms=10)) as worker:
        await until(lambda: any("event loop was blocked" in each for each in caplog.messages))
        worker.resume()
        while await topic.committed() != 2:
            pass
    assert calls == [(0, 0), (1, 1)]


async def test_a_partition_that_returns_without_a_commit_skips_nothing(topic):
    calls = []
    await topic.create([b"earlier"])
    consumer = topic.consumer("classic", auto_offset_reset="latest")
    worker = Worker(consumer, lambda record: calls.append(record.value), commit_interval_ms=10**7)
    async with working(worker):
        await until(consumer.positions)
        worker.pause()
        await topic.send([b"job"])
        await until(lambda: worker.statistics.in_flight)
        expel(topic)
        await until(lambda: not worker.statistics.in_flight)
        worker.resume()
        await until(lambda: calls)
    assert calls == [b"job"]


@pytest.mark.long_except("cooperative", "share")
@pytest.mark.parametrize("kind", ["cooperative", "consumer", "share"])
async def test_a_worker_that_stops_hands_over_what_its_long_job_does_not_need(topic, kind):
    other = Topic(topic.servers, topic.admin)
    first_calls, second_calls, go = [], [], asyncio.Event()

    def worker_of(calls: list) -> Worker:
        async def handle(record) -> None:
            calls.append(record.value)
            if record.value == b"long":
                await go.wait()

        consumer = topic.consumer(kind)
        consumer.subscribe([topic.name, other.name])
        return Worker(consumer, handle, concurrency=Tasks(2), stop_timeout_s=3600)

    await other.create([], partitions=4)
    await topic.create([b"long"], partitions=4)
    async with worker_of(first_calls) as first:
        run = asyncio.create_task(first.run())
        await until(lambda: first_calls)
        first.stop()
        async with working(worker_of(second_calls)):
            # With the consumer protocol, the partitions of one topic can only move together.
            idle = [(other, index) for index in range(4)]
            idle += [(topic, index) for index in range(1, 4) if kind != "consumer"]
            for each, index in idle:
                await each.send([b"short"], index)
            await until(lambda: len(second_calls) == len(idle))
            go.set()
            await run
            await topic.send([b"last"])
            await first.close()
            await until(lambda: b"last" in second_calls)
    assert (first_calls, second_calls) == ([b"long"], [b"short"] * len(idle) + [b"last"])


@pytest.mark.parametrize("kind", ["cooperative", "share"])
async def test_a_worker_that_runs_again_gets_its_partitions_back(topic, kind):
    calls, go = [], asyncio.Event()

    async def handle(record) -> None:
        calls.append(record.value)
        await go.wait()

    await topic.create([b"long"], partitions=2)
    consumer = topic.consumer(kind)
    async with Worker(consumer, handle, concurrency=Tasks(2), stop_timeout_s=3600) as worker:
        run = asyncio.create_task(worker.run(until=lambda _: bool(calls)))
        await until(lambda: calls and len(consumer.assignment()) < 2)
        go.set()
        await run
        await topic.send([b"short"], 0)
        await topic.send([b"short"], 1)
        await worker.run(until=lambda statistics: statistics.done == 3)
    assert calls == [b"long", b"short", b"short"]


def is_stall_logged(caplog) -> bool:
    return any("is stalled" in each for each in caplog.messages)


async def test_retries_beyond_a_partitions_share_hold_up_no_other_record(topic, caplog):
    await topic.create([b"wait"] * 20 + [b"job"] * 20, partitions=8)
    worker = Worker(topic.consumer("classic"), wait_or_work, concurrency=Tasks(2), max_in_flight=80)
    async with working(worker):
        await until(lambda: worker.statistics.done == 20)
        assert not is_stall_logged(caplog)
        await topic.send([b"wait"] * 80)
        await until(lambda: is_stall_logged(caplog))
        await topic.send([b"job"] * 20, partition=1)
        await until(lambda: worker.statistics.done == 40)


@pytest.mark.parametrize("limit", ["max_in_flight", "window"])
async def test_a_stall_in_a_share_group_is_logged(topic, limit, caplog, monkeypatch):
    monkeypatch.setattr(backlog, "CHECK_EVERY_S", 0.01)
    window = ConfigChange("share.partition.max.record.locks", "100")
    await topic.admin.incremental_alter_configs({ConfigResource.group(topic.name): [window]})
    await topic.create([b"wait"] * 10 + [b"job"] * (100 if limit == "window" else 1))
    options = {"concurrency": Tasks(10), "max_in_flight": 1000 if limit == "window" else 10}
    async with working(Worker(topic.consumer("share"), wait_or_work, **options)):
        await until(lambda: is_stall_logged(caplog))


async def test_a_second_start_changes_nothing_and_a_plain_failure_is_not_overdue(topic):
    await topic.create([b"wait"])
    async with Worker(topic.consumer("assign"), wait_or_work) as worker:
        runner = worker._dispatcher.runner
        assert (await worker.start())._dispatcher.runner is runner
        await worker.run(until=lambda statistics: statistics.retried)
    assert worker.statistics.overdue == 0


async def test_a_short_stop_costs_a_share_group_no_rebalance(topic, monkeypatch):
    async def handle(record) -> None:
        worker.stop()
        await asyncio.sleep(0.05)

    monkeypatch.setattr("minikafka.worker.shares.source.RETIRE_AFTER_S", 3600)
    await topic.create([b"job"])
    async with Worker(topic.consumer("share"), handle) as worker:
        with mock.patch.object(type(worker._source.feed), "retire") as retire:
            await worker.run()
    assert (worker.statistics.done, retire.call_count) == (1, 0)
