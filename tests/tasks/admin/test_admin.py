"""The state and the purge of queues. tests/kafka runs these tests with Apache Kafka too."""

import asyncio

import pytest

from minikafka import (
    DeadLetterTopic,
    ErrorCode,
    KafkaError,
    NewTopic,
    Producer,
    Tasks,
    TopicPartition,
)
from minikafka.client.reading import ScanProgress, read_range
from minikafka.hosting.clock import REAL_CLOCK
from minikafka.tasks.admin import admin as queues
from minikafka.tasks.admin.search import JobQuery, Search
from minikafka.tasks.admin.state import NEW_LETTER_MS
from minikafka.tasks.formats.names import TASK_PREFIX

from ...support.agreement import create_topics
from ...support.queue_admin import DAY_S, Shop, envelope, now_ms
from ...support.queue_admin import admin as admin
from ...support.queue_admin import servers as servers


@pytest.fixture
def shop(servers, admin) -> Shop:
    return Shop(servers, admin)


async def test_a_task_queue_is_known_before_its_first_worker(servers, admin):
    mail, sent_ms = Shop(servers, admin, TASK_PREFIX), now_ms() - 60_000
    await mail.send(envelope("welcome", 7), envelope("welcome", 8), timestamp_ms=sent_ms)
    before_ms = now_ms()
    await mail.send(envelope("late"), delay_s=14 * DAY_S)
    await mail.send(envelope("soon", "a"), delay_s=7 * DAY_S)
    group_id = await admin.group_of(mail.name.removeprefix(TASK_PREFIX))
    state = await admin.describe_queue(group_id, sent_ms + 5000)
    assert (state.waiting, state.oldest_age_ms, state.workers) == (2, 5000, 0)
    assert (state.delayed, state.dead, state.needs_worker, state.group_type) == (2, 0, True, None)
    assert [each[3:5] for each in state.oldest_jobs] == [("welcome", "7")]
    assert [each[3:5] for each in state.delayed_jobs] == [("soon", '"a"'), ("late", "")]
    assert before_ms <= state.next_due_ms - 7 * DAY_S * 1000 <= now_ms() + 1


async def test_a_transaction_marker_is_no_job(shop):
    async with Producer(bootstrap_servers=shop.servers, transactional_id=shop.name) as producer:
        for _ in range(3):
            async with producer.transaction():
                await producer.send(shop.name, b"tick", partition=0)
    await shop.commit(5)
    assert not (await shop.state(waiting=0)).needs_worker
    await shop.commit(0)
    await shop.state(waiting=3, upper_bounds=())
    assert await shop.purge("waiting") == ({"waiting": 3}, False, [])


async def test_a_count_stops_reading_large_records_and_says_so(shop, monkeypatch):
    monkeypatch.setattr(queues, "MAX_READ_BYTES", 1000)
    await shop.send(*[b"x" * 100] * 300)
    await shop.commit(0)
    state = await shop.state()
    assert (state.waiting, state.upper_bounds, len(state.oldest_jobs)) == (300, ("waiting",), 1)


@pytest.mark.parametrize("share", [False, True])
async def test_a_worker_with_a_long_job_and_dead_letters(shop, share, monkeypatch):
    release = asyncio.Event()

    async def handle(record) -> None:
        if record.value == b"long":
            await release.wait()
        elif record.value == b"bad":
            raise ValueError(record.value)

    await shop.send(b"long", b"good", b"bad", b"bad")
    dead = f"{shop.name}.dead"
    async with shop.worker(
        handle, share=share, concurrency=Tasks(4), dead_letter_topic=dead
    ) as worker:
        running = asyncio.create_task(worker.run(until=lambda now: now.done == 2))
        state = await shop.state(waiting=1, workers=1, dead=2, new_dead=2, needs_worker=False)
        assert [each.arguments for each in state.oldest_jobs] == ["long"]
        release.set()
        await running
    await DeadLetterTopic(dead, bootstrap_servers=shop.servers).resend(offset=0)
    await shop.state(waiting=1, workers=0, dead=1, needs_worker=True)
    for limit in (queues.MAX_READ_LETTERS, 1):  # With 1, it counts offsets.
        monkeypatch.setattr(queues, "MAX_READ_LETTERS", limit)
        shop.admin._letters.clear()
        await shop.state(dead=1, new_dead=1)
        later = await shop.admin.describe_queue(shop.name, now_ms() + NEW_LETTER_MS + 1000)
        assert (later.dead, later.new_dead) == (1, 0)
    plan = await shop.admin.plan_purge(await shop.state(), ["waiting"])
    assert plan.endangers_letters
    await shop.purge("dead")
    await shop.state(dead=0, waiting=1)


