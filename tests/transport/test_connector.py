"""Tests of connections with TLS and SASL: each way to fail has its own error."""

import asyncio
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
import trustme

import minikafka
from minikafka import AdminClient
from minikafka.hosting.system import sockets
from minikafka.protocol.api.metadata import MetadataRequest, MetadataResponse
from minikafka.transport.connection import Connection
from minikafka.transport.connector import PLAINTEXT, Connector
from minikafka.transport.control_connection import ControlConnection
from minikafka.transport.login import Login

from ..support.certificates import identity, server_context
from ..support.waiting import DEADLINE_S
from .names import resolve_to
from .requests import FOR_EVER_MS, error_of
from .scripted_broker import API_VERSIONS, HANG_UP, ScriptedBroker
from .secure_front import MECHANISMS, PASSWORD, SecureFront

PROTOCOLS = ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL")


async def reaches(**options) -> bool:
    async with AdminClient(**options) as admin:
        return bool((await admin.describe_cluster()).brokers)


@pytest.mark.parametrize("theirs", PROTOCOLS)
@pytest.mark.parametrize("ours", PROTOCOLS)
async def test_only_the_same_protocol_connects(shared_broker, ours, theirs):
    async with SecureFront(shared_broker.bootstrap_servers, theirs) as front:
        options = front.options(security_protocol=ours)
        if ours == theirs:
            assert await reaches(**options)
        else:
            assert type(await error_of(**options)) is minikafka.WrongSecurityProtocol
            assert front.logins == []


@pytest.mark.parametrize("protocol", PROTOCOLS[1:])
async def test_a_node_without_security_is_named_as_such(shared_broker, protocol):
    options = SecureFront(":1", protocol).options(bootstrap_servers=shared_broker.bootstrap_servers)
    assert type(await error_of(**options)) is minikafka.WrongSecurityProtocol


async def test_a_host_name_may_end_with_a_dot(shared_broker, monkeypatch):
    resolve_to(monkeypatch, "127.0.0.1")
    async with SecureFront(shared_broker.bootstrap_servers, "SSL", name="kafka.test") as front:
        connector = AdminClient(**front.options()).connector
        (await connector.connect("kafka.test.", front.port)).abort("the test has ended")


async def test_a_server_that_hangs_up_on_all_protocols_gives_no_diagnosis(monkeypatch):
    monkeypatch.setattr("minikafka.transport.connector.DIAGNOSIS_TIMEOUT_MS", 300)
    async with ScriptedBroker({API_VERSIONS: lambda _: HANG_UP}) as broker:
        error = await error_of(bootstrap_servers=broker.bootstrap_servers)
    assert type(error) is minikafka.CannotConnect


@pytest.mark.parametrize("mechanism", MECHANISMS)
async def test_each_mechanism_needs_its_credentials_and_has_to_be_enabled(shared_broker, mechanism):
    async with SecureFront(shared_broker.bootstrap_servers) as front:
        assert await reaches(**front.options(mechanism))
        wrong = {"sasl_plain_password": PASSWORD + "!", "sasl_oauth_token_provider": lambda: "x"}
        error = await error_of(**front.options(mechanism, **wrong))
        assert type(error) is minikafka.WrongCredentials
        front.mechanisms.remove(mechanism)
        assert type(await error_of(**front.options(mechanism))) is minikafka.MechanismNotEnabled


@pytest.mark.parametrize(
    ("certificate", "error", "switch"),
    [
        ({"issuer": trustme.CA()}, minikafka.UnknownAuthority, "ssl_check_certificate"),
        ({"expired": True}, minikafka.CertificateExpired, "ssl_check_certificate"),
        ({"name": "other.example"}, minikafka.WrongHostName, "ssl_check_hostname"),
    ],
)
async def test_a_wrong_certificate_gets_no_credentials(shared_broker, certificate, error, switch):
    async with SecureFront(shared_broker.bootstrap_servers, **certificate) as front:
        assert type(await error_of(**front.options())) is error
        assert front.logins == []
        assert await reaches(**front.options(**{switch: False}))


