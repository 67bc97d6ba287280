"""confluent-kafka: librdkafka in Python.

A consumer must be given a group id even if it never joins a group, and then commits its offsets
when it is closed unless it is told not to.
"""

import time
from collections.abc import Mapping
from contextlib import closing
from functools import cached_property
from importlib import import_module
from typing import Any

from minikafka.protocol.records import Record

from ..waiting import DEADLINE_S
from .client import (
    NOW,
    Cluster,
    Consumer,
    Delivery,
    Library,
    Listener,
    OnChange,
    PartitionView,
    Producer,
    Refused,
    Row,
    ShareConsumer,
)

# The types that it comes with leave most things unknown.
confluent: Any = import_module("confluent_kafka")
admin: Any = import_module("confluent_kafka.admin")

TURN_S = 0.05


class ConfluentProducer(Producer):
    """Librdkafka calls back only from `poll`."""

    def __init__(self, config: dict[str, Any], timeout_s: float) -> None:
        self._producer = confluent.Producer(config)
        self._is_transactional = "transactional.id" in config
        self._timeout_s = timeout_s

    async def start(self):
        if self._is_transactional:
            self._producer.init_transactions(self._timeout_s)

    async def send(self, topic, value, partition, on_end):
        self._producer.produce(
            topic, value, partition=partition, on_delivery=lambda error, _: on_end(error)
        )
        self._producer.poll(0)

    async def send_and_wait(self, topic, *values, partition=None):
        errors: list[Any] = []
        for value in values:
            await self.send(topic, value, -1 if partition is None else partition, errors.append)
        if undelivered := self._producer.flush(self._timeout_s):
            raise TimeoutError(f"{undelivered} records were not delivered")
        for error in errors:
            if error is not None:
                raise confluent.KafkaException(error)

    async def pause(self):
        self._producer.poll(TURN_S)

    async def begin(self):
        self._producer.begin_transaction()

    async def send_offsets(self, topic, offsets, group_metadata):
        named = [confluent.TopicPartition(topic, *each) for each in offsets.items()]
        self._producer.send_offsets_to_transaction(named, group_metadata, self._timeout_s)

    async def commit(self):
        self._producer.commit_transaction(self._timeout_s)

    async def abort(self):
        self._producer.abort_transaction(self._timeout_s)

    async def close(self):
        if not self._is_transactional:
            self._producer.flush(self._timeout_s)
        del self._producer  # This ends its threads. Its own `close` would abort a transaction.


class ConfluentConsumer(Consumer):
    """Librdkafka returns errors among the records, and recovers from all but the fatal ones."""

    def __init__(self, config: dict[str, Any], topic: str, on_change: OnChange | None) -> None:
        self._consumer = confluent.Consumer(config)
        self._topic, self._on_change = topic, on_change
        self.group_metadata = self._consumer.consumer_group_metadata

    async def start(self):
        if self._on_change is None:
            self._consumer.subscribe([self._topic])
            return
        listener = Listener(self._on_change)
        self._consumer.subscribe(
            [self._topic],
            on_assign=lambda _, names: listener.on_partitions_assigned(names),
            on_revoke=lambda _, names: listener.on_partitions_revoked(names),
            on_lost=lambda _, names: listener.on_partitions_lost(names),
        )

    async def poll(self, timeout_ms, max_records):
        return _rows(self._consumer.consume(max_records, timeout_ms / 1000))

    async def get_one(self):
        end_s = time.monotonic() + DEADLINE_S
        while time.monotonic() < end_s:
            message = self._consumer.poll(TURN_S)
            if message is not None and (rows := _rows([message])):
                return rows[0]
        raise TimeoutError(f"no record in {self._topic}")

    async def commit(self, offsets=None):
        if offsets is None:
            self._consumer.commit(asynchronous=False)
            return
        named = [confluent.TopicPartition(self._topic, *each) for each in offsets.items()]
        for answer in self._consumer.commit(offsets=named, asynchronous=False):
            if answer.error is not None:
                raise confluent.KafkaException(answer.error)

    async def close(self):
        self._consumer.close()


class ConfluentShareConsumer(ShareConsumer):
    def __init__(self, config: dict[str, Any], topic: str) -> None:
        assert config.pop("share.acquire.mode", "batch_optimized") == "batch_optimized"
        self._consumer = confluent.ShareConsumer(config)
        self._consumer.subscribe([topic])
        self.close = self._consumer.close

    def poll(self, timeout_ms):
        messages = self._consumer.poll(timeout_ms / 1000)
        self.errors = [each.error() for each in messages if each.error()]
        return [
            Delivery(each.partition(), each.offset(), each.delivery_count(), each.value(), each)
            for each in messages
            if not each.error()
        ]

    def acknowledge(self, delivery, kind):
        self._consumer.acknowledge(delivery.original, confluent.AcknowledgeType[kind.upper()])

    def commit(self):
        results = self._consumer.commit_sync().items()
        return {name.partition: error.args[0].code() for name, error in results if error}


