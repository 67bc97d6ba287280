"""Retries that are found and made due. tests/kafka runs these tests with Apache Kafka too."""

from datetime import timedelta

import pytest

from minikafka.tasks import Postpone, Queue, Reject, Retry, current_attempt
from minikafka.tasks.admin import admin as admin_module
from minikafka.tasks.admin import counting
from minikafka.tasks.admin.search import JobQuery, Search
from minikafka.tasks.formats.attempts import ATTEMPT_HEADER
from minikafka.tasks.formats.names import TASK_PREFIX
from minikafka.tasks.sending import close_senders

from ...support.queue_admin import WAIT_S, Shop, envelope, working
from ...support.queue_admin import admin as admin
from ...support.queue_admin import servers as servers
from ...support.waiting import until

RETRY = {ATTEMPT_HEADER: b"2"}


async def test_retries_run_now_and_once_while_other_jobs_keep_their_times(servers, admin, request):
    shop, calls = Shop(servers, admin, TASK_PREFIX), []
    queue = Queue(shop.name.removeprefix(TASK_PREFIX), bootstrap_servers=servers)
    request.addfinalizer(lambda: close_senders(queue._cluster))

    @queue.task
    async def send(kind: str) -> None:
        calls.append((kind, current_attempt()))
        if kind == "dead":
            raise Reject
        if current_attempt() < 3:
            raise (Postpone if kind == "postponed" else Retry)(after_s=WAIT_S)

    async def jobs(**expected: int) -> list:
        search = Search(JobQuery(), 10)
        await admin.search(await shop.state(waiting=0, dead=1, parked=0, **expected), search)
        return [(e.state, e.arguments, e.attempt, e.time_ms) for e in search.result()[0]]

    await send.using(run_after=timedelta(seconds=WAIT_S)).aenqueue("planned")
    await queue.aenqueue_many([send.job("postponed"), send.job("dead")])
    async with working(queue):
        others = await jobs(delayed=2, retrying=0)
        await send.aenqueue("fails")
        assert await admin.retry_now(await shop.state(waiting=0, retrying=1)) == 1
        await until(lambda: ("fails", 2) in calls)
    assert ('"planned"', 1) in [(e.arguments, e.attempt) for e in (await shop.state()).delayed_jobs]
    retry, *rest = await jobs(delayed=3, retrying=1)
    assert (retry[:3], rest) == (("retrying", '"fails"', 3), others)
    assert await admin.retry_now(await shop.state(workers=0)) == 1
    async with working(queue):
        await until(lambda: ("fails", 3) in calls)
        assert await jobs(delayed=2, retrying=0) == others
    assert sorted(calls) == [("dead", 1), *(("fails", n) for n in (1, 2, 3)), ("postponed", 1)]


async def test_a_retry_that_moves_just_before_the_request_gets_another(servers, admin, monkeypatch):
    shop, requests = Shop(servers, admin, TASK_PREFIX), []

    async def move_and_note(state, instruction) -> None:
        if not requests:
            await shop.send(envelope("moved"), envelope("new"), delay_s=3000, headers=RETRY)
        requests.append(instruction.split()[14:16])

    await shop.send(envelope("moved"), delay_s=WAIT_S, headers=RETRY)
    monkeypatch.setattr(admin, "instruct", move_and_note)
    monkeypatch.setattr(admin_module, "MOVE_S", 0)
    assert await admin.retry_now(await shop.state()) == 1
    assert requests == [[b"0", b"1"], [b"1", b"1"]]


@pytest.mark.parametrize("limit", [counting.NEWEST_OFFSETS, 10])
async def test_a_retry_behind_many_planned_jobs_is_counted(servers, admin, monkeypatch, limit):
    shop = Shop(servers, admin, TASK_PREFIX)
    monkeypatch.setattr(counting, "NEWEST_OFFSETS", limit)
    monkeypatch.setattr(counting, "MAX_JOBS", limit)
    await shop.send(*[envelope("planned")] * 1100, delay_s=WAIT_S)
    await shop.send(envelope("fails"), delay_s=WAIT_S, headers=RETRY)
    state = await shop.state(delayed=1101)
    assert (state.retrying, state.failing) == (1, (("fails", "", 1),))
    assert state.may_have_more_retries == (limit == 10)
