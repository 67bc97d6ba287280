"""Ticks on a real cluster. tests/kafka runs those with `servers` on Apache Kafka too."""

import asyncio
import contextlib
import time
from datetime import UTC, datetime, timedelta

import pytest
import time_machine

from minikafka import KafkaError, KafkaTimeout, TopicPartition
from minikafka.client.copies import CopyProducer
from minikafka.client.reading import Reader, Scan
from minikafka.tasks import Job, Queue, QueueWorker, current_job
from minikafka.tasks.service.metrics import NEXT_TICK, page
from minikafka.tasks.worker.queue_worker import for_child
from minikafka.tasks.worker.scheduler import Scheduler
from minikafka.testing import Queues
from minikafka.worker.calls import HandlerCall

from ...support.effort import variants
from ...support.queue_admin import admin as admin
from ...support.queue_admin import now_ms
from ...support.queue_admin import servers as servers
from ...support.waiting import DEADLINE_MS, until

HOUR = 3_600_000


class Hourly:
    """A queue with an hourly schedule, and two schedulers whose clock the test sets."""

    def __init__(self, name: str, address: str) -> None:
        self.queue = Queue(name, partitions=1, bootstrap_servers=address)
        self.queue.task(print).schedule(every=timedelta(hours=1))
        self.now = self.start = (now_ms() // HOUR - 10) * HOUR
        self.one, self.other = (Scheduler(self.queue, lambda: self.now, self.now) for _ in "ab")

    async def send(self, scheduler: Scheduler, hour: int) -> None:
        self.now = self.start + hour * HOUR
        await scheduler.send_due(self.now)

    async def sent_until(self, hour: int) -> list[float]:
        hours = []
        async with Reader(**self.queue._cluster.options) as reader:
            scan = Scan(reader, {TopicPartition(self.queue.names.topic, 0): 0}, DEADLINE_MS)
            while hour not in hours:
                jobs = [Job.parse(each.value) async for some in scan.new_records() for each in some]
                hours += [(job.run_after.timestamp() * 1000 - self.start) / HOUR for job in jobs]
        return hours


@pytest.fixture
async def hourly(name, servers):
    made = Hourly(name, servers)
    yield made
    await made.one.close()
    await made.other.close()


@pytest.mark.parametrize("has_committed", [False, True])
async def test_a_sender_that_freezes_at_its_commit_doubles_no_tick(
    hourly, monkeypatch, has_committed
):
    async def is_behind(_) -> bool:
        return True  # as if it had looked just before the commit

    async def commit_slowly(producer) -> None:
        monkeypatch.undo()
        await (producer.commit_transaction() if has_committed else producer.flush())
        monkeypatch.setattr(hourly.other, "_is_behind", is_behind)
        await hourly.send(hourly.other, 1)
        if not has_committed:
            await producer.commit_transaction()

    monkeypatch.setattr(CopyProducer, "commit_transaction", commit_slowly)
    with contextlib.suppress(KafkaError):
        await hourly.send(hourly.one, 1)
    await hourly.send(hourly.other, 2)
    assert await hourly.sent_until(2) == [1, 2]


async def test_a_purge_neither_ends_nor_repeats_a_schedule(hourly, admin):
    await hourly.send(hourly.one, 1)
    group = hourly.queue.names.group
    while not (state := await admin.describe_queue(group, hourly.now)).schedules:
        await asyncio.sleep(0.02)
    assert state.schedules[0][-2:] == (hourly.now, hourly.now + HOUR)
    await admin.purge(
        state, (await admin.plan_purge(state, ["waiting", "delayed", "dead"])).deletions, now_ms()
    )
    await hourly.send(hourly.other, 1)
    await hourly.send(hourly.other, 5)
    assert await hourly.sent_until(5) == [5]


async def test_old_and_new_workers_send_each_tick_once(name, servers, monkeypatch):
    seen = {"removed": [], "kept": [], "added": []}

    async def note(which: str) -> None:
        seen[which].append(current_job().run_after)

    def worker(*names: str) -> QueueWorker:
        task = Queue(name, partitions=2, bootstrap_servers=servers).task(note)
        for each in names:
            task.schedule(every=timedelta(seconds=1), args=[each], name=each)
        return QueueWorker(task.queue)

    monkeypatch.setattr("minikafka.tasks.schedule.OUTAGE_MS", DEADLINE_MS)
    async with worker("kept", "added") as new:
        runs = [asyncio.create_task(new.run())]
        async with worker("removed", "kept") as old:
            runs.append(asyncio.create_task(old.run()))
            await until(lambda: all(len(each) >= 2 for each in seen.values()))
        stopped_s = now_ms() / 1000
        await until(lambda: max(seen["kept"]).timestamp() > stopped_s)
    await asyncio.gather(*runs)
    assert max(seen["removed"]).timestamp() <= stopped_s
    assert all(len(set(each)) == len(each) for each in seen.values())


async def test_a_scheduler_that_cannot_start_is_reported_and_tries_again(
    queue, shared_broker, monkeypatch
):
    queue.task(print).schedule(every=timedelta(days=3))
    monkeypatch.setattr(Scheduler, "_take_over", lambda _: 1 / 0)
    async with QueueWorker(queue) as worker:
        await until(lambda: worker.statistics.side_failures)
        await asyncio.to_thread(shared_broker.clock.advance, days=3)
        monkeypatch.undo()
        await worker.run(until=lambda now: now.done)


def test_only_the_clock_of_the_kit_makes_ticks(any_queue, queues, shared_broker):
    any_queue.task(print).schedule(every=timedelta(seconds=1))
    assert queues.run(any_queue).done == 0
    shared_broker.clock.advance(days=3)
    assert [queues.run(any_queue).done for _ in range(2)] == [1, 0]


@pytest.mark.parametrize("before_tick_s", [30, 270])
def test_no_tick_falls_into_a_test_by_chance(name, shared_broker, before_tick_s):
    queue, clock, counts = Queue(name, partitions=1), shared_broker.clock, []
    queue.task(print).schedule(cron="*/5 * * * *")
    clock.advance(seconds=-(time.time() + clock.ahead_s + before_tick_s) % 300)
    with Queues(shared_broker) as queues:
        for minutes in 4, 1, 4:
            clock.advance(minutes=minutes)
            counts.append(queues.run(queue).done)
    assert counts == [0, 1, 0]


@pytest.mark.parametrize("weekday", variants(range(7), 4))
def test_a_week_has_five_ticks_on_workdays_and_none_from_the_future(name, shared_broker, weekday):
    queue, clock, ticks = Queue(name, partitions=1), shared_broker.clock, []
    queue.task(lambda: ticks.append(current_job().run_after), name="a").schedule(cron="0 6 * * 1-5")
    noon = datetime(2001, 1, 1 + weekday, 12, tzinfo=UTC).timestamp()
    clock.advance(seconds=(noon - time.time() - clock.ahead_s) % (7 * 24 * 3600))
    with Queues(shared_broker) as queues:
        for _ in range(7):
            clock.advance(days=1)
            queues.run(queue)
            assert ticks[-1].timestamp() <= time.time() + clock.ahead_s
    assert ticks == sorted(set(ticks))
    assert sorted(each.weekday() for each in ticks) == [0, 1, 2, 3, 4]


def test_ticks_and_delays_follow_a_test_that_travels_to_the_past(name, broker):
    queue, seen = Queue(name, partitions=1), []
    task = queue.task(lambda: seen.append(current_job().run_after), name="note")
    task.schedule(cron="0 6 * * *")
    five, six, seven = (datetime(2020, 2, 3, hour, tzinfo=UTC) for hour in (5, 6, 7))
    with Queues(broker) as queues, time_machine.travel(five) as traveller:
        task.using(run_after=seven).enqueue()
        broker.clock.advance(hours=1)
        queues.run(queue)
        assert seen == [six]
        traveller.shift(timedelta(hours=1))
        queues.run(queue)
        assert seen == [six, seven]


async def test_the_first_tick_of_a_schedule_outlasts_a_failed_send(hourly, monkeypatch):
    monkeypatch.setattr(Scheduler, "_take_over", lambda _: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        await hourly.send(hourly.one, 1)
    assert hourly.one.next_ticks_ms == {"print": hourly.now}
    monkeypatch.undo()
    await hourly.send(hourly.one, 1)
    assert hourly.one.next_ticks_ms == {"print": hourly.now + HOUR}
    assert await hourly.sent_until(1) == [1]


def late_schedules(caplog) -> list[str]:
    return [each.args[0] for each in caplog.records if each.funcName == "schedule"]


async def test_a_worker_has_the_schedules_of_its_lifespan_and_warns_of_later_ones(queue, caplog):
    task = queue.task(print)
    declare = queue.task(lambda: task.schedule(cron="@yearly", name="late"), name="declare")
    queue.lifespan = lambda: contextlib.nullcontext(task.schedule(cron="@yearly"))
    async with QueueWorker(queue) as worker:
        task.schedule(cron="@yearly")
        _, chunks, *_ = await page({"g": worker}, {}, "/metrics")
        lines = b"".join(chunks).decode().splitlines()
        [sample] = [each for each in lines if each.startswith(NEXT_TICK.name)]
        assert time.gmtime(float(sample.split()[-1]))[1:6] == (1, 1, 0, 0, 0)
        await declare.aenqueue()
        await worker.run(until=lambda now: now.done)
    task.schedule(cron="@yearly", name="for the next worker")
    assert late_schedules(caplog) == ["late"]


def test_a_child_process_warns_of_a_schedule_that_its_parent_cannot_see(caplog):
    task = Queue("mail").task(print)
    call = HandlerCall(for_child(task.queue, task.queue.handle))
    with contextlib.closing(call):
        task.schedule(cron="@daily")
    assert late_schedules(caplog) == ["print"]


async def test_a_tick_that_takes_too_long_counts_as_an_outage(hourly, monkeypatch):
    monkeypatch.setattr("minikafka.tasks.worker.scheduler.TIMEOUT_MS", 1)
    monkeypatch.setattr(Scheduler, "_read", lambda _: asyncio.Event().wait())
    with pytest.raises(KafkaTimeout):
        await hourly.send(hourly.one, 1)
