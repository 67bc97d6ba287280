"""Our clients and commands on the listeners of Apache Kafka with TLS, SASL and ACLs."""

import asyncio
import contextlib
import os
import socket
import subprocess
import sys
import threading
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import httpx
import pytest
import trustme
from confluent_kafka import admin as confluent

import minikafka as mk
from minikafka import AdminClient, Consumer, ErrorCode, KafkaError, NewTopic, Producer, Worker, sync
from minikafka.cli.client_config import read_client_config
from minikafka.transport.connection import BrokerIdentity
from minikafka.transport.errors import WrongBroker
from minikafka.transport.login import Login
from minikafka.ui.listener import Listener
from minikafka.ui.process import UiProcess

from ..cli import conftest as commands
from ..support.applications import TOPIC_SHOP
from ..support.certificates import identity
from ..support.waiting import DEADLINE_S, block_until
from ..transport.requests import FOR_EVER_MS, error_of
from .secure_listeners import PASSWORDS, STRANGER, USER, SecureListeners, add_scram_users, token

minikafka = commands.minikafka
OPEN, CLOSED = "secure-open", "secure-closed"
"""STRANGER may read and write the first of these topics."""


@pytest.fixture(scope="module")
def secure(apache_kafka) -> SecureListeners:
    servers, listeners = apache_kafka.bootstrap_servers, apache_kafka.secure
    add_scram_users(servers)
    admin = confluent.AdminClient({"bootstrap.servers": servers})
    acl = ("TOPIC", OPEN, "LITERAL", f"User:{STRANGER}", "*", "ALL", "ALLOW")
    for created in admin.create_acls([confluent.AclBinding(*acl)]).values():
        created.result()
    with sync.AdminClient(bootstrap_servers=servers) as ours:
        ours.create_topics([NewTopic(OPEN, 1), NewTopic(CLOSED, 1)])
        # The controller knows them first; then the broker has the users and the ACL too.
        block_until(lambda: CLOSED in ours.list_topics())
    return listeners


async def round_trip(topic: str, **options) -> None:
    values = [b"small", os.urandom(900_000)]
    async with Producer(**options) as producer:
        await asyncio.gather(*await producer.send_many(topic, values))
    async with Consumer(topic, group_id=topic, enable_auto_commit=True, **options) as consumer:
        assert [(await consumer.getone()).value for _ in values] == values


@pytest.mark.long_except("SCRAM-SHA-512", "OAUTHBEARER")
@pytest.mark.parametrize("mechanism", [*PASSWORDS, "OAUTHBEARER"])
async def test_each_mechanism_needs_its_credentials(secure, mechanism):
    await round_trip(f"secure-{mechanism}", **secure.options(mechanism))
    wrong = {"sasl_plain_password": "wrong", "sasl_oauth_token_provider": lambda: token(-3600)}
    assert type(await error_of(**secure.options(mechanism, **wrong))) is mk.WrongCredentials


async def test_kafka_refuses_a_connection_for_another_broker(apache_kafka):
    async with AdminClient(bootstrap_servers=apache_kafka.bootstrap_servers) as admin:
        cluster = await admin.describe_cluster()
    (broker,) = cluster.brokers
    connect = partial(admin.connector.connect, broker.host, broker.port)
    (await connect(expected=BrokerIdentity(cluster.cluster_id, broker.id))).abort("it works")
    with pytest.raises(WrongBroker, match="is not broker 77"):
        await connect(expected=BrokerIdentity(cluster.cluster_id, 77))
    tolerated = await connect(expected=BrokerIdentity(cluster.cluster_id, 77), strict=False)
    tolerated.abort("it works")
    assert tolerated.is_wrong_broker


async def test_a_client_certificate_is_required(secure):
    certificate, key = identity("billing", password="x")
    options = secure.options(protocol="SSL")
    await round_trip("secure-tls", **options, ssl_certdata=certificate + key, ssl_password="x")
    for foreign in (None, "".join(identity("billing", issuer=trustme.CA()))):
        assert isinstance(
            await error_of(**options, ssl_certdata=foreign), mk.ClientCertificateRejected
        )


