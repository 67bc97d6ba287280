"""`enqueue` from many callers, beside a cluster that stops, and in a child process."""

import asyncio
import gc
import subprocess
import sys
from datetime import timedelta
from functools import partial

import pytest

from minikafka import ErrorCode, KafkaError
from minikafka.tasks import Job, Queue
from minikafka.tasks.sending import close_senders
from minikafka.testing import Broker

from ..support.waiting import DEADLINE_S, block_until

FORKING = """
import multiprocessing, sys
from minikafka.tasks import Queue

queue = Queue(sys.argv[1], bootstrap_servers=sys.argv[2], enqueue_timeout_s=100)
task = queue.task(lambda text: None, name="note")
task.enqueue("before")
child = multiprocessing.get_context("fork").Process(target=task.enqueue, args=["child"])
child.start()
child.join()
task.enqueue("after")
sys.exit(child.exitcode)
"""


def stored(broker: Broker, queue: Queue) -> set[str]:
    return {Job.parse(each.value).args[0] for each in broker.records(queue.names.topic)}


def test_enqueue_fails_while_the_cluster_is_down_and_works_afterwards(broker: Broker, request):
    used, new = (
        Queue(name, bootstrap_servers=broker.bootstrap_servers, enqueue_timeout_s=0.5)
        for name in ("used", "new")
    )
    for queue in used, new:
        request.addfinalizer(partial(close_senders, queue._cluster))
    tasks = [queue.task(lambda text: None, name="note") for queue in (used, new)]

    def is_stored(task, text: str) -> bool:
        try:
            return bool(task.enqueue(text))
        except KafkaError:  # A busy machine may need more than the limit.
            return False

    block_until(lambda: is_stored(tasks[0], "before"))
    broker.kill()
    for task in tasks:
        with pytest.raises(KafkaError) as raised:
            task.enqueue("down")
        assert isinstance(raised.value, OSError)  # The outbox tells an outage by this.
    broker.recover()
    block_until(lambda: all(is_stored(task, "after") for task in tasks))
    assert stored(broker, used) - {"down"} == {"before", "after"}
    assert stored(broker, new) == {"after"}


def test_parent_and_child_enqueue_after_a_fork(shared_broker: Broker, name: str):
    command = [sys.executable, "-c", FORKING, name, shared_broker.bootstrap_servers]
    subprocess.run(command, check=True, timeout=DEADLINE_S)
    assert stored(shared_broker, Queue(name)) == {"before", "child", "after"}


async def test_concurrent_calls_share_requests(queue: Queue, shared_broker: Broker):
    note = queue.task(lambda text: None, name="note")
    with shared_broker.faults.delay("Produce", 1) as requests:
        await asyncio.gather(*(note.aenqueue(str(number)) for number in range(100)))
        assert requests.fired < 10
    assert stored(shared_broker, queue) == set(map(str, range(100)))


async def test_a_refused_or_cancelled_call_affects_no_other(queue: Queue, shared_broker: Broker):
    shared_broker.create_topic(queue.names.topic, configs={"max.message.bytes": "2000"})
    note = queue.task(lambda text: None, name="note")
    calls = [asyncio.create_task(note.aenqueue(text)) for text in ("a", "x" * 3000, "b", "c")]
    for _ in range(3):  # The round has begun.
        await asyncio.sleep(0)
    calls[0].cancel()
    _, refused, *others = await asyncio.gather(*calls, return_exceptions=True)
    assert refused.code is ErrorCode.MESSAGE_TOO_LARGE
    assert [job.args for job in others] == [["b"], ["c"]]
    assert stored(shared_broker, queue) - {"a"} == {"b", "c"}


def connections_of(queue: Queue) -> list:
    channels = queue._sender()._prepared._running.network._channels.values()
    return [each.connection for each in channels if each.connection]


def test_a_connection_that_died_while_idle_costs_no_job(name: str, queues, shared_broker: Broker):
    queue = Queue(name, enqueue_timeout_s=30)
    note = queue.task(lambda text: None, name="note")
    note.enqueue("before")
    for connection in connections_of(queue):
        connection.heard_s -= 300
        queue._sender().background.loop.call_soon_threadsafe(connection._transport.pause_reading)
    note.enqueue("after")
    assert len(shared_broker.records(queue.names.topic)) == 2


def test_a_dropped_queue_closes_its_connections(shared_broker: Broker, name: str):
    queue = Queue(name, bootstrap_servers=shared_broker.bootstrap_servers, enqueue_timeout_s=30)
    queue.enqueue_many([Job.create("note")])
    connections = connections_of(queue)
    assert connections
    del queue
    gc.collect()
    block_until(lambda: all(each.is_closed for each in connections))


@pytest.mark.parametrize("count", [4, 5, 9])
def test_a_list_that_is_sent_in_parts_is_stored_whole(queue, shared_broker, monkeypatch, count):
    monkeypatch.setattr("minikafka.tasks.sending.MAX_UNCONFIRMED", 4)
    jobs = [Job.create("note", [number]) for number in range(count)]
    queue.enqueue_many(jobs)
    values = [each.value for each in shared_broker.records(queue.names.topic)]
    assert sorted(values) == sorted(job.envelope for job in jobs)


def test_each_error_belongs_to_its_job_whichever_is_stored_first(queue, shared_broker):
    shared_broker.create_topic(queue.names.topic, configs={"max.message.bytes": "2000"})
    note, sender = queue.task(lambda text: None, name="note"), queue._sender(DEADLINE_S)
    jobs = [
        note.job("y" * 3000),
        note.using(run_after=timedelta(days=1)).job("b"),
        note.job("x" * 3000),
    ]
    errors = sender.background.run(sender.send_each(jobs))
    assert [each is None for each in errors] == [False, True, False]
