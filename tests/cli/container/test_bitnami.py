"""Compose files for Bitnami's image: their variables and their volume."""

import os
import socket
from pathlib import Path

import pytest

from minikafka.broker.config import addresses
from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.config.options import ConfigError
from minikafka.cli.container.bitnami import DATA_DIR, IMAGE_MARKER, PROPERTY_FILES
from minikafka.cli.container.start import properties_of
from minikafka.cli.node.kafka_properties import to_options

ONE_NODE = {
    "KAFKA_ENABLE_KRAFT": "yes",
    "KAFKA_KRAFT_CLUSTER_ID": "shop",
    "KAFKA_CFG_NODE_ID": "0",
    "KAFKA_CFG_PROCESS_ROLES": "controller,broker",
    "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS": "0@localhost:7001",
    "KAFKA_CFG_LISTENERS": "APPS://:7000,CONTROLLER://:7001",
    "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP": "APPS:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL",
}


@pytest.fixture
def root(tmp_path: Path, monkeypatch) -> Path:
    monkeypatch.chdir(tmp_path)
    return tmp_path


def config_of(root: Path, variables: dict[str, str]) -> BrokerConfig:
    options, ignored = to_options(properties_of(root, variables))
    assert not ignored
    config = BrokerConfig.parse(options)
    addresses.check_listeners(config)
    addresses.check_cluster_options(config)
    return config


def test_ids_quorum_and_plaintext_listeners_are_accepted(root) -> None:
    config = config_of(root, ONE_NODE)
    assert (config.node_id, config.cluster_id, config.data_dir) == (0, "shop", "")
    assert config.voter_addresses == {0: ("localhost", 7001)}
    assert addresses.advertised_addresses(config) == {"APPS": (socket.gethostname(), 7000)}
    named = config_of(root, ONE_NODE | {"KAFKA_CFG_ADVERTISED_LISTENERS": "APPS://lossless:1"})
    assert addresses.advertised_addresses(named) == {"APPS": ("lossless", 1)}


@pytest.mark.parametrize(
    "setting",
    [
        "KAFKA_CFG_LISTENERS=sasl_ssl://:7000",
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=APPS:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "KAFKA_CFG_SECURITY_INTER_BROKER_PROTOCOL=SSL",
        "KAFKA_CFG_LISTENER_NAME_APPS_SSL_CLIENT_AUTH=required",
        "KAFKA_CFG_SASL_ENABLED_MECHANISMS=PLAIN",
        "KAFKA_CFG_AUTHORIZER_CLASS_NAME=a.B",
        "KAFKA_CFG_ALLOW_EVERYONE_IF_NO_ACL_FOUND=false",
        "KAFKA_CLIENT_USERS=ann",
        "KAFKA_CLIENT_PASSWORDS_FILE=/passwords",
        "KAFKA_TLS_CLIENT_AUTH=required",
    ],
)
def test_a_setting_for_security_is_refused(root, setting: str) -> None:
    with pytest.raises(ConfigError):
        properties_of(root, ONE_NODE | dict([setting.split("=")]))


@pytest.mark.parametrize("name", PROPERTY_FILES)
def test_unread_properties_are_refused_unless_the_file_is_for_kafkas_image(root, name) -> None:
    (root / name).parent.mkdir(parents=True)
    (root / name).touch()
    with pytest.raises(ConfigError):
        properties_of(root, ONE_NODE)
    assert properties_of(root, {"KAFKA_CFG_NUM_PARTITIONS": "2", "KAFKA_CLIENT_USERS": "ann"})


@pytest.mark.parametrize("mounted", ["bitnami", "bitnami/kafka", DATA_DIR])
def test_only_a_new_node_without_a_named_directory_uses_the_volume(root, mounted: str) -> None:
    (root / mounted).mkdir(parents=True)
    assert config_of(root, ONE_NODE).data_dir == str(root / DATA_DIR)
    for name in "KAFKA_CFG_LOG_DIRS", "KAFKA_LOG_DIR", "KAFKA_DATA_DIR":
        assert config_of(root, ONE_NODE | {name: "/named"}).data_dir == "/named"
    (root / "minikafka-data/node-0").mkdir(parents=True)
    assert config_of(root, ONE_NODE).data_dir == ""


def test_the_directory_of_the_image_counts_only_as_a_mount(root, monkeypatch) -> None:
    recipe = (Path(__file__).parents[3] / "Containerfile").read_text()
    assert f"touch /{DATA_DIR}/{IMAGE_MARKER}\n" in recipe
    (root / DATA_DIR).mkdir(parents=True)
    (root / DATA_DIR / IMAGE_MARKER).touch()
    assert config_of(root, ONE_NODE).data_dir == ""
    monkeypatch.setattr(os.path, "ismount", lambda path: path == root / "bitnami")
    assert config_of(root, ONE_NODE).data_dir == str(root / DATA_DIR)


@pytest.mark.parametrize("fault", ["data of Kafka", "read-only"])
def test_an_unusable_volume_is_refused_unless_the_file_is_for_kafkas_image(
    root, fault, monkeypatch, capsys
) -> None:
    (root / DATA_DIR / "orders-0").mkdir(parents=True)
    if fault == "read-only":
        monkeypatch.setattr(os, "access", lambda *_: False)
    else:
        (root / DATA_DIR / "meta.properties").write_text("#Mon Jan 01 00:00:00 UTC 2024\n")
        (root / DATA_DIR / "orders-0/0.log").write_text("records")
    with pytest.raises(ConfigError):
        properties_of(root, ONE_NODE)
    assert config_of(root, {}).data_dir == ""
    assert capsys.readouterr().err
