"""Apache Kafka's Java consumer, DumpLogSegments and broker accept every batch that we write."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from minikafka.broker.log.files import Files
from minikafka.broker.log.recompression import recompress_segment
from minikafka.protocol.records import Record
from minikafka.testing.broker import Broker

from ..broker.log.linked import linked_batch
from ..broker.transactions import FOLDER
from ..support.adapters.client import compressed, record
from ..support.adapters.minikafka_client import MinikafkaClient
from ..support.stores import close, store_of
from ..support.transaction_follower import BATCHES, fetched, follower
from ..support.waiting import block_until
from .apache_kafka import ApacheKafka, JavaRecord, KafkaTools
from .json_program import ProgramError

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
TIME_MS = 1_700_000_000_000
INDEX_ENTRIES = {".index": "offset: ", ".timeindex": "timestamp: ", ".snapshot": "producerId: "}
"""How DumpLogSegments begins the line of an entry."""
RECORDS = [
    record(b"value", b"key", timestamp=TIME_MS),
    record(None, b"deleted", timestamp=TIME_MS + 5),
    record(b"", b"", timestamp=TIME_MS - 5),
    record(b"headers", None, (("a", b"1"), ("a", None), ("", b""), ("é", b"\xff")), TIME_MS),
    record(b"".join(b"%d," % number for number in range(50_000)), b"several blocks", (), TIME_MS),
    record(bytes(700_000), b"zeros", timestamp=TIME_MS),
]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broker]:
    """A node that compacts at once."""
    data_dir = tmp_path_factory.mktemp("java") / "node-1"
    with Broker(
        "-c", "log.cleaner.backoff.ms=20", "-c", "log.retention.ms=-1", data_dir=data_dir
    ) as node:
        yield node


def as_java_has_them(
    records: list[Record], timestamp_type: str = "CreateTime", first_offset: int = 0
) -> list[JavaRecord]:
    """The records, sent to an empty partition, as the Java consumer gives them."""
    return [
        JavaRecord(offset, each.timestamp, timestamp_type, each.key, each.value, each.headers)
        for offset, each in enumerate(records, first_offset)
    ]


def log_files(node: Broker | ApacheKafka, topic: str, partition: int = 0) -> list[Path]:
    """The .log files of a partition, the oldest first."""
    return sorted((node.data_dir / f"{topic}-{partition}").glob("*.log"))


def dumped_offsets(tools: KafkaTools, files: list[Path]) -> list[int]:
    """The offsets of the records that DumpLogSegments decodes; every batch must be valid."""
    lines = [line for path in files for line in tools.dump(path)]
    batches = [line for line in lines if line.startswith("baseOffset")]
    assert batches
    assert all("isvalid: true" in line for line in batches)
    return [int(line.split()[2]) for line in lines if line.startswith("| offset:")]


def check_indexes(tools: KafkaTools, directory: Path) -> None:
    """DumpLogSegments finds each entry of an index in the log, and reads the producers' state."""
    # The cleaner may still be removing other files.
    files = [path for path in directory.iterdir() if path.suffix in INDEX_ENTRIES]
    paths = [path for path in files if path.stat().st_size]
    assert {path.suffix for path in paths} == set(INDEX_ENTRIES)
    for path in paths:
        dumping, *entries = tools.dump(path)
        assert dumping == f"Dumping {path}"
        assert all(each.startswith(INDEX_ENTRIES[path.suffix]) for each in entries), entries


@pytest.mark.long_except("snappy", "zstd")
@pytest.mark.parametrize("codec", CODECS)
def test_what_our_producer_sends(node, kafka_tools, codec):
    topic = f"sent-{codec}"
    MinikafkaClient(node.bootstrap_servers).send(topic, RECORDS, settings=compressed(codec))
    assert kafka_tools.consume(node.bootstrap_servers, topic) == as_java_has_them(RECORDS)
    assert dumped_offsets(kafka_tools, log_files(node, topic)) == list(range(len(RECORDS)))


