"""SASL on a real node: authentication, principals, and the requests allowed before it."""

import asyncio
import logging

import pytest
import pytest_asyncio

from minikafka import AdminClient
from minikafka.broker.config.options import ConfigError
from minikafka.broker.network import secure_connection
from minikafka.broker.requests.routes import APIS
from minikafka.broker.security import users
from minikafka.protocol import sasl, scram
from minikafka.protocol.api import ApiKey
from minikafka.protocol.api.api_versions import ApiVersionsRequest
from minikafka.protocol.api.produce import ProduceRequest
from minikafka.protocol.api.sasl_authenticate import SaslAuthenticateRequest
from minikafka.protocol.api.sasl_handshake import SaslHandshakeRequest
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.header import REQUEST_START

from ...support.parts import parts_of
from ...support.waiting import until
from ..clusters import Cluster
from ..in_process import batch_of, frame_of, produce_request, run_stepped
from .secured import MECHANISMS, METADATA, PASSWORD, USER, log_in, say, secured

FAILED = ErrorCode.SASL_AUTHENTICATION_FAILED
JAAS = {
    "listener.name.sasl_plaintext.plain.sasl.jaas.config": "org.example.PlainLoginModule required "
    'username="a" password="b" user_bob="b0b \\"secret\\"";'
}
BOB = ("bob", 'b0b "secret"')
every_mechanism = pytest.mark.parametrize("mechanism", MECHANISMS)
in_loop = pytest.mark.asyncio


@pytest_asyncio.fixture
async def node(tmp_path):
    async with secured(tmp_path, JAAS) as served:
        yield served


def framed(message: bytes) -> bytes:
    return len(message).to_bytes(4) + message


@in_loop
@every_mechanism
async def test_the_user_of_sasl_is_the_principal(node, mechanism):
    for listener in ("SASL_SSL", "SASL_PLAINTEXT"):
        assert await node.principal_of(await node.logged_in(mechanism, listener)) == "User:alice"


@in_loop
@every_mechanism
async def test_an_unknown_user_and_a_wrong_password_get_the_same_error(node, mechanism, caplog):
    await node.logged_in(mechanism)  # The correct password is then remembered.
    messages = set()
    for user, password in ((USER, "wrong-secret"), ("mistyped-secret", PASSWORD)):
        client = await node.open()
        response = await log_in(client, mechanism, user, password)
        assert response.error_code == FAILED
        assert await client.closed_by_peer() == b""
        messages.add(response.error_message)
    assert len(messages) == 1
    assert node.server.admission.failures == {"SASL_SSL": 2}
    assert "'alice'" in caplog.text
    assert "secret" not in caplog.text


@in_loop
async def test_an_unknown_user_has_a_stable_salt_like_a_real_one(node):
    async def salting(user):
        client, own = await node.open(), scram.ScramClient("SCRAM-SHA-256", user, "n")
        await client.call(SaslHandshakeRequest(mechanism="SCRAM-SHA-256"))
        return own.read_challenge(bytes((await say(client, own.first())).auth_bytes))

    real, first, again, other = [await salting(name) for name in (USER, "x", "x", "y")]
    assert first == again != other
    assert (len(first[0]), first[1]) == (len(real[0]), real[1])


@in_loop
async def test_a_made_up_salt_does_not_let_a_stranger_test_guesses_of_the_cluster_secret(tmp_path):
    (tmp_path / "secret").write_text("the secret of this cluster")
    salts = []
    for cluster in ("one", "one", "with the guessed secret"):
        (tmp_path / cluster).mkdir(exist_ok=True)
        options = {"cluster.secret.file": str(tmp_path / "secret")}
        async with secured(tmp_path / cluster, options) as node:
            salts.append(node.server.admission.users.decoy("x", "SCRAM-SHA-256").salt)
    assert salts[0] == salts[1] != salts[2]


