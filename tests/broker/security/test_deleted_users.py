"""The connections of a user end when it is deleted, but not when its password changes."""

import asyncio
import threading
from contextlib import closing

import pytest
import pytest_asyncio

from minikafka import AdminClient, Consumer, KafkaError, Producer
from minikafka.broker.security import users
from minikafka.protocol import sasl, scram
from minikafka.protocol.api.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    ScramCredentialDeletion,
)
from minikafka.protocol.api.sasl_handshake import SaslHandshakeRequest
from minikafka.protocol.control import ANSWERS, ReadEvents
from minikafka.protocol.errors import ErrorCode
from minikafka.transport.connector import Connector
from minikafka.transport.login import Login

from ...support.listeners import listeners
from ...support.parts import parts_of
from ...support.waiting import DEADLINE_MS, DEADLINE_S, until
from ..clusters import Cluster
from ..in_process import RawClient, fetch_request
from .secured import MECHANISMS, METADATA, PASSWORD, USER, log_in, say, secured

SCRAM = "SCRAM-SHA-256"
LISTENER = "SASL_PLAINTEXT"
JAAS = {"sasl.jaas.config": 'org.example.PlainLoginModule required user_alice="another";'}


@pytest_asyncio.fixture
async def node(tmp_path):
    async with secured(tmp_path, JAAS) as served:
        yield served


@pytest_asyncio.fixture
async def admin(node):
    async with AdminClient(bootstrap_servers=node.bootstrap) as client:
        yield client


def login(address, user=USER, password=PASSWORD):
    return {
        "bootstrap_servers": "{}:{}".format(*address),
        "security_protocol": LISTENER,
        "sasl_mechanism": SCRAM,
        "sasl_plain_username": user,
        "sasl_plain_password": password,
    }


async def is_served(client):
    try:
        await client.call(METADATA)
    except asyncio.IncompleteReadError, OSError:
        return False
    return True


async def test_only_its_connections_end_even_if_the_user_is_created_again(node, admin):
    await admin.set_user("bob", "his own")
    own = [await node.logged_in(each, LISTENER) for each in MECHANISMS] + [await node.logged_in()]
    others = [await node.open(LISTENER) for _ in range(2)]
    await log_in(others[0], SCRAM, "bob", "his own")
    await log_in(others[1], "PLAIN", USER, "another")  # A user of the node's options.
    await admin.delete_user(USER)
    await admin.set_user(USER, PASSWORD)
    assert [await is_served(each) for each in own] == [False] * 4
    assert [await is_served(each) for each in others] == [True] * 2
    assert await is_served(await node.logged_in())


async def test_a_new_password_or_mechanism_ends_no_connection(node, admin):
    clients = [await node.logged_in(each, LISTENER) for each in MECHANISMS]
    await admin.set_user(USER, "new", mechanisms=["SCRAM-SHA-512"])
    assert [await is_served(each) for each in clients] == [True] * 3
    await admin.delete_user(USER)
    assert [await is_served(each) for each in clients] == [False] * 3


async def test_a_waiting_fetch_gets_no_response(node, admin):
    await node.create("orders")
    client = await node.logged_in()
    client.send(fetch_request("orders", 0, max_wait_ms=DEADLINE_MS), 11)
    await until(lambda: node.handled[-1][0] == "fetch")
    await admin.delete_user(USER)
    with pytest.raises((asyncio.IncompleteReadError, OSError)):
        await client.receive_frame()


async def test_a_challenge_from_before_the_deletion_is_useless(node, admin):
    client, own = await node.open(LISTENER), scram.ScramClient(SCRAM, USER, "nonce")
    await client.call(SaslHandshakeRequest(mechanism=SCRAM))
    salting = own.read_challenge(bytes((await say(client, own.first())).auth_bytes))
    await admin.delete_user(USER)
    with pytest.raises((asyncio.IncompleteReadError, OSError)):
        await say(client, own.final(scram.salt_password(SCRAM, PASSWORD, *salting)))


