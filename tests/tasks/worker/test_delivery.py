"""No job waits beside an idle worker. tests/queue_sim checks the times, on a simulated clock."""

import asyncio
from contextlib import closing

import pytest

from minikafka import Tasks
from minikafka.client.share.fetcher import ShareFetcher
from minikafka.protocol.api.share_fetch import ShareFetchResponse
from minikafka.protocol.errors import ErrorCode
from minikafka.sync import AdminClient
from minikafka.tasks import Queue, QueueWorker
from minikafka.tasks.worker import jobs_in_flight
from minikafka.testing import Cluster

from ...support.waiting import until
from ..worker_processes import WorkerProcesses

pytestmark = pytest.mark.slow


@pytest.fixture(params=[1, pytest.param(3, marks=pytest.mark.long)], ids="{} nodes".format)
def servers(request):
    if request.param == 1:
        yield request.getfixturevalue("shared_broker").bootstrap_servers
    else:
        with Cluster() as cluster:
            yield cluster.bootstrap_servers


def test_no_job_waits_for_a_busy_stopping_or_killed_worker(servers, name, tmp_path):
    with closing(WorkerProcesses(servers, name, tmp_path)) as workers:
        first = workers.start()
        workers.enqueue("endless", 2)
        workers.wait_for("endless", 2)
        others = {workers.start().pid, workers.start().pid}
        for state, cause in {"busy": str, "stopping": first.terminate}.items():
            cause()
            workers.enqueue(state, 16)
            workers.wait_for(state, 16)
        workers.enqueue("delayed", 16, delay_s=1)
        first.kill()
        workers.enqueue("killed", 16)
        workers.wait_for("killed", 16)
        workers.wait_for("endless", 4)
        assert set(workers.runs_of("endless")[2:]) <= others
        with AdminClient(bootstrap_servers=servers) as admin:
            [group] = admin.describe_groups([workers.queue.names.group]).values()
        # All this has happened within the session of the killed worker.
        assert any(each.client_id.endswith(f"-{first.pid}") for each in group.members)
        workers.wait_for("delayed", 16)


@pytest.mark.parametrize("can_release", [True, False], ids=["release", "copy"])
async def test_jobs_that_were_taken_ahead_leave_a_busy_worker(
    name, queues, monkeypatch, can_release
):
    monkeypatch.setattr(jobs_in_flight, "AHEAD_S", 1000)
    if not can_release:
        monkeypatch.setattr(jobs_in_flight.JobsInFlight, "try_to_release", lambda *_: False)
    queue, seen, held, release = Queue(name, partitions=1), [], [], asyncio.Event()

    @queue.task
    async def work(number: int) -> None:
        seen.append(number)
        if number == 20:
            held.append(busy.statistics.in_flight)
            await release.wait()

    await queue.aenqueue_many(map(work.job, range(40)))
    async with QueueWorker(queue, concurrency=Tasks(1)) as busy, QueueWorker(queue) as idle:
        running = asyncio.create_task(busy.run())
        await until(lambda: held)
        await idle.run(until=lambda _: len(seen) == 40)
        release.set()
    await running
    assert held[0] > 1
    assert sorted(seen) == list(range(40))


async def test_workers_keep_to_their_assignments_if_the_broker_insists(queue, monkeypatch):
    fetched, refusals = ShareFetcher._fetched, []

    def refusing(self, leader, latest_ms, answer):
        if leader.has_unassigned and not answer.exception():
            response: ShareFetchResponse = answer.result()
            response.error_code = ErrorCode.INVALID_REQUEST
            refusals.append(response)
        fetched(self, leader, latest_ms, answer)

    monkeypatch.setattr(ShareFetcher, "_fetched", refusing)
    seen = set()
    note = queue.task(name="note")(lambda number: seen.add(number))
    async with QueueWorker(queue) as one, QueueWorker(queue) as other:
        running = asyncio.gather(one.run(), other.run())
        await until(lambda: refusals)
        await queue.aenqueue_many(map(note.job, range(16)))
        await until(lambda: len(seen) == 16)
        assert not running.done()
    await running
