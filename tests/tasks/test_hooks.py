"""`on_dead`: each new dead letter calls its hooks, whoever has written it."""

import asyncio
import contextlib
import threading
from collections.abc import AsyncIterator
from datetime import timedelta
from unittest import mock

import pytest

from minikafka import AdminClient, ConsumerRecord, ShareConsumer, sync
from minikafka.tasks import Job, Queue, QueueWorker, Reject, current_job
from minikafka.tasks.formats.hook_log import TopicEnds, parse_checkpoint
from minikafka.tasks.hooks import hook_jobs
from minikafka.tasks.job import MAX_ENVELOPE_BYTES
from minikafka.tasks.worker import hook_sender, tries
from minikafka.testing.queue_run import RunResult
from minikafka.worker.dead_letters.letter import Failure, copies_of
from minikafka.worker.runners import Tasks

from ..support.power_failure import lose_records
from ..support.waiting import DEADLINE_S


async def end(how: str, **others: object) -> None:
    if how == "slow":
        await asyncio.Event().wait()
    if how != "good":
        raise (Reject if how == "reject" else OSError)(how)


def test_each_way_to_fail_calls_the_hooks_of_task_and_queue_once(any_queue, queues):
    own, common = [], []
    task = any_queue.task(max_attempts=2, retry_backoff_s=0, timeout_s=0.01)(end)
    task.on_dead(lambda job, error: own.append((job.envelope, error)))

    @any_queue.on_dead
    async def note(job: Job, error: str) -> None:
        common.append((job.envelope, error))

    planned = task.using(metadata={"tenant": "김\ud800"}, run_after=timedelta())
    any_queue.enqueue_many(planned.job(how, to=[1]) for how in ("good", "fail", "reject", "slow"))
    other = any_queue.task(name="other")(end).enqueue("reject")
    assert queues.run(any_queue).failed == 4
    letters = sorted((each.value, each.error) for each in queues.dead_letters(any_queue))
    assert sorted(common) == letters
    assert sorted(own) == [each for each in letters if each[0] != other.envelope]