async def test_a_control_connection_reports_a_wrong_certificate(shared_broker):
    """The attempt closes a connection that has never got its socket."""
    async with SecureFront(shared_broker.bootstrap_servers, "SSL", issuer=trustme.CA()) as front:
        connector = AdminClient(**front.options()).connector
        with pytest.raises(minikafka.UnknownAuthority):
            await connector.connect_control("127.0.0.1", front.port, FOR_EVER_MS)


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
async def test_a_listener_may_require_a_client_certificate(shared_broker, version):
    front = SecureFront(shared_broker.bootstrap_servers, "SSL", needs_client=True)
    front.tls.maximum_version = version
    async with front:
        certificate, key = identity("billing", password="x")
        assert await reaches(**front.options(ssl_certdata=key + certificate, ssl_password="x"))
        if version is ssl.TLSVersion.TLSv1_3:  # In TLS 1.2, asyncio's server only hangs up.
            foreign = "".join(identity("billing", issuer=trustme.CA()))
            for options in (front.options(), front.options(ssl_certdata=foreign)):
                error = await error_of(**options)
                assert isinstance(error, minikafka.ClientCertificateRejected)
                assert isinstance(error, minikafka.CannotConnect)  # A proxy looks the same.
            error = await error_of(bootstrap_servers=front.bootstrap_servers)
            assert type(error) is minikafka.WrongSecurityProtocol


async def test_a_renewal_that_ends_the_lifetime_keeps_the_order_of_requests(shared_broker):
    host, port = shared_broker.bootstrap_servers.split(":")
    connection = await PLAINTEXT.connect(host, int(port))
    answers, order = [], []

    def send(name: str) -> None:
        answers.append(connection.submit(MetadataRequest(topics=[]), MetadataResponse, FOR_EVER_MS))
        answers[-1].add_done_callback(lambda _: order.append(name))

    async def log_in(*_) -> int:
        if not answers:
            return FOR_EVER_MS
        asyncio.get_running_loop().call_soon(send, "second")
        return 0

    await connection.authenticate(log_in, FOR_EVER_MS)
    connection._renew_at_s = 0
    send("first")
    await answers[0]
    await asyncio.wait(answers)  # Unlike `await`, it also waits for the callbacks.
    connection.abort("the test has ended")
    assert order == ["first", "second"]


def test_the_principal_is_known_for_a_password_but_not_for_a_token():
    assert Connector(login=Login("PLAIN", "alice", PASSWORD)).principal == "User:alice"
    assert Connector(login=Login("OAUTHBEARER", token_provider=lambda: "token")).principal is None


async def test_the_system_probes_idle_connections():
    async with ScriptedBroker() as broker:
        connection = await Connector().connect("127.0.0.1", broker.port)
        option = connection._transport.get_extra_info("socket").getsockopt
        idle = getattr(socket, "TCP_KEEPIDLE", None) or socket.TCP_KEEPALIVE
        assert option(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
        assert option(socket.IPPROTO_TCP, idle) == 60
        connection.abort("the test has ended")


@pytest.mark.parametrize(
    ("new_loop", "times_out"),
    # A timeout expires one turn later. By then, uvloop may have returned the connection.
    [(asyncio.new_event_loop, False), (sockets.new_loop, False), (asyncio.new_event_loop, True)],
    ids=["asyncio", "ours", "timeout"],
)
@pytest.mark.parametrize("kind", [Connection, ControlConnection])
def test_giving_up_at_the_end_of_the_tls_handshake_closes_the_socket(
    new_loop, kind, times_out, monkeypatch
):
    """The server never answers TLS's closing message, so only an abort closes the socket."""
    connector = AdminClient(**SecureFront(":1", "SSL").options()).connector
    made, opened = kind.connection_made, []
    timeout, limits = asyncio.timeout, []

    def record_limit(delay_s: float | None) -> asyncio.Timeout:
        limits.append(timeout(delay_s))
        return limits[-1]

    monkeypatch.setattr(asyncio, "timeout", record_limit)

    async def give_up_at_the_end(port: int) -> None:
        connect = connector.connect if kind is Connection else connector.connect_control
        connecting = asyncio.create_task(connect("127.0.0.1", port, timeout_ms=FOR_EVER_MS))

        def make_and_give_up(connection, transport) -> None:
            made(connection, transport)
            opened.append(transport.get_extra_info("socket"))
            if times_out:
                limits[-1].reschedule(0)  # The innermost limit is that of this address.
            else:
                connecting.cancel()

        monkeypatch.setattr(kind, "connection_made", make_and_give_up)
        await asyncio.wait([connecting])
        if times_out:
            error = minikafka.KafkaTimeout if kind is Connection else TimeoutError
            assert type(connecting.exception()) is error
        else:
            assert connecting.cancelled()
        await asyncio.sleep(0)
        assert [each.fileno() for each in opened] == [-1]

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as threads:
        listener.settimeout(DEADLINE_S)
        tls = server_context()
        accepted = threads.submit(lambda: tls.wrap_socket(listener.accept()[0], server_side=True))
        with asyncio.Runner(loop_factory=new_loop) as runner:
            try:
                runner.run(give_up_at_the_end(listener.getsockname()[1]))
            finally:  # uvloop could not close its loop while the server stays silent.
                with suppress(OSError):  # The abort may have overtaken the end of the handshake.
                    accepted.result().close()