@pytest.mark.long
async def test_each_wrong_setting_has_its_own_error(secure, apache_kafka):
    listeners = secure.addresses | {"PLAINTEXT": apache_kafka.bootstrap_servers}
    certificate = "".join(identity("billing"))
    for ours in listeners:
        for theirs in listeners.keys() - {ours}:
            changed = {"bootstrap_servers": listeners[theirs], "security_protocol": ours}
            error = await error_of(**secure.options(**changed, ssl_certdata=certificate))
            assert type(error) is mk.WrongSecurityProtocol, (ours, theirs, error)
    by_name = secure.addresses["SASL_SSL"].replace("127.0.0.1", "localhost")
    for options, expected in [
        (secure.options(protocol="SASL_PLAINTEXT"), mk.MechanismNotEnabled),
        (secure.options(ssl_cafile=None), mk.UnknownAuthority),
        (secure.options(bootstrap_servers=by_name), mk.WrongHostName),
    ]:
        assert type(await error_of(**options)) is expected


async def test_records_keep_their_order_while_sessions_are_renewed(secure, monkeypatch):
    connections, authenticate = [], Login.authenticate

    async def counted(login, connection, timeout_ms):
        lifetime_ms = await authenticate(login, connection, timeout_ms)
        connections.append(connection)
        return lifetime_ms

    monkeypatch.setattr(Login, "authenticate", counted)
    options, deliveries = secure.options("SCRAM-SHA-256", "SASL_PLAINTEXT"), []
    async with Producer(**options, linger_ms=0) as producer:
        while max(map(connections.count, connections)) < 3:
            deliveries.append(await producer.send("secure-renewed", b"%d" % len(deliveries)))
            await asyncio.sleep(0.005)
    assert [(await each).offset for each in deliveries] == list(range(len(deliveries)))


async def test_a_missing_permission_reaches_the_caller_without_retries(secure):
    options = secure.options(sasl_plain_username=STRANGER, request_timeout_ms=FOR_EVER_MS)
    producing = options | {"max_block_ms": FOR_EVER_MS, "delivery_timeout_ms": 2 * FOR_EVER_MS}
    consuming = options | {"default_api_timeout_ms": FOR_EVER_MS}

    async def assigned(consumer):
        consumer.assign([(CLOSED, 0)])
        await consumer.getone()

    async def subscribed(consumer):
        consumer.subscribe([CLOSED])
        await consumer.getone()

    worker = Worker(Consumer(OPEN, group_id="g", **consuming), print)
    for kind, client, call in [
        ("TOPIC", Producer(**producing), lambda it: it.send_and_wait(CLOSED, b"")),
        ("TOPIC", Producer(**producing), lambda it: it.send_later(OPEN, b"", delay_s=60)),
        ("TOPIC", Consumer(CLOSED, **consuming), Consumer.getone),
        ("TOPIC", Consumer(**consuming), assigned),
        ("TOPIC", Consumer(**consuming), subscribed),
        ("TOPIC", Consumer(**consuming), lambda it: it.end_offsets([(CLOSED, 0)])),
        ("TOPIC", AdminClient(**options), lambda it: it.describe_topics([CLOSED])),
        ("TOPIC", AdminClient(**options), lambda it: it.delete_topics([CLOSED])),
        ("TOPIC", AdminClient(**options), lambda it: it.list_offsets({(CLOSED, 0): -1})),
        ("GROUP", Consumer(OPEN, group_id="g", **consuming), Consumer.getone),
        ("GROUP", Consumer(group_id="g", **consuming), lambda it: it.committed((OPEN, 0))),
        ("GROUP", worker, Worker.run),
        ("GROUP", AdminClient(**options), lambda it: it.describe_groups(["g"])),
        ("CLUSTER", AdminClient(**options), AdminClient.describe_quorum),
        ("CLUSTER", AdminClient(**options), AdminClient.describe_log_dirs),
        ("TRANSACTIONAL_ID", Producer(transactional_id="t", **producing), Producer.flush),
        ("TRANSACTIONAL_ID", AdminClient(**options), lambda it: it.describe_transactions(["t"])),
    ]:
        with pytest.raises(KafkaError) as caught:
            async with client:
                await call(client)
        assert caught.value.code is ErrorCode[f"{kind}_AUTHORIZATION_FAILED"], caught.value


@pytest.mark.parametrize(
    "command",
    [
        f"topic describe {CLOSED}",
        f"topic create {CLOSED}-too",
        f"topic alter {CLOSED} -c retention.ms=1",
        f"topic delete {CLOSED}",
        f"topic elect {OPEN}",
        f"topic reassign {OPEN} --cancel",
        f"consume {CLOSED}",
        f"consume {OPEN} --group g",
        "group describe g",
        "group delete g",
        "transaction describe t",
        f"dead-letters list {CLOSED}",
        "cluster-info --quorum",
        "events",
        "bench produce --records 1",
    ],
)
def test_a_command_names_a_missing_permission(secure, minikafka, tmp_path, command):
    file = secure.properties(tmp_path / "client.properties", "PLAIN", STRANGER)
    outcome = minikafka(*command.split(), "--client-config", file)
    assert outcome.status == 1
    assert "no permission" in outcome.err
    assert "Request(" not in outcome.err


