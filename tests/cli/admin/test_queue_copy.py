"""`topic copy` of a task queue, and `queue delete`. tests/kafka also copies to Apache Kafka."""

import asyncio
import contextlib
import itertools
import json
import signal
import subprocess
import sys
import uuid
from collections import Counter
from collections.abc import Iterator
from datetime import timedelta
from typing import NamedTuple
from unittest import mock

import pytest

from minikafka import (
    ConfigResource,
    ErrorCode,
    KafkaTimeout,
    NewTopic,
    OffsetAndMetadata,
    ShareConsumer,
    TopicPartition,
    sync,
)
from minikafka.client.administration.side_topics import KEEP_ALL, look_up
from minikafka.client.blocking.background_loop import background_loop
from minikafka.client.delay.steps import PARKED
from minikafka.tasks import Job, Queue, QueueWorker, Reject, Retry, current_attempt
from minikafka.tasks.admin import copying, stored
from minikafka.tasks.admin.copying import CopyResult, QueueDestination
from minikafka.tasks.admin.state import QueueState
from minikafka.tasks.admin.stored import StoredQueue
from minikafka.tasks.formats.hook_log import CHECKPOINT_KEY, Checkpoint, TopicEnds
from minikafka.tasks.formats.names import owned_by
from minikafka.tasks.sending import close_senders
from minikafka.tasks.worker import hook_sender, scheduler
from minikafka.tasks.worker.upkeep import Upkeep
from minikafka.testing import Broker
from minikafka.transport.connector import PLAINTEXT
from minikafka.worker.runners import Tasks

from ...support.commands import Command, Outcome
from ...support.power_failure import lose_records
from ...support.waiting import DEADLINE_MS, DEADLINE_S, block_until, until

HOUR = timedelta(hours=1)
KILLED_COPY = """
import itertools, os, signal, sys
from minikafka.cli import main
from minikafka.tasks.admin.copying import QueueDestination

write, numbers = QueueDestination._write, itertools.count(1)

async def write_and_die(self, records):
    await write(self, records)
    if next(numbers) == int(sys.argv[1]):
        os.kill(os.getpid(), signal.SIGKILL)

QueueDestination._write = write_and_die
sys.exit(main.run(sys.argv[2:]))
"""


