"""Tests of --client-config: files as providers hand them out, and the commands that take them."""

import json
import subprocess
import sys
from collections.abc import Iterator

import click
import httpx
import pytest

from minikafka.cli.client_config import VARIABLE, read_client_config
from minikafka.cli.command import Bootstrap
from minikafka.cli.container import kafka_commands
from minikafka.cli.main import COMMANDS, cli
from minikafka.client.blocking.background_loop import background_loop
from minikafka.testing.broker import Broker
from minikafka.ui.listener import Listener
from minikafka.ui.process import UiProcess

from ..support.certificates import authority_pem, identity
from ..support.waiting import DEADLINE_S
from ..transport.secure_front import PASSWORD, USER, SecureFront

JAVA = r"""# Required connection configs
bootstrap.servers = SASL_SSL://SERVERS
security.protocol=SASL_SSL
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
    username='billing' \
    password='p\u00e4\\\\ss "wörd";';
sasl.mechanism: SCRAM-SHA-512
ssl.truststore.type=PEM
ssl.truststore.certificates=AUTHORITY

! For other parts of a program
client.dns.lookup=use_all_dns_ips
session.timeout.ms=45000
schema.registry.url=https://registry.example
basic.auth.user.info={{ SR_API_KEY }}:{{ SR_API_SECRET }}
"""
LIBRDKAFKA = f"""bootstrap.servers=SERVERS
security.protocol=sasl_ssl
sasl.mechanisms=PLAIN
sasl.username={USER}
sasl.password={PASSWORD}\t
ssl.ca.location=ca.pem
client.id=ccloud-python-client
"""


@pytest.fixture(scope="module")
def front(shared_broker) -> Iterator[SecureFront]:
    started = background_loop().run(SecureFront(shared_broker.bootstrap_servers).__aenter__())
    yield started
    background_loop().run(started.__aexit__())


@pytest.fixture
def write(tmp_path, front):
    """Return a function that writes a file for the front, and returns its path."""
    (tmp_path / "ca.pem").write_text(authority_pem())

    def write(text: str = LIBRDKAFKA, encoding: str = "utf-8", newline: str = "\n") -> str:
        inline = authority_pem().strip().replace("\n", " \\\n  ")
        text = text.replace("SERVERS", front.bootstrap_servers).replace("AUTHORITY", inline)
        (tmp_path / "client.properties").write_text(text, encoding, newline=newline)
        return str(tmp_path / "client.properties")

    return write


@pytest.mark.parametrize("text", [JAVA, LIBRDKAFKA], ids=["java", "librdkafka"])
@pytest.mark.parametrize(
    ("encoding", "newline"),
    [("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n")],
)
def test_a_file_works_as_it_was_saved(minikafka, write, text, encoding, newline):
    assert minikafka("topic", "list", "--client-config", write(text, encoding, newline)).status == 0


def test_a_key_store_may_be_inline(write):
    certificate, key = (each.replace("\n", "\\\n") for each in identity(password="x"))
    text = f"security.protocol=SSL\nssl.keystore.key={key}\nssl.key.password=x\n"
    config = read_client_config(write(f"{text}ssl.keystore.certificate.chain={certificate}"))
    assert (config.servers, config.connector.security_protocol) == ("", "SSL")
    assert "ssl.key" not in repr(config)


def test_each_command_with_an_address_takes_a_file():
    context = click.Context(cli)
    commands = [cli.get_command(context, name) for name in COMMANDS]
    commands += [each for group in commands for each in getattr(group, "commands", {}).values()]
    for command in commands:
        options = {name for each in command.params for name in each.opts}
        assert ("--client-config" in options) == bool(options & {"--bootstrap", "--ui"}), command


def test_the_command_line_comes_before_the_variables(minikafka, write, front, monkeypatch):
    nowhere, file = "127.0.0.1:1", write()
    assert minikafka("topic", "list", "-b", nowhere, "--client-config", file).status != 0
    monkeypatch.setenv(VARIABLE, file)
    assert minikafka("topic", "list").status == 0
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", nowhere)
    assert nowhere in minikafka("topic", "list").err
    assert minikafka("topic", "list", "--client-config", file).status == 0
    assert minikafka("topic", "list", "-b", front.bootstrap_servers).status == 0


