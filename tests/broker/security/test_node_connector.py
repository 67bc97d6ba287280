"""Nodes of a cluster authenticate each other on both ports, or say why they cannot."""

import asyncio
import ssl
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest
import trustme

from minikafka import AdminClient, Consumer, NewTopic, Producer
from minikafka.broker.config.addresses import check_cluster_options
from minikafka.broker.config.broker import NODE_USER, BrokerConfig
from minikafka.broker.config.options import ConfigError
from minikafka.broker.node.node import Node
from minikafka.broker.security import keystore
from minikafka.broker.security.exposure import check_exposure, check_membership
from minikafka.cli.client_config import ClientConfig
from minikafka.cli.command import Bootstrap
from minikafka.cli.inspect.doctor import Finding, Status, broker_findings
from minikafka.testing.ports import ReservedPorts
from minikafka.transport.connector import Connector
from minikafka.transport.errors import AuthenticationFailed

from ...support.certificates import HOST, identity
from ...support.listeners import ACLS, CERTIFICATES, sasl_ssl, secret_file
from ...support.parts import parts_of
from ...support.waiting import DEADLINE_MS, until
from .secured import client_context, secure_options, without_unused

JAAS = 'PlainLoginModule required username="peer" password="p" user_peer="p";'
PEERS = {"super.users": "User:peer;User:alice"}


class Nodes:
    """Node 1 is the only voter, and others join it."""

    def __init__(self, directory: Path, options: dict[str, str]) -> None:
        self._reserved = ReservedPorts(1)
        self._control = f"{HOST}:{self._reserved.numbers[0]}"
        self._directory = directory
        self._options = secure_options(directory) | {
            "listeners": "",
            "listen": f"{HOST}:0",
            "security.inter.broker.protocol": "SASL_SSL",
            "broker.heartbeat.interval.ms": "50",
            **options,
        }
        self.nodes: dict[int, Node] = {}
        self._starts: dict[int, asyncio.Task[None]] = {}

    def launch(self, node_id: int, options: dict[str, str] | None = None) -> asyncio.Task[None]:
        own = {"voters": f"1@{self._control}", "controller.listen": self._control}
        own = own if node_id == 1 else {"join": self._control}
        own |= {"node.id": str(node_id), "data.dir": str(self._directory / f"node-{node_id}")}
        merged = without_unused(self._options | own | (options or {}))
        self.nodes[node_id] = node = Node(BrokerConfig.parse(merged))
        self._starts[node_id] = asyncio.create_task(node.start())
        return self._starts[node_id]

    @property
    def bootstrap(self) -> str:
        return "{}:{}".format(*self.nodes[1].client_address)

    async def doctor(self) -> list[Finding]:
        config = ClientConfig(self.bootstrap, sasl_ssl(), {})
        return await broker_findings(Bootstrap(self.bootstrap, config), True)

    async def __aenter__(self) -> Nodes:
        await self.launch(1)
        return self

    async def __aexit__(self, *_) -> None:
        for node_id, start in reversed(self._starts.items()):
            start.cancel()
            with suppress(asyncio.CancelledError, ConfigError):
                await start
                await self.nodes[node_id].stop()


def pem_file(path: Path, *blocks: str) -> str:
    path.write_text("".join(blocks))
    return str(path)


@pytest.mark.long_except("secret and PLAIN", "certificate")
@pytest.mark.parametrize("way", ["secret", "secret and PLAIN", "JAAS", "certificate"])
async def test_nodes_replicate_forward_and_end_transactions(tmp_path, way):
    options = {
        "secret": secret_file(tmp_path),
        "secret and PLAIN": secret_file(tmp_path) | {"sasl.enabled.mechanisms": "PLAIN"},
        "JAAS": PEERS | {"sasl.jaas.config": JAAS},
        "certificate": PEERS | CERTIFICATES | {"security.inter.broker.protocol": "SSL"},
    }[way]
    connector = Connector(client_context(identity())) if way == "certificate" else sasl_ssl()
    internal = {"transaction.state.log.num.partitions": "1"}
    async with Nodes(tmp_path, ACLS | internal | options) as nodes:
        await nodes.launch(2)
        client = {"bootstrap_servers": nodes.bootstrap, "connector": connector}
        async with AdminClient(**client) as admin:
            await admin.create_topics([NewTopic("orders", 2, 2)])
        async with Producer(**client, transactional_id="t") as producer, producer.transaction():
            for partition in (0, 1):
                await producer.send("orders", b"x", partition=partition)
        reading = {"auto_offset_reset": "earliest", "isolation_level": "read_committed"}
        async with Consumer("orders", **client, **reading) as consumer:
            assert {(await consumer.getone()).partition for _ in range(2)} == {0, 1}
        for node in nodes.nodes.values():
            assert all(
                parts_of(node).replicas.look_up("orders", i).log.log_end_offset == 2 for i in (0, 1)
            )