class Shop:
    """A queue on one cluster. The argument of a job tells its first call how to end."""

    def __init__(self, minikafka: Command, servers: str, name: str, **options) -> None:
        self._minikafka, self.servers, self.name = minikafka, servers, name
        options = {"partitions": 1, "keep_done": HOUR, "enqueue_timeout_s": DEADLINE_S} | options
        self.queue = Queue(name, bootstrap_servers=servers, **options)
        self.owned = owned_by(self.queue.names.topic)
        self.client_options = {
            "bootstrap_servers": servers,
            "connector": PLAINTEXT,
            "request_timeout_ms": DEADLINE_MS,
        }
        self.calls: list[str] = []
        self.is_mended = False
        self.task = self.queue.task(self._order, name="order")
        self.task.on_dead(lambda job, _: self.calls.append(f"hook of {job.args[0]}"))

    async def _order(self, what: str) -> None:
        self.calls.append(what)
        if what.startswith("reject") and not self.is_mended:
            raise Reject
        if what.startswith("retry") and current_attempt() == 1:
            raise Retry(after_s=HOUR.total_seconds())
        if what == "endless" and not self.is_mended:
            await asyncio.Event().wait()

    def command(self, *arguments: str) -> list[dict]:
        outcome = self._minikafka(*arguments, "-b", self.servers, "-o", "json")
        assert outcome.status == 0, outcome.err
        return [json.loads(line) for line in outcome.out.splitlines()]

    def copy_to(self, other: Shop, *options: str) -> Outcome:
        return self._minikafka(*self.copy_arguments(other), *options)

    def copy_arguments(self, other: Shop) -> tuple[str, ...]:
        return "topic", "copy", self.owned.jobs, "-b", self.servers, "--to", other.servers

    def jobs(self) -> list[tuple]:
        fields = "state", "job_id", "arguments", "attempt", "error", "time_ms"
        found = (e for e in self.command("queue", "jobs", self.name) if e["state"] != "parked")
        return sorted(tuple(map(each.get, fields)) for each in found)

    def figures(self) -> dict:
        [state] = self.command("queue", "show", self.name)
        fields = "paused_since_ms", "paused_until_ms", "schedules", "delayed", "parked", "dead"
        return {each: state[each] for each in fields}

    def topics(self) -> set[str]:
        with sync.AdminClient(bootstrap_servers=self.servers) as admin:
            return {each for each in admin.list_topics() if self.name in each}

    def work(self, *expected: str) -> Counter[str]:
        """Run a worker until it has made these calls and no job waits; return all its calls."""

        def is_settled(state: QueueState) -> bool:
            # A worker stores its schedules after a random wait, which may outlast its jobs.
            return not state.waiting and len(state.schedules) >= len(self.queue._schedules)

        async def work() -> None:
            admin = StoredQueue(self.owned.jobs, **self.client_options)
            async with asyncio.timeout(DEADLINE_S), admin, self.working():
                await until(lambda: Counter(self.calls) >= Counter(expected))
                while not is_settled(await admin.describe_queue(self.owned.jobs, 0)):
                    await asyncio.sleep(0.02)

        self.calls.clear()
        asyncio.run(work())
        return Counter(self.calls)

    @contextlib.asynccontextmanager
    async def working(self, **options):
        worker = QueueWorker(self.queue, concurrency=Tasks(2), commit_interval_ms=20, **options)
        async with worker:
            running = asyncio.create_task(worker.run())
            yield worker
        await running

    @contextlib.contextmanager
    def running_worker(self) -> Iterator[None]:
        working, background = self.working(), background_loop()
        background.run(working.__aenter__())
        try:
            block_until(lambda: self.command("queue", "show", self.name)[0]["workers"])
            yield
        finally:
            background.run(working.__aexit__(None, None, None))

    def acknowledge(self, **endings: str) -> None:
        """End waiting jobs as a worker that dies would, and release the others."""

        async def acknowledge() -> None:
            options = {"group_id": self.owned.jobs, "acknowledgement_mode": "explicit"}
            consumer = ShareConsumer(self.owned.jobs, bootstrap_servers=self.servers, **options)
            async with asyncio.timeout(DEADLINE_S), consumer:
                while endings:
                    for records in (await consumer.getmany(100)).values():
                        for record in records:
                            what = Job.parse(record.value).args[0]
                            consumer.acknowledge(record, endings.pop(what, "release"))
                    await consumer.commit()

        asyncio.run(acknowledge())


@pytest.fixture(scope="module")
def there() -> Iterator[str]:
    with Broker() as broker:
        yield broker.bootstrap_servers


@pytest.fixture
def new_shop(minikafka, monkeypatch, request):
    monkeypatch.setattr(hook_sender, "MARK_WITHIN_S", 0)
    name = uuid.uuid4().hex

    def new(servers: str, **options) -> Shop:
        shop = Shop(minikafka, servers, name, **options)
        request.addfinalizer(lambda: close_senders(shop.queue._cluster))
        return shop

    return new


@pytest.fixture
def old(new_shop, shared_broker) -> Shop:
    return new_shop(shared_broker.bootstrap_servers)


@pytest.fixture
def new(new_shop, there) -> Shop:
    return new_shop(there)


def fill(shop: Shop) -> None:
    """Give a queue jobs in all states, at offsets that a copy cannot keep."""
    enqueue, name = shop.task.enqueue, shop.name
    enqueue("reject, purged"), enqueue("retry, early")
    shop.work("hook of reject, purged", "retry, early")
    shop.command("queue", "purge", name, "--dead", "--yes")
    shop.command("queue", "retry", name)
    resent, hurried = enqueue("reject, resent"), enqueue("retry, hurried")
    _, discarded = enqueue("reject, dead"), enqueue("reject, discarded")
    hooks = (f"hook of reject, {each}" for each in ("resent", "dead", "discarded"))
    shop.work("retry, early", "retry, hurried", *hooks)
    shop.is_mended = True
    shop.command("queue", "retry", name, resent.id)
    enqueue("retry, later")
    shop.work("reject, resent", "retry, later")
    shop.command("queue", "retry", name, hurried.id)
    later = shop.task.using(run_after=HOUR)
    later.enqueue("delayed")
    for job in later.enqueue("cancelled"), enqueue("cancelled"), discarded:
        shop.queue.cancel(job.id)
    shop.queue.enqueue_many(map(shop.task.job, ("waiting", "accepted", "crashed", "waiting")))
    shop.acknowledge(accepted="accept", crashed="reject")
    with sync.Producer(bootstrap_servers=shop.servers) as producer:
        producer.send(shop.owned.delayed, b"parked", partition=PARKED)
    shop.command("queue", "pause", name, "--for=1d")


