"""Listeners with names: a client gets the addresses of the listener that it has connected to."""

from errno import EADDRINUSE
from pathlib import Path
from typing import Any

import pytest

from minikafka.broker.config.addresses import (
    check_cluster_options,
    check_listeners,
    client_listeners,
    control_address,
    inter_broker_listener,
)
from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.config.options import ConfigError
from minikafka.broker.metadata.image import Image
from minikafka.broker.metadata.records import BrokerRegistered
from minikafka.broker.network.server import Server
from minikafka.broker.security.exposure import check_membership

from ...support.listeners import NO_LISTEN, advertised
from ..clusters import Cluster
from ..in_process import serving

TWO = "PLAINTEXT://:9092,INTERNAL://10.0.0.1:19092"


async def test_the_clients_of_each_listener_get_its_advertised_address(tmp_path: Path) -> None:
    options = NO_LISTEN | {
        "listeners": "PLAINTEXT://127.0.0.1:0,internal://127.0.0.1:0,OTHER://127.0.0.1:0",
        "advertised_listeners": "PLAINTEXT://localhost:29092,INTERNAL://kafka:19092",
    }
    async with serving(tmp_path, **options) as node:
        addresses = node.node.ports.clients
        assert await advertised(addresses["PLAINTEXT"]) == {1: ("localhost", 29092)}
        assert await advertised(addresses["INTERNAL"]) == {1: ("kafka", 19092)}
        assert await advertised(addresses["OTHER"]) == {1: addresses["OTHER"]}


