"""The queues of `minikafka.tasks` on Apache Kafka."""

import asyncio

import pytest

from minikafka import Tasks
from minikafka.tasks import Queue, QueueWorker
from minikafka.tasks.sending import close_senders

from ..support.queues import name  # noqa: F401
from ..support.waiting import DEADLINE_S, until
from ..tasks.worker.test_delivery import (  # noqa: F401
    test_no_job_waits_for_a_busy_stopping_or_killed_worker,
)


@pytest.fixture
def servers(kafka_with_groups) -> str:
    return kafka_with_groups.bootstrap_servers


async def test_finished_jobs_are_deleted_although_the_start_offset_trails_them(servers):
    queue = Queue("swept", bootstrap_servers=servers, enqueue_timeout_s=DEADLINE_S)
    note = queue.task(name="note")(lambda number: None)
    await queue.aenqueue_many(map(note.job, range(20)))
    close_senders(queue._cluster)
    async with QueueWorker(queue) as worker:
        await worker.run(until=lambda statistics: statistics.done == 20)
        await worker._upkeep.delete_finished()
        progress = await worker._upkeep.progress(True)
    assert sum(each.first for each in progress.values()) == 20


async def test_a_claim_is_an_ordinary_fetch_with_which_a_lone_worker_gets_its_job_back(servers):
    queue = Queue("claimed", partitions=1, bootstrap_servers=servers, enqueue_timeout_s=DEADLINE_S)
    may_end = asyncio.Event()
    await queue.task(name="wait")(may_end.wait).aenqueue()
    close_senders(queue._cluster)
    async with QueueWorker(queue, concurrency=Tasks(1)) as worker:
        running = asyncio.create_task(worker.run(until=lambda statistics: statistics.done))
        await until(lambda: worker.statistics.in_flight)
        [work] = worker._source.jobs.locked
        for leader in worker._source.feed._require_running().fetcher._leaders.values():
            leader.connection.abort("the test ends the session")
        await until(lambda: work.deliveries == 2)
        may_end.set()
        await running