def test_commands_that_only_look_work_with_few_permissions(secure, minikafka, tmp_path):
    file = secure.properties(tmp_path / "client.properties", "PLAIN", STRANGER)
    for command in ("doctor", "cluster-info", "topic list", "group list", f"topic describe {OPEN}"):
        outcome = minikafka(*command.split(), "--client-config", file)
        assert outcome.status == 0, outcome


@pytest.mark.long
@pytest.mark.parametrize("user", [USER, STRANGER])
def test_the_ui_shows_what_its_user_may_see(secure, tmp_path, user):
    config = read_client_config(secure.properties(tmp_path / "client.properties", "PLAIN", user))
    with UiProcess(Listener("127.0.0.1:0", "--ui")) as page:
        url = httpx.URL(page.start(config.servers, client_properties=config.properties))
        for path in ("cluster", "groups", "topics", f"topics/{OPEN}", f"topics/{OPEN}/messages"):
            response = httpx.get(url.join(f"/api/{path}?{url.fragment}"), timeout=DEADLINE_S)
            assert response.is_success, (path, response.text)


def test_a_topic_is_copied_to_a_secured_cluster(secure, shared_broker, minikafka, tmp_path):
    shared_broker.produce("secure-copied", b"pears")
    file = secure.properties(tmp_path / "client.properties")
    source = shared_broker.bootstrap_servers
    outcome = minikafka("topic", "copy", "secure-copied", "-b", source, "--to-client-config", file)
    assert outcome.status == 0, outcome
    assert (
        minikafka("consume", "secure-copied", "--max", "1", "--client-config", file).out
        == "pears\n"
    )


class Payments(BaseHTTPRequestHandler):
    """Charges each card but an expired one."""

    def do_PUT(self):
        card = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.cards.append(card)
        self.send_response_only(402 if card == b"expired" else 200)
        self.end_headers()


@pytest.mark.long
def test_the_shop_of_the_guide_needs_only_other_settings(secure, minikafka, tmp_path):
    file = secure.properties(tmp_path / "client.properties")
    options = secure.options("SCRAM-SHA-512", sasl_oauth_token_provider=None)
    setting = 'bootstrap_servers=os.environ["MINIKAFKA_BOOTSTRAP"]'
    source = (TOPIC_SHOP / "shop.py").read_text().replace(setting, f"**{options!a}")
    (tmp_path / "shop.py").write_text(source)
    topic = ("orders", "--client-config", file)
    minikafka("topic", "delete", *topic)  # Another test has the same topic.
    block_until(lambda: minikafka("topic", "create", *topic).status == 0)
    with contextlib.ExitStack() as stack:
        payments = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Payments))
        payments.cards = []
        threading.Thread(target=payments.serve_forever, daemon=True).start()
        stack.callback(payments.shutdown)
        web = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        environment = os.environ | {
            "PATH": str(Path(sys.executable).parent),
            "MINIKAFKA_CLIENT_CONFIG": file,
            "PAYMENTS_URL": f"http://127.0.0.1:{payments.server_port}",
        }
        for command in (
            f"gunicorn shop:app --worker-class asgi --no-control-socket -b fd://{web.fileno()}",
            "minikafka worker shop:charge --topic orders --group s --dead-letter-topic secure.dead",
        ):
            process = subprocess.Popen(
                command.split(), cwd=tmp_path, env=environment, pass_fds=[web.fileno()]
            )
            stack.enter_context(process)
            stack.callback(process.terminate)
        url = f"http://127.0.0.1:{web.getsockname()[1]}/orders/1"
        for card in (b"good", b"expired"):
            block_until(
                lambda card=card: httpx.put(url, content=card, timeout=DEADLINE_S).is_success
            )
        with sync.Producer(**options) as producer:
            producer.send_later("orders", b"later", b"2", delay_s=0.5).result()
        block_until(lambda: set(payments.cards) == {b"good", b"expired", b"later"})
        show = ("dead-letters", "show", "secure.dead", "--client-config", file)
        block_until(lambda: "expired" in minikafka(*show).out)
