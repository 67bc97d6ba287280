"""Values of generated types arrive equal on each way, or are refused at the call."""

import asyncio
import pickle
import shutil
import sys
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import get_args, get_origin, get_type_hints
from uuid import UUID

import pytest
import sqlalchemy as sa
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from minikafka import Processes
from minikafka.serializers import json_deserializer_for, json_serializer_for
from minikafka.sync import Consumer, DeadLetterTopic, Producer
from minikafka.tasks import QueueWorker
from minikafka.tasks.sqlalchemy import Outbox

from ..support.waiting import DEADLINE_S
from . import typed_app
from .typed_app import ALL, HASHABLE, Line, Order, Size, TypedQueue, file_of, plain, received

pytestmark = pytest.mark.slow

LEAVES, KEYS = (st.integers(0, len(each) - 1) for each in (ALL, HASHABLE))
FORMS = st.sampled_from(["list", "tuple", "union", "dict", "dataclass", "model"])
SHAPES = st.recursive(
    LEAVES | st.tuples(st.sampled_from(["set", "keys"]), KEYS, LEAVES),
    lambda parts: st.tuples(FORMS, parts, parts),
    max_leaves=4,
)
SPECIAL = {
    datetime: st.datetimes(timezones=st.none() | st.timezones()),
    Decimal: st.decimals(allow_nan=False),  # A signalling NaN cannot be hashed.
    str: st.text() | st.uuids().map(str) | st.just("007"),
    bytes: st.binary() | st.text().map(str.encode),
}
ORDER = Order(id=UUID(int=7), at=datetime.now(UTC), lines=[Line(Decimal("1.10"), Size.SMALL)])


def values_of(kind):
    origin, parts = get_origin(kind), [values_of(each) for each in get_args(kind)]
    if origin is tuple:
        return st.tuples(*parts)
    if origin is not None:
        containers = {list: st.lists, set: st.sets, dict: st.dictionaries}
        return containers[origin](*parts, max_size=3) if origin in containers else st.one_of(parts)
    names = vars(kind).get("__annotations__", {}) if not issubclass(kind, Size) else {}
    if fields := {name: values_of(get_type_hints(kind)[name]) for name in names}:
        return st.builds(getattr(kind, "model_construct", kind), **fields)
    return SPECIAL[kind] if kind in SPECIAL else st.from_type(kind)


def examples_for(queue):
    """Return tasks with generated values. One run of a worker then serves them all."""
    found = [(queue.task_for(ALL.index(Order)), ORDER)]

    @settings(max_examples=settings().max_examples // 3, suppress_health_check=list(HealthCheck))
    @given(SHAPES, st.data())
    def collect(shape, data):
        task = queue.task_for(shape)
        found.append((task, data.draw(values_of(task.func.__annotations__["value"]))))

    collect()
    return found


def accepted(send, examples):
    """Return the results of `send` with their values, for the examples that it does not refuse."""
    results = []
    for task, value in examples:
        try:
            results.append((send(task, value), value))
        except TypeError as error:
            assert "value" in str(error)  # noqa: PT017
            assert value is not ORDER
    assert len(results) > len(examples) / 3
    return results


@pytest.fixture
def queue(name, queues, tmp_path):
    engine = sa.create_engine(f"sqlite:///{tmp_path}/db")
    queue = TypedQueue(name, partitions=1, outbox=Outbox(engine, metadata := sa.MetaData()))
    queue.directory, queue.engine = tmp_path, engine
    metadata.create_all(engine)
    yield queue
    engine.dispose()


def check_arrival(queue, sent):
    files = [queue.directory / file_of(job) for job, _ in sent]
    arrived = [pickle.loads(each.read_bytes()) for each in files]  # noqa: S301
    assert arrived == [received(value) for _, value in sent]


def in_outbox(task, value):
    with task.queue.engine.begin() as connection:
        return task.using(session=connection).enqueue(value)


def in_a_list(task, value):
    task.queue.enqueue_many([job := task.job(value=value)])
    return job


WAYS = {
    "enqueue": lambda task, value: task.enqueue(value),
    "aenqueue": lambda task, value: asyncio.run(task.aenqueue(value)),
    "enqueue_many": in_a_list,
    "outbox": in_outbox,
}


@pytest.mark.parametrize("way", WAYS)
def test_through_a_queue(queue, queues, way):
    sent = accepted(WAYS[way], examples_for(queue))
    queues.run(queue)
    check_arrival(queue, sent)


def test_after_a_delay_and_by_a_schedule(name, kafka_queues, kafka_broker, tmp_path):
    def schedule(task, value):
        file = str(len(queue._schedules))
        task.using(metadata={"file": file}).schedule(cron="@daily", args=[value], name=file)
        return queue._schedules[file].model

    queue = TypedQueue(name, partitions=1)
    queue.directory, examples = tmp_path, examples_for(queue)
    sent = accepted(
        lambda task, value: task.using(run_after=timedelta(hours=1)).enqueue(value), examples
    )
    sent += accepted(schedule, examples)
    kafka_broker.clock.advance(days=1)
    kafka_queues.run(queue)
    check_arrival(queue, sent)


def test_as_a_resent_dead_letter(queue, queues, shared_broker):
    examples = examples_for(queue)
    sent = accepted(
        lambda task, value: task.using(metadata={"rejects": 1}).enqueue(value), examples
    )
    assert queues.run(queue).failed == len(sent)
    (queue.directory / "fixed").touch()
    DeadLetterTopic(queue.names.dead_letter_topic, **shared_broker.client_options).resend()
    queues.run(queue)
    check_arrival(queue, sent)


async def test_in_a_child_process(name, queues, tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(Path(shutil.copy(typed_app.__file__, tmp_path)).parent)
    monkeypatch.delitem(sys.modules, "typed_app", raising=False)
    # The child cannot import the package of the tests.
    sender, queue = TypedQueue(name, partitions=1), import_module("typed_app").TypedQueue(name)
    queue.directory = tmp_path
    sent = accepted(WAYS["enqueue"], examples_for(sender))
    async with asyncio.timeout(DEADLINE_S), QueueWorker(queue, concurrency=Processes(1)) as worker:
        await worker.run(until=lambda statistics: statistics.done == len(sent))
    check_arrival(queue, sent)


def test_through_a_topic(queue, name, shared_broker):
    def send(producer, task, value):
        kind = task.func.__annotations__["value"]
        producer.send(name, json_serializer_for(kind)(value), partition=0)
        return json_deserializer_for(kind)

    options = shared_broker.client_options
    with Producer(**options) as producer:
        sent = accepted(partial(send, producer), examples_for(queue))
    with Consumer(name, **options) as consumer:
        for (deserialize, value), record in zip(sent, consumer, strict=False):
            assert plain(deserialize(record.value)) == plain(value)
