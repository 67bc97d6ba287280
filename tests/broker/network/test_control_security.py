"""The control port with TLS, SASL and ACLs: who is a node, and what a client may read."""

import asyncio
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from random import Random
from typing import Any

import pytest

from minikafka import Acl, AclFilter, Cluster, KafkaError, NewTopic
from minikafka.broker.config.broker import NODE_USER
from minikafka.broker.network import control_port
from minikafka.broker.raft.link import RESPONSES, WHO_VOTES, Link, WrongPeer
from minikafka.broker.security import control_security
from minikafka.protocol.acls import AclOperation
from minikafka.protocol.control import (
    ANSWERS,
    Authenticate,
    CheckLinks,
    CheckSecurity,
    CheckStorage,
    DescribeSegments,
    DescribeWindows,
    Hello,
    Proof,
    ReadEvents,
    ReadNodeEvents,
    WatchPartition,
)
from minikafka.protocol.control_frame import MAX_REQUEST_BYTES, SIZE
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.node_proof import CLIENT_ROLE, ClusterSecret, Handshake
from minikafka.protocol.sasl import plain_message
from minikafka.transport.connector import Connector
from minikafka.transport.control_connection import ControlConnection
from minikafka.transport.errors import WrongCredentials
from minikafka.transport.login import Login

from ...support.certificates import HOST, authority_pem, identity
from ...support.listeners import ACLS, CERTIFICATES, admin_of, listeners, sasl_ssl, secret_file
from ...support.parts import parts_of
from ...support.waiting import DEADLINE_MS, until
from ..security.secured import MECHANISMS, PASSWORD, USER, SecuredNode, client_context, secured
from .node_requests import NONCE, SECRET, WRITING

DENIED, UNAUTHENTICATED = "CLUSTER_AUTHORIZATION_FAILED", "SASL_AUTHENTICATION_FAILED"
OF_CLUSTER = [
    ReadEvents(),
    ReadNodeEvents(),
    DescribeWindows("workers"),
    CheckSecurity(),
    CheckStorage(),
    CheckLinks(),
]
OF_TOPIC = [DescribeSegments("orders", 0), WatchPartition("orders", 0)]


@asynccontextmanager
async def control(node: SecuredNode, connector: Connector) -> AsyncIterator[ControlConnection]:
    connection = await connector.connect_control(*node.node.control_address, DEADLINE_MS)
    try:
        yield connection
    finally:
        connection.close()


async def ask(node: SecuredNode, connection: ControlConnection, request: Any) -> Any:
    cluster_id = parts_of(node.node).controller.cluster_id
    return (await connection.exchange(request, cluster_id, {**ANSWERS, **RESPONSES}))[1]


async def errors(node: SecuredNode, connector: Connector, requests: list[Any]) -> set[str]:
    """Return the errors of the requests, each on a new connection; "" stands for none."""
    found: set[str] = set()
    for request in requests:
        async with control(node, connector) as connection:
            found.add(getattr(await ask(node, connection, request), "error", ""))
    return found


async def is_node(node: SecuredNode, connector: Connector, secret: bytes | None = None) -> bool:
    proof = (secret and ClusterSecret(secret)) or None
    link = Link(connector, node.node.control_address, lambda: "", lambda _: None, proof, Random(1))
    try:
        await link.get_voters(DEADLINE_MS)
    except WrongPeer:
        return False
    finally:
        link.close()
    return True


@pytest.mark.parametrize(
    "options",
    [
        listeners("PLAINTEXT", "SASL_SSL"),
        listeners("SASL_PLAINTEXT"),
        listeners("PLAINTEXT", "SSL") | CERTIFICATES,
        listeners("PLAINTEXT") | ACLS | {"super.users": "User:ANONYMOUS"},
        listeners("PLAINTEXT") | ACLS | {"allow.everyone.if.no.acl.found": "true"},
    ],
)
async def test_without_a_secret_a_guarded_node_takes_no_stranger_for_a_node(tmp_path, options):
    only_voter = {"voters": f"1@{HOST}:0"}
    async with secured(tmp_path, options | only_voter) as node:
        assert await errors(node, Connector(), WRITING) == {DENIED}


async def test_a_node_proves_the_secret_inside_tls(tmp_path):
    async with secured(tmp_path, listeners("SASL_SSL") | secret_file(tmp_path)) as node:
        tls = Connector(client_context())
        assert await is_node(node, tls, SECRET)
        assert not await is_node(node, tls, b"another secret altogether")
        assert not await is_node(node, tls)
        assert not await is_node(node, sasl_ssl())
        assert not await is_node(node, Connector(), SECRET)
        assert await errors(node, tls, OF_CLUSTER + OF_TOPIC) == {UNAUTHENTICATED}
        assert await errors(node, Connector(), OF_CLUSTER + WRITING) == {DENIED}