def test_a_failing_hook_is_retried_and_calls_no_hook(name, queues):
    queue, calls = Queue(name, max_attempts=1, retry_backoff_s=0), []

    @queue.on_dead
    def fail(job: Job, error: str) -> None:
        calls.append((job.id, current_job().id))
        raise OSError if len(calls) < 3 else Reject

    job = queue.task(end).enqueue("fail", text='"' * (MAX_ENVELOPE_BYTES // 2 - 200))
    assert queues.run(queue) == RunResult(done=0, retried=2, failed=2)
    assert calls == [(job.id, calls[0][1])] * 3


def test_a_record_that_is_no_job_calls_no_hook(queue, queues, shared_broker):
    queue.on_dead(lambda job, error: pytest.fail("the hook was called"))
    queue.enqueue_many([Job.create("*.on_dead", metadata={"minikafka-dead": 7})])
    shared_broker.produce(queue.names.topic, b"{")
    assert queues.run(queue) == RunResult(done=0, retried=0, failed=2)


async def reject_one(queue: Queue) -> None:
    """Let the broker write a letter, as it does if a worker dies in a job's last delivery."""
    options = {"group_id": queue.names.group, "acknowledgement_mode": "explicit"}
    async with ShareConsumer(queue.names.topic, **options, **queue._cluster.options) as consumer:
        consumer.acknowledge(await consumer.getone(), "reject")
        await consumer.commit()


async def test_a_letter_of_the_broker_calls_the_hook_and_old_letters_do_not(
    name, queues, monkeypatch
):
    monkeypatch.setattr(hook_sender, "MARK_WITHIN_S", 0)
    monkeypatch.setattr(hook_sender, "KEEP_HOOK_MS", 0)
    with_hook, without, calls = Queue(name, partitions=1), Queue(name, partitions=1), []
    with_hook.task(end).on_dead(lambda job, _: calls.append((job.args, threading.get_ident())))
    task = without.task(max_attempts=1)(end)
    for _ in "before the hook was added", "while it was removed for long":
        await task.aenqueue("old")
        assert await queues.arun(without) == RunResult(done=0, retried=0, failed=1)
        assert await queues.arun(with_hook) == RunResult(done=0, retried=0, failed=0)
    await task.aenqueue("new")
    async with asyncio.timeout(DEADLINE_S):
        await reject_one(without)
        async with QueueWorker(with_hook, concurrency=Tasks(1)) as worker:
            await worker.run(until=lambda statistics: statistics.done)
    [(args, thread)] = calls
    assert args == ["new"]
    assert thread != threading.get_ident(), "a plain hook must not block the event loop"


@pytest.mark.parametrize("has_other_hook", [False, True])
async def test_a_worker_of_the_previous_deployment_makes_no_letter_miss_a_hook(
    name, queues, has_other_hook
):
    new, old, calls = Queue(name), Queue(name), []
    new.task(end).on_dead(lambda job, error: calls.append("new"))
    if has_other_hook:
        for queue in new, old:
            queue.on_dead(lambda job, error: calls.append("both"))
    await queues.arun(new)
    await old.task(end).aenqueue("reject")
    for queue in old, old, new, old, new:
        await queues.arun(queue)
    assert calls == ["both"] * has_other_hook + ["new"]


async def test_a_worker_that_catches_up_calls_the_hooks_of_task_and_queue(queue, monkeypatch):
    monkeypatch.setattr(hook_sender, "MARK_WITHIN_S", 0)
    task, calls = queue.task(end), []
    task.on_dead(lambda job, error: calls.append("task"))
    queue.on_dead(lambda job, error: calls.append("queue"))
    async with asyncio.timeout(DEADLINE_S):
        async with QueueWorker(queue):
            pass  # The hooks apply from now on.
        await task.aenqueue("good")
        await reject_one(queue)
        async with QueueWorker(queue) as worker:
            await worker.run(until=lambda statistics: statistics.done == 2)
    assert sorted(calls) == ["queue", "task"]


async def test_a_hook_runs_although_an_old_worker_has_given_its_job_up(name, queues, monkeypatch):
    monkeypatch.setattr(hook_sender, "MARK_WITHIN_S", 0)
    new, old, calls = Queue(name), Queue(name, max_attempts=1), []
    new.on_dead(lambda job, error: calls.append((job.id, error)))
    job = await old.task(end).aenqueue("reject")
    await queues.arun(old)
    await queues.arun(new)
    [letter] = queues.dead_letters(old)
    await new.aenqueue_many(hook_jobs(letter, new._on_dead_hooks))
    with monkeypatch.context() as like_0_5:
        like_0_5.setattr(tries, "UNKNOWN", old.limits)
        like_0_5.setattr(hook_sender.HookSender, "_declare", lambda _: asyncio.sleep(0))
        assert await queues.arun(old) == RunResult(done=0, retried=0, failed=1)
    assert [len(hook_jobs(each, new._on_dead_hooks)) for each in queues.dead_letters(old)] == [1, 1]
    async with asyncio.timeout(DEADLINE_S), QueueWorker(new) as worker:
        await worker.run(until=lambda statistics: statistics.done)
    assert calls == [(job.id, letter.error)]


async def test_a_hook_that_the_lifespan_imports_applies_from_the_start(name, queues, shared_broker):
    @contextlib.contextmanager
    def lifespan():
        queue.on_dead(print)
        yield

    async with QueueWorker(queue := Queue(name, lifespan=lifespan)):
        [record] = shared_broker.records(queue.names.hook_topic)
    assert parse_checkpoint(record.value).hooks == {"*.on_dead"}


def test_a_new_topic_is_read_from_its_start():
    ends = TopicEnds("a", {0: 5, 1: 2, 2: 1})
    assert ends.since(TopicEnds("a", {0: 3, 1: 2})) == {0: range(3, 5), 2: range(1)}
    assert ends.since(TopicEnds("b", {0: 9})) == {0: range(5), 1: range(2), 2: range(1)}


def test_a_letter_in_a_topic_that_was_created_again_calls_its_hook(name, queues, shared_broker):
    with_hook, without, calls = Queue(name, partitions=1), Queue(name, partitions=1), []
    with_hook.task(end).on_dead(lambda job, _: calls.append(job.args))
    task = without.task(max_attempts=1)(end)
    task.enqueue("old")
    queues.run(without), queues.run(with_hook)
    with sync.AdminClient(**shared_broker.client_options) as admin:
        admin.delete_topics([without.names.dead_letter_topic])
    task.enqueue("new")
    queues.run(without), queues.run(with_hook)
    assert calls == [["new"]]


@contextlib.asynccontextmanager
async def sender_with_a_hook(queue: Queue) -> AsyncIterator[hook_sender.HookSender]:
    """Yield a sender that does nothing in the background."""
    queue.on_dead(lambda job, error: None)
    async with AdminClient(**queue._cluster.options) as admin:
        sender = hook_sender.HookSender(queue, admin, mock.Mock())
        try:
            yield sender
        finally:
            await sender._writer.close()


async def test_a_mark_in_a_hook_log_that_was_created_again_prevents_a_second_call(name, queues):
    with_hook, without = Queue(name), Queue(name)
    async with sender_with_a_hook(with_hook) as sender:
        sender._known = (await sender._present())._replace(first_mark=5)  # In the deleted log.
        await without.task(end).aenqueue("reject")
        await queues.arun(without)
        [letter] = queues.dead_letters(without)
        await sender._send(hook_jobs(letter, with_hook._on_dead_hooks))
        await sender._catch_up(0)
    assert await queues.arun(with_hook) == RunResult(done=1, retried=0, failed=0)


async def test_the_search_for_checkpoints_ends_at_the_newest_that_has_all_hooks(queue):
    async with sender_with_a_hook(queue) as sender:
        for _ in range(2):
            await sender._catch_up(0)
        assert await sender._stored() == [sender._known]


@pytest.fixture
def own_queue(broker, name, monkeypatch) -> Queue:
    """A queue on a broker that the test may restart."""
    monkeypatch.setattr(hook_sender, "MARK_WITHIN_S", 0)
    queue = Queue(name, bootstrap_servers=broker.bootstrap_servers, partitions=1)
    for topic in queue.names.topic, queue.names.dead_letter_topic:
        broker.create_topic(topic, 1)
    return queue


def write_letter(queue: Queue, text: str) -> None:
    """Write a dead letter as a worker without hooks does."""
    envelope = Job.create("end", [text]).envelope
    job = ConsumerRecord(queue.names.topic, 0, 0, 0, 0, None, envelope, (), 0)
    [letter] = copies_of(queue.names.dead_letter_topic, job, Failure("Reject", 1))
    with sync.Producer(**queue._cluster.options) as producer:
        producer.send(*letter)


async def check_letters(queue: Queue, *texts: str) -> None:
    """Write dead letters and send their hooks; the last checkpoint is later than their marks."""
    async with sender_with_a_hook(queue) as sender:
        await sender._declare()
        for text in texts:
            write_letter(queue, text)
        for _ in range(2):
            await sender._catch_up(0)


def sent_hooks(broker, queue: Queue) -> list[str]:
    return [Job.parse(each.value).args[0] for each in broker.records(queue.names.topic)]


async def test_a_letter_at_the_offset_of_a_lost_one_calls_its_hook(broker, own_queue):
    await check_letters(own_queue, "kept", "lost")
    lose_records(broker, own_queue.names.dead_letter_topic, first=1)
    write_letter(own_queue, "new")  # The topic ends at the same offset again.
    async with sender_with_a_hook(own_queue) as sender:
        await sender._declare()
        await sender._look()
        assert sent_hooks(broker, own_queue) == ["kept", "lost", "new"]
        with broker.faults.delay("OffsetForLeaderEpoch", delay_ms=1) as requests:
            await sender._catch_up(0)
            assert requests.fired == 0


@pytest.mark.parametrize("is_known", [True, False])
async def test_a_new_leader_epoch_without_a_loss_repeats_and_skips_no_hook(
    broker, own_queue, monkeypatch, is_known
):
    async def unknown(network, epochs, timeout_ms):
        return dict.fromkeys(epochs, -1)

    if not is_known:
        monkeypatch.setattr(hook_sender, "epoch_end_offsets", unknown)
    await check_letters(own_queue, "checked")
    write_letter(own_queue, "unchecked")
    lose_records(broker, own_queue.names.dead_letter_topic, first=2)
    await check_letters(own_queue, "new")
    assert sent_hooks(broker, own_queue) == ["checked", "unchecked", "new"]


def test_a_wrong_or_second_hook_is_refused():
    task = Queue("mail").task(end)
    for wrong in "name", lambda job: None, lambda job, error: (yield):
        with pytest.raises(TypeError):
            task.on_dead(wrong)
    assert task.on_dead(print) is print
    with pytest.raises(ValueError, match="end"):
        task.on_dead(lambda job, error: None)