@pytest.mark.parametrize(
    ("mistake", "own_cause", "seen_cause"),
    [
        ("secret", "different secrets", "different cluster secret"),
        ("authority", "ssl.truststore.location", "TLS handshake"),
        ("protocol", "needs TLS", "does not use TLS"),
    ],
)
async def test_a_node_that_cannot_join_says_why_once_and_doctor_finds_it(
    tmp_path, caplog, mistake, own_cause, seen_cause
):
    other_authority = trustme.CA().cert_pem.bytes().decode()
    options = {
        "secret": secret_file(tmp_path, b"another secret altogether"),
        "authority": {"ssl.truststore.location": pem_file(tmp_path / "ca", other_authority)},
        "protocol": {"security.inter.broker.protocol": "PLAINTEXT"},
    }[mistake]
    async with Nodes(tmp_path, secret_file(tmp_path)) as nodes:
        nodes.launch(2, options)
        await until(
            lambda: (
                parts_of(nodes.nodes[2]).has_parts and parts_of(nodes.nodes[2]).controller._peers
            )
        )
        (link,) = parts_of(nodes.nodes[2]).controller._peers._join_links
        await until(lambda: link._failures >= 3)
        errors = [each.message for each in caplog.records if each.levelname == "ERROR"]
        assert [own_cause in each for each in errors] == [True]
        findings = await nodes.doctor()
        assert any(each.check == "nodes" and seen_cause in each.what for each in findings)


async def test_doctor_finds_a_wrong_host_name_until_the_certificate_is_renewed(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(keystore, "RENEWAL_INTERVAL_S", 0)
    wrong = {"ssl.keystore.location": pem_file(tmp_path / "2.pem", *identity("other.example"))}
    async with Nodes(tmp_path, secret_file(tmp_path)) as nodes:
        await nodes.launch(2, wrong)
        connector, address = parts_of(nodes.nodes[1]).connector, nodes.nodes[2].client_address

        async def failures() -> list[str]:
            findings = await nodes.doctor()
            return [e.what for e in findings if (e.check, e.status) == ("nodes", Status.BAD)]

        with pytest.raises(AuthenticationFailed):
            await connector.connect(*address)
        assert ["host name" in each for each in await failures()] == [True]
        pem_file(tmp_path / "2.pem", *identity())
        (await connector.connect(*address)).abort("done")
        assert await failures() == []


async def test_outgoing_connections_use_renewed_authorities(tmp_path, monkeypatch):
    monkeypatch.setattr(keystore, "RENEWAL_INTERVAL_S", 0)
    async with Nodes(tmp_path, secret_file(tmp_path)) as nodes:
        node = nodes.nodes[1]
        (
            await parts_of(node).control_connector.connect_control(
                *node.control_address, DEADLINE_MS
            )
        ).close()
        pem_file(tmp_path / "ssl.truststore.location", trustme.CA().cert_pem.bytes().decode())
        with pytest.raises(AuthenticationFailed) as failed:
            await parts_of(node).control_connector.connect_control(
                *node.control_address, DEADLINE_MS
            )
        assert isinstance(failed.value.__cause__, ssl.SSLCertVerificationError)


async def test_a_node_with_tls_says_that_the_other_has_none(tmp_path, caplog):
    plain = secret_file(tmp_path) | {"security.inter.broker.protocol": "PLAINTEXT"}
    async with Nodes(tmp_path, plain) as nodes:
        nodes.launch(2, {"security.inter.broker.protocol": "SASL_SSL"})
        await until(lambda: "its control port does not use TLS" in caplog.text)


@pytest.mark.parametrize(
    ("options", "cause"),
    [
        ({"cluster.secret.file": ""}, "sasl.jaas.config"),
        ({"cluster.secret.file": "", "security.inter.broker.protocol": ""} | ACLS, "must prove"),
        ({"cluster.secret.optional": "true"}, "cluster.secret.optional"),
        ({"sasl.jaas.config": f'a required user_{NODE_USER}="p";'}, "reserved"),
        ({"controller.listen": "0.0.0.0:0", "controller.accept.plaintext": "true"}, "insecure"),
    ],
)
async def test_a_node_that_would_be_open_or_shut_out_does_not_start(tmp_path, options, cause):
    nodes = Nodes(tmp_path, secret_file(tmp_path))
    start = nodes.launch(2, options)
    await until(lambda: start.done() or parts_of(nodes.nodes[2]).has_parts)
    start.cancel()  # It would wait for node 1.
    (error,) = await asyncio.gather(start, return_exceptions=True)
    assert isinstance(error, ConfigError)
    assert cause in str(error)


async def test_a_secured_cluster_needs_no_insecure_listen(tmp_path):
    options = {"listen": "10.0.0.2:9092", "join": "10.0.0.1:19092"} | secret_file(tmp_path)
    config = BrokerConfig.parse(options | {"security.inter.broker.protocol": "SASL_SSL"})
    check_cluster_options(config)
    check_membership(config)
    check_exposure(config)
    with pytest.raises(ConfigError):
        check_exposure(replace(config, controller_listener_names="CONTROLLER"))


async def test_the_first_user_cannot_have_the_name_of_the_nodes(tmp_path):
    (tmp_path / "sasl.first.user.file").write_text(f"{NODE_USER}:p")
    with pytest.raises(ConfigError, match="reserved"):
        await Nodes(tmp_path, {}).launch(1)
