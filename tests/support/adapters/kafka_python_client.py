"""kafka-python: the oldest client, in pure Python. Its producer is idempotent by default."""

import time
import warnings
from collections.abc import Generator
from contextlib import closing, contextmanager
from importlib import import_module
from typing import Any

from minikafka.protocol.records import Record

from ..waiting import DEADLINE_MS, DEADLINE_S
from .client import (
    NOW,
    Cluster,
    Consumer,
    Library,
    Listener,
    Offsets,
    OnChange,
    PartitionView,
    Producer,
    Refused,
    pythonic,
    record_of,
    row_of,
)

with warnings.catch_warnings():
    warnings.simplefilter("ignore")  # It reads its schemas by a deprecated function.
    # It has no types.
    kafka: Any = import_module("kafka")
    codec: Any = import_module("kafka.codec")
    roundrobin: Any = import_module("kafka.coordinator.assignors.roundrobin")
    cooperative: Any = import_module("kafka.coordinator.assignors.cooperative_sticky")

ASSIGNORS = {
    "roundrobin": roundrobin.RoundRobinPartitionAssignor,
    "cooperative-sticky": cooperative.CooperativeStickyAssignor,
}


class KafkaPythonProducer(Producer):
    """It calls back from its own thread."""

    def __init__(self, options: dict[str, Any], timeout_s: float) -> None:
        self._producer = kafka.KafkaProducer(**options)
        self._is_transactional = "transactional_id" in options
        self._timeout_s = timeout_s

    async def start(self):
        if self._is_transactional:
            self._producer.init_transactions()

    async def send(self, topic, value, partition, on_end):
        future = self._producer.send(topic, value, partition=partition)
        future.add_callback(lambda _: on_end(None))
        future.add_errback(on_end)

    async def send_and_wait(self, topic, *values, partition=None):
        for value in values:
            self._producer.send(topic, value, partition=partition).get(self._timeout_s)

    async def pause(self):
        time.sleep(0.005)

    async def begin(self):
        self._producer.begin_transaction()

    async def send_offsets(self, topic, offsets, group_metadata):
        self._producer.send_offsets_to_transaction(_named(topic, offsets), group_metadata)

    async def commit(self):
        self._producer.commit_transaction()

    async def abort(self):
        self._producer.abort_transaction()

    async def close(self):
        if self._is_transactional:
            self._producer.close(timeout=0)
        else:
            self._producer.flush(self._timeout_s)
            self._producer.close()


class KafkaPythonConsumer(Consumer):
    def __init__(self, options: dict[str, Any], topic: str, on_change: OnChange | None) -> None:
        self._consumer = consumer = kafka.KafkaConsumer(**options, consumer_timeout_ms=DEADLINE_MS)

        class OwnListener(Listener, kafka.ConsumerRebalanceListener):
            def on_partitions_assigned(self, assigned):
                # It keeps a request for committed offsets that took longer than a poll, and takes
                # the response for new when the same partitions come back to it, much later.
                consumer._coordinator._offset_fetch_futures.clear()
                super().on_partitions_assigned(assigned)

        self._topic, self._listener = topic, on_change and OwnListener(on_change)
        self.group_metadata = consumer.group_metadata

    async def start(self):
        self._consumer.subscribe([self._topic], listener=self._listener)

    async def poll(self, timeout_ms, max_records):
        batches = self._consumer.poll(timeout_ms=timeout_ms, max_records=max_records)
        return [row_of(each) for batch in batches.values() for each in batch]

    async def get_one(self):
        for each in self._consumer:
            return row_of(each)
        raise TimeoutError(f"no record in {self._topic}")

    async def commit(self, offsets=None):
        self._consumer.commit(offsets and _named(self._topic, offsets))

    async def close(self):
        self._consumer.close()


class KafkaPythonClient(Library):
    """A new producer, consumer or admin client for each call."""

    name = "kafka-python"
    codecs = (
        "none",
        *(name for name in ("gzip", "snappy", "lz4", "zstd") if getattr(codec, f"has_{name}")()),
    )
    lacks = ("null headers",)
    error = kafka.errors.KafkaError

    def new_producer(self, timeout_s=DEADLINE_S, **options):
        return KafkaPythonProducer({"bootstrap_servers": self.bootstrap, **options}, timeout_s)

    def new_consumer(self, topic, on_change=None, **options):
        if strategy := options.get("partition_assignment_strategy"):
            options["partition_assignment_strategy"] = [ASSIGNORS[strategy]]
        return KafkaPythonConsumer(
            {"bootstrap_servers": self.bootstrap, **options}, topic, on_change
        )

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


def _named(topic: str, offsets: Offsets) -> dict[Any, Any]:
    return {
        kafka.TopicPartition(topic, each): kafka.structs.OffsetAndMetadata(offset, "", -1)
        for each, offset in offsets.items()
    }


def _poll(consumer: Any, count: int) -> list[Record]:
    consumer.config["consumer_timeout_ms"] = DEADLINE_MS
    records: list[Record] = []
    for each in consumer:
        records.append(record_of(each))
        if len(records) == count:
            return records
    raise TimeoutError(f"{len(records)} records of {count}")
