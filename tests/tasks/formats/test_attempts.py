"""What a job remembers of its earlier calls, postponing, and the log of finished jobs."""

import asyncio
import base64
import logging
import random
from datetime import timedelta
from http import HTTPStatus
from traceback import format_tb

import pytest

from minikafka.tasks import Job, Pause, Postpone, QueueWorker, Retry, current_attempt
from minikafka.tasks.formats import attempts
from minikafka.tasks.job import MAX_ENVELOPE_BYTES
from minikafka.tasks.service import metrics
from minikafka.tasks.worker.delayed_retries import DelayedRetries
from minikafka.worker.handler import decision_of
from minikafka.worker.statistics import MAX_FAILURE_KINDS, WorkStatistics, count_failure


@pytest.mark.parametrize("can_write", [True, False])
def test_a_postponed_job_uses_no_attempt_and_logs_no_warning(
    queue, queues, caplog, monkeypatch, can_write
):
    seen = []

    @queue.task(max_attempts=1)
    def wait(secret: str) -> None:
        seen.append(current_attempt())
        if len(seen) < 4:
            raise Postpone(after_s=0)

    async def fail(*_) -> bool:
        return False

    if not can_write:
        monkeypatch.setattr(DelayedRetries, "postpone", fail)
    caplog.set_level(logging.DEBUG, "minikafka.client.worker.jobs")
    job = wait.enqueue("hunter2")
    assert (queues.run(queue), seen) == ((1, 0, 0), [1] * 4)
    about_job = [each for each in caplog.records if job.id in each.getMessage()]
    assert [each.levelno for each in about_job] == [logging.DEBUG] * 4
    assert "hunter2" not in caplog.text


@pytest.mark.parametrize("kind", [Retry, Postpone, Pause])
def test_a_lone_number_or_timedelta_is_the_delay(kind):
    minute = timedelta(minutes=1)
    delayed = kind(60), kind(60.0), kind(minute), kind(503, after_s=minute)
    assert {each.after_s for each in delayed} == {60}
    assert {e.after_s for e in (kind("60"), kind(503, "busy"), kind(HTTPStatus.GONE))} == {None}


def test_tracebacks_begin_in_the_task(queue, queues, caplog):
    @queue.task(max_attempts=1)
    def plain() -> None:
        raise OSError

    @queue.task(max_attempts=1, timeout_s=0.01)
    async def slow() -> None:
        await asyncio.Event().wait()

    queue.enqueue_many([plain.job(), slow.job()])
    queues.run(queue)
    stored = [each.traceback.splitlines()[1] for each in queues.dead_letters(queue)]
    logged = [format_tb(each.exc_info[2])[0] for each in caplog.records if each.exc_info]
    assert [__file__ in each for each in stored + logged] == [True] * 4


def noise(size: int) -> str:
    return base64.b85encode(random.randbytes(size)).decode()[:size]


@pytest.mark.parametrize(
    ("limit_bytes", "job_bytes", "has_traceback"),
    [(1_048_588, MAX_ENVELOPE_BYTES - 300, True), (2400, 1000, False)],
)
def test_the_largest_job_is_retried_with_its_error(
    queue, queues, shared_broker, caplog, limit_bytes, job_bytes, has_traceback
):
    caplog.set_level("CRITICAL", "minikafka")  # pytest-xdist cannot report a lone surrogate.

    @queue.task(retry_backoff_s=3600)
    def fail(text: str) -> None:
        raise ValueError("\ud800" + noise(100_000)) from OSError(noise(1000))

    shared_broker.create_topic(queue.names.topic, configs={"max.message.bytes": str(limit_bytes)})
    fail.enqueue(noise(job_bytes))
    assert queues.run(queue).retried == 1
    [retry] = shared_broker.records(queue.names.delay_topic)
    error, traceback = attempts.failure_of(retry)
    assert (error[:10], len(error)) == ("ValueError", attempts.MAX_ERROR_BYTES)
    assert ("in fail" in traceback) == has_traceback


def test_jobs_with_ever_new_tasks_do_not_grow_the_statistics():
    statistics = WorkStatistics()
    for number in range(MAX_FAILURE_KINDS + 10):
        count_failure(statistics, str(number), "Retry; caused by OSError: secret", 9)
    assert statistics.task_failures["0", "Retry", "5+"] == 1
    assert statistics.task_failures["other", "other", "5+"] == 10


async def test_the_metrics_name_the_task_and_the_type_of_its_error(queue):
    @queue.task(max_attempts=6, retry_backoff_s=0)
    async def fail() -> None:
        raise OSError("secret")

    await fail.aenqueue()
    async with QueueWorker(queue) as worker:
        await worker.run(until=lambda now: now.failed)
    page = b"".join((await metrics.page({"g": worker}, {}, "/metrics"))[1])
    assert b'task_failures_total{attempt="5+",error="OSError",group="g",task="fail"} 2' in page


def test_a_job_of_an_unknown_task_shows_its_error_and_keeps_its_first_attempt(
    queue, queues, shared_broker
):
    queue.enqueue_many([Job.create("added")])
    assert queues.run(queue) == (0, 1, 0)
    [copy] = shared_broker.records(queue.names.delay_topic)
    assert attempts.is_retry(copy)
    assert "UnknownTask" in attempts.failure_of(copy)[0]
    seen = []
    queue.task(name="added")(lambda: seen.append(current_attempt()))
    shared_broker.clock.advance(seconds=1)
    assert (queues.run(queue), seen) == ((1, 0, 0), [1])


@pytest.mark.parametrize("kind", [Retry, Postpone, Pause])
def test_only_a_plain_number_above_a_day_is_warned_of(kind, caplog):
    day_s = 24 * 3600
    meant = kind(day_s), kind(after_s=2 * day_s), kind(timedelta(days=2)), kind(str(2 * day_s))
    assert [each.after_s for each in meant] == [day_s, 2 * day_s, 2 * day_s, None]
    assert caplog.records == []
    assert decision_of(kind(day_s + 1)).after_s == day_s + 1
    assert [each.levelname for each in caplog.records] == ["WARNING"]
