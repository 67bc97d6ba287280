"""The variables of Kafka's image for TLS and SASL."""

import stat
import sys
from pathlib import Path

import pytest

from minikafka.broker.config.options import ConfigError
from minikafka.cli.container.health import check_health
from minikafka.cli.container.security import read_jaas_file, with_secrets
from minikafka.cli.container.start import PROPERTIES
from minikafka.client.admin import NewTopic
from minikafka.client.errors import AuthenticationFailed, KafkaError
from minikafka.sync import AdminClient
from minikafka.testing.ports import ReservedPorts

from ...support.certificates import authority_pem, identity
from ...support.container import Container

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
JAAS = f"""\
/* The broker's users; */
KafkaServer {{
    {PLAIN}  // not {{ this
    username="admin" password="a//;}}"
    user_admin="a//;}}"
    user_alice="alice-secret";
}};
other.KafkaServer {{ {PLAIN} user_bob="b"; }};
Client {{ org.apache.zookeeper.server.auth.DigestLoginModule required; }};
"""


@pytest.fixture
def root(tmp_path: Path) -> Path:
    secrets = tmp_path / "etc/kafka/secrets"
    secrets.mkdir(parents=True)
    (tmp_path / PROPERTIES).parent.mkdir(parents=True)
    (secrets / "broker.pem").write_text("".join(identity(password="key secret")))
    (secrets / "ca.pem").write_text(authority_pem())
    (secrets / "broker.jks").write_bytes(bytes.fromhex("feedfeed00000002") + bytes(99))
    (secrets / "credentials").write_text("key secret\r\n", encoding="utf-8-sig")
    (secrets / "jaas.conf").write_text(JAAS, encoding="utf-16", newline="\r\n")
    return tmp_path


def java_options(root: Path) -> str:
    return f"-Xmx1g -Djava.security.auth.login.config={root}/etc/kafka/secrets/jaas.conf"


def variables(root: Path, ports: ReservedPorts, protocol: str = "SASL_SSL") -> dict[str, str]:
    clients, controller = (f"127.0.0.1:{port}" for port in ports.numbers)
    return {
        "KAFKA_NODE_ID": "1",
        "KAFKA_PROCESS_ROLES": "broker,controller",
        "KAFKA_LISTENERS": f"{protocol}://{clients},CONTROLLER://{controller}",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": f"1@{controller}",
        "KAFKA_SECURITY_INTER_BROKER_PROTOCOL": protocol,
        "KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL": "PLAIN",
        **({"KAFKA_SASL_ENABLED_MECHANISMS": "PLAIN"} if "SASL" in protocol else {}),
        "KAFKA_SSL_KEYSTORE_FILENAME": "broker.pem",
        "KAFKA_SSL_TRUSTSTORE_FILENAME": "ca.pem",
        **{f"KAFKA_SSL_{kind}_CREDENTIALS": "credentials" for kind in ("KEY", "KEYSTORE")},
        "KAFKA_OPTS": java_options(root),
        "KAFKA_AUTHORIZER_CLASS_NAME": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "KAFKA_SUPER_USERS": "User:admin",
    }


def container(root: Path, environment: dict[str, str]) -> Container:
    command = [sys.executable, "-m", "minikafka.cli.container", "start", root]
    return Container(command, root / "data", environment)


@pytest.mark.slow
def test_a_node_has_the_certificate_the_users_and_the_acls_of_the_variables(root: Path):
    ports = ReservedPorts(2)

    def create_topic(user: str, password: str) -> None:
        with AdminClient(
            bootstrap_servers=f"127.0.0.1:{ports.numbers[0]}",
            security_protocol="SASL_SSL",
            ssl_cadata=authority_pem(),
            sasl_mechanism="PLAIN",
            sasl_plain_username=user,
            sasl_plain_password=password,
        ) as admin:
            admin.create_topics([NewTopic(user, 1)])

    with container(root, variables(root, ports)) as node:
        node.wait_for("Kafka Server started")
        assert check_health(root) == 0
        create_topic("admin", "a//;}")
        with pytest.raises(KafkaError) as denied:
            create_topic("alice", "alice-secret")
        assert denied.value.code.name == "TOPIC_AUTHORIZATION_FAILED"
        with pytest.raises(AuthenticationFailed):
            create_topic("bob", "b")
        assert node.stop() == 0
        assert "alice-secret" not in node.log
    assert check_health(root) == 1
    assert stat.S_IMODE((root / PROPERTIES).stat().st_mode) == 0o600