@pytest.mark.parametrize("share", [False, True])
async def test_a_running_worker_continues_after_a_purge(shop, share):
    release, seen = asyncio.Event(), []

    async def handle(record) -> None:
        seen.append(record.value)
        await release.wait()

    await shop.send(b"first")
    async with shop.worker(handle, share=share, concurrency=Tasks(2), max_in_flight=2) as worker:
        running = asyncio.create_task(worker.run(until=lambda _: b"last" in seen))
        while not seen:
            await asyncio.sleep(0.01)
        worker.pause()
        await shop.send(*[b"x" * 100_000] * 60)
        plan = await shop.admin.plan_purge(await shop.state(waiting=61), ["waiting"])
        assert plan.spares_fetched is not share
        await shop.purge("waiting")
        await shop.state(waiting=0, workers=1)
        await shop.send(b"last")
        release.set()
        worker.resume()
        await running
    assert len(seen) < 61


async def test_a_purged_reminder_does_not_run_although_a_worker_holds_it(shop, monkeypatch):
    seen = []
    await shop.send(b"purged", delay_s=DAY_S)
    async with shop.worker(lambda record: seen.append(record.value)) as worker:
        running = asyncio.create_task(worker.run(until=lambda _: b"kept" in seen))
        await shop.send(b"moved", delay_s=0.3)
        while not seen:  # The forwarder has read all steps then.
            await asyncio.sleep(0.01)
        await shop.state(delayed=1)
        await shop.purge("delayed")
        await shop.state(delayed=0)
        await shop.send(b"kept", delay_s=DAY_S)
        monkeypatch.setattr(REAL_CLOCK, "ahead_s", 2 * DAY_S)
        await running
    assert seen == [b"moved", b"kept"]


async def test_a_purge_names_the_other_groups_of_the_topic(shop):
    await shop.send(b"a", b"b")
    await shop.commit(1)
    await shop.commit(0, f"audit-{shop.name}")
    plan = await shop.admin.plan_purge(await shop.state(), ["waiting", "delayed"])
    assert (plan.counts, plan.other_groups) == (
        {"delayed": 0, "waiting": 1},
        [f"audit-{shop.name}"],
    )
    assert [(each.topic, each.offsets) for each in plan.deletions] == [(shop.name, {0: range(2)})]
    assert await shop.carry_out(plan) == ({"waiting": 1}, False, [])
    assert (await shop.state(waiting=0)).oldest_age_ms is None
    first = TopicPartition(shop.name, 0)
    assert (await shop.admin.list_offsets({first: -2}))[first].offset == 2


async def test_a_purge_spares_later_jobs(shop):
    await shop.commit(0)
    await shop.send(b"shown")
    await shop.send(b"shown", delay_s=DAY_S)
    plan = await shop.admin.plan_purge(await shop.state(), ["waiting", "delayed"])
    await shop.send(b"later")
    await shop.send(b"later", delay_s=DAY_S)
    assert await shop.carry_out(plan) == ({"waiting": 1, "delayed": 1}, False, [])
    state = await shop.state()
    assert [each.arguments for each in state.oldest_jobs + state.delayed_jobs] == ["later"] * 2