@pytest.mark.slow
@pytest.mark.long_except("2")
@pytest.mark.parametrize("writes", [1, 2, 6])
def test_a_killed_copy_is_repeated_and_workers_then_do_what_they_would_at_the_source(
    old, new, writes
):
    for shop in old, new:
        shop.task.schedule(cron="0 0 29 2 *", args=["tick"])
    fill(old)
    assert old.topics() == set(old.owned), "a queue owns no topic that this test lacks"
    killed = [sys.executable, "-P", "-c", KILLED_COPY, str(writes), *old.copy_arguments(new)]
    assert subprocess.run(killed, timeout=DEADLINE_S, check=False).returncode == -signal.SIGKILL

    status, out, err = old.copy_to(new)
    assert (status, err) == (0, "")
    titles, source, destination = (line.split() for line in out.splitlines()[-3:])
    assert source[1:] == destination[1:]
    assert dict(zip(titles, source[1:], strict=True)) == {
        **{"WAITING": "2", "DELAYED": "1", "RETRYING": "2", "PARKED": "1", "DEAD": "2"},
        **{"CANCELLED": "3", "FINISHED": "2", "PAUSED": "yes", "SCHEDULES": "1", "HOOKS": "1"},
    }
    # At the source, a search cannot tell that the first of these is finished.
    assert new.jobs() == [each for each in old.jobs() if each[2] != '"accepted"']
    assert new.figures() == old.figures()

    new.is_mended = True
    expected = "waiting", "waiting", "retry, hurried", "hook of crashed"
    for shop in new, old:
        shop.command("queue", "resume", shop.name)
        assert shop.work(*expected) == Counter(expected)
        shop.command("dead-letters", "resend", shop.owned.letters)
        assert shop.work("reject, dead", "crashed") == Counter(["reject, dead", "crashed"])


def stop_copy(old: Shop, new: Shop, step: int | str) -> Outcome:
    """Run a copy that fails before a step, which is given by its number or its name.

    A step is a write at the destination, or the deletion of the records of one topic.
    """
    numbers, delete = itertools.count(), QueueDestination.delete_records

    def stopping(function):
        async def call(*arguments):
            if step in (next(numbers), function.__name__):
                raise KafkaTimeout("stopped")
            return await function(*arguments)

        return call

    async def delete_by_topic(admin: QueueDestination, ends: dict) -> None:
        for _, names in itertools.groupby(ends, lambda name: name.topic):
            await stopping(delete)(admin, {name: ends[name] for name in names})

    writes = (copying, "send_instructions"), (QueueDestination, "_write"), (copying.Copier, "write")
    with pytest.MonkeyPatch.context() as patch:
        for owner, name in writes:
            patch.setattr(owner, name, stopping(getattr(owner, name)))
        patch.setattr(QueueDestination, "delete_records", delete_by_topic)
        return old.copy_to(new)