@in_loop
async def test_plain_hashes_a_correct_password_once_and_all_wrong_ones_alike(node, monkeypatch):
    hashed = []
    derive = users._derive
    monkeypatch.setattr(users, "_derive", lambda *each: hashed.append(each[0]) or derive(*each))
    assert all(await asyncio.gather(*(node.accepts("PLAIN", USER, PASSWORD) for _ in range(20))))
    assert len(hashed) == 1
    for user in (USER, "bob", "nobody"):
        hashed.clear()
        assert not await node.accepts("PLAIN", user, "wrong")
        assert hashed == list(scram.HASHES)


@in_loop
async def test_the_users_of_jaas_count_for_plain_on_their_listener(node):
    assert await node.accepts("PLAIN", *BOB)
    assert not await node.accepts("PLAIN", "bob", PASSWORD)
    assert not await node.accepts("PLAIN", "a", "b")
    assert not await node.accepts("SCRAM-SHA-256", *BOB)
    assert (await log_in(await node.open("SASL_SSL"), "PLAIN", *BOB)).error_code == FAILED


@in_loop
async def test_changed_and_deleted_users_count_at_once_and_the_first_never_returns(tmp_path):
    async def accepted(user, password):
        return [await node.accepts(mechanism, user, password) for mechanism in MECHANISMS]

    async with secured(tmp_path) as node, AdminClient(bootstrap_servers=node.bootstrap) as admin:
        assert list(await admin.describe_users()) == [USER]
        assert all(await accepted(USER, PASSWORD))
        await admin.set_user(USER, "new")
        assert not any(await accepted(USER, PASSWORD))
        assert all(await accepted(USER, "new"))
        await admin.delete_user(USER)
        assert not any(await accepted(USER, "new") + await accepted(USER, PASSWORD))
    with pytest.raises(ConfigError, match="SASL_PLAINTEXT has no user"):
        async with secured(tmp_path):
            pass


@in_loop
async def test_a_new_cluster_stores_its_first_user(tmp_path):
    (tmp_path / "user").write_text("admin:password")
    (tmp_path / "secret").write_text("the secret of this cluster")
    nodes = Cluster(
        tmp_path,
        security_inter_broker_protocol="SASL_PLAINTEXT",
        sasl_first_user_file=str(tmp_path / "user"),
        cluster_secret_file=str(tmp_path / "secret"),
    )
    await nodes.start(1, 2, 3)
    try:
        images = [parts_of(each).controller.image for each in nodes.nodes.values()]
        await until(lambda: all(len(each.users.get("admin", ())) == 2 for each in images))
    finally:
        await nodes.stop()


@in_loop
async def test_a_sasl_listener_without_users_refuses_to_start(tmp_path):
    with pytest.raises(ConfigError, match=r"sasl\.first\.user\.file"):
        async with secured(tmp_path, {"sasl.first.user.file": ""}):
            pass


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_the_file_of_the_first_user_may_be_saved_by_any_editor(tmp_path, encoding):
    (tmp_path / "user").write_bytes(f"\r\n{USER}:{PASSWORD}\r\n\r\n".encode(encoding))
    found = users.read_first_user(str(tmp_path / "user"))[USER]["SCRAM-SHA-512"]
    assert found == users._derive("SCRAM-SHA-512", PASSWORD, found.salt, found.iterations)


@pytest.mark.parametrize(
    "text", [b"", b"s3cret", b":s3cret", b"a:", b"a:s3cret\nb:c", b"a:s3cret\xe4", b"a:s3cret "]
)
def test_a_malformed_file_of_the_first_user_is_not_quoted(tmp_path, text):
    (tmp_path / "user").write_bytes(text)
    with pytest.raises(ConfigError, match=r"NAME:PASSWORD|save it as UTF-8") as caught:
        users.read_first_user(str(tmp_path / "user"))
    assert "s3cret" not in str(caught.value).replace(str(tmp_path), "")