async def test_two_listeners_can_share_a_port(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """On macOS, the node checks that no other program has the port, and must not find itself."""
    bound: list[int] = []

    async def bind(_: Server, host: str, port: int, **_options: str) -> tuple[str, int]:
        bound.append(port)
        return host, port

    def refuse(port: int) -> None:
        if port in bound:
            raise OSError(EADDRINUSE, "in use")

    monkeypatch.setattr(Server, "bind", bind)
    monkeypatch.setattr("minikafka.broker.node.ports.refuse_shared_port", refuse)
    options = NO_LISTEN | {
        "listeners": "A://127.0.0.1:9092,B://[::1]:9092,CONTROLLER://127.0.0.1:0",
        "controller_listener_names": "CONTROLLER",
    }
    async with serving(tmp_path, **options):
        assert bound == [9092, 9092]


async def test_a_cluster_advertises_the_same_listener_of_all_brokers(tmp_path: Path) -> None:
    nodes = Cluster(tmp_path)

    def options(host: str) -> dict[str, Any]:
        return NO_LISTEN | {
            "listeners": "INTERNAL://127.0.0.1:0,EXTERNAL://127.0.0.1:0,CONTROLLER://"
            + nodes.control(1 if host == "one" else 2),
            "advertised_listeners": f"EXTERNAL://{host}.example.com:9092",
            "controller_listener_names": "CONTROLLER",
            "inter_broker_listener_name": "INTERNAL",
        }

    await nodes.start(1, voters=nodes.voters(1), **options("one"))
    try:
        await nodes.start(2, join=nodes.control(1), **options("two"))
        await nodes.start(3, join=nodes.control(1))  # It has one listener without a name.
        internal = {
            1: nodes.nodes[1].ports.clients["INTERNAL"],
            2: nodes.nodes[2].ports.clients["INTERNAL"],
            3: nodes.nodes[3].client_address,
        }
        external = {
            1: ("one.example.com", 9092),
            2: ("two.example.com", 9092),
            3: nodes.nodes[3].client_address,
        }
        for node_id in (1, 2):
            assert await advertised(nodes.nodes[node_id].ports.clients["INTERNAL"]) == internal
            assert await advertised(nodes.nodes[node_id].ports.clients["EXTERNAL"]) == external
        assert await advertised(nodes.nodes[3].client_address) == internal
    finally:
        await nodes.stop()


def test_a_broker_without_this_listener_has_its_only_address() -> None:
    image = Image()
    record = BrokerRegistered(broker_id=1, epoch=0, host="h", port=1)
    image.apply(record)
    assert image.brokers[1].address_for("EXTERNAL") == ("h", 1)
    image.apply(BrokerRegistered(**vars(record), listeners={"EXTERNAL": ("e", 2)}))
    assert image.brokers[1].address_for("EXTERNAL") == ("e", 2)
    assert image.brokers[1].address_for("INTERNAL") == ("h", 1)


def test_a_listener_without_a_host_uses_all_interfaces() -> None:
    assert client_listeners(BrokerConfig(listeners=TWO)) == [
        ("PLAINTEXT", "0.0.0.0", 9092),
        ("INTERNAL", "10.0.0.1", 19092),
    ]


def test_the_controller_listener_is_not_for_clients() -> None:
    config = BrokerConfig(listeners=f"C://[::1]:9093,{TWO}", controller_listener_names="c")
    assert control_address(config) == ("::1", 9093)
    assert [each.name for each in client_listeners(config)] == ["PLAINTEXT", "INTERNAL"]


@pytest.mark.parametrize(
    ("listeners", "chosen", "expected"),
    [
        (TWO, "", "PLAINTEXT"),
        (TWO, "internal", "INTERNAL"),
        ("A://:1,B://:2", "", "A"),
        ("", "", "PLAINTEXT"),
    ],
)
def test_brokers_replicate_through_one_listener(listeners: str, chosen: str, expected: str) -> None:
    config = BrokerConfig(listeners=listeners, inter_broker_listener_name=chosen)
    assert inter_broker_listener(config) == expected


@pytest.mark.parametrize(
    ("options", "sentence"),
    [
        (
            {"listeners": "9092"},
            "'listeners' must be a list of NAME://HOST:PORT with ports up to 65535, not '9092'",
        ),
        ({"listeners": "A://:70000"}, "not 'A://:70000'"),
        ({"listeners": "A://:1,a://:2"}, "two listeners with the name A"),
        ({"listeners": "C://:1", "controller.listener.names": "C"}, "add a listener for clients"),
        ({"listeners": "A://:1", "security.inter.broker.protocol": "SSL"}, "SSL, but .* A"),
        (
            {"listeners": "A://:1", "listener.security.protocol.map": "A:TLS"},
            "listener A has the protocol 'TLS'",
        ),
        ({"listener.security.protocol.map": "A"}, "must be a list of NAME:PROTOCOL, not 'A'"),
        ({"listeners": "A://:1", "inter.broker.listener.name": "B"}, "must be one of A, not B"),
        ({"listeners": "A://:1", "advertised.listeners": "B://b:1"}, "'listeners' has only A"),
        ({"advertised.listeners": "B://b:1"}, "set both, with the same listener names"),
        ({"listeners": "A://:1", "listen": "a:1"}, "'listen' cannot be used with 'listeners'"),
        ({"listeners": "A://:1", "advertise": "a:1"}, "use 'advertised.listeners' instead"),
    ],
)
def test_invalid_listeners_have_a_message(options: dict[str, str], sentence: str) -> None:
    with pytest.raises(ConfigError, match=sentence):
        check_listeners(BrokerConfig.parse(options))


def test_a_cluster_needs_an_address_for_each_listener() -> None:
    config = BrokerConfig(listeners=TWO, join="10.0.0.2:19092", cluster_secret_file="s")
    with pytest.raises(ConfigError, match=r"add advertised\.listeners=PLAINTEXT://HOST:PORT"):
        check_cluster_options(config)


def test_kafkas_controller_listener_may_be_open_without_a_secret() -> None:
    options = {
        "listeners": "A://10.0.0.1:9092,C://:9093",
        "controller.listener.names": "C",
        "voters": "1@kafka-1:9093",
    }
    with pytest.raises(ConfigError, match="any machine"):
        check_membership(BrokerConfig.parse(options))
    check_membership(BrokerConfig.parse(options | {"insecure.listen": "true"}))