@pytest.mark.long_except("few")
@pytest.mark.parametrize("states", ["few", "all"])
def test_a_second_copy_that_stops_at_any_step_keeps_the_jobs_of_the_first(old, new, states):
    async def try_a_worker() -> None:
        async with new.working() as worker:
            await until(lambda: worker.is_paused)

    if states == "all":
        fill(old)
        old.command("queue", "resume", old.name)
    old.task.enqueue("first"), old.task.using(run_after=HOUR).enqueue("first, delayed")
    assert old.copy_to(new).status == 0
    for step in itertools.count(1):  # Step 0 is the first change.
        first = new.jobs()
        old.task.enqueue(f"before step {step}")
        if stop_copy(old, new, step).status == 0:
            break
        assert set(new.jobs()) >= set(first)
        [state] = new.command("queue", "show", new.name)
        assert (state["is_paused"], state["is_incomplete_copy"]) == (True, True)
        asyncio.run(try_a_worker())
        assert new.calls == []
        assert old.copy_to(new)[::2] == (0, "")  # It fails if the counts differ.
        assert new.jobs() == [each for each in old.jobs() if each[2] != '"accepted"']
        assert new.figures() == old.figures()
    assert step > 7


@pytest.mark.parametrize("step", ["_write", "delete_records"])
def test_an_incomplete_copy_is_resumed_with_a_warning_and_then_counts_as_used(
    old, new, minikafka, step
):
    old.queue.enqueue_many(map(old.task.job, ("ran", "waiting")))
    new.work()
    assert old.copy_to(new).status == 0
    assert stop_copy(old, new, step).status == 1
    for verb in "show", "resume":
        assert "topic copy" in "".join(minikafka("queue", verb, new.name, "-b", new.servers)[1:])
    new.acknowledge(ran="accept")
    new.command("queue", "pause", new.name)
    assert_refused(old, new, "queue delete")


def test_an_incomplete_copy_has_the_cancellations_of_both_runs(old, new):
    old.queue.cancel(old.task.enqueue("early").id)
    assert old.copy_to(new).status == 0
    old.queue.cancel(old.task.enqueue("late").id)
    assert stop_copy(old, new, 2).status == 1
    assert [state for state, *_ in new.jobs()] == ["cancelled"] * 2


def test_a_worker_that_waits_for_an_incomplete_copy_moves_delayed_jobs_after_a_resume(old, new):
    old.task.using(run_after=timedelta(seconds=1)).enqueue("due")
    assert stop_copy(old, new, 2).status == 1
    with new.running_worker():
        new.command("queue", "resume", new.name)
        block_until(lambda: new.calls)


def test_a_worker_stores_no_hooks_or_schedules_in_an_incomplete_copy(old, new, monkeypatch):
    monkeypatch.setattr(scheduler, "PATIENCE_MS", 0)
    monkeypatch.setattr(scheduler, "sleep", sleep := mock.Mock(wraps=scheduler.sleep))
    old.task.enqueue("waiting")
    new.task.schedule(cron="0 0 29 2 *", args=["tick"])
    assert stop_copy(old, new, "_write").status == 1
    with new.running_worker():
        block_until(lambda: mock.call(scheduler.TURN_MS / 1000) in sleep.call_args_list)
    assert new.topics().isdisjoint([new.owned.hooks, new.owned.schedules])


def test_a_cancellation_during_a_final_copy_fails_it(old, new, monkeypatch):
    async def write_and_cancel(destination, records, write=QueueDestination._write):
        await write(destination, records)
        await asyncio.to_thread(old.queue.cancel, job.id)

    job = old.task.using(run_after=HOUR).enqueue("delayed")
    monkeypatch.setattr(QueueDestination, "_write", write_and_cancel)
    assert [old.copy_to(new, "--final").status for _ in range(2)] == [1, 0]


def test_jobs_that_a_consumer_group_has_finished_behind_a_long_one_stay_finished(
    new_shop, shared_broker, there
):
    old, new = (
        new_shop(each, share=False, keep_done=None)
        for each in (shared_broker.bootstrap_servers, there)
    )
    old.queue.enqueue_many(map(old.task.job, ("first", "endless", "short", "short")))

    async def interrupt_the_long_job() -> None:
        async with old.working(stop_timeout_s=0) as worker:
            await until(lambda: worker.statistics.done == 3)

    asyncio.run(interrupt_the_long_job())
    assert old.copy_to(new).status == 0
    new.is_mended = True
    assert new.work("endless") == Counter(["endless"])


