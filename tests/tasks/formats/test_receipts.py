"""`keep_done`: a search finds exactly the jobs that have succeeded as done."""

import json
from datetime import timedelta

import pytest

from minikafka.client.admin import ConfigResource
from minikafka.tasks import Job, Queue, Reject, Retry, current_attempt
from minikafka.tasks.admin.admin import QueueAdmin
from minikafka.tasks.admin.search import FoundJob, JobQuery, Search

WEEK = timedelta(days=7)


def admin_of(queue: Queue) -> QueueAdmin:
    return QueueAdmin(**queue._cluster.options, request_timeout_ms=30_000)


async def find(queue: Queue, **conditions) -> list[FoundJob]:
    search = Search(JobQuery(**conditions), 100)
    async with admin_of(queue) as admin:
        await admin.search(await admin.describe_queue(queue.names.group, 0), search)
    return search.result()[0]


def confirm(order: int) -> None:
    if order == 17:
        raise Reject
    if order > 17 and current_attempt() == 1:
        raise Retry(0 if order == 18 else 3600)


@pytest.mark.parametrize("share", [True, pytest.param(False, marks=pytest.mark.long)])
async def test_a_search_tells_how_each_job_has_ended(name, queues, share):
    queue = Queue(name, share=share, keep_done=WEEK)
    task = queue.task(confirm)
    task.on_dead(lambda job, error: None)
    foreign = {"version": 1, "id": "x", "task": "confirm", "args": [15]}
    jobs = [*map(task.job, range(16, 20)), Job.parse(json.dumps(foreign, indent=1).encode())]
    await queue.aenqueue_many(jobs)
    await queues.arun(queue)
    assert sorted((each.arguments, each.state, each.attempt) for each in await find(queue)) == [
        ("15", "done", 1),
        ("16", "done", 1),
        ("17", "dead", 1),
        ("18", "done", 2),
        ("19", "retrying", 2),
    ]
    [done] = await find(queue, text="16")
    assert (done.job_id, done.task, done.duration_ms is None) == (jobs[0].id, "confirm", False)


async def test_the_topic_exists_only_with_the_option_and_follows_it(queue, queues):
    topic = ConfigResource.topic(queue.names.receipt_topic)
    await queue.task(confirm).aenqueue(1)
    await queues.arun(queue)
    async with admin_of(queue) as admin:
        assert {topic.name, queue.names.hook_topic}.isdisjoint(await admin.list_topics())
        for days in 7, 2:
            await queues.arun(Queue(queue.name, keep_done=timedelta(days)))
            configs = (await admin.describe_configs([topic]))[topic]
            assert int(configs["retention.ms"].value) == days * 86_400_000


async def test_refused_receipts_are_reported_and_repeat_no_job(name, queues, shared_broker, caplog):
    queue, calls = Queue(name, keep_done=WEEK), []
    shared_broker.create_topic(queue.names.receipt_topic, configs={"max.message.bytes": "100"})
    await queue.aenqueue_many(map(queue.task(calls.append).job, range(5)))
    await queues.arun(queue)
    assert (sorted(calls), await find(queue)) == ([*range(5)], [])
    assert queue.names.receipt_topic in caplog.text


@pytest.mark.parametrize("value", [7, True, "7d", timedelta(), -WEEK])
def test_a_wrong_duration_is_refused(value):
    with pytest.raises((TypeError, ValueError), match="keep_done"):
        Queue("mail", keep_done=value)