@in_loop
async def test_no_other_api_passes_before_authentication(node, caplog):
    early = {ApiKey.API_VERSIONS, ApiKey.SASL_HANDSHAKE, ApiKey.SASL_AUTHENTICATE}
    for key in APIS.keys() - early:
        client = await node.open("SASL_PLAINTEXT")
        client.send_bytes(framed(REQUEST_START.pack(key, APIS[key].versions[0], 1) + bytes(64)))
        with pytest.raises((asyncio.IncompleteReadError, ConnectionError)):
            await client.receive_frame()
    assert await node.principal_of(await node.open()) is None
    assert node.handled == []
    assert len(caplog.records) == 2  # One for each listener.


@in_loop
async def test_nothing_passes_in_the_middle_of_an_exchange_or_behind_a_failed_one(node):
    client = await node.open()
    await client.call(SaslHandshakeRequest(mechanism="SCRAM-SHA-256"))
    assert not (await say(client, scram.ScramClient("SCRAM-SHA-256", USER, "n").first())).error_code
    assert await node.principal_of(client) is None
    client = await node.open()
    wrong = SaslAuthenticateRequest(auth_bytes=sasl.plain_message(USER, "wrong"))
    right = SaslAuthenticateRequest(auth_bytes=sasl.plain_message(USER, PASSWORD))
    requests = (SaslHandshakeRequest(mechanism="PLAIN"), wrong, right, METADATA)
    client.send_bytes(b"".join(map(client.frame, requests)))
    await client.closed_by_peer()
    assert {principal for _, principal in node.handled} == {"User:ANONYMOUS"}
    assert "metadata" not in dict(node.handled)


@in_loop
@pytest.mark.parametrize(
    ("mechanisms", "message", "error_code"),
    [
        (["GSSAPI"], None, ErrorCode.UNSUPPORTED_SASL_MECHANISM),
        (["PLAIN", "PLAIN"], None, ErrorCode.ILLEGAL_SASL_STATE),
        ([], sasl.plain_message(USER, PASSWORD), ErrorCode.ILLEGAL_SASL_STATE),
        (["PLAIN"], b"admin" + sasl.plain_message(USER, PASSWORD), FAILED),
        (["PLAIN"], b"\0alice\0", FAILED),
        (["SCRAM-SHA-512"], b"n,a=admin,n=alice,r=x", FAILED),
        (["SCRAM-SHA-512"], b"\xff", FAILED),
    ],
)
async def test_a_mistake_gets_an_error_and_ends_the_connection(
    node, mechanisms, message, error_code
):
    client = await node.open()
    responses = [await client.call(SaslHandshakeRequest(mechanism=each)) for each in mechanisms]
    responses += [] if message is None else [await say(client, message)]
    assert responses[-1].error_code == error_code
    assert await client.closed_by_peer() == b""


@in_loop
async def test_a_listener_without_sasl_says_so_and_goes_on(node):
    client = await node.connect()
    handshake = await client.call(SaslHandshakeRequest(mechanism="PLAIN"))
    assert (handshake.error_code, handshake.mechanisms) == (ErrorCode.ILLEGAL_SASL_STATE, [])
    assert (await say(client, b"\0a\0b")).error_code == ErrorCode.ILLEGAL_SASL_STATE
    assert await node.principal_of(client) == "User:ANONYMOUS"


@in_loop
@pytest.mark.parametrize(("password", "principal"), [(PASSWORD, "User:alice"), ("wrong", None)])
async def test_after_handshake_version_0_the_messages_have_no_header(node, password, principal):
    client = await node.open()
    await client.call(SaslHandshakeRequest(mechanism="PLAIN"), 0)
    client.send_bytes(framed(sasl.plain_message(USER, password)))
    assert await (client.receive_frame() if principal else client.closed_by_peer()) == b""
    assert await node.principal_of(client) == principal


@in_loop
async def test_a_second_authentication_must_have_the_same_user_and_mechanism(node):
    client = await node.logged_in("PLAIN", "SASL_PLAINTEXT")
    assert (await log_in(client, "PLAIN")).error_code == 0
    assert (await log_in(client, "PLAIN", *BOB)).error_code == FAILED
    assert await node.principal_of(client) is None
    assert (await log_in(await node.logged_in("PLAIN"), "SCRAM-SHA-256")).error_code == FAILED


