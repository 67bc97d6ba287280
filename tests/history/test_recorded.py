"""Histories of minikafka's clients on a real node, which is also killed during the run."""

import asyncio

import pytest

from minikafka.testing.broker import Broker

from ..support.waiting import DEADLINE_S, until
from .workload import PARTITIONS, RECORDS_AT_ONCE, SENDERS, TOPIC, Workload

ROUNDS = 40


@pytest.fixture
async def workload(broker: Broker) -> Workload:
    """The clients of a node that has their topic."""
    broker.create_topic(TOPIC, len(PARTITIONS))
    return Workload(broker.bootstrap_servers)


async def work(workload: Workload) -> None:
    """Run all rounds of a test, with a timeout."""
    async with asyncio.timeout(DEADLINE_S):
        await workload.run(lambda: range(ROUNDS))


async def test_the_history_of_real_clients_is_valid(workload, tmp_path):
    await work(workload)
    report = workload.judge(tmp_path / "history.jsonl")
    assert report.is_valid, report.text()
    assert report.records_sent == SENDERS * ROUNDS * RECORDS_AT_ONCE
    assert report.counts["ok"] > SENDERS * ROUNDS
    assert report.records_read >= 2 * report.records_sent


async def test_the_history_is_valid_after_the_node_was_killed(broker, workload, tmp_path):
    async with asyncio.TaskGroup() as tasks:
        running = tasks.create_task(work(workload))
        await until(lambda: len(workload.events) >= 60 or running.done())
        broker.kill()
        await asyncio.to_thread(broker.start)
    report = workload.judge(tmp_path / "history.jsonl")
    assert report.is_valid, report.text()


async def test_a_record_removed_from_all_polls_is_reported_as_lost(workload, tmp_path):
    await work(workload)
    lost = "1-7-1"
    for event in workload.events:
        if event.f == "poll" and event.type == "ok":
            for _, read in event.value:
                for key, records in read.items():
                    read[key] = [each for each in records if each[1] != lost]
    report = workload.judge(tmp_path / "history.jsonl")
    assert {"lost-write", "unseen"} <= set(report.violated)
    assert f"{lost!r} was written" in report.text()