async def test_a_proof_that_is_not_bound_to_the_connection_is_refused(tmp_path):
    async with (
        secured(tmp_path, listeners("SASL_SSL") | secret_file(tmp_path)) as node,
        control(node, Connector(client_context())) as connection,
    ):
        challenge = await ask(node, connection, Hello(NONCE))
        cluster_id = parts_of(node.node).controller.cluster_id
        unbound = Handshake(NONCE, challenge.nonce, cluster_id, cluster_id)
        proof = Proof(ClusterSecret(SECRET).prove(CLIENT_ROLE, unbound))
        assert (await ask(node, connection, proof)).error == DENIED


async def test_a_certificate_makes_a_node_only_while_it_has_cluster_action(tmp_path):
    options = listeners("SSL", "SASL_SSL") | CERTIFICATES | ACLS
    peer, acl = (
        Connector(client_context(identity())),
        ("User:peer", AclOperation.CLUSTER_ACTION, "cluster"),
    )
    async with (
        secured(tmp_path, options | {"allow.everyone.if.no.acl.found": "true"}) as node,
        admin_of(node, "SASL_SSL", sasl_ssl()) as admin,
        control(node, peer) as connection,
    ):
        assert not await is_node(node, peer)
        assert not await is_node(node, Connector(client_context()))
        await admin.create_acls([Acl(*acl, "kafka-cluster")])
        assert (await ask(node, connection, WHO_VOTES)).node_id == 1
        parts_of(
            node.node
        ).control_security.has_metadata = False  # As during a start, with old ACLs.
        assert not await is_node(node, peer)
        assert await errors(node, peer, OF_CLUSTER) == {"BROKER_NOT_AVAILABLE"}
        parts_of(node.node).control_security.has_metadata = True
        await admin.delete_acls([AclFilter()])
        assert (await ask(node, connection, WHO_VOTES)).error == DENIED


async def test_clients_authenticate_as_on_their_listener(tmp_path, caplog):
    async with secured(tmp_path, listeners("PLAINTEXT", "SASL_SSL")) as node:
        await node.create("orders")
        for mechanism in MECHANISMS:
            assert await errors(node, sasl_ssl(mechanism=mechanism), OF_TOPIC) == {""}
            with pytest.raises(WrongCredentials):
                await errors(node, sasl_ssl(password="wrong", mechanism=mechanism), OF_TOPIC)
        assert await errors(node, Connector(), OF_CLUSTER) == {""}
        assert await errors(node, Connector(client_context()), OF_CLUSTER) == {UNAUTHENTICATED}
        assert caplog.text.count("wrong password") == 1


async def test_a_user_needs_the_certificate_that_its_listener_requires(tmp_path):
    options = listeners("SSL", "SASL_SSL") | {
        "listener.name.ssl.ssl.client.auth": "requested",
        "listener.name.sasl_ssl.ssl.client.auth": "required",
    }
    async with secured(tmp_path, options) as node:
        with pytest.raises(WrongCredentials):
            await errors(node, sasl_ssl(), OF_CLUSTER)
        with_certificate = Connector(client_context(identity()), Login("PLAIN", USER, PASSWORD))
        assert await errors(node, with_certificate, OF_CLUSTER) == {""}


async def test_a_plaintext_control_port_is_not_open_if_no_listener_is(tmp_path):
    options = listeners("SASL_SSL") | {"controller.listener.names": "CONTROLLER"}
    async with secured(tmp_path, options) as node:
        assert await errors(node, Connector(), OF_CLUSTER + OF_TOPIC) == {UNAUTHENTICATED}
        assert await errors(node, sasl_ssl(), OF_CLUSTER) == {""}


async def test_tls_without_authentication_is_no_way_around_sasl(tmp_path):
    async with secured(tmp_path, listeners("SASL_PLAINTEXT", "SSL")) as node:
        assert await errors(node, Connector(), OF_CLUSTER) == {UNAUTHENTICATED}
        with pytest.raises((ConnectionError, ssl.SSLError)):
            await errors(node, Connector(client_context()), OF_CLUSTER)


