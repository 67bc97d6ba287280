"""A cluster with the two topics, and a trial that writes its numbers to one of them."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from confluent_kafka import Producer

from ..support.agreement import Cluster
from .copies import COPIES, NUMBERS, PARTITIONS, Trial


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    """Three nodes with default options. Their logs remain in `nodes.log`."""
    with Cluster() as cluster:
        for topic in (NUMBERS, COPIES):
            cluster.create_topic(topic, PARTITIONS, replicas=len(cluster.brokers))
        yield cluster
        (tmp_path / "nodes.log").write_text(cluster.log)


@pytest.fixture
def trial(cluster: Cluster) -> Iterator[Trial]:
    """A trial that writes to each partition of the topic `numbers` in turn."""
    producer = Producer(
        {"bootstrap.servers": cluster.bootstrap_servers, "enable.idempotence": True, "log_level": 0}
    )

    def write(number: int) -> None:
        producer.produce(NUMBERS, str(number), partition=number % PARTITIONS)

    with producer, closing(Trial(cluster, write)) as trial:
        yield trial
