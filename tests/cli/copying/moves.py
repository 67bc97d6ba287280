"""A topic that moves between two clusters, and the checks that also run with Apache Kafka."""

import asyncio
import contextlib
import time
import uuid
from collections.abc import Iterator

import pytest

from minikafka import ConfigResource, Consumer, NewTopic, OffsetAndMetadata, Worker, sync
from minikafka.cli.copying import transactions
from minikafka.client.admin import ConfigChange
from minikafka.client.delay.steps import delay_topic_of

from ...support.commands import Command, Outcome
from ...support.waiting import block_until, until

ONLY_THE_CLOCK_COMPACTS = (
    "-c",
    "log.cleaner.backoff.ms=86400000",
    "-c",
    "log.retention.check.interval.ms=86400000",
)
COMPACTS_AT_ONCE = {
    "segment.ms": "1",
    "min.cleanable.dirty.ratio": "0",
    "delete.retention.ms": "59000",
}
"""With these options, a write and an advance of a minute compact; a repeat removes tombstones."""


class Move(contextlib.ExitStack):
    """A new topic at the source, with a producer for it and an admin client for each side."""

    def __init__(self, minikafka: Command, here: str, there: str) -> None:
        super().__init__()
        self._minikafka, self.here, self.there = minikafka, here, there
        self.topic = uuid.uuid4().hex
        self.source = self.enter_context(sync.AdminClient(bootstrap_servers=here))
        self.destination = self.enter_context(sync.AdminClient(bootstrap_servers=there))
        self.source.create_topics([NewTopic(self.topic, 1)])
        self.producer = self.new_producer()

    def new_producer(self, **options) -> sync.Producer:
        return self.enter_context(sync.Producer(bootstrap_servers=self.here, **options))

    def send(self, value: bytes, age_days: int = 0) -> None:
        time_ms = int(time.time() - age_days * 86_400) * 1000
        self.producer.send_and_wait(self.topic, value, timestamp_ms=time_ms)

    def copy(self, *more: str) -> Outcome:
        sides = "-b", self.here, "--to", self.there
        return self._minikafka("topic", "copy", self.topic, *more, *sides)

    def arrived(self) -> list[str]:
        arguments = "consume", self.topic, "--exit-at-end", "-b", self.there
        return self._minikafka(*arguments).out.split()

    def option(self, side: sync.AdminClient, name: str) -> str:
        [configs] = side.describe_configs([ConfigResource.topic(self.topic)]).values()
        return configs[name].value

    @contextlib.contextmanager
    def keeping_all(self) -> Iterator[None]:
        """Switch off retention in the brokers of the source."""
        brokers = ConfigResource.all_brokers()
        self.source.incremental_alter_configs({brokers: [ConfigChange("log.retention.ms", "-1")]})
        try:
            self.send(b"new")  # Kafka describes a topic only once it has a leader.
            block_until(lambda: self.option(self.source, "retention.ms") == "-1")
            yield
        finally:
            self.source.alter_configs({brokers: {}})


def inherited_retention(move: Move) -> None:
    with move.keeping_all():
        move.send(b"old", age_days=30)
        assert move.copy("--final")[::2] == (0, "")
    assert move.option(move.destination, "retention.ms") == "-1"
    assert move.arrived() == ["new", "old"]


def open_transaction(move: Move) -> None:
    move.send(b"early")
    producer = move.new_producer(transactional_id=move.topic)
    producer.begin_transaction()
    producer.send_and_wait(move.topic, b"aborted")
    move.send(b"late")
    status, _, err = move.copy()
    assert (status, "--final" in err, move.arrived()) == (0, True, ["early"])
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(transactions, "FINAL_WAIT_S", 0)
        assert move.copy("--final").status == 1

    async def abort_once_seen(*arguments, held_back=transactions.held_back):
        patch.undo()
        found = await held_back(*arguments)
        await asyncio.to_thread(producer.abort_transaction)
        return found

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(transactions, "held_back", abort_once_seen)
        assert move.copy("--final")[::2] == (0, "")
    assert move.arrived() == ["early", "late"]


def delayed_records(move: Move) -> None:
    delayed = delay_topic_of(move.topic)
    for value in b"delivered", b"waiting":
        move.producer.send_later(move.topic, value, delay_s=0.4)
    move.producer.flush()
    [topic] = move.source.describe_topics([delayed])
    move.source.alter_group_offsets(delayed, {(delayed, 0): OffsetAndMetadata(1, topic.id.hex())})
    status, _, err = move.copy()
    assert (status, delayed in err) == (0, True)
    for options in ["--final"], ["--final"], []:
        assert move.copy(*options)[::2] == (0, "")

    async def first_value() -> bytes:
        values = []
        options = {"group_id": move.topic, "auto_offset_reset": "earliest"}
        consumer = Consumer(move.topic, bootstrap_servers=move.there, **options)
        async with Worker(consumer, lambda record: values.append(record.value)) as worker:
            running = asyncio.create_task(worker.run())
            await until(lambda: values)
        await running
        return values[0]

    assert asyncio.run(first_value()) == b"waiting"
    assert move.arrived() == ["waiting"]
