"""The programs and recipes of docs/tasks.md, as they are printed."""

import asyncio
import re
import threading
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from unittest.mock import AsyncMock, Mock, call, patch
from uuid import UUID

import httpx
import pytest
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.trace import get_current_span
from sqlalchemy import create_engine

from minikafka import KafkaTimeout
from minikafka.tasks import Job, QueueWorker, Reject
from minikafka.tasks.job import repeated

from ..support.postgres import running_postgres
from ..support.tasks_guide import PROGRAMS
from ..support.waiting import block_until, until

pytestmark = pytest.mark.slow


@pytest.fixture
def app(kafka_queues) -> dict:
    names = {"__name__": "app"}
    programs = (each for each in PROGRAMS if "sentry" not in each)  # It would patch this process.
    exec("\n".join(programs), names)  # noqa: S102
    return names


def test_the_test(app, kafka_queues, kafka_broker):
    app["test_a_welcome_waits_for_a_day"](kafka_queues, kafka_broker)


def test_another_language_enqueues(app, kafka_queues, kafka_broker):
    page = (Path(__file__).parents[2] / "docs/tasks-reference.md").read_text()
    kafka_broker.produce(app["mail"].names.topic, re.search(r"```json\n(.*)", page)[1].encode())
    assert kafka_queues.run(app["mail"]) == (1, 0, 0)


def test_a_task_gets_its_order(app, kafka_queues, capsys):
    app["confirm"].enqueue(app["Order"](UUID(int=255), Decimal("12.5")))
    assert kafka_queues.run(app["mail"]).done == 1
    assert capsys.readouterr().out.endswith("00ff costs 12.50\n")


def test_only_a_wanted_reminder_is_sent(app, kafka_queues, kafka_broker):
    sent = []
    app.update(is_paid={1}.__contains__, send_reminder=sent.append)
    app["mail"].enqueue_many(map(app["remind"].using(run_after=timedelta(days=14)).job, (1, 2)))
    kafka_broker.clock.advance(days=14)
    assert (kafka_queues.run(app["mail"]).done, sent) == (2, [2])


async def test_calls_with_a_rate_limit_wait_in_turn(app):
    events = []

    async def sleep(seconds: float) -> None:
        events.append(seconds)
        await asyncio.sleep(0)
        events.append("waited")

    app.update(asyncio=Mock(sleep=sleep), call_partner=AsyncMock())
    await app["partner"].aenqueue_many(map(app["notify"].job, range(3)))
    async with QueueWorker(app["partner"]) as worker:
        await worker.run(until=lambda statistics: statistics.done == 3)
    assert (events, app["call_partner"].await_count) == ([0.2, "waited"] * 3, 3)


async def test_a_web_service_refuses_the_calls_beyond_its_limit(app, kafka_queues):
    app["waiting"], may_send, send = asyncio.Semaphore(3), asyncio.Event(), app["welcome"].aenqueue

    async def send_late(user_id: int) -> None:
        await may_send.wait()
        await send(user_id)

    async def status_of(user_id: int) -> int:
        return (await client.post("/welcomes", params={"user_id": user_id})).status_code

    transport = httpx.ASGITransport(app["api"])
    async with httpx.AsyncClient(transport=transport, base_url="http://test") as client:
        with patch.dict(app, welcome=Mock(aenqueue=send_late)):
            accepted = asyncio.gather(*map(status_of, range(3)))
            await until(app["waiting"].locked)
            assert await status_of(3) == 503
            may_send.set()
            assert await accepted == [202] * 3
        with patch.dict(app, welcome=Mock(aenqueue=AsyncMock(side_effect=KafkaTimeout()))):
            assert [await status_of(4) for _ in range(3)] == [503] * 3
        assert await status_of(5) == 202
    assert sorted(job.args[0] for job in kafka_queues.enqueued(app["mail"])) == [0, 1, 2, 5]


def test_a_retry_stays_in_its_trace(app, kafka_queues, kafka_broker):
    parents = []

    def send_receipt(order_id: int) -> None:
        parents.append(get_current_span().parent.span_id)
        if len(parents) == 1:
            raise OSError("down")

    app.update(tracer=TracerProvider().get_tracer("test"), send_receipt=send_receipt)
    with app["tracer"].start_as_current_span("request") as request:
        app["traced"](app["receipt"]).enqueue(1)
    kafka_queues.run(app["mail"])
    kafka_broker.clock.advance(seconds=2)
    kafka_queues.run(app["mail"])
    assert parents == [request.get_span_context().span_id] * 2


