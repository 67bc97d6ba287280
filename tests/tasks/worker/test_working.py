"""Jobs on their way through a real broker, with both kinds of group."""

import asyncio
import contextlib
import os
import platform
import threading
from datetime import timedelta
from random import Random

import pytest

from minikafka import (
    ConfigChange,
    ConfigResource,
    ErrorCode,
    KafkaError,
    Producer,
    Tasks,
    Threads,
    UnsupportedByCluster,
)
from minikafka.client.network.network import Network
from minikafka.client.share import acquired
from minikafka.sync import AdminClient, DeadLetterTopic
from minikafka.tasks import Job, Queue, QueueWorker, Reject, Retry, current_attempt, current_job
from minikafka.tasks.worker import tries
from minikafka.testing import Broker, Queues
from minikafka.worker.dispatcher import TRIES_OF_A_DEPLOYMENT
from minikafka.worker.shares import backlog

from ...support.queues import configs
from ...support.waiting import DEADLINE_S, until


def test_jobs_run_and_are_deleted(any_queue: Queue, queues: Queues, shared_broker: Broker):
    seen = []

    @any_queue.task
    def first(number: int, *, twice: bool = False) -> None:
        seen.append((current_job().id, number, twice, threading.current_thread()))
        second.enqueue(number + 1)

    @any_queue.task
    async def second(number: int) -> None:
        await asyncio.sleep(0)
        seen.append((current_job().task, number))

    assert queues.enqueued(any_queue) == []
    job = first.enqueue(1, twice=True)
    assert queues.enqueued(any_queue) == [job]
    assert queues.run(any_queue) == (2, 0, 0)
    assert seen == [(job.id, 1, True, threading.current_thread()), ("second", 2)]
    assert shared_broker.records(any_queue.names.topic) == []
    topic = configs(shared_broker, ConfigResource.topic(any_queue.names.topic))
    assert (topic["retention.ms"], topic["retention.bytes"]) == ("-1", "-1")


@pytest.mark.long_except("share")
def test_the_clock_makes_delays_and_retries_due(
    any_queue: Queue, queues: Queues, shared_broker: Broker
):
    seen = []

    @any_queue.task(max_attempts=2, retry_backoff_s=3600)
    def flaky() -> None:
        seen.append((current_job().id, current_attempt()))
        raise OSError("down")

    job = flaky.using(run_after=timedelta(days=14)).enqueue()
    shared_broker.clock.advance(days=13)
    assert queues.run(any_queue) == (0, 0, 0)
    shared_broker.clock.advance(days=1)
    assert queues.run(any_queue) == (0, 1, 0)
    assert queues.enqueued(any_queue) == [job]
    shared_broker.clock.advance(hours=1)
    assert queues.run(any_queue) == (0, 0, 1)
    assert queues.enqueued(any_queue) == []
    [letter] = queues.dead_letters(any_queue)
    assert (letter.attempts, letter.value) == (2, job.envelope)

    DeadLetterTopic(any_queue.names.dead_letter_topic, **shared_broker.client_options).resend()
    assert queues.run(any_queue) == (0, 1, 0)
    assert seen == [(job.id, 1), (job.id, 2), (job.id, 1)]


def test_the_default_retries_last_about_a_day():
    attempts, first_s, max_s, _ = Queue("mail").limits
    longest_s = sum(min(first_s * 2**failures, max_s) for failures in range(attempts - 1))
    assert 23 < 0.75 * longest_s / 3600 < 26


def test_an_unknown_task_waits_for_the_next_deployment(
    queue: Queue, queues: Queues, shared_broker: Broker
):
    deployed = Queue(queue.name)
    deployed.task(name="os.system")(lambda: None).enqueue()
    old = Queue(queue.name, retry_backoff_s=600)
    assert queues.run(old) == (0, 1, 0)
    shared_broker.clock.advance(minutes=10)
    assert queues.run(deployed) == (1, 0, 0)


@pytest.mark.long
def test_an_unknown_task_causes_a_warning_when_it_outlasts_a_deployment(
    queue: Queue, queues: Queues, shared_broker: Broker, caplog: pytest.LogCaptureFixture
):
    Queue(queue.name).task(name="new")(lambda: None).enqueue()
    for _ in range(TRIES_OF_A_DEPLOYMENT + 1):
        assert "UnknownTask" not in caplog.text
        assert queues.run(queue) == (0, 1, 0)
        shared_broker.clock.advance(minutes=10)
    assert "UnknownTask" in caplog.text


