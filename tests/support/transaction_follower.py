"""A follower that copies a log with transactions from Apache Kafka."""

from pathlib import Path

from minikafka.broker.config.topic import TopicConfig
from minikafka.broker.metadata.image import PartitionImage
from minikafka.broker.replica import following
from minikafka.broker.replica.partition import Partition
from minikafka.broker.replica.store import PartitionIdentity
from minikafka.protocol.records import iterate_batches

from ..broker.transactions import FOLDER, TIME_MS
from .stores import store_of

IDENTITY = PartitionIdentity("payments", b"\x01" * 16, 0)
CONFIG = TopicConfig(segment_ms=60_000, retention_ms=-1)
LOGS = sorted(FOLDER.glob("*.log"))
BATCHES = [bytes(batch) for path in LOGS for batch in iterate_batches(path.read_bytes())]


def follower(data_dir: Path, *, is_clean: bool = False) -> Partition:
    """Open the partition, whose leader is another broker."""
    partition = store_of(data_dir, is_clean=is_clean).open(IDENTITY, CONFIG)
    partition.follow(PartitionImage(0, (1, 2), (1, 2), 2, 0, 0))
    return partition


def fetched(partition: Partition, records: bytes, high_watermark: int = 2**40) -> None:
    """Append the records of a Fetch response."""
    assert following.append_as_follower(partition, memoryview(records), high_watermark, 0, TIME_MS)
