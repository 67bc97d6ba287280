"""confluent-kafka: librdkafka in Python.

A consumer must be given a group id even if it never joins a group, and then commits its offsets
when it is closed unless it is told not to.
"""

from contextlib import closing
from functools import cached_property
from importlib import import_module
from typing import Any

from minikafka.protocol.records import Record

from ..waiting import DEADLINE_S
from .client import NOW, AdminClient, Cluster, PartitionView, Refused

# The types that it comes with leave most things unknown.
confluent: Any = import_module("confluent_kafka")
admin: Any = import_module("confluent_kafka.admin")


class ConfluentClient(AdminClient):
    """A new producer or consumer for each call, and one admin client."""

    name = "confluent"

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

    @cached_property
    def admin(self) -> Any:
        """Kept, since its futures end when it is collected."""
        return admin.AdminClient({"bootstrap.servers": self.bootstrap})

    def _consumer(self) -> Any:
        settings = {"group.id": "assigned", "enable.auto.commit": False}
        return closing(confluent.Consumer({"bootstrap.servers": self.bootstrap, **settings}))


def finish(futures: dict[Any, Any]) -> Any:
    """Return the result of the only future; raises Refused."""
    (future,) = futures.values()
    try:
        return future.result(DEADLINE_S)
    except confluent.KafkaException as error:
        raise _refused(error.args[0]) from error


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