def test_the_commits_of_an_earlier_delay_topic_leave_no_job_behind(old, new):
    old.task.using(run_after=HOUR).enqueue("delayed")
    stale = OffsetAndMetadata(1, uuid.uuid4().hex)
    steps = {TopicPartition(old.owned.delayed, each): stale for each in range(PARKED)}
    with sync.AdminClient(bootstrap_servers=old.servers) as admin:
        admin.alter_group_offsets(old.owned.delayed, steps)
    assert old.copy_to(new).status == 0
    assert [each[0] for each in new.jobs()] == ["delayed"]


def test_a_delayed_job_that_was_moved_on_but_not_deleted_yet_is_not_copied(old, new, shared_broker):
    old.task.using(run_after=HOUR).enqueue("moved")
    [moved] = shared_broker.records(old.owned.delayed)
    with sync.AdminClient(bootstrap_servers=old.servers) as admin:
        admin.alter_group_offsets(moved.topic, {(moved.topic, moved.partition): moved.offset + 1})
    assert old.copy_to(new).status == 0
    assert new.jobs() == []


@pytest.mark.parametrize("delay", [None, HOUR], ids=["waiting", "delayed"])
def test_a_job_at_the_offset_of_a_lost_one_is_copied(minikafka, broker, there, delay):
    name = uuid.uuid4().hex
    old = Shop(minikafka, broker.bootstrap_servers, name, share=False)
    topic = old.owned.delayed if delay else old.owned.jobs
    old.task.using(run_after=delay).enqueue("lost")
    [lost] = broker.records(topic)
    commit = OffsetAndMetadata(lost.offset + 1, leader_epoch=lost.leader_epoch)
    with sync.AdminClient(bootstrap_servers=old.servers) as admin:
        admin.alter_group_offsets(topic, {(topic, lost.partition): commit})
    lose_records(broker, topic, lost.partition)
    job = old.task.using(run_after=delay).enqueue("new")
    close_senders(old.queue._cluster)
    new = Shop(minikafka, there, name, share=False)
    assert old.copy_to(new).status == 0
    assert [job_id for _, job_id, *_ in new.jobs()] == [job.id]


def test_a_job_at_the_offset_of_a_lost_one_is_not_finished_in_a_share_group(
    minikafka, broker, there
):
    name = uuid.uuid4().hex
    old, new = (Shop(minikafka, each, name) for each in (broker.bootstrap_servers, there))
    old.task.enqueue("lost")
    with mock.patch.object(Upkeep, "delete_finished"):
        old.work("lost")
    lose_records(broker, old.owned.jobs)
    job = old.task.enqueue("new")
    assert old.copy_to(new).status == 0
    assert [job_id for state, job_id, *_ in new.jobs() if state == "waiting"] == [job.id]
    assert Shop(minikafka, old.servers, name, share=False).work("new") == {"new": 1}
    close_senders(old.queue._cluster)


def test_the_next_copy_replaces_the_instructions_at_the_destination(old, new):
    job = old.task.enqueue("waiting")
    assert old.copy_to(new).status == 0
    new.queue.cancel(job.id)
    assert old.copy_to(new).status == 0
    assert [state for state, *_ in new.jobs()] == ["waiting"]


def test_a_copy_beside_a_worker_warns_and_the_next_one_replaces_it(old, new):
    old.task.enqueue("early")
    assert old.copy_to(new).status == 0
    with old.running_worker():
        block_until(lambda: old.calls)
        assert old.copy_to(new, "--final").status == 1
        status, _, err = old.copy_to(new)
    assert (status, err[:8]) == (0, "warning:")
    old.task.enqueue("late")
    assert old.copy_to(new) == Outcome(status=0, out=mock.ANY, err="")
    assert new.work("late") == Counter(["late"])


def test_other_groups_continue_at_the_same_job_and_other_topics_are_copied_too(
    old, new, minikafka, shared_broker
):
    name, plain = TopicPartition(old.owned.jobs, 0), uuid.uuid4().hex
    old.queue.enqueue_many(map(old.task.job, ("gone", "seen", "x" * 500_000)))
    shared_broker.produce(plain, b"event")
    with sync.AdminClient(bootstrap_servers=old.servers) as admin:
        admin.delete_records({name: 1})
        admin.alter_group_offsets("audit", {name: 2})
    assert minikafka(*old.copy_arguments(new), plain, old.owned.delayed).status == 0
    with sync.AdminClient(bootstrap_servers=new.servers) as admin:
        assert admin.list_group_offsets("audit", [name])[name].offset == 1
        assert plain in admin.list_topics()
    assert new.jobs() == old.jobs()


