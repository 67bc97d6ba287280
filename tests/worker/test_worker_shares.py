"""The worker in a share group. tests/kafka runs the tests that use `jobs` with Apache Kafka."""

import asyncio
import contextlib
import os
import uuid
from collections.abc import AsyncGenerator, AsyncIterator, Iterator
from typing import Any

import pytest

from minikafka import (
    Acl,
    AclFilter,
    AdminClient,
    ConfigChange,
    ConfigResource,
    Consumer,
    DeadLetter,
    DeadLetterTopic,
    ErrorCode,
    KafkaError,
    NewTopic,
    Pause,
    Producer,
    Reject,
    Retry,
    ShareConsumer,
    Tasks,
    Threads,
    UnsupportedByCluster,
    Worker,
    current_attempt,
    sync,
)
from minikafka.broker.config.broker import STANDARD_AUTHORIZER
from minikafka.client.share import group_setup
from minikafka.client.share.group_setup import ISOLATION, LIMIT, RENEWAL, RESET, TOPIC
from minikafka.testing.broker import Broker

from ..support.waiting import DEADLINE_MS, DEADLINE_S, until
from .workers import working


class Jobs:
    """A topic with one partition, and a share group with the same name."""

    def __init__(self, servers: str, admin: AdminClient) -> None:
        self.servers, self.admin, self.name = servers, admin, str(uuid.uuid4())
        self.group = ConfigResource.group(self.name)

    async def send(self, *values: bytes, headers: Any = ()) -> None:
        async with Producer(bootstrap_servers=self.servers) as producer:
            for value in values:
                await producer.send(self.name, value, b"key", headers)

    async def configure(self, configs: dict[str, str]) -> None:
        changes = [ConfigChange(*each) for each in configs.items()]
        await self.admin.incremental_alter_configs({self.group: changes})
        async with asyncio.timeout(DEADLINE_S):  # Kafka's controller knows them first.
            while not configs.items() <= (await self.configs()).items():
                pass

    async def configs(self) -> dict[str, str | None]:
        found = (await self.admin.describe_configs([self.group]))[self.group]
        return {name: each.value for name, each in found.items()}

    def consumer(self, **options: Any) -> ShareConsumer:
        return ShareConsumer(
            self.name, bootstrap_servers=self.servers, group_id=self.name, **options
        )

    def worker(self, handler: Any, **options: Any) -> Worker:
        return Worker(self.consumer(), handler, **{"retry_backoff_ms": 1} | options)

    async def letters(self, topic: str | None = None) -> list[DeadLetter]:
        dead = DeadLetterTopic(topic or f"dlq.{self.name}", bootstrap_servers=self.servers)
        return [each async for each in dead.letters()]

    async def left(self) -> list[bytes]:
        """Return the records that the group delivers before a new one."""
        await self.send(b"end")
        values: list[bytes] = []
        async with self.consumer(acknowledgement_mode="implicit") as consumer:
            while (value := (await consumer.getone(DEADLINE_MS)).value) != b"end":
                values.append(value)
        return values


@contextlib.asynccontextmanager
async def new_jobs(servers: str) -> AsyncGenerator[Jobs]:
    async with AdminClient(bootstrap_servers=servers) as admin:
        jobs = Jobs(servers, admin)
        await admin.create_topics([NewTopic(jobs.name, 1, 1)])
        yield jobs


@pytest.fixture
def servers(shared_broker) -> str:
    return shared_broker.bootstrap_servers


@pytest.fixture
async def jobs(servers) -> AsyncIterator[Jobs]:
    async with new_jobs(servers) as jobs:
        yield jobs


async def finish(worker: Worker, count: int) -> None:
    async with asyncio.timeout(DEADLINE_S), worker:
        await worker.run(until=lambda now: now.done + now.failed >= count)


def pause(record) -> None:
    raise Pause


