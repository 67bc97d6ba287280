"""kafka-python: the oldest client, in pure Python. Its producer is idempotent by default."""

import warnings
from collections.abc import Generator
from contextlib import closing, contextmanager
from importlib import import_module
from typing import Any

from minikafka.protocol.records import Record

from ..waiting import DEADLINE_MS, DEADLINE_S
from .client import NOW, AdminClient, Cluster, PartitionView, Refused, pythonic, record_of

with warnings.catch_warnings():
    warnings.simplefilter("ignore")  # It reads its schemas by a deprecated function.
    # It has no types.
    kafka: Any = import_module("kafka")
    codec: Any = import_module("kafka.codec")


class KafkaPythonClient(AdminClient):
    """A new producer, consumer or admin client for each call."""

    name = "kafka-python"
    codecs = (
        "none",
        *(name for name in ("gzip", "snappy", "lz4", "zstd") if getattr(codec, f"has_{name}")()),
    )
    lacks = ("null headers",)

    def send(self, topic, records, partition=0, settings=None):
        with self._client(kafka.KafkaProducer, **pythonic(settings)) as producer:
            futures = [
                producer.send(
                    topic,
                    each.value,
                    each.key,
                    list(each.headers),
                    partition,
                    None if each.timestamp == NOW else each.timestamp,
                )
                for each in records
            ]
            for future in futures:
                future.get(DEADLINE_S)

    def read(self, topic, count, partition=0, start=0):
        with self._client(kafka.KafkaConsumer) as consumer:
            wanted = kafka.TopicPartition(topic, partition)
            consumer.assign([wanted])
            consumer.seek(wanted, start)
            return _poll(consumer, count)

    def read_since(self, topic, count, timestamp_ms):
        with self._client(kafka.KafkaConsumer) as consumer:
            wanted = kafka.TopicPartition(topic, 0)
            consumer.assign([wanted])
            found = consumer.offsets_for_times({wanted: timestamp_ms})[wanted]
            consumer.seek(wanted, found.offset)
            return _poll(consumer, count)

    def watermarks(self, topic, partition=0):
        with self._client(kafka.KafkaConsumer) as consumer:
            wanted = kafka.TopicPartition(topic, partition)
            first = consumer.beginning_offsets([wanted])[wanted]
            return first, consumer.end_offsets([wanted])[wanted]

    def partitions(self, topic):
        """By DescribeTopicPartitions (KIP-966), which this client sends where it is served."""
        with self.admin() as admin:
            (described,) = admin.describe_topic_partitions([topic])["topics"]
            if described["error_code"]:
                raise Refused(described["error_code"], topic)
            return {
                each["partition_index"]: PartitionView(
                    each["leader_id"], each["replica_nodes"], each["isr_nodes"]
                )
                for each in described["partitions"]
            }

    def topics(self):
        with self.admin() as admin:
            return set(admin.list_topics())

    def cluster(self):
        """By DescribeCluster, which tells this client of fenced brokers as well."""
        with self.admin() as admin:
            found = admin.describe_cluster()
            addresses = {
                each["broker_id"]: f"{each['host']}:{each['port']}"
                for each in found["brokers"]
                if not each.get("is_fenced")
            }
            return Cluster(found["cluster_id"], found["controller_id"], addresses)

    def create_topic(self, topic, partitions=1, configs=None):
        new = {"num_partitions": partitions, "configs": dict(configs or {})}
        with self.admin() as admin:
            admin.create_topics({topic: new})

    def delete_topic(self, topic):
        with self.admin() as admin:
            admin.delete_topics([topic])

    def delete_records(self, topic, offset):
        wanted = kafka.TopicPartition(topic, 0)
        with self.admin() as admin:
            return admin.delete_records({wanted: offset})[wanted]["low_watermark"]

    def admin(self) -> Any:
        """Return a new admin client for a `with` statement; errors of the broker raise Refused."""
        return self._client(kafka.KafkaAdminClient)

    @contextmanager
    def _client(self, make: Any, **settings: Any) -> Generator[Any]:
        client = make(bootstrap_servers=self.bootstrap, **settings)
        with closing(client), refusals():
            yield client


@contextmanager
def refusals() -> Generator[None]:
    """Raise Refused for an error that the broker answered."""
    try:
        yield
    except kafka.errors.BrokerResponseError as error:
        raise Refused(error.errno, error) from error


def _poll(consumer: Any, count: int) -> list[Record]:
    consumer.config["consumer_timeout_ms"] = DEADLINE_MS
    records: list[Record] = []
    for each in consumer:
        records.append(record_of(each))
        if len(records) == count:
            return records
    raise TimeoutError(f"{len(records)} records of {count}")