class ConfluentClient(Library):
    """A new producer or consumer for each call, and one admin client."""

    name = "confluent"
    error = confluent.KafkaException

    def new_producer(self, timeout_s=DEADLINE_S, **options):
        return ConfluentProducer(self._config(options), timeout_s)

    def new_consumer(self, topic, on_change=None, **options):
        return ConfluentConsumer(self._config(options), topic, on_change)

    def new_share_consumer(self, topic, config, max_records=None):
        return ConfluentShareConsumer(
            self._config({"max.poll.records": max_records, **config}), topic
        )

    def send(self, topic, records, partition=0, settings=None):
        producer = confluent.Producer({"bootstrap.servers": self.bootstrap, **(settings or {})})
        errors: list[Any] = []
        for each in records:
            given = {} if each.timestamp == NOW else {"timestamp": each.timestamp}
            producer.produce(
                topic,
                each.value,
                each.key,
                partition,
                on_delivery=lambda error, _: errors.append(error),
                headers=list(each.headers),
                **given,
            )
        undelivered = producer.flush(DEADLINE_S)
        del producer  # The traceback of an error would keep it, and it would go on connecting.
        if undelivered:
            raise TimeoutError(f"{undelivered} records were not delivered")
        for error in filter(None, errors):
            raise _refused(error)

    def read(self, topic, count, partition=0, start=0):
        with self._consumer() as consumer:
            consumer.assign([confluent.TopicPartition(topic, partition, start)])
            return _poll(consumer, count)

    def read_since(self, topic, count, timestamp_ms):
        with self._consumer() as consumer:
            wanted = confluent.TopicPartition(topic, 0, timestamp_ms)
            consumer.assign(consumer.offsets_for_times([wanted], timeout=DEADLINE_S))
            return _poll(consumer, count)

    def watermarks(self, topic, partition=0):
        with self._consumer() as consumer:
            wanted = confluent.TopicPartition(topic, partition)
            return consumer.get_watermark_offsets(wanted, timeout=DEADLINE_S)

    def partitions(self, topic):
        names = confluent.TopicCollection([topic])
        described = finish(self.admin.describe_topics(names))
        return {
            each.id: PartitionView(
                each.leader.id, [node.id for node in each.replicas], [node.id for node in each.isr]
            )
            for each in described.partitions
        }

    def topics(self):
        return set(self.admin.list_topics(timeout=DEADLINE_S).topics)

    def cluster(self):
        found = self.admin.describe_cluster().result(DEADLINE_S)
        addresses = {node.id: f"{node.host}:{node.port}" for node in found.nodes}
        return Cluster(found.cluster_id, found.controller.id, addresses)

    def create_topic(self, topic, partitions=1, configs=None):
        new = admin.NewTopic(topic, partitions, 1, config=dict(configs or {}))
        finish(self.admin.create_topics([new]))

    def delete_topic(self, topic):
        finish(self.admin.delete_topics([topic]))

    def delete_records(self, topic, offset):
        wanted = confluent.TopicPartition(topic, 0, offset)
        return finish(self.admin.delete_records([wanted])).low_watermark

    def close(self):
        if (opened := vars(self).pop("admin", None)) is not None:
            opened.__exit__(None, None, None)  # It has no `close`.

    @cached_property
    def admin(self) -> Any:
        """Kept, since its futures end when it is collected."""
        return admin.AdminClient({"bootstrap.servers": self.bootstrap})

    def _config(self, options: Mapping[str, Any]) -> dict[str, Any]:
        return for_librdkafka({"bootstrap.servers": self.bootstrap, **options})

    def _consumer(self) -> Any:
        settings = {"group.id": "assigned", "enable.auto.commit": False}
        return closing(confluent.Consumer({"bootstrap.servers": self.bootstrap, **settings}))


def for_librdkafka(options: Mapping[str, Any]) -> dict[str, Any]:
    """Rename options of Java or aiokafka, and leave out those that are None."""
    names = {"fetch.max.wait.ms": "fetch.wait.max.ms", "log.level": "log_level"}
    dotted = {name.replace("_", "."): value for name, value in options.items()}
    return {names.get(name, name): value for name, value in dotted.items() if value is not None}


def finish(futures: dict[Any, Any]) -> Any:
    """Return the result of the only future; raises Refused."""
    (future,) = futures.values()
    try:
        return future.result(DEADLINE_S)
    except confluent.KafkaException as error:
        raise _refused(error.args[0]) from error


def _rows(messages: list[Any]) -> list[Row]:
    rows: list[Row] = []
    for message in messages:
        if (error := message.error()) is None:
            rows.append(Row(message.partition(), message.offset(), message.value()))
        elif error.fatal():
            raise confluent.KafkaException(error)
    return rows


def _poll(consumer: Any, count: int) -> list[Record]:
    messages = consumer.consume(count, timeout=DEADLINE_S)
    for each in messages:
        if each.error() is not None:
            raise _refused(each.error())
    if len(messages) < count:
        raise TimeoutError(f"{len(messages)} records of {count}")
    return [
        Record(
            each.offset(),
            each.timestamp()[1],
            each.key(),
            each.value(),
            tuple(each.headers() or ()),
        )
        for each in messages
    ]


def _refused(error: Any) -> Exception:
    """Librdkafka's own errors have negative numbers; they are not the broker's."""
    if error.code() < 0:
        return TimeoutError(error.str())
    return Refused(error.code(), error.str())