async def test_a_client_needs_describe_on_the_cluster_or_on_the_topic(tmp_path):
    options = listeners("SASL_SSL", "PLAINTEXT") | ACLS
    async with secured(tmp_path, options) as node, admin_of(node, "SASL_SSL", sasl_ssl()) as admin:
        await admin.create_topics([NewTopic("orders")])
        await admin.set_user("bob", "bob's")
        bob = sasl_ssl("bob", "bob's")
        assert await errors(node, bob, OF_CLUSTER) == {DENIED}
        missing = DescribeSegments("missing", 0)
        assert await errors(node, bob, [*OF_TOPIC, missing]) == {"TOPIC_AUTHORIZATION_FAILED"}

        await admin.create_acls([Acl("User:bob", "read", "topic", "orders")])
        async with Cluster(
            bootstrap_servers="{}:{}".format(*node.node.ports.clients["SASL_SSL"]),
            security_protocol="SASL_SSL",
            ssl_cadata=authority_pem(),
            sasl_mechanism="SCRAM-SHA-512",
            sasl_plain_username="bob",
            sasl_plain_password="bob's",
        ) as cluster:
            assert await cluster.topics["orders"].partitions[0].segments()
            with pytest.raises(KafkaError) as denied:
                await cluster.node_events(1)
            assert denied.value.code is ErrorCode.CLUSTER_AUTHORIZATION_FAILED
            await admin.create_acls([Acl("User:bob", "describe", "cluster", "kafka-cluster")])
            assert (await cluster.security_report(1)).failures == ()
        assert await errors(node, bob, WRITING) == {DENIED}


async def test_a_stranger_gets_one_attempt_little_memory_and_little_time(tmp_path, monkeypatch):
    tls = Connector(client_context())
    async with secured(tmp_path, listeners("SASL_SSL")) as node:
        async with control(node, tls) as connection:
            wrong = Authenticate("PLAIN", plain_message(USER, "wrong"))
            assert (await ask(node, connection, wrong)).error == UNAUTHENTICATED
            await until(lambda: connection.is_closed)
        async with control(node, tls) as connection:
            connection._socket.write(SIZE.pack(MAX_REQUEST_BYTES + 1))
            await until(lambda: connection.is_closed)
        monkeypatch.setattr(control_security, "AUTHENTICATION_TIMEOUT_S", 0.05)
        monkeypatch.setattr(control_port, "IDLE_TIMEOUT_S", 3600)
        for start in (b"", b"\x16\x03"):
            reader, writer = await asyncio.open_connection(*node.node.control_address)
            writer.write(start)
            assert await reader.read() == b""
            writer.close()


async def test_a_session_ends_with_its_lifetime(tmp_path, monkeypatch):
    monkeypatch.setattr(control_port, "IDLE_TIMEOUT_S", 3600)
    options = listeners("SASL_SSL") | {"connections.max.reauth.ms": "20"}
    async with secured(tmp_path, options) as node, control(node, sasl_ssl()) as connection:
        await until(lambda: connection.is_closed)
        assert not parts_of(node.node).control._connections


async def test_strangers_make_room_before_authenticated_clients(tmp_path, monkeypatch):
    monkeypatch.setattr(control_port, "MAX_CONNECTIONS", 2)
    tls = Connector(client_context())
    async with (
        secured(tmp_path, listeners("SASL_SSL")) as node,
        control(node, sasl_ssl()) as client,
        control(node, tls) as stranger,
        control(node, tls),
    ):
        await until(lambda: stranger.is_closed)
        assert (await ask(node, client, ReadEvents())).events


async def test_only_the_secret_gives_the_name_of_the_nodes(tmp_path):
    async with secured(tmp_path, secret_file(tmp_path)) as node:
        password = node.server.admission.node_password
        sessions = []
        node.server.dispatcher.before.append(lambda each, _: sessions.append(each.session))
        for login, expected in [(sasl_ssl(NODE_USER, password), True), (sasl_ssl(), False)]:
            async with admin_of(node, "SASL_SSL", login) as admin:
                assert list(await admin.describe_users()) == [USER]
                assert sessions[-1].is_node is expected
        async with admin_of(node, "SASL_SSL", sasl_ssl()) as admin:
            with pytest.raises(KafkaError) as refused:
                await admin.set_user(NODE_USER, "chosen")
            assert refused.value.code is ErrorCode.UNACCEPTABLE_CREDENTIAL
        assert not await is_node(node, sasl_ssl(NODE_USER, password))
    async with secured(tmp_path) as node:
        for mechanism in MECHANISMS:
            assert not await node.accepts(mechanism, NODE_USER, password)
            assert not await node.accepts(mechanism, NODE_USER, "")


async def test_a_certificate_with_the_name_of_the_nodes_is_no_node(tmp_path):
    rules = {"ssl.principal.mapping.rules": f"RULE:.+/{NODE_USER}/"}
    async with secured(tmp_path, CERTIFICATES | rules | secret_file(tmp_path)) as node:
        sessions = []
        node.server.dispatcher.before.append(lambda each, _: sessions.append(each.session))
        client = await node.open("SSL", ssl=client_context(identity()))
        assert await node.principal_of(client) == f"User:{NODE_USER}"
        assert not sessions[-1].is_node