def test_invalid_and_rejected_jobs_are_dead_at_once(
    queue: Queue, queues: Queues, shared_broker: Broker
):
    @queue.task
    def decide(is_final: bool) -> None:
        if current_attempt() == 1:
            raise Reject("no") if is_final else Retry(after_s=0)

    rejected = decide.enqueue(True)
    decide.enqueue(False)
    shared_broker.produce(queue.names.topic, b"not JSON")
    assert queues.run(queue) == (1, 1, 2)
    letters = {each.value: each.error.partition(":")[0] for each in queues.dead_letters(queue)}
    assert letters == {rejected.envelope: "Reject", b"not JSON": "InvalidJob"}


@pytest.mark.parametrize("concurrency", [Tasks(2), Threads(2)], ids=str)
async def test_a_task_has_its_own_time_limit(queue: Queue, queues: Queues, concurrency):
    @queue.task(timeout_s=0.01, max_attempts=1)
    async def hanging() -> None:
        await asyncio.Event().wait()

    @queue.task
    async def slow() -> None:
        await until(lambda: worker.statistics.failed)

    await queue.aenqueue_many([slow.job(), hanging.job()])
    async with QueueWorker(queue, concurrency=concurrency) as worker:
        await worker.run(until=lambda statistics: statistics.done == 1)
    assert [each.error.partition(":")[0] for each in queues.dead_letters(queue)] == [
        "HandlerTimeout"
    ]


async def test_a_retry_that_cannot_be_written_waits_in_memory(queue: Queue, shared_broker: Broker):
    @queue.task(retry_backoff_s=0.05)
    def flaky() -> None:
        if current_attempt() == 1:
            raise OSError("down")

    await flaky.aenqueue()
    async with QueueWorker(queue) as worker:
        with shared_broker.faults.error("CreateTopics", "TOPIC_AUTHORIZATION_FAILED"):
            await worker.run(
                until=lambda statistics: statistics.retried and not statistics.in_flight
            )
    assert worker.statistics.done == 1
    assert (worker.statistics.retried, worker.statistics.side_failures) == (1, 1)