async def test_a_purge_does_not_count_the_delayed_jobs_that_have_moved_since_its_plan(shop):
    await shop.commit(0)
    await shop.send(b"moved", b"held", b"held", delay_s=DAY_S)
    plan = await shop.admin.plan_purge(await shop.state(), ["delayed"])
    [(topic, _, [step])] = plan.deletions
    await shop.admin.alter_group_offsets(topic, {(topic, step): 1})
    assert await shop.carry_out(plan) == ({"delayed": 2}, False, [])


@pytest.mark.parametrize("share", [False, True])
async def test_a_purge_does_not_count_the_jobs_that_have_run_since_its_plan(shop, share):
    start, end, seen = asyncio.Event(), asyncio.Event(), []

    async def handle(record) -> None:
        seen.append(record.value)
        await (end if record.value == b"long" else start).wait()

    await shop.send(b"long", b"long", b"short", b"short", b"short")
    async with shop.worker(handle, share=share, concurrency=Tasks(9)) as worker:
        running = asyncio.create_task(worker.run(until=lambda now: now.done == 6))
        plan = await shop.admin.plan_purge(await shop.state(waiting=5, workers=1), ["waiting"])
        start.set()
        await shop.state(waiting=2)
        await shop.send(b"long")
        await shop.state(waiting=3)
        assert await shop.carry_out(plan) == ({"waiting": 2}, True, ["waiting"])
        end.set()
        await running


async def test_a_purge_counts_neither_resent_nor_later_dead_letters(shop):
    async def fail(*values: bytes) -> None:
        await shop.send(*values)
        async with shop.worker(int, dead_letter_topic=dead) as worker:
            await worker.run(until=lambda now: now.failed == len(values))

    dead = f"{shop.name}.dead"
    await fail(b"a", b"b", b"c")
    plan = await shop.admin.plan_purge(await shop.state(dead=3), ["dead"])
    await fail(b"later")
    await DeadLetterTopic(dead, bootstrap_servers=shop.servers).resend(offset=0)
    assert await shop.carry_out(plan) == ({"dead": 2}, False, [])
    assert (await shop.state()).dead == 1


async def test_a_purge_refuses_a_topic_that_was_created_again(shop):
    await shop.commit(0)
    await shop.send(b"shown")
    [deletion] = (await shop.admin.plan_purge(await shop.state(), ["waiting"])).deletions
    with pytest.raises(ValueError, match="created again"):
        await shop.admin.purge(await shop.state(), [deletion._replace(topic_id="ab" * 16)], 0)
    assert (await shop.state()).waiting == 1


async def test_a_name_must_mean_one_queue(shop):
    with pytest.raises(KafkaError) as caught:
        await shop.admin.describe_queue(shop.name, now_ms())
    assert caught.value.code is ErrorCode.GROUP_ID_NOT_FOUND
    await shop.commit(0)
    create_topics(shop.servers, NewTopic(TASK_PREFIX + shop.name, 1, 1))
    with pytest.raises(ValueError, match=TASK_PREFIX + shop.name):
        await shop.admin.group_of(shop.name)


async def test_jobs_that_are_deleted_while_they_are_read_cause_no_warning(
    shop, monkeypatch, caplog
):
    async def read_too_late(reader, name, *arguments):
        await shop.admin.delete_records({name: 1})
        async for records in read_range(reader, name, *arguments):
            yield records

    await shop.send(envelope("finished"), envelope("waiting"))
    await shop.commit(0)
    monkeypatch.setattr("minikafka.tasks.admin.admin.read_range", read_too_late)
    state = await shop.admin.describe_queue(shop.name, now_ms())
    assert len(state.oldest_jobs) == 1
    assert not caplog.records


async def test_a_search_for_a_task_counts_each_job_once(shop):
    await shop.send(envelope("first"), envelope("second"))
    await shop.commit(0)
    search, progress = Search(JobQuery(task="first"), 10), ScanProgress()
    await shop.admin.search(await shop.state(), search, progress)
    assert (progress.done, progress.total) == (2, 2)
