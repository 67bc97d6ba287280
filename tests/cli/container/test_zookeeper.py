"""A compose file with ZooKeeper starts if it describes a single broker."""

import socket

import pytest

from minikafka.broker.config import addresses
from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.config.options import ConfigError
from minikafka.cli.container.start import properties_of
from minikafka.cli.node.kafka_properties import to_options

ZOOKEEPER = "KAFKA_ZOOKEEPER_CONNECT=keeper:2181"
SINGLE = f"{ZOOKEEPER} KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1"
HOST = socket.gethostname()


@pytest.fixture
def load(tmp_path):
    def load(variables: str) -> tuple[BrokerConfig, list[str]]:
        environment = dict(each.split("=") for each in variables.split())
        options, ignored = to_options(properties_of(tmp_path, environment))
        config = BrokerConfig.parse(options)
        addresses.check_listeners(config)
        addresses.check_cluster_options(config)
        return config, ignored

    return load


@pytest.mark.parametrize(
    ("variables", "port", "advertised"),
    [
        (f"{SINGLE} KAFKA_BROKER_ID=1 KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:7", 7, ("a", 7)),
        (f"{SINGLE} KAFKA_BROKER_ID=-1 KAFKA_PORT=7", 7, (HOST, 7)),
        (f"{ZOOKEEPER} KAFKA_ADVERTISED_HOST_NAME=a KAFKA_ADVERTISED_PORT=7", 9092, ("a", 7)),
        (f"{ZOOKEEPER} ALLOW_PLAINTEXT_LISTENER=yes", 9092, (HOST, 9092)),
        ("KAFKA_CFG_ZOOKEEPER_CONNECT=keeper:2181", 9092, (HOST, 9092)),
    ],
)
def test_a_single_broker_runs_alone_with_one_warning(load, variables, port, advertised) -> None:
    config, warnings = load(variables)
    assert (config.node_id, config.is_clustered, len(warnings)) == (1, False, 1)
    assert addresses.client_address(config)[1] == port
    assert addresses.advertised_addresses(config) == {"PLAINTEXT": advertised}


@pytest.mark.parametrize(
    "variables",
    [
        ZOOKEEPER,
        f"{SINGLE} KAFKA_BROKER_ID=2",
        f"{ZOOKEEPER} KAFKA_CFG_OFFSETS_TOPIC_REPLICATION_FACTOR=3",
    ],
)
def test_a_broker_that_may_be_one_of_several_needs_one_of_two_changes(load, variables) -> None:
    with pytest.raises(ConfigError):
        load(variables)
    alone = variables.replace(ZOOKEEPER, "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:7")
    assert not load(alone)[0].is_clustered
    quorum = (
        "KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9099,2@b:9099 "
        "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER "
        "KAFKA_LISTENERS=PLAINTEXT://:7,CONTROLLER://:9099"
    )
    assert load(f"{alone} {quorum}")[0].is_clustered


def test_a_broker_with_a_quorum_does_not_count_as_alone(load) -> None:
    with pytest.raises(ConfigError):
        load(f"{SINGLE} KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:19092,2@b:19092")


@pytest.mark.parametrize("name", ["ZOOKEEPER_SET_ACL", "ZOOKEEPER_SSL_CLIENT_ENABLE"])
def test_a_setting_for_security_is_ignored_only_if_it_is_off(load, name) -> None:
    assert load(f"{SINGLE} KAFKA_{name}=false")
    with pytest.raises(ConfigError):
        load(f"{SINGLE} KAFKA_{name}=true")
