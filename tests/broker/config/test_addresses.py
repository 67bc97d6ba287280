"""The addresses on which a node listens, and those that it advertises."""

import pytest

from minikafka.broker.config.addresses import (
    advertised_addresses,
    advertised_control_host,
    check_cluster_options,
    client_address,
    control_address,
)
from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.config.options import ConfigError
from minikafka.broker.security.exposure import check_membership


def check_cluster(config: BrokerConfig) -> None:
    check_cluster_options(config)
    check_membership(config)


@pytest.mark.parametrize(
    ("listen", "controller_listen", "expected"),
    [
        ("127.0.0.1:9092", "", ("127.0.0.1", 19092)),
        ("[::1]:9092", "", ("::1", 19092)),
        ("127.0.0.1:0", "", ("127.0.0.1", 0)),
        ("127.0.0.1:55535", "", ("127.0.0.1", 65535)),
        ("127.0.0.1:55536", "", ("127.0.0.1", 0)),
        ("127.0.0.1:9092", "localhost:7", ("localhost", 7)),
    ],
)
def test_the_control_port_is_the_client_port_plus_10000(listen, controller_listen, expected):
    config = BrokerConfig(listen=listen, controller_listen=controller_listen)
    assert control_address(config) == expected


@pytest.mark.parametrize(
    ("controller_listen", "expected"),
    [("", ""), ("0.0.0.0:1", ""), ("[::]:1", ""), ("10.0.0.5:1", "10.0.0.5")],
)
def test_the_control_port_has_the_client_host_by_default(controller_listen, expected):
    assert advertised_control_host(BrokerConfig(controller_listen=controller_listen)) == expected


def test_the_advertised_address_is_parsed():
    assert advertised_addresses(BrokerConfig()) == {}
    assert advertised_addresses(BrokerConfig(advertise="me:5")) == {"PLAINTEXT": ("me", 5)}


@pytest.mark.parametrize(
    ("bound", "expected"),
    [("", {}), ("[::]", {}), ("127.0.0.1", {"A": ("127.0.0.1", 2)})],
)
def test_an_empty_host_is_never_advertised(bound, expected):
    config = BrokerConfig(listeners=f"A://{bound}:1", advertised_listeners="A://:2")
    assert advertised_addresses(config) == expected


def test_an_invalid_address_names_its_option():
    for read, config, option in (
        (client_address, BrokerConfig(listen="9092"), "listen"),
        (control_address, BrokerConfig(controller_listen="x"), "controller.listen"),
        (advertised_addresses, BrokerConfig(advertise="x:y"), "advertise"),
    ):
        with pytest.raises(ConfigError, match=f"option '{option}'"):
            read(config)


THREE = "1@127.0.0.1:19092,2@127.0.0.1:19093,3@127.0.0.1:19094"


def test_in_a_cluster_the_listen_address_is_advertised_by_default():
    for config, expected in (
        (BrokerConfig(voters=THREE), ("127.0.0.1", 9092)),
        (BrokerConfig(join="a:1", listen="a:0"), ("a", 5)),
        (BrokerConfig(voters=THREE, advertise="me:5"), ("me", 5)),
    ):
        assert advertised_addresses(config, {"PLAINTEXT": 5}) == {"PLAINTEXT": expected}


@pytest.mark.parametrize(
    "config",
    [
        BrokerConfig(),
        BrokerConfig(voters=THREE),
        BrokerConfig(node_id=3, listen="127.0.0.1:9094", voters=THREE),
        BrokerConfig(node_id=2, controller_listen="127.0.0.1:19093", voters=THREE),
        BrokerConfig(voters="1@localhost:19092"),
        BrokerConfig(listen="localhost:9092", voters="1@127.0.0.1:19092"),
        BrokerConfig(
            listen="0.0.0.0:9092",
            advertise="a:9092",
            voters="1@10.0.0.1:19092",
            cluster_secret_file="s",
        ),
        BrokerConfig(node_id=4, join="127.0.0.1:19092"),
    ],
)
def test_valid_cluster_options_are_accepted(config):
    check_cluster(config)


@pytest.mark.parametrize(
    ("config", "sentence"),
    [
        (BrokerConfig(voters=THREE, join="a:1"), "--voters and --join cannot be used together"),
        (BrokerConfig(node_id=4, voters=THREE), r"node 4 is not in --voters \(nodes 1, 2, 3\)"),
        (
            BrokerConfig(node_id=2, voters=THREE),
            "--voters has node 2 at 127.0.0.1:19093, but it listens for other nodes on "
            "127.0.0.1:19092",
        ),
        (
            BrokerConfig(listen="127.0.0.1:0", voters=THREE),
            "listens for other nodes on 127.0.0.1:0",
        ),
        (BrokerConfig(voters="1@10.0.0.1:19092"), "listens for other nodes on 127.0.0.1:19092"),
        (BrokerConfig(voters="one"), "option 'voters' must be a list of ID@HOST:PORT, not 'one'"),
        (BrokerConfig(voters="1@a:1,1@b:2"), "option 'voters' lists node 1 twice"),
        (
            BrokerConfig(join="a"),
            "option 'join' must be HOST:PORT with a port up to 65535, not 'a'",
        ),
        (
            BrokerConfig(listen="0.0.0.0:9092", voters="1@a:19092", cluster_secret_file="s"),
            "other nodes cannot connect to 0.0.0.0",
        ),
        (
            BrokerConfig(listen="10.0.0.1:9092", join="10.0.0.2:19092"),
            "listening on 10.0.0.1 lets any machine join this cluster",
        ),
    ],
)
def test_invalid_cluster_options_have_a_message(config, sentence):
    with pytest.raises(ConfigError, match=sentence):
        check_cluster(config)
