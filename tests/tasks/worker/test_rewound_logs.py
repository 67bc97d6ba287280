"""A cluster that comes back empty, or from a backup, has new jobs at offsets that were used."""

import asyncio
import shutil
import signal
from contextlib import closing
from unittest import mock

import pytest

from minikafka import AdminClient
from minikafka.client.copies import CopyProducer, ensure_for
from minikafka.tasks import Job, Queue, QueueWorker
from minikafka.tasks.sending import close_senders, queue_topic
from minikafka.tasks.worker.upkeep import Upkeep
from minikafka.testing import Broker

from ...support.power_failure import lose_records
from ...support.waiting import DEADLINE_S
from ..worker_processes import WorkerProcesses


def back_up(broker: Broker, restarts: int):
    """Return a function that restores the present data; that of an empty node after no restart."""
    backup = broker.data_dir.with_name("backup")
    for number in range(restarts):
        broker.stop()
        if number == 0:
            shutil.copytree(broker.data_dir, backup)
        broker.start()

    def restore() -> None:
        broker.kill()
        shutil.rmtree(broker.data_dir)
        if restarts:
            backup.rename(broker.data_dir)
        broker.start()

    return restore


@pytest.mark.parametrize(
    ("share", "restarts"),
    [
        (True, 0),
        (False, 1),
        *(
            pytest.param(*each, marks=pytest.mark.long)
            for each in [(True, 1), (True, 3), (False, 0), (False, 3)]
        ),
    ],
)
def test_an_older_worker_runs_all_new_jobs(broker, name, tmp_path, share, restarts):
    """After one restart, the restored log has the same leader epoch; after three, a lower one."""
    with closing(WorkerProcesses(broker.bootstrap_servers, name, tmp_path, share, 1)) as workers:
        worker = workers.start()

        def enqueue(text: str, count: int) -> None:
            workers.enqueue(text, count)
            workers.enqueue(text, count, delay_s=0.2)

        enqueue("first", 1)
        workers.wait_for("first", 2)
        restore = back_up(broker, restarts)
        enqueue("old", 5)
        workers.wait_for("old", 10)
        worker.send_signal(signal.SIGSTOP)  # The sender is the first to find the new cluster.
        restore()
        enqueue("new", 20)
        worker.send_signal(signal.SIGCONT)
        workers.wait_for("new", 40)
        assert worker.poll() is None


@pytest.mark.parametrize("restarts", [0, 1], ids=["empty", "backup"])
def test_an_older_sender_is_not_taken_for_the_new_one_with_its_producer_id(broker, restarts):
    options = {"bootstrap_servers": broker.bootstrap_servers, "enqueue_timeout_s": DEADLINE_S}
    old, new = (Queue("mail", partitions=1, **options) for _ in range(2))
    restore = back_up(broker, restarts)
    old.enqueue_many([Job.create("lost with the data")])
    restore()
    jobs = [Job.create("note") for _ in range(3)]
    for queue, job in zip((new, new, old), jobs, strict=True):
        queue.enqueue_many([job])
    for queue in old, new:
        close_senders(queue._cluster)
    assert [Job.parse(each.value) for each in broker.records(old.names.topic)] == jobs


async def test_a_sender_creates_its_topic_again_if_it_has_missed_it_while_idle(broker):
    servers = broker.bootstrap_servers
    producer = CopyProducer("none", bootstrap_servers=servers)
    async with producer, AdminClient(bootstrap_servers=servers) as admin:
        await ensure_for(producer, queue_topic("mail", 1))
        await producer.send_and_wait("mail", b"old")
        await admin.delete_topics(["mail"])
        network = producer._require_running().network
        async with asyncio.timeout(DEADLINE_S):
            while "mail" in network.metadata.topics:
                network.request_refresh()
                await asyncio.sleep(0.01)
        assert (await producer.send_and_wait("mail", b"new")).offset == 0


@pytest.mark.parametrize("deletes_first", [False, True])
async def test_a_commit_skips_no_job_that_has_the_offset_of_a_lost_one(
    broker, name, monkeypatch, deletes_first
):
    """With `--flush os`, a power failure can keep the group's commit and lose the jobs below it."""
    queue = Queue(name, share=False, partitions=1, bootstrap_servers=broker.bootstrap_servers)
    calls: list[str] = []
    note = queue.task(calls.append, name="note")

    async def work_until(text: str) -> None:
        async with asyncio.timeout(DEADLINE_S), QueueWorker(queue) as worker:
            await worker.run(until=lambda each: text in calls and not each.in_flight)

    await note.aenqueue("old")
    with monkeypatch.context() as patch:
        patch.setattr(Upkeep, "delete_finished", mock.AsyncMock())
        await work_until("old")
    await asyncio.to_thread(lose_records, broker, queue.names.topic)
    for text in ("new", "last"):
        await note.aenqueue(text)
    if deletes_first:
        async with QueueWorker(queue):
            pass  # It deletes the finished jobs when it closes, without having fetched any.
    await work_until("last")
    await asyncio.to_thread(close_senders, queue._cluster)
    assert sorted(calls) == ["last", "new", "old"]