@pytest.mark.slow
@pytest.mark.long_except("TLSv1.3")
@pytest.mark.parametrize("version", ["TLSv1.2", "TLSv1.3"])
def test_the_health_check_needs_no_client_certificate(root: Path, version: str):
    ports = ReservedPorts(2)
    tls = {"KAFKA_SSL_CLIENT_AUTH": "required", "KAFKA_SSL_ENABLED_PROTOCOLS": version}
    with container(root, variables(root, ports, "SSL") | tls) as node:
        node.wait_for("Kafka Server started")
        assert check_health(root) == 0


@pytest.mark.slow
@pytest.mark.long_except("changed0")
@pytest.mark.parametrize(
    "changed",
    [
        {"KAFKA_SSL_KEYSTORE_FILENAME": "broker.jks"},
        {"KAFKA_SASL_ENABLED_MECHANISMS": "GSSAPI"},
        {"KAFKA_AUTHORIZER_CLASS_NAME": "io.example.Authorizer"},
    ],
)
def test_what_cannot_be_honoured_prevents_the_start(root: Path, changed: dict[str, str]):
    ports = ReservedPorts(2)
    with container(root, variables(root, ports) | changed) as node:
        assert node.wait_until_exit() == 2, node.log


def test_a_property_precedes_the_listeners_section_which_precedes_the_general_one(root: Path):
    properties = {
        "listeners": "OTHER://:1,THIRD://:2,SASL_SSL://:3",
        "listener.security.protocol.map": "OTHER:SASL_PLAINTEXT,THIRD:SASL_SSL",
        "listener.name.sasl.ssl.plain.sasl.jaas.config": f'{PLAIN} user_carol="c";',
    }
    added = dict(with_secrets(properties, java_options(root), root).items() - properties.items())
    assert added == {
        "listener.name.other.plain.sasl.jaas.config": f'{PLAIN} user_bob="b";',
        "listener.name.third.plain.sasl.jaas.config": read_jaas_file(JAAS, root)["KafkaServer"][0],
    }


@pytest.mark.parametrize(
    ("properties", "jaas"),
    [
        ({}, JAAS),
        ({"listeners": "EXTERNAL://:1"}, JAAS),
        ({"listeners": "SSL://:1", "ssl.key.credentials": "c0ffee"}, JAAS),
        ({"listeners": "SASL_SSL://:1", "sasl.jaas.config": 'Ldap required a="c0ffee";'}, JAAS),
        ({"listeners": "SASL_SSL://:1"}, 'KafkaServer { Krb5LoginModule required a="c0ffee"; };'),
        ({"listeners": "SASL_SSL://:1"}, f'KafkaServer {{ {PLAIN} user_a="c0ffee; }};'),
    ],
)
def test_an_open_listener_or_a_wrong_file_is_an_error(root: Path, properties, jaas: str):
    (root / "etc/kafka/secrets/jaas.conf").write_text(jaas)
    with pytest.raises(ConfigError) as refused:
        with_secrets(properties, java_options(root), root)
    assert "c0ffee" not in str(refused.value)


def test_files_that_no_listener_needs_are_not_read(root: Path):
    properties = {"listeners": "PLAINTEXT://:1", "ssl.keystore.credentials": "missing"}
    assert with_secrets(properties, "-Djava.security.auth.login.config=missing", root) == properties


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["SSL", "SASL_SSL"])
def test_the_registry_is_not_more_open_than_its_listener(root: Path, protocol: str):
    (config := root / "client.properties").write_text("security.protocol=SSL\n")
    environment = variables(root, ReservedPorts(2), protocol) | {
        "SCHEMA_REGISTRY_LISTEN": "127.0.0.1:0",
        "MINIKAFKA_CLIENT_CONFIG": str(config),
    }
    if protocol == "SSL":  # Clients need a certificate, for which the registry cannot ask.
        environment["KAFKA_SSL_CLIENT_AUTH"] = "required"
        del environment["KAFKA_OPTS"]
    else:  # The registry has no file for its HTTPS, and would get the passwords as plain text.
        chain, key = identity()
        del environment["KAFKA_SSL_KEYSTORE_FILENAME"], environment["KAFKA_SSL_KEY_CREDENTIALS"]
        environment |= {
            "KAFKA_SSL_KEYSTORE_KEY": key,
            "KAFKA_SSL_KEYSTORE_CERTIFICATE_CHAIN": chain,
        }
    with container(root, environment) as node:
        node.wait_for("SCHEMA_REGISTRY_LISTEN")
        assert node.wait_until_exit() == 2
