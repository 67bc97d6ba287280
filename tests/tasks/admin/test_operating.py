"""Pauses, cancellations and single retries. tests/kafka runs these tests with Apache Kafka too."""

import asyncio
from datetime import timedelta
from random import Random
from unittest import mock

import pytest

from minikafka import Tasks
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.tasks import Pause, Queue, QueueWorker, Reject, Retry, current_job
from minikafka.tasks.admin import operating
from minikafka.tasks.admin.admin import OBEY_MS
from minikafka.tasks.admin.letters import Resent
from minikafka.tasks.admin.search import JobQuery, Search
from minikafka.tasks.formats import instructions
from minikafka.tasks.formats.names import TASK_PREFIX
from minikafka.tasks.sending import close_senders
from minikafka.tasks.service.metrics import page
from minikafka.tasks.worker import channel_rewrite
from minikafka.tasks.worker.channel_rewrite import ChannelRewrite

from ...support.queue_admin import WAIT_S, Shop, now_ms, working
from ...support.queue_admin import admin as admin
from ...support.queue_admin import servers as servers
from ...support.waiting import until


class Mail(Shop):
    """A task queue whose jobs raise the `errors` for their arguments."""

    def __init__(self, servers, admin) -> None:
        super().__init__(servers, admin, TASK_PREFIX)
        name = self.name.removeprefix(TASK_PREFIX)
        self.queue = Queue(
            name, bootstrap_servers=servers, keep_done=timedelta(days=1), enqueue_timeout_s=60
        )
        self.task = self.queue.task(self.deliver)
        self.later = self.task.using(run_after=timedelta(seconds=WAIT_S))
        self.errors: dict[str, Exception] = {}
        self.sent: list[str] = []

    async def deliver(self, to: str) -> None:
        if to in self.errors:
            raise self.errors[to]
        self.sent.append(to)

    async def jobs(self, *states: str) -> dict[str, str]:
        await self.admin.search(await self.state(), search := Search(JobQuery(states), 10))
        return {each.arguments.strip('"'): each.state for each in search.result()[0]}


@pytest.fixture
def mail(servers, admin):
    yield (mail := Mail(servers, admin))
    close_senders(mail.queue._cluster)


async def test_a_pause_holds_jobs_and_a_cancelled_one_never_runs(mail, admin):
    async with working(mail.queue) as worker:
        await operating.pause(admin, await mail.state(workers=1), now_ms(), None)
        await until(lambda: "operator" in worker.pause_causes)
        worker.resume()  # A program cannot end an operator's pause.
        ann, bob = [await mail.task.aenqueue(each) for each in ("ann", "bob")]
        await mail.queue.acancel((await mail.later.aenqueue("eve")).id)
        state = await mail.state(is_paused=True, delayed=0, waiting=2)
        await operating.cancel(admin, state, ann.id[:12], now_ms())
        assert (await mail.state()).waiting == 1
        assert await mail.jobs("cancelled") == {"ann": "cancelled", "eve": "cancelled"}
        assert mail.sent == []
        await operating.resume(admin, state)
        await mail.state(is_paused=False, waiting=0)
        await until(lambda: worker.statistics.cancelled)
    assert (mail.sent, worker.statistics.cancelled) == (["bob"], 1)
    assert await mail.jobs() == {"ann": "cancelled", "bob": "done", "eve": "cancelled"}
    with pytest.raises(ValueError, match=bob.id):
        await operating.cancel(admin, state, bob.id, now_ms())


@pytest.mark.parametrize("share", [False, True])
async def test_finished_and_cancelled_jobs_behind_a_long_one_do_not_wait(mail, admin, share):
    name, release = mail.queue.name, asyncio.Event()
    queue = Queue(name, bootstrap_servers=mail.servers, share=share)

    @queue.task(name="run")
    async def run(kind: str) -> None:
        if kind == "long":
            await release.wait()

    long, *quick = jobs = [run.job(kind) for kind in ("long", *["quick"] * 9)]
    await mail.send(*(each.envelope for each in jobs))
    async with QueueWorker(queue, concurrency=Tasks(3), commit_interval_ms=20) as worker:
        running = asyncio.create_task(worker.run())
        await operating.pause(admin, await mail.state(waiting=1, workers=1), now_ms(), None)
        await until(lambda: "operator" in worker.pause_causes)
        later = [run.job("later") for _ in range(4)]
        await mail.send(*(each.envelope for each in later))
        for job in later[1:]:
            await operating.cancel(admin, await mail.state(), job.id, now_ms())
        state = await mail.state(waiting=2, upper_bounds=())
        assert await mail.jobs("waiting") == {"long": "waiting", "later": "waiting"}
        with pytest.raises(ValueError, match="may have finished"):
            await operating.cancel(admin, state, quick[0].id, now_ms())
        assert (await operating.cancel(admin, state, long.id, now_ms())).state == "waiting"
        plan = await admin.plan_purge(state, ["waiting"])
        purged = await admin.purge(state, plan.deletions, now_ms() + OBEY_MS)
        assert purged == ({"waiting": 1}, not share, [] if share else ["waiting"])
        release.set()
    await running