async def test_a_password_that_is_being_hashed_is_useless(node, admin, monkeypatch):
    derive, is_hashing, is_deleted = users._derive, threading.Event(), threading.Event()

    def slowly(*arguments):
        is_hashing.set()
        is_deleted.wait(DEADLINE_S)
        return derive(*arguments)

    monkeypatch.setattr(users, "_derive", slowly)
    accepts = asyncio.create_task(node.accepts(sasl.PLAIN, USER, PASSWORD))
    await until(is_hashing.is_set)
    await admin.delete_user(USER)
    is_deleted.set()
    with pytest.raises((asyncio.IncompleteReadError, OSError)):
        await accepts


async def test_a_user_that_deletes_itself_gets_the_response_and_no_further_one(node):
    async with AdminClient(**login(node.node.ports.clients[LISTENER])) as own:
        await own.delete_user(USER)
        with pytest.raises(KafkaError) as raised:
            await own.list_topics()
    assert raised.value.code is ErrorCode.SASL_AUTHENTICATION_FAILED


async def test_a_user_that_deletes_itself_cannot_log_in_again_on_that_connection(node):
    client = await node.logged_in(SCRAM, LISTENER)
    deletions = [ScramCredentialDeletion(name=USER, mechanism=each) for each in (1, 2)]
    for each in deletions:  # A request may name a user only once.
        response = await client.call(AlterUserScramCredentialsRequest(deletions=[each]))
        assert response.results[0].error_code == 0
    with pytest.raises((asyncio.IncompleteReadError, OSError)):
        await client.call(SaslHandshakeRequest(mechanism=SCRAM))


async def test_our_clients_raise_an_authentication_error(node, admin):
    await node.create("orders")
    options = login(node.node.ports.clients[LISTENER])
    consumer = Consumer("orders", auto_offset_reset="earliest", **options)
    async with Producer(**options) as producer, consumer:
        await producer.send_and_wait("orders", b"before")
        assert (await consumer.getone(DEADLINE_MS)).value == b"before"
        await admin.delete_user(USER)
        with pytest.raises(KafkaError) as of_producer:
            await producer.send_and_wait("orders", b"after")
        with pytest.raises(KafkaError) as of_consumer:
            await consumer.getone(DEADLINE_MS)
    assert of_producer.value.code is of_consumer.value.code is ErrorCode.SASL_AUTHENTICATION_FAILED


async def test_its_connections_to_the_control_port_end(tmp_path):
    async with secured(tmp_path, listeners(LISTENER)) as node:
        connector = Connector(None, Login(SCRAM, USER, PASSWORD))
        connection = await connector.connect_control(*node.node.control_address, DEADLINE_MS)
        question = ReadEvents(), parts_of(node.node).controller.cluster_id, ANSWERS
        with closing(connection):
            _, answer = await connection.exchange(*question)
            assert not hasattr(answer, "error")
            async with AdminClient(**login(node.node.client_address)) as own:
                await own.delete_user(USER)
            with pytest.raises((KafkaError, OSError)):
                await connection.exchange(*question)


@pytest.mark.long
async def test_its_connections_end_on_every_node(tmp_path):
    (tmp_path / "user").write_text("admin:password")
    (tmp_path / "secret").write_text("the secret of this cluster")
    cluster = Cluster(
        tmp_path,
        security_inter_broker_protocol=LISTENER,
        sasl_first_user_file=str(tmp_path / "user"),
        cluster_secret_file=str(tmp_path / "secret"),
        super_users="User:admin",
    )
    await cluster.start(1, 2, 3)
    nodes = list(cluster.nodes.values())
    clients = [await RawClient.connect(each.client_address) for each in nodes]

    def all_have(user):
        return all(len(parts_of(each).controller.image.users.get(user, ())) == 2 for each in nodes)

    try:
        await until(lambda: all_have("admin"))
        async with AdminClient(**login(nodes[0].client_address, "admin", "password")) as admin:
            await admin.set_user(USER, PASSWORD)
            await until(lambda: all_have(USER))
            assert [(await log_in(each, SCRAM)).error_code for each in clients] == [0] * 3
            await admin.delete_user(USER)
            await admin.set_user(USER, PASSWORD)
            await admin.set_user("last", "password")
        await until(lambda: all_have("last"))
        assert [await is_served(each) for each in clients] == [False] * 3
    finally:
        for each in clients:
            each.abort()
        await cluster.stop()