@in_loop
async def test_a_re_authentication_that_was_begun_does_not_outlive_the_password(node):
    mechanism = "SCRAM-SHA-256"
    client, own = await node.logged_in(mechanism), scram.ScramClient(mechanism, USER, "n")
    await client.call(SaslHandshakeRequest(mechanism=mechanism))
    salting = own.read_challenge(bytes((await say(client, own.first())).auth_bytes))
    async with AdminClient(bootstrap_servers=node.bootstrap) as admin:
        await admin.set_user(USER, "new")
    proof = own.final(scram.salt_password(mechanism, PASSWORD, *salting))
    assert (await say(client, proof)).error_code == FAILED


@pytest.mark.parametrize("cause", ["expiry", "handshake"])
def test_a_repeated_produce_request_does_not_outlive_the_session(tmp_path, cause):
    async def test(loop):
        async with secured(tmp_path, {"connections.max.reauth.ms": "300000"}) as node:
            await node.create("t", retention_ms="-1")
            client, request = await node.logged_in(), produce_request("t", batch_of())
            for _ in range(3):
                await client.call(request, 9)
            if cause == "expiry":
                loop.advance(301)
            else:
                await client.call(SaslHandshakeRequest(mechanism="PLAIN"))
            with pytest.raises((asyncio.IncompleteReadError, ConnectionError)):
                await client.call(request, 9)
            assert len(await node.records("t")) == 3

    run_stepped(test)


def test_re_authentication_extends_a_session_also_after_its_end(tmp_path):
    async def test(loop):
        option = "listener.name.sasl_ssl.scram-sha-256.connections.max.reauth.ms"
        async with secured(tmp_path, {option: "200000"}) as node:
            client, unlimited = await node.open(), await node.logged_in("PLAIN")
            for _ in range(2):
                assert (await log_in(client, "SCRAM-SHA-256")).session_lifetime_ms == 200_000
                assert await node.principal_of(client) == "User:alice"
                loop.advance(201)
            assert await node.principal_of(client) is None
            assert await node.principal_of(unlimited) == "User:alice"

    run_stepped(test)


def test_the_response_to_a_wrong_password_waits_but_other_clients_do_not(tmp_path):
    async def test(loop):
        async with secured(
            tmp_path, {"connection.failed.authentication.delay.ms": "99000"}
        ) as node:
            client = await node.open()
            await client.call(SaslHandshakeRequest(mechanism="PLAIN"))
            client.send(SaslAuthenticateRequest(auth_bytes=b"\0alice\0wrong"))
            await until(lambda: node.server.admission.failures)
            assert await client.is_silent(await node.logged_in(), METADATA)
            loop.advance(100)
            assert (await client.receive(SaslAuthenticateRequest)).error_code == FAILED
            assert node.server.count_connections()["SASL_SSL"] == 2  # The client can read first.
            loop.advance(100)
            assert await client.closed_by_peer() == b""

    run_stepped(test)


@in_loop
async def test_a_stranger_may_send_few_and_small_requests_and_a_user_large_ones(node, caplog):
    caplog.set_level(logging.WARNING)
    client = await node.open()
    client.send_bytes((64 * 1024 + 1).to_bytes(4))
    assert await client.closed_by_peer() == b""
    client = await node.open()
    client.send_bytes(frame_of(ApiVersionsRequest(), 0, 1) * 100)
    await client.closed_by_peer()
    assert len(node.handled) == secure_connection.MAX_EARLY_REQUESTS
    await node.create("t")
    client = await node.logged_in()
    client.send(produce_request("t", batch_of(bytes(900_000))), 9)
    assert (await client.receive(ProduceRequest, 9)).responses[0].partition_responses[
        0
    ].error_code == 0