async def test_a_purge_just_after_a_pause_says_that_jobs_may_be_fetched(mail, admin):
    async with working(mail.queue) as worker:
        await operating.pause(admin, await mail.state(workers=1), now_ms(), None)
        await until(lambda: "operator" in worker.pause_causes)
        await mail.task.aenqueue("ann")
        state = await mail.state(waiting=1, group_type="share")
        plan = await admin.plan_purge(state, ["waiting"])
        purged = await admin.purge(state, plan.deletions, state.paused_since_ms + OBEY_MS - 1)
    assert purged == ({"waiting": 1}, True, ["waiting"])


async def test_only_the_named_retry_or_dead_job_runs(mail, admin):
    mail.errors = {"ann": Retry(WAIT_S), "bob": Retry(WAIT_S), "eve": Reject(), "joe": Reject()}
    async with working(mail.queue):
        await mail.task.aenqueue("ann")
        await mail.state(retrying=1)  # So it is ahead of the other retry.
        bob, eve, _ = [await mail.task.aenqueue(each) for each in ("bob", "eve", "joe")]
        state = await mail.state(waiting=0, retrying=2, dead=2)
        mail.errors = {}
        for job in bob, eve:
            await operating.retry(admin, state, job.id)
        await until(lambda: len(mail.sent) >= 2)
        await mail.state(waiting=0, retrying=1, dead=1)
    assert await mail.jobs() == {"ann": "retrying", "bob": "done", "eve": "done", "joe": "dead"}


async def test_a_dead_job_that_is_purged_during_its_retry_is_refused(mail, admin, monkeypatch):
    async def search_and_purge(*arguments) -> None:
        await search(*arguments)
        await admin.purge(state, (await admin.plan_purge(state, ["dead"])).deletions, now_ms())

    mail.errors, search = {"ann": Reject()}, admin.search
    async with working(mail.queue):
        ann = await mail.task.aenqueue("ann")
        state = await mail.state(waiting=0, dead=1)
    monkeypatch.setattr(admin, "search", search_and_purge)
    with pytest.raises(ValueError, match=f"{ann.id}' cannot be retried"):
        await operating.retry(admin, state, ann.id)
    await mail.state(waiting=0, dead=0)


@pytest.mark.parametrize("error", [OSError(), Reject()], ids=["retry", "letter"])
async def test_a_job_that_fails_after_its_cancellation_ends_as_cancelled(mail, admin, error):
    hook_calls = []

    @mail.queue.task(name="export", retry_backoff_s=WAIT_S)
    async def export(to: str) -> None:
        await mail.queue.acancel(current_job().id)
        # A worker that follows a later instruction also knows the cancellation.
        await operating.pause(admin, await mail.state(), now_ms(), None)
        await until(lambda: "operator" in worker.pause_causes)
        raise error

    export.on_dead(lambda job, error: hook_calls.append(job))
    async with working(mail.queue) as worker:
        await export.aenqueue("ann")
        counts = worker.statistics
        await until(lambda: counts.cancelled + counts.retried + counts.failed)
    assert (counts.cancelled, counts.retried, counts.failed, hook_calls) == (1, 0, 0, [])
    assert await mail.jobs() == {"ann": "cancelled"}
    await mail.state(waiting=0, retrying=0, dead=0)


async def test_a_cancelled_dead_job_is_never_resent_and_no_longer_counts(mail, admin, monkeypatch):
    mail.errors = {"ann": Reject(), "bob": Reject()}
    async with working(mail.queue):
        ann, bob = [await mail.task.aenqueue(each) for each in mail.errors]
        state = await mail.state(waiting=0, dead=2)
    assert (await operating.cancel(admin, state, ann.id, now_ms())).state == "dead"
    [topic] = await admin.describe_topics([mail.name])  # Only the letter is to be left.
    await admin.delete_records({(mail.name, each.index): -1 for each in topic.partitions})
    monkeypatch.setattr(instructions, "KEEP_CANCELLED_MS", 0)
    await ChannelRewrite(mail.name, mail.queue._cluster, Random()).run(admin._require_running())
    assert (await mail.state()).dead == 1
    assert await mail.jobs("dead") == {"bob": "dead"}
    assert await mail.jobs("cancelled") == {"ann": "cancelled"}
    assert await mail.jobs("waiting", "cancelled") == {"ann": "cancelled"}
    with pytest.raises(ValueError, match=ann.id):
        await operating.retry(admin, state, ann.id)
    letters = await admin.letters_of(mail.queue.names.dead_letter_topic)
    assert await letters.resend() == Resent(resent=1, already_resent=0, cancelled=1)
    assert await letters.resend() == Resent(resent=0, already_resent=1, cancelled=1)
    assert await mail.jobs() == {"ann": "cancelled", "bob": "waiting"}
    await mail.queue.acancel(bob.id)  # This applies to the waiting job, and not to its letter.
    letters = await admin.letters_of(mail.queue.names.dead_letter_topic)
    assert sum([letters.is_cancelled(each) async for each in letters.topic.letters()]) == 1


