"""The programs and recipes of docs/tasks.md, as they are printed."""

import asyncio
import re
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.trace import get_current_span

from minikafka.tasks import QueueWorker

GUIDE = (Path(__file__).parents[2] / "docs/tasks.md").read_text()
PROGRAMS = re.findall(r"(?s)```py\n(.*?)```", GUIDE)


@pytest.fixture
def app(kafka_queues) -> dict:
    names = {"__name__": "app"}
    exec("\n".join(PROGRAMS), names)  # noqa: S102
    return names


def test_the_test(app, kafka_queues, kafka_broker):
    app["test_a_welcome_waits_for_a_day"](kafka_queues, kafka_broker)


def test_another_language_enqueues(app, kafka_queues, kafka_broker):
    kafka_broker.produce(app["mail"].names.topic, re.search(r"```json\n(.*)", GUIDE)[1].encode())
    assert kafka_queues.run(app["mail"]) == (1, 0, 0)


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
    app["chores"].enqueue_many(app["refresh"].job().repeated(str(each), each) for each in times)
    assert (kafka_queues.run(app["chores"]).done, app["fetch_prices"].call_count) == (2, 1)