@pytest.mark.long
async def test_workers_share_a_burst_that_was_written_to_one_partition_before_them(jobs):
    await jobs.send(*(b"%d" % number for number in range(100)))
    all_at_once, seen = asyncio.Barrier(10), []

    async def handle(record) -> None:
        seen.append(int(record.value))
        if len(seen) <= 10:
            await all_at_once.wait()

    workers = [jobs.worker(handle, concurrency=Tasks(2)) for _ in range(5)]
    async with contextlib.AsyncExitStack() as stack:
        for worker in workers:
            await stack.enter_async_context(working(worker))
        await until(lambda: sum(each.statistics.done for each in workers) == 100)
    assert sorted(seen) == list(range(100))
    assert await jobs.left() == []


async def test_retries_and_pauses_use_no_deliveries(jobs):
    await jobs.configure({LIMIT: "2"})
    await jobs.send(b"reject", b"retry", b"pause", headers=[("trace", b"1")])
    calls = []

    def handle(record) -> None:
        calls.append((record.value, current_attempt(), record.delivery_count))
        if calls.count((b"pause", 1, 1)) < 7 or record.value != b"pause":
            raise {b"reject": Reject, b"retry": Retry, b"pause": Pause}[record.value]

    options = {"max_attempts": 7, "retry_backoff_max_ms": 1, "dead_letter_topic": f"{jobs.name}.d"}
    await finish(jobs.worker(handle, concurrency=Threads(3), **options), 3)
    assert {count for _, _, count in calls} == {1}
    letters = await jobs.letters(f"{jobs.name}.d")
    assert sorted((each.value, each.attempts, each.headers) for each in letters) == [
        (b"reject", 1, (("trace", b"1"),)),
        (b"retry", 7, (("trace", b"1"),)),
    ]
    assert (await jobs.configs())[TOPIC] == f"dlq.{jobs.name}.d"
    assert await jobs.left() == []


async def test_a_job_that_each_stop_releases_becomes_a_dead_letter_before_it_is_dropped(jobs):
    await jobs.configure({LIMIT: "3"})
    await jobs.send(b"job")
    async with asyncio.timeout(DEADLINE_S), jobs.worker(pause) as worker:
        for _ in range(2):
            worker.resume()
            await worker.run(until=lambda _: worker.is_paused)
        await worker.run(until=lambda statistics: statistics.failed == 1)
    (letter,) = await jobs.letters()
    assert (letter.value, letter.attempts) == (b"job", 2)
    assert letter.error.startswith("TooManyDeliveries")


async def test_if_the_worker_cannot_write_the_last_dead_letter_the_broker_does(jobs, monkeypatch):
    async def crash(*_) -> None:
        raise MemoryError

    await jobs.configure({LIMIT: "2"})
    await jobs.send(b"job", headers=[("trace", b"1")])
    monkeypatch.setattr(Producer, "send_and_wait", crash)
    for _ in range(2):
        async with working(jobs.worker(int, max_attempts=1)) as worker:
            await until(lambda worker=worker: worker.statistics.side_failures)
    async with asyncio.timeout(DEADLINE_S):
        while not (letters := await jobs.letters()):
            pass
    assert [(each.value, each.headers, each.attempts) for each in letters] == [
        (b"job", (("trace", b"1"),), 2)
    ]


async def test_dead_letters_have_the_original_bytes_also_if_the_deserializer_fails(jobs):
    await jobs.send(b"007", b"seven")
    seen = []

    def handle(record) -> None:
        seen.append((record.value, record.delivery_count))
        raise Reject

    await finish(Worker(jobs.consumer(value_deserializer=int), handle), 2)
    letters = {each.value: each.error.partition(":")[0] for each in await jobs.letters()}
    assert (seen, letters) == ([(7, 1)], {b"007": "Reject", b"seven": "ValueError"})
    assert await jobs.left() == []


async def test_a_dead_letter_waits_for_its_topic_and_points_to_a_record_that_is_too_large(
    jobs, caplog
):
    topic, value = ConfigResource.topic(f"dlq.{jobs.name}"), os.urandom(5000)
    await jobs.admin.create_topics([NewTopic(topic.name, 1, 1, {"max.message.bytes": "100"})])
    await jobs.send(value)
    async with working(jobs.worker(int, max_attempts=1)) as worker:
        await until(lambda: topic.name in caplog.text)
        larger = ConfigChange("max.message.bytes", "1000")
        await jobs.admin.incremental_alter_configs({topic: [larger]})
        await until(lambda: worker.statistics.failed)
    (letter,) = await jobs.letters()
    assert (letter.value, letter.attempts, letter.error[:9]) == (value, 1, "TypeError")
    assert await jobs.left() == []