def test_the_programs_about_schedules(kafka_queues, kafka_broker):
    page = (Path(__file__).parents[2] / "docs/schedules.md").read_text()
    app = {"__name__": "app", "fetch_prices": Mock()}
    exec("\n".join(re.findall(r"(?s)```py\n(.*?)```", page)), app)  # noqa: S102
    app["test_the_chores_run_within_two_days"](kafka_queues, kafka_broker)
    times = (datetime.now(UTC) - timedelta(minutes=each) for each in (0, 6))
    app["chores"].enqueue_many(repeated(app["refresh"].job(), str(each), each) for each in times)
    assert (kafka_queues.run(app["chores"]).done, app["fetch_prices"].call_count) == (2, 1)


async def test_jobs_with_a_lock_never_overlap_and_never_fail(app):
    running, overlaps = threading.Lock(), []

    def copy_contacts(account_id: int) -> None:
        overlaps.append(running.locked())
        with running:
            block_until(lambda: worker.statistics.postponed >= 40)

    task = app["synchronize"]
    task.limits = task.limits._replace(max_attempts=1, retry_backoff_s=0)
    with running_postgres() as server:
        engine = create_engine(f"postgresql+psycopg://postgres@127.0.0.1:{server.port}")
        app.update(engine=engine, copy_contacts=copy_contacts)
        await app["mail"].aenqueue_many(task.job(7) for _ in range(10))
        async with QueueWorker(app["mail"]) as worker:
            await worker.run(until=lambda now: now.done + now.failed == 10)
        engine.dispose()
    assert overlaps == [False] * 10


def test_the_status_follows_the_attempts_and_stays_done(app, kafka_queues, tmp_path):
    engine, task = create_engine(f"sqlite:///{tmp_path}/exports"), app["export"]

    def execute(sql: str, *values: object) -> list:
        with engine.begin() as connection:
            result = connection.exec_driver_sql(sql, values)
            return [*result.scalars()] if result.returns_rows else []

    def save_status(export_id: int, status: str) -> None:
        execute("REPLACE INTO exports VALUES (?, ?)", export_id, status)

    execute("CREATE TABLE exports (id INTEGER PRIMARY KEY, status TEXT)")
    app.update(engine=engine, save_status=save_status, write_file=lambda n: 1 / n)
    task.limits = task.limits._replace(retry_backoff_s=0)
    app["mail"].enqueue_many(map(task.job, range(2)))
    kafka_queues.run(app["mail"])
    app["export_failed"](task.job(1), "the hook of an earlier letter is late")
    assert execute("SELECT status FROM exports ORDER BY id") == ["failed", "done"]
    engine.dispose()


def test_the_programs_about_failed_jobs(kafka_queues):
    page = (Path(__file__).parents[2] / "docs/failed-jobs.md").read_text()
    app = {"__name__": "app", "send_confirmation": Mock(side_effect=Reject), "mark_order": Mock()}
    exec("\n".join(re.findall(r"(?s)```py\n(.*?)```", page)), app)  # noqa: S102
    app["confirm"].enqueue(17)
    kafka_queues.run(app["mail"])
    app["mark_order"].assert_called_once_with(17, kafka_queues.dead_letters(app["mail"])[0].error)


def test_jobs_of_earlier_signatures_still_run(app, kafka_queues):
    sent = []
    app.update(send_invitations=lambda *arguments: sent.append(arguments))
    app["mail"].enqueue_many([Job.create("invite", [1]), Job.create("invite_all", [[2]])])
    app["invite_all"].enqueue([3], "ko")
    assert kafka_queues.run(app["mail"]) == (3, 0, 0)
    assert sorted(sent) == [([1], "en"), ([2], "en"), ([3], "ko")]


def test_the_last_step_follows_all_jobs_although_some_run_twice(app, kafka_queues, tmp_path):
    engine, last_step = create_engine(f"sqlite:///{tmp_path}/photos.db"), Mock()
    app.update(engine=engine, write_thumbnail=Mock(), publish_album=last_step)
    with engine.begin() as connection:
        connection.execute(app["OPEN_PHOTOS"])
        connection.exec_driver_sql("INSERT INTO open_photos VALUES (7, 1), (7, 2), (7, 3), (8, 3)")
    for photos, expected in ((1, 1, 2, 2), []), ((3,), [call(7)]):
        app["mail"].enqueue_many(app["resize"].job(7, each) for each in photos)
        assert kafka_queues.run(app["mail"]).done == len(photos)
        assert last_step.enqueue.call_args_list == expected
    engine.dispose()
