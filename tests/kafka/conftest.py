"""Apache Kafka, for all tests in this folder."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from .apache_kafka import GROUP_SETTINGS, ApacheKafka, KafkaTools, missing


@pytest.fixture(scope="package")
def apache_kafka(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApacheKafka]:
    """A node of Apache Kafka."""
    yield from _running(
        tmp_path_factory.mktemp("apache-kafka"),
        is_secure=True,
        group_share_heartbeat_interval_ms="100",
        **GROUP_SETTINGS,
    )


@pytest.fixture(scope="module")
def kafka_with_groups(apache_kafka: ApacheKafka) -> ApacheKafka:
    """The same node with consumer groups, share groups and dead letters."""
    apache_kafka.set_feature("group.version", 1)
    apache_kafka.set_feature("share.version", 2)
    return apache_kafka


@pytest.fixture
def empty_kafka(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApacheKafka]:
    """A node for one test. The shared one cannot be emptied while killed members are in groups."""
    yield from _running(tmp_path_factory.mktemp("empty-kafka"))


@pytest.fixture
def second_broker(empty_kafka: ApacheKafka, tmp_path: Path) -> Iterator[ApacheKafka]:
    """Broker 2 in the cluster of `empty_kafka`."""
    yield from _running(tmp_path, joins=empty_kafka)


@pytest.fixture(scope="package")
def kafka_tools() -> Iterator[KafkaTools]:
    """Apache Kafka's consumer and DumpLogSegments."""
    _need_apache_kafka()
    tools = KafkaTools()
    yield tools
    tools.close()


def _running(directory: Path, **options) -> Iterator[ApacheKafka]:
    _need_apache_kafka()
    node = ApacheKafka(directory, **options)
    try:
        yield node.start()
    finally:
        node.stop()


def _need_apache_kafka() -> None:
    if reason := missing():
        pytest.skip(reason)


def pytest_itemcollected(item: pytest.Item) -> None:
    """These tests run a JVM."""
    item.add_marker("heavy")