async def test_a_record_that_cannot_be_decompressed_gets_a_letter_that_points_to_it(jobs):
    async with Producer(bootstrap_servers=jobs.servers, compression_type="gzip") as producer:
        await producer.send(jobs.name, bytes(5000))
    await finish(Worker(jobs.consumer(max_decompressed_bytes=1000), print), 1)
    (letter,) = await jobs.letters()
    assert (letter.value, "max_decompressed_bytes" in letter.error) == (bytes(5000), True)
    assert await jobs.left() == []


async def test_a_stop_finishes_running_jobs_and_releases_the_others_at_once(jobs):
    await jobs.send(b"running", b"in backoff")
    may_end = asyncio.Event()

    async def handle(record) -> None:
        if record.value == b"in backoff":
            raise Retry(after_s=3600)
        await may_end.wait()

    async with working(jobs.worker(handle, concurrency=Tasks(2), stop_timeout_s=600)) as first:
        await until(lambda: first.statistics.retried)
        first.stop()
        await until(lambda: first.statistics.in_flight == 1)
        left = await jobs.left()
        may_end.set()
    assert left == [b"in backoff"]
    assert await jobs.left() == []


async def test_aborted_jobs_are_skipped_and_delayed_ones_arrive(jobs):
    async with Producer(bootstrap_servers=jobs.servers, transactional_id=jobs.name) as producer:
        with contextlib.suppress(LookupError):
            async with producer.transaction():
                await producer.send_and_wait(jobs.name, b"aborted")
                raise LookupError
    async with Producer(bootstrap_servers=jobs.servers) as producer:
        await producer.send_later(jobs.name, b"later", delay_s=0.01)
    seen = []
    await finish(jobs.worker(seen.append, isolation_level="read_committed"), 1)
    assert [each.value for each in seen] == [b"later"]


async def test_the_users_configs_stay_and_a_conflict_is_an_error(jobs):
    chosen = {RESET: "latest", ISOLATION: "read_uncommitted", TOPIC: f"dlq.{jobs.name}.own"}
    await jobs.configure(chosen)
    async with jobs.worker(print):
        assert chosen.items() <= (await jobs.configs()).items()
    for name, configs in [(ISOLATION, chosen), (RENEWAL, {RENEWAL: "false"})]:
        await jobs.configure(configs)
        with pytest.raises(KafkaError, match=name) as raised:
            await jobs.worker(print, isolation_level="read_committed").start()
        assert raised.value.code is ErrorCode.INVALID_CONFIG


async def test_a_paused_worker_takes_no_records(jobs):
    await jobs.send(b"job")
    paused, seen = jobs.worker(print), []
    paused.pause()
    async with working(paused):
        await finish(jobs.worker(seen.append), 1)
    assert seen[0].delivery_count == 1


@pytest.mark.parametrize("option", ["exactly_once", "order_by_key", "producer"])
def test_the_options_for_consumer_groups_are_refused(option):
    with pytest.raises(ValueError, match=option):
        Worker(ShareConsumer("t", group_id="g"), print, **{option: True})


def test_a_blocking_consumer_is_refused():
    with pytest.raises(TypeError, match="sync"):
        Worker(sync.ShareConsumer("t", group_id="g"), print)  # type: ignore[arg-type]


@pytest.mark.parametrize("level", ["read_uncommitted", "committed"])
def test_an_isolation_level_that_would_not_apply_is_refused(level):
    with pytest.raises(ValueError, match=level):
        Worker(Consumer("t"), print, isolation_level=level)


@pytest.fixture(scope="module")
def own_broker() -> Iterator[Broker]:
    """A broker whose time may advance, and on which a resource without ACLs is open to all."""
    configs = (
        f"authorizer.class.name={STANDARD_AUTHORIZER}",
        "allow.everyone.if.no.acl.found=true",
    )
    with Broker(*(part for each in configs for part in ("-c", each))) as broker:
        yield broker