@pytest.mark.long_except("gzip", "lz4")
@pytest.mark.parametrize("codec", ["uncompressed", *CODECS[1:]])
def test_what_the_broker_compresses_and_stamps(node, kafka_tools, codec):
    topic, sent_in = f"kept-{codec}", "gzip" if codec == "uncompressed" else "none"
    client = MinikafkaClient(node.bootstrap_servers)
    configs = {"compression.type": codec, "message.timestamp.type": "LogAppendTime"}
    client.create_topic(topic, configs=configs)
    client.send(topic, RECORDS, settings=compressed(sent_in))
    found = kafka_tools.consume(node.bootstrap_servers, topic)
    stamped = [
        each._replace(timestamp=read.timestamp) for each, read in zip(RECORDS, found, strict=True)
    ]
    assert found == as_java_has_them(stamped, "LogAppendTime")
    assert all(read.timestamp > TIME_MS for read in found)
    assert dumped_offsets(kafka_tools, log_files(node, topic)) == list(range(len(RECORDS)))


@pytest.mark.long
def test_what_the_cleaner_rewrites(node, kafka_tools):
    """A partition for each codec; some records of each batch go, and one is a tombstone."""
    client = MinikafkaClient(node.bootstrap_servers)
    configs = {
        "cleanup.policy": "compact",
        "segment.bytes": "200000",
        "index.interval.bytes": "0",
        "min.cleanable.dirty.ratio": "0.01",
    }
    client.create_topic("compacted", len(CODECS), configs)
    old = [record(b"old %d" % number, b"%d" % number, timestamp=TIME_MS) for number in range(100)]
    new = [record(b"new", b"%d" % number, timestamp=TIME_MS) for number in range(0, 100, 2)]
    new[3] = new[3]._replace(value=None)
    noise = record(b"".join(b"%d," % (number**5) for number in range(20_000)), b"fills a segment")
    for partition, codec in enumerate(CODECS):
        for records in (old, new, [noise], [noise]):
            client.send("compacted", records, partition, compressed(codec))
    left = [each for each in as_java_has_them(old) if each.offset % 2] + as_java_has_them(
        new, first_offset=100
    )
    rounds = [
        f"compacted-{partition}: compacted the log up to offset 151" for partition in range(5)
    ]
    block_until(lambda: all(each in node.log for each in rounds))
    for partition in range(len(CODECS)):
        found = kafka_tools.consume(node.bootstrap_servers, "compacted", partition)
        assert found[: len(left)] == left
        offsets = dumped_offsets(kafka_tools, log_files(node, "compacted", partition))
        assert offsets == [each.offset for each in found]
        check_indexes(kafka_tools, node.data_dir / f"compacted-{partition}")


def test_what_older_versions_wrote_once_it_is_recompressed(tmp_path, kafka_tools):
    path = tmp_path / f"{0:020d}.log"
    path.write_bytes(linked_batch(RECORDS))
    with pytest.raises(ProgramError, match="Dependent block stream is unsupported"):
        kafka_tools.dump(path)
    recompress_segment(Files(), str(tmp_path), 0)
    assert dumped_offsets(kafka_tools, [path]) == list(range(len(RECORDS)))


@pytest.mark.long_except("lz4")
@pytest.mark.parametrize("codec", CODECS)
def test_what_our_producer_sends_to_apache_kafka(apache_kafka, kafka_tools, codec):
    topic, client = f"sent-{codec}", MinikafkaClient(apache_kafka.bootstrap_servers)
    client.create_topic(topic)
    client.send(topic, RECORDS, settings=compressed(codec))
    assert kafka_tools.consume(apache_kafka.bootstrap_servers, topic) == as_java_has_them(RECORDS)
    assert [each[1:] for each in client.read(topic, len(RECORDS))] == [each[1:] for each in RECORDS]


def test_what_a_replica_writes_of_transactions(tmp_path, kafka_tools):
    """The same lines as for the files of Apache Kafka, except for the times of producers."""
    partition = follower(tmp_path)
    fetched(partition, b"".join(BATCHES))
    close(store_of(tmp_path), partition)
    paths = sorted((tmp_path / "payments-0").glob("*.txnindex"))
    assert len(paths) == 2
    for path in paths:
        assert kafka_tools.dump(path)[1:] == kafka_tools.dump(FOLDER / path.name)[1:]
    for path in (tmp_path / "payments-0").glob("*.snapshot"):
        lines = map(without_times, kafka_tools.dump(path)[1:])
        last = {line.split()[1]: line for line in lines}  # Kafka writes one batch of each producer.
        kafkas = map(without_times, kafka_tools.dump(FOLDER / path.name)[1:])
        assert list(last.values()) == list(kafkas)


def without_times(line: str) -> str:
    """Return a line of DumpLogSegments without timestamps."""
    return re.sub(r"imestamp: \d+", "", line)