async def test_the_tries_of_an_unknown_task_also_count_in_memory(
    queue: Queue, shared_broker: Broker, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(tries, "UNKNOWN", tries.Limits(30, 0.001, 0.001))
    shared_broker.create_topic(queue.names.dead_letter_topic)
    await queue.aenqueue_many([Job.create("missing", [])])
    async with asyncio.timeout(DEADLINE_S), QueueWorker(queue) as worker:
        with shared_broker.faults.error("CreateTopics", "TOPIC_AUTHORIZATION_FAILED"):
            await worker.run(until=lambda counts: counts.failed or counts.retried > 30)
    assert (worker.statistics.retried, worker.statistics.failed) == (29, 1)
    assert worker.statistics.side_failures >= 29


@pytest.mark.slow
async def test_a_job_that_stops_each_worker_becomes_a_dead_letter(queue: Queue, queues: Queues):
    @queue.task
    async def interrupt() -> None:
        raise KeyboardInterrupt

    await interrupt.aenqueue()
    for _ in range(9):
        async with QueueWorker(queue) as worker:
            with pytest.raises(KeyboardInterrupt):
                await worker.run()
    async with QueueWorker(queue) as worker:
        with contextlib.suppress(KeyboardInterrupt):
            await worker.run(until=lambda counts: counts.failed)
    assert [each.error.partition(":")[0] for each in queues.dead_letters(queue)] == [
        "TooManyDeliveries"
    ]


async def test_a_job_stays_until_its_dead_letter_fits(
    any_queue: Queue, queues: Queues, shared_broker: Broker
):
    @any_queue.task
    def reject(text: str) -> None:
        raise Reject("no")

    topic = any_queue.names.dead_letter_topic
    shared_broker.create_topic(topic, configs={"max.message.bytes": "2000"})
    job = await reject.aenqueue(Random(1).randbytes(5000).hex())
    async with QueueWorker(any_queue) as worker:
        running = asyncio.create_task(worker.run(until=lambda statistics: statistics.failed))
        await until(lambda: worker.statistics.side_failures)
        with AdminClient(**shared_broker.client_options) as admin:
            change = ConfigChange("max.message.bytes", "100000")
            admin.incremental_alter_configs({ConfigResource.topic(topic): [change]})
        await running
    assert [each.value for each in queues.dead_letters(any_queue)] == [job.envelope]


def test_the_broker_copies_a_job_that_the_worker_cannot_decode(
    queue: Queue, queues: Queues, monkeypatch: pytest.MonkeyPatch
):
    job = queue.task(lambda: None, name="note").enqueue()
    monkeypatch.setattr(acquired, "crc_matches", lambda *_: False)
    assert queues.run(queue) == (0, 0, 1)
    assert [each.value for each in queues.dead_letters(queue)] == [job.envelope]


async def test_the_topic_refuses_a_batch_that_no_broker_could_copy(
    queue: Queue, shared_broker: Broker
):
    await queue.task(lambda: None, name="note").aenqueue()
    options = {"compression_type": "zstd", "max_request_bytes": 1 << 27}
    async with Producer(**shared_broker.client_options, **options) as producer:
        with pytest.raises(KafkaError) as raised:
            await producer.send_and_wait(queue.names.topic, bytes(3 << 20))
    assert raised.value.code is ErrorCode.INVALID_RECORD


def test_logs_name_the_job_and_have_the_first_traceback(
    queue: Queue, queues: Queues, caplog: pytest.LogCaptureFixture
):
    job = queue.task(lambda: 1 / 0, name="divide", max_attempts=3, retry_backoff_s=0).enqueue()
    queues.run(queue)
    named = [e for e in caplog.records if job.id in e.getMessage() and "divide" in e.getMessage()]
    assert [bool(each.exc_info) for each in named] == [True, False, True]


async def test_a_worker_repairs_the_topic_and_raises_the_limits(
    queue: Queue, shared_broker: Broker
):
    shared_broker.create_topic(queue.names.topic, configs={"retention.ms": "1000"})
    async with QueueWorker(queue):
        pass
    assert configs(shared_broker, ConfigResource.topic(queue.names.topic))["retention.ms"] == "-1"
    group = configs(shared_broker, ConfigResource.group(queue.names.group))
    assert group["share.partition.max.record.locks"] == "4000"
    assert group["share.delivery.count.limit"] == "10"


async def test_an_older_cluster_names_the_fallback(queue: Queue, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(Network, "feature_level", lambda *_: None)
    with pytest.raises(UnsupportedByCluster, match="share=False"):
        await QueueWorker(queue).start()


async def test_the_other_kind_of_group_continues_or_refuses(any_queue: Queue, queues: Queues):
    seen, is_stuck = [], True
    kinds = {}
    for share in (any_queue.share, not any_queue.share):
        kinds[share] = Queue(any_queue.name, share=share, partitions=1)

        @kinds[share].task
        async def note(number: int) -> None:
            if number == 1 and is_stuck:
                await asyncio.Event().wait()
            seen.append(number)

    old, new = kinds.values()

    async def refusal() -> ErrorCode:
        with pytest.raises(KafkaError) as raised:
            await QueueWorker(new).start()
        return raised.value.code

    await new.aenqueue_many(map(note.job, range(3)))
    async with QueueWorker(old, stop_timeout_s=0.01) as worker:
        await worker.run(until=lambda statistics: statistics.done == 2)
        assert await refusal() is ErrorCode.NON_EMPTY_GROUP  # It has a member.
    assert await refusal() is ErrorCode.NON_EMPTY_GROUP  # Job 2 would run again.
    is_stuck = False
    assert queues.run(old).done == 1
    await note.aenqueue(3)
    assert queues.run(new).done == 1
    assert sorted(seen) == [0, 1, 2, 3]


async def test_jobs_of_another_worker_do_not_count_as_expired(
    queue: Queue, queues: Queues, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(backlog.Backlog, "check", lambda *_: {(queue.names.topic, 0): 1})
    async with QueueWorker(queue) as worker:
        assert worker.statistics.expired == 0


@pytest.mark.long
@pytest.mark.parametrize(("partitions", "count"), [(8, 5000), (1, 3999)])
async def test_a_long_job_holds_up_only_a_full_window(
    name: str, queues: Queues, caplog: pytest.LogCaptureFixture, partitions: int, count: int
):
    queue, release = Queue(name, partitions=partitions), asyncio.Event()

    @queue.task
    async def work(is_long: bool) -> None:
        if is_long:
            await release.wait()

    await queue.aenqueue_many(work.job(number == 0) for number in range(5001))
    async with QueueWorker(queue) as worker:
        running = asyncio.create_task(worker.run(until=lambda counts: counts.done == 5001))
        await until(lambda: worker.statistics.done == count)
        await until(lambda: count == 5000 or "share.partition.max.record.locks" in caplog.text)
        release.set()
        await running


def test_a_dead_letter_names_its_worker_by_host_and_process(queue: Queue, queues: Queues):
    queue.task(name="divide", max_attempts=1)(lambda: 1 / 0).enqueue()
    queues.run(queue)
    [letter] = queues.dead_letters(queue)
    assert letter.worker == f"{platform.node()}-{os.getpid()}"