@pytest.mark.long
def test_a_job_that_dies_again_at_its_old_offset_is_dead_and_calls_its_hook(old, new):
    job = old.task.enqueue("reject")
    old.work("hook of reject")
    assert old.copy_to(new).status == 0
    new.command("queue", "retry", new.name, job.id)
    assert new.work("hook of reject") == Counter(["reject", "hook of reject"])
    assert [each[:2] for each in new.jobs()] == [("dead", job.id)]


def test_a_hook_that_only_the_destination_has_had_is_not_called_for_copied_letters(old, new):
    old.queue._on_dead_hooks.clear()
    old.task.enqueue("reject")
    old.work("reject")
    new.work()
    assert old.copy_to(new).status == 0
    assert new.work() == Counter()
    new.task.enqueue("crashed")
    new.acknowledge(crashed="reject")
    assert new.work("hook of crashed") == Counter(["hook of crashed"])


class Progress(NamedTuple):
    done: int
    total: int


class Copied(NamedTuple):
    result: CopyResult
    destination: QueueDestination
    progress: list[Progress]


def copy_in_process(old: Shop, new: Shop) -> Copied:
    async def copy() -> Copied:
        source, progress = StoredQueue(old.owned.jobs, **old.client_options), []
        async with source, QueueDestination(source, **new.client_options) as destination:
            await destination.check()
            result = await destination.copy(lambda *now: progress.append(Progress(*now)))
        return Copied(result, destination, progress)

    return asyncio.run(copy())


@pytest.fixture
def with_letters(new_shop, shared_broker) -> Shop:
    """A queue with three dead letters: the first is deleted, and the job of the last was resent."""
    shop = new_shop(shared_broker.bootstrap_servers, keep_done=None)
    shop.queue._on_dead_hooks.clear()
    shop.task.enqueue("reject"), shop.task.enqueue("reject")
    shop.work("reject", "reject")
    job = shop.task.enqueue("reject, resent")
    shop.work("reject, resent")
    with sync.AdminClient(bootstrap_servers=shop.servers) as admin:
        admin.delete_records({(shop.owned.letters, 0): 1})
    shop.command("queue", "retry", shop.name, job.id)
    return shop


def test_a_copy_counts_its_progress_and_translates_what_it_knows_of_dead_letters(
    with_letters, new, shared_broker
):
    old = with_letters
    with sync.AdminClient(bootstrap_servers=old.servers) as admin:
        [letters] = admin.describe_topics([old.owned.letters])
    ends = TopicEnds(letters.id.hex(), {0: 2}, leader_epochs={0: 0})
    checkpoint = Checkpoint(frozenset({"*.on_dead"}), 0, ends)
    shared_broker.create_topic(old.owned.hooks, 1)
    shared_broker.produce(old.owned.hooks, checkpoint.encoded(), CHECKPOINT_KEY)
    result, destination, progress = copy_in_process(old, new)
    assert result.source == result.destination == Counter(waiting=1, dead=1, resent=1)
    assert progress[-1] == Progress(done=3, total=3)
    letters_id = destination.topics[new.owned.letters].id.hex()
    assert destination.checkpoint.ends == TopicEnds(letters_id, {0: 1}, leader_epochs={})
    [entry] = destination._resend_entries()
    assert "leader_epoch" not in json.loads(entry)