async def test_a_task_that_pauses_its_worker_gives_the_reason(mail):
    mail.errors = {"ann": Pause("no SMTP", after_s=0.1)}
    ann = await mail.task.aenqueue("ann")
    async with working(mail.queue) as worker:
        await mail.state(outages=(("Pause: no SMTP", 1),), is_paused=False)
        metrics = await page({"mail": worker}, {}, "/metrics")
        assert b'cause="task",group="mail",reason="Pause: no SMTP"} 1' in b"".join(metrics.parts)
        await mail.queue.acancel(ann.id)
        await until(lambda: worker.statistics.cancelled)
        await mail.task.aenqueue("bob")
        await mail.state(outages=(), waiting=0)


async def test_a_compaction_and_a_purge_keep_pause_and_cancellations(mail, admin):
    await mail.queue.acancel((await mail.task.aenqueue("ann")).id)
    await operating.pause(admin, state := await mail.state(), now_ms(), None)
    await ChannelRewrite(mail.name, mail.queue._cluster, Random()).run(admin._require_running())
    await admin.purge(state, (await admin.plan_purge(state, ["delayed"])).deletions, now_ms())
    state = await mail.state()
    assert state.is_paused
    assert state.oldest_jobs == ()
    assert await mail.jobs() == {"ann": "cancelled"}


async def test_a_worker_that_may_not_see_the_dead_letters_still_rewrites(mail, admin, monkeypatch):
    see_topic = channel_rewrite.see_topic

    async def see_all_but_letters(network, name):
        if name == mail.queue.names.dead_letter_topic:
            raise KafkaError.of(ErrorCode.TOPIC_AUTHORIZATION_FAILED, "denied")
        return await see_topic(network, name)

    monkeypatch.setattr(channel_rewrite, "see_topic", see_all_but_letters)
    monkeypatch.setattr(instructions, "KEEP_CANCELLED_MS", 0)
    ann = await mail.task.aenqueue("ann")
    for job_id in (ann.id, "a-finished-job"):
        await mail.queue.acancel(job_id)
    await ChannelRewrite(mail.name, mail.queue._cluster, Random()).run(admin._require_running())
    assert set((await admin.instructions_of(mail.name)).cancelled) == {ann.id}


async def test_a_pause_that_is_the_only_instruction_outlasts_a_rewrite(mail, admin):
    await mail.task.aenqueue("ann")
    await operating.pause(admin, await mail.state(), now_ms(), None)
    with mock.patch.object(channel_rewrite, "Scan", wraps=channel_rewrite.Scan) as scan:
        await ChannelRewrite(mail.name, mail.queue._cluster, Random()).run(admin._require_running())
    assert (await mail.state()).is_paused
    assert not scan.called, "only cancellations are a reason to read all jobs"


@pytest.mark.parametrize("job_id", ["", "x" * 1001, None, 7])
def test_only_an_id_can_be_cancelled(job_id, servers):
    with pytest.raises((TypeError, ValueError)):
        Queue("mail", bootstrap_servers=servers).cancel(job_id)


def test_the_length_of_a_pause_has_units():
    lengths = map(operating.parse_duration_ms, ["30s", "10m", "10 min", "1h30m", "0.5d"])
    assert [each / 1000 for each in lengths] == [30, 600, 600, 5400, 43_200]


async def test_cancelled_jobs_do_not_count_behind_thousands_of_others(mail, monkeypatch):
    await mail.task.aenqueue("first")
    jobs = [mail.task.job(str(number)) for number in range(5100)]
    await mail.send(*(each.envelope for each in jobs))
    await mail.queue.acancel(jobs[-1].id)
    assert (await mail.queue.alength()).waiting == 5100
    assert not (await mail.state()).may_count_cancelled
    monkeypatch.setattr("minikafka.tasks.admin.counting.MAX_JOBS_IF_CANCELLED", 100)
    state = await mail.state()
    assert (state.waiting, state.may_count_cancelled) == (5101, True)
    length = await mail.queue.alength()
    assert (length, length.is_exact) == ((5101, 0, 0, 0), False)


async def test_a_resent_letter_of_a_cancelled_job_is_subtracted_once(mail, admin, monkeypatch):
    monkeypatch.setattr("minikafka.tasks.admin.admin.MAX_READ_LETTERS", 1)
    mail.errors = dict.fromkeys(("ann", "bob", "eve"), Reject("no"))
    async with working(mail.queue):
        ann, bob, _ = [await mail.task.aenqueue(each) for each in mail.errors]
        await mail.state(dead=3, waiting=0)
    await operating.retry(admin, await mail.state(), ann.id)
    for job in ann, bob:
        await mail.queue.acancel(job.id)
    state = await mail.state()
    assert (state.dead, state.new_dead, state.waiting) == (1, 1, 0)
    assert state.upper_bounds == ("dead",)