@pytest.mark.parametrize(
    "text",
    [
        json.dumps({"sasl.password": PASSWORD}),
        LIBRDKAFKA.replace("security.protocol", "security.protocl"),
        LIBRDKAFKA.replace("PLAIN", "AWS_MSK_IAM"),
        LIBRDKAFKA.replace("ca.pem", "missing.pem"),
        LIBRDKAFKA.replace("SERVERS", "https://broker"),
        JAVA.replace("' \\\n", "\n"),
    ],
)
def test_a_wrong_file_is_named_without_its_secrets(minikafka, write, text):
    file = write(text)
    outcome = minikafka("topic", "list", "--client-config", file)
    assert outcome.status == 2
    assert file in outcome.err
    assert "wörd" not in outcome.err


def test_doctor_names_what_is_wrong(minikafka, write, front):
    def security(*options: str) -> list[tuple[str, str]]:
        rows = map(json.loads, minikafka("doctor", "-o", "json", *options).out.splitlines())
        return [tuple(row.values())[1:] for row in rows if row["check"] == "security"]

    assert [status for status, _ in security("--client-config", write())] == ["ok"]
    by_name = front.bootstrap_servers.replace("127.0.0.1", "localhost")
    findings = security("-b", front.bootstrap_servers)
    for old, new in [("pä", "x"), ("ca.pem", ""), ("SERVERS", by_name)]:
        findings += security("--client-config", write(LIBRDKAFKA.replace(old, new)))
    assert [status for status, _ in set(findings)] == ["bad"] * 4


def test_a_copy_uses_the_variable_only_for_the_cluster_that_it_names(
    minikafka, write, front, broker: Broker, monkeypatch
):
    broker.produce("moved", b"pears")
    monkeypatch.setenv(VARIABLE, write())
    other = background_loop().run(SecureFront(broker.bootstrap_servers).__aenter__())
    for source, destination in [(other, front), (front, other)]:
        sides = ("-b", source.bootstrap_servers, "--to", destination.bootstrap_servers)
        assert minikafka("topic", "copy", "moved", *sides).status != 0
    background_loop().run(other.__aexit__())
    assert other.logins == []
    sides = ("-b", broker.bootstrap_servers, "--to", front.bootstrap_servers)
    assert minikafka("topic", "copy", "moved", *sides).status == 0
    assert minikafka("consume", "moved", "--max", "1").out == "pears\n"


def test_kafkas_tools_take_their_options_for_a_file(write, shared_broker, capfd):
    shared_broker.produce("for-tools", b"pears")
    assert kafka_commands.main("kafka-topics.sh", ["--command-config", write(), "--list"]) == 0
    assert "for-tools\n" in capfd.readouterr().out
    arguments = ["--consumer.config", write(), "--topic", "for-tools", "--from-beginning"]
    assert kafka_commands.main("kafka-console-consumer", [*arguments, "--max-messages", "1"]) == 0
    assert capfd.readouterr().out == "pears\n"


@pytest.mark.long
def test_the_ui_in_a_child_process_gets_the_settings(write, front):
    properties = read_client_config(write()).properties
    with UiProcess(Listener("127.0.0.1:0", "--ui")) as page:
        url = page.start(front.bootstrap_servers, client_properties=properties)
        with_token = url.replace("/#", "/api/cluster?")
        assert httpx.get(with_token, timeout=DEADLINE_S).json()["is_reachable"]


def test_a_throwaway_broker_does_not_get_the_credentials_of_the_variable(write, monkeypatch):
    monkeypatch.setenv(VARIABLE, write())
    command = [sys.executable, "-m", "minikafka.cli.main"]
    subprocess.run(
        [*command, "run", "--", *command, "topic", "list"], check=True, timeout=DEADLINE_S
    )


def test_a_suggested_command_reaches_the_same_cluster_if_the_file_names_another(tmp_path):
    file = tmp_path / "client.properties"
    file.write_text("bootstrap.servers=127.0.0.1:19092", "utf-8")
    bootstrap = Bootstrap("127.0.0.1:9092", read_client_config(str(file)))
    assert bootstrap.arguments == ["-b", "127.0.0.1:9092", "--client-config", str(file)]
