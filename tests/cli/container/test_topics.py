"""KAFKA_CREATE_TOPICS gives topics their partitions and their cleanup policy."""

import sys

import pytest

from minikafka import ConfigResource
from minikafka.cli.container.start import start
from minikafka.sync import AdminClient, Cluster
from minikafka.testing.ports import ReservedPorts

from ...support.container import Container

pytestmark = pytest.mark.posix


@pytest.mark.slow
def test_the_topics_exist_when_the_node_is_ready(tmp_path):
    (tmp_path / "opt/kafka").mkdir(parents=True)
    command = [sys.executable, "-m", "minikafka.cli.container", "start", tmp_path]
    ports = ReservedPorts(1)
    address = f"127.0.0.1:{ports.numbers[0]}"
    variables = {
        "KAFKA_ZOOKEEPER_CONNECT": "keeper:2181",
        "KAFKA_LISTENERS": f"PLAINTEXT://{address},C://127.0.0.1:0",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "C",
        "KAFKA_LOG_DIRS": str(tmp_path / "logs"),
    }
    for topics in (
        {"KAFKA_CREATE_TOPICS": "orders:3:1, addresses:2:1:compact,"},
        {
            "KAFKA_CREATE_TOPICS": "orders:5:1;carts:1:1:compact,delete",
            "KAFKA_CREATE_TOPICS_SEPARATOR": ";",
        },
    ):
        with Container(command, tmp_path / "work", variables | topics) as node:
            node.wait_for("Kafka Server started")
            found = describe(address)
            assert node.stop() == 0
        assert "create.topics" not in node.log
    assert found == {
        "orders": (3, "delete"),
        "addresses": (2, "compact"),
        "carts": (1, "compact,delete"),
    }


def describe(address: str) -> dict[str, tuple[int, str]]:
    with Cluster(bootstrap_servers=address) as cluster:
        counts = {name: len(each.partitions) for name, each in cluster.topics.items()}
    with AdminClient(bootstrap_servers=address) as admin:
        configs = admin.describe_configs([ConfigResource.topic(name) for name in counts])
    return {
        topic.name: (counts[topic.name], values["cleanup.policy"].value)
        for topic, values in configs.items()
    }


@pytest.mark.parametrize("topics", ["orders:many:1", "orders:0:1", "a:1:1:compacted", "a/b:1:1"])
def test_an_invalid_list_stops_the_start(tmp_path, topics, capsys):
    assert start(tmp_path, {"KAFKA_CREATE_TOPICS": topics}) == 2
    [line] = capsys.readouterr().err.splitlines()
    assert "KAFKA_CREATE_TOPICS" in line
    assert topics in line