def test_a_copy_waits_for_brokers_that_learn_of_a_new_topic_late(with_letters, new, monkeypatch):
    with sync.AdminClient(bootstrap_servers=with_letters.servers) as admin:
        known_ids = {each.id for each in admin.describe_topics(sorted(with_letters.topics()))}

    async def look_up_late(*arguments) -> dict:
        found = await look_up(*arguments)
        for topic in found.values():
            if not topic.error_code and topic.topic_id not in known_ids:
                known_ids.add(topic.topic_id)
                topic.error_code = int(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        return found

    for module in copying, stored:
        monkeypatch.setattr(module, "look_up", look_up_late)
    assert with_letters.copy_to(new).status == 0
    assert new.jobs() == with_letters.jobs()


def test_copied_jobs_do_not_expire_although_they_would_at_the_source(old, new, shared_broker):
    shared_broker.create_topic(old.owned.jobs, 1, configs={"retention.ms": "86400000"})
    shared_broker.produce(old.owned.jobs, old.task.job("waiting").envelope)
    assert old.copy_to(new).status == 0
    with sync.AdminClient(bootstrap_servers=new.servers) as admin:
        [configs] = admin.describe_configs([ConfigResource.topic(new.owned.jobs)]).values()
    assert {name: configs[name].value for name in KEEP_ALL} == KEEP_ALL


def assert_refused(old: Shop, new: Shop, cause: str) -> None:
    def ends() -> dict:
        with sync.AdminClient(bootstrap_servers=new.servers) as admin:
            topics = admin.describe_topics(sorted(names)) if (names := new.topics()) else ()
            places = [(e.name, partition.index) for e in topics for partition in e.partitions]
            return admin.list_offsets(dict.fromkeys(places, -1))

    before = ends()
    status, out, err = old.copy_to(new)
    assert (status, out) == (1, ""), err
    [line] = err.splitlines()
    assert cause in line
    assert ends() == before


@pytest.mark.long_except("*-0")
@pytest.mark.parametrize("delay_h", [0, 1])
@pytest.mark.parametrize("was_copied", [False, True])
def test_a_destination_with_jobs_of_its_own_is_refused(old, new, was_copied, delay_h):
    old.task.enqueue("ours")
    if was_copied:
        assert old.copy_to(new).status == 0
    new.task.using(run_after=delay_h * HOUR).enqueue("theirs")
    assert_refused(old, new, "queue delete")


def test_a_copy_of_only_the_job_topic_has_to_be_deleted_first(old, new, monkeypatch):
    old.task.enqueue("first")
    with monkeypatch.context() as as_plain_topic:
        as_plain_topic.setattr("minikafka.cli.copying.plan.is_task_name", lambda _: False)
        assert old.copy_to(new).status == 0
    old.task.enqueue("second")
    old.task.using(run_after=HOUR).enqueue("later")
    assert_refused(old, new, "queue delete")
    new.command("queue", "delete", new.name, "--yes")
    assert old.copy_to(new).status == 0
    assert new.jobs() == old.jobs()


def test_a_copy_that_was_used_is_replaced_only_after_its_deletion(old, new):
    old.task.enqueue("once")
    with new.running_worker():
        assert_refused(old, new, "workers")
    assert old.copy_to(new).status == 0
    assert new.work("once") == Counter(["once"])
    assert_refused(old, new, "queue delete")
    new.command("queue", "delete", new.name, "--yes")
    assert old.copy_to(new).status == 0


def test_a_copy_counts_as_used_if_a_job_has_finished_behind_a_long_one(
    new_shop, shared_broker, there
):
    old, new = (
        new_shop(each, share=False, keep_done=None)
        for each in (shared_broker.bootstrap_servers, there)
    )
    old.queue.enqueue_many(map(old.task.job, ("endless", "short")))
    assert old.copy_to(new).status == 0

    async def interrupt_the_long_job() -> None:
        async with new.working(stop_timeout_s=0) as worker:
            await until(lambda: worker.statistics.done == 1)

    asyncio.run(interrupt_the_long_job())
    assert_refused(old, new, "queue delete")


def test_a_destination_without_share_groups_is_refused(old, new, monkeypatch):
    monkeypatch.setattr(QueueDestination, "has_share_groups", False)
    old.task.enqueue("waiting")
    assert_refused(old, new, "share.version")


def test_a_queue_is_copied_only_when_its_open_transaction_has_ended(old, new, monkeypatch):
    monkeypatch.setattr("minikafka.cli.copying.transactions.FINAL_WAIT_S", 0)
    old.task.enqueue("early")
    with sync.Producer(bootstrap_servers=old.servers, transactional_id=old.name) as producer:
        producer.begin_transaction()
        producer.send_and_wait(old.owned.jobs, old.task.job("late").envelope)
        assert (old.copy_to(new, "--final").status, new.topics()) == (1, set())
        producer.commit_transaction()
    monkeypatch.undo()
    assert old.copy_to(new, "--final")[::2] == (0, "")
    assert len(new.jobs()) == 2


def test_a_queue_whose_pause_cannot_be_read_is_not_copied(old, new, monkeypatch):
    monkeypatch.setattr(StoredQueue, "instructions_of", mock.AsyncMock(return_value=None))
    old.task.enqueue("waiting")
    assert_refused(old, new, old.name)


def test_a_copy_is_not_replaced_from_another_source(old, new):
    old.task.enqueue("moved")
    assert old.copy_to(new).status == 0
    old.command("queue", "delete", old.name, "--yes")
    close_senders(old.queue._cluster)
    old.task.enqueue("late")
    assert_refused(old, new, "queue delete")


def test_a_missing_queue_the_same_cluster_and_too_few_partitions_are_refused(
    new_shop, shared_broker, new
):
    old = new_shop(shared_broker.bootstrap_servers, partitions=2)
    assert_refused(old, new, old.owned.jobs)
    old.task.enqueue("ours")
    assert_refused(old, old, "same cluster")
    with sync.AdminClient(bootstrap_servers=new.servers) as admin:
        admin.create_topics([NewTopic(new.owned.jobs, 1)])
    assert_refused(old, new, "partitions")


def test_the_bookkeeping_in_a_copy_by_another_tool_is_not_misread(old, new, shared_broker):
    old.task.enqueue("reject"), old.task.enqueue("retry, old")
    old.work("hook of reject", "retry, old")
    old.command("queue", "retry", old.name)
    old.work("retry, old")
    mirror(shared_broker, old, new)
    new.task.enqueue("retry, new")
    assert new.work("retry, new") == Counter(["retry, new"])
    new.task.enqueue("crashed")
    new.acknowledge(crashed="reject")
    assert new.work("hook of crashed") == Counter(["hook of crashed"])
    assert [each[2:4] for each in new.jobs() if each[0] == "retrying"] == [('"retry, new"', 2)]


def mirror(broker: Broker, old: Shop, new: Shop) -> None:
    """Copy the records as MirrorMaker does, but none of the marks that compaction may remove."""
    with (
        sync.AdminClient(bootstrap_servers=old.servers) as source,
        sync.AdminClient(bootstrap_servers=new.servers) as target,
        sync.Producer(bootstrap_servers=new.servers) as producer,
    ):
        for topic in source.describe_topics(sorted(old.topics())):
            target.create_topics([NewTopic(topic.name, len(topic.partitions))])
            for e in broker.records(topic.name):
                if topic.name != old.owned.hooks or e.key == b"checkpoint":
                    producer.send(e.topic, e.value, e.key, e.headers, e.partition, e.timestamp)


def test_a_queue_is_deleted_with_all_that_it_owns_but_not_unasked_or_beside_a_worker(
    old, minikafka
):
    old.task.enqueue("retry")
    delete = "queue", "delete", old.name, "-b", old.servers
    assert minikafka(*delete).status == 2  # There is no terminal.
    assert minikafka(*delete, "--dry-run", "--yes").status == 0
    with old.running_worker(), sync.AdminClient(bootstrap_servers=old.servers) as admin:
        block_until(lambda: {e.group_id for e in admin.list_groups()} >= set(old.owned.groups))
        assert minikafka(*delete, "--yes").status == 1
    with sync.AdminClient(bootstrap_servers=old.servers) as admin:
        admin.create_topics([NewTopic(each, 1) for each in set(old.owned) - old.topics()])
        [result] = old.command("queue", "delete", old.name, "--yes")
        assert (result["topics"], result["deleted"]) == (sorted(old.owned), True)
        left = [*admin.list_topics(), *(each.group_id for each in admin.list_groups())]
    assert [each for each in left if old.name in each] == []
    assert minikafka(*delete, "--yes").status == 1
    assert minikafka("queue", "delete", "a.b", "-b", old.servers, "--yes").status == 2
