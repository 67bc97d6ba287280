"""Apache Kafka, for all tests in this folder."""

from collections.abc import Iterator

import pytest

from .apache_kafka import ApacheKafka, KafkaTools, missing


@pytest.fixture(scope="package")
def apache_kafka(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApacheKafka]:
    """A node of Apache Kafka."""
    _need_apache_kafka()
    node = ApacheKafka(
        tmp_path_factory.mktemp("apache-kafka"),
        is_secure=True,
        group_share_min_heartbeat_interval_ms="100",
        group_share_heartbeat_interval_ms="100",
    )
    try:
        yield node.start()
    finally:
        node.stop()


@pytest.fixture(scope="package")
def kafka_tools() -> Iterator[KafkaTools]:
    """Apache Kafka's consumer and DumpLogSegments."""
    _need_apache_kafka()
    tools = KafkaTools()
    yield tools
    tools.close()


def _need_apache_kafka() -> None:
    if reason := missing():
        pytest.skip(reason)