@pytest.fixture
async def own_jobs(own_broker) -> AsyncIterator[Jobs]:
    async with new_jobs(own_broker.bootstrap_servers) as jobs:
        yield jobs


@pytest.mark.slow
async def test_locks_are_renewed_while_a_job_runs_and_in_its_backoff(
    own_broker, own_jobs, monkeypatch
):
    await own_jobs.send(b"long", b"in backoff")
    may_end, renewals, calls = asyncio.Event(), [], []
    acknowledge = ShareConsumer.acknowledge

    def watched(consumer, record, kind="accept"):
        result = acknowledge(consumer, record, kind)
        result.add_done_callback(lambda _: renewals.append(record.value))
        return result

    async def handle(record) -> None:
        calls.append(record.value)
        if record.value == b"in backoff":
            raise Retry(after_s=3600)
        await may_end.wait()

    monkeypatch.setattr(ShareConsumer, "acknowledge", watched)
    monkeypatch.setattr("minikafka.worker.shares.source.RENEW_AFTER", 0)
    async with working(own_jobs.worker(handle, concurrency=Tasks(2))) as worker:
        await until(lambda: worker.statistics.retried)
        for _ in range(2):  # Together, this is longer than a lock.
            await asyncio.to_thread(own_broker.clock.advance, seconds=16)
            renewals.clear()
            await until(lambda: min(map(renewals.count, calls)) >= 2)
        may_end.set()
    async with own_jobs.consumer() as consumer:
        record = await consumer.getone(DEADLINE_MS)
    assert (len(calls), record.value, record.delivery_count) == (2, b"in backoff", 2)


@pytest.mark.slow
async def test_an_advance_of_the_workers_clock_ends_backoff_but_no_locks(own_broker, own_jobs):
    await own_jobs.send(b"job")
    calls = []

    def handle(record) -> None:
        calls.append((current_attempt(), record.delivery_count))
        if current_attempt() < 7:
            raise Retry(after_s=3600)

    worker = own_jobs.worker(handle, clock=own_broker.clock, max_attempts=7)
    async with working(worker):
        for count in range(1, 7):
            await until(lambda: worker.statistics.retried == count)  # noqa: B023
            await asyncio.to_thread(own_broker.clock.advance, hours=1)
        await until(lambda: worker.statistics.done)
    assert calls == [(attempt, 1) for attempt in range(1, 8)]
    assert (await own_jobs.left(), await own_jobs.letters()) == ([], [])


async def allow_only(jobs: Jobs, kind: str, name: str, *operations: str) -> None:
    await jobs.admin.create_acls([Acl("User:*", each, kind, name) for each in operations])


@pytest.mark.slow
async def test_without_permission_for_configs_it_starts_only_if_it_loses_nothing(own_jobs):
    await allow_only(own_jobs, "group", own_jobs.name, "read", "describe-configs")
    for name, value in {
        ISOLATION: "read_committed",
        RESET: "earliest",
        group_setup.COPY: "true",
        TOPIC: f"dlq.{own_jobs.name}",
    }.items():
        with pytest.raises(KafkaError, match=f"{name}={value}") as raised:
            await own_jobs.worker(print, isolation_level="read_committed").start()
        assert raised.value.code is ErrorCode.GROUP_AUTHORIZATION_FAILED
        may_configure = Acl("User:*", "alter-configs", "group", own_jobs.name)
        await own_jobs.admin.create_acls([may_configure])
        await own_jobs.configure({name: value})
        await own_jobs.admin.delete_acls([AclFilter(operation="alter-configs")])
    async with own_jobs.worker(print, isolation_level="read_committed"):
        pass


@pytest.mark.slow
async def test_it_does_not_start_if_the_brokers_write_no_dead_letters(own_jobs, monkeypatch):
    monkeypatch.setattr(group_setup, "DEAD_LETTER_VERSION", 3)  # as on an older Kafka
    await own_jobs.send(b"job")
    with pytest.raises(UnsupportedByCluster, match=own_jobs.name):
        await own_jobs.worker(print).start()
    await own_jobs.configure({RESET: "earliest"})
    async with own_jobs.consumer() as consumer:
        assert (await consumer.getone(DEADLINE_MS)).delivery_count == 1
