"""The commands that `minikafka serve` suggests work when they are pasted."""

import socket
from pathlib import Path

import pytest

from minikafka.cli.node import serve_advice
from minikafka.testing import Broker

from .terminals import port as port
from .terminals import suggested
from .terminals import terminal as terminal

pytestmark = [pytest.mark.slow, pytest.mark.posix, pytest.mark.usefixtures("terminal")]

THREE_TERMINALS = [f"serve --node-id {each} --nodes 3" for each in (1, 2, 3)]


@pytest.fixture
def remedies(minikafka, port, monkeypatch):
    """Return a function that runs a command that is refused, and returns the suggested ones."""
    monkeypatch.setattr(serve_advice, "FIRST_PORT", port)

    def run(options: str) -> list[str]:
        outcome = minikafka("serve", *options.split())
        assert outcome.status in (1, 2)
        return suggested(outcome.err)

    return run


def test_a_second_node_on_a_taken_port_is_shown_the_three_terminals(remedies, shared_broker):
    taken = f"--listen {shared_broker.bootstrap_servers}"
    assert remedies(f"--node-id 2 {taken}") == THREE_TERMINALS
    assert remedies(f"--node-id 1 {taken}") == []


def test_voters_that_cannot_be_corrected_lead_to_the_three_terminals(remedies, port):
    assert remedies("--voters 1,2,3") == THREE_TERMINALS
    assert remedies(f"--voters 1@127.0.0.1:{port}") == THREE_TERMINALS


@pytest.mark.long
def test_the_way_from_two_standalone_nodes_to_one_cluster(terminal, remedies, port):
    listen, control = f"--listen 127.0.0.1:{port}", f"127.0.0.1:{port + 10_000}"
    first = terminal(f"serve {listen}")
    first.wait_for()
    assert "alone" not in first.output
    for is_new in (True, False):
        second = terminal("serve --node-id 2 --listen 127.0.0.1:0")
        second.wait_for()
        second.press_ctrl_c()
        assert suggested(second.output) == THREE_TERMINALS * is_new

    [command] = remedies(
        f"--node-id 2 {listen} --join {control}"
    )  # Its port and its data are wrong.
    second = terminal(command)
    [command] = suggested(second.wait_for("standalone"))
    first.press_ctrl_c()
    terminal(f"{command} {listen}").wait_for()
    assert "node 2 ready" in second.wait_for()
    assert remedies(f"{listen} --voters 1@{control}") == []  # It runs already.

    for options, node_id in (
        (f"--node-id 3 --voters 1@{control}", 3),
        (f"{listen} --join {control}", 6),
        (f"--node-id 7 --voters 1@{control} --join {control}", 7),
    ):
        [command] = remedies(options)
        assert f"node {node_id} ready" in terminal(command).wait_for()
    assert remedies(f"--node-id 3 {listen} --join {control}") == []
    assert remedies(f"--node-id 1 --listen 127.0.0.1:0 --join {control}") == []


def test_a_node_that_joins_with_a_voters_id_gets_another_one(terminal, remedies, port):
    control = f"127.0.0.1:{port + 10_000}"
    with Broker("--voters", f"1@{control}", controller_port=port + 10_000):
        [command] = remedies(f"--node-id 1 --listen 127.0.0.1:0 --join {control} --data-dir data")
        assert terminal(command).wait_for().endswith("data-new")


def test_waiting_nodes_explain_a_standalone_node_and_a_client_port(terminal, port):
    voters = f"1@127.0.0.1:{port + 10_000},3@127.0.0.1:{port + 10_002}"
    joining = "serve --node-id 4 --listen 127.0.0.1:0 --join 127.0.0.1:"
    with Broker(port=port, controller_port=port + 10_000):
        second = terminal(f"serve --node-id 2 --nodes 2 --port {port} --metrics 127.0.0.1:0")
        third = terminal(f"serve --node-id 3 --listen 127.0.0.1:{port + 2} --voters {voters}")
        fourth = terminal(f"{joining}{port}")
        line = second.wait_for("waiting for node 1: stop")
        assert suggested(line) == [f"serve --node-id 1 --nodes 2 --port {port}"]
        assert suggested(third.wait_for("`minikafka serve")) == THREE_TERMINALS
        assert suggested(fourth.wait_for("`minikafka serve")) == [f"{joining}{port + 10_000}"]


def test_a_voter_gets_its_ports_and_keeps_its_options_except_secrets(remedies, port):
    control = f"127.0.0.1:{port + 10_001}"
    voter = f"--node-id 2 --voters 2@{control}"
    assert remedies(f"{voter} -c join={control} -c flush=os -c ssl.key.password=hidden") == [
        f"serve --node-id 2 --listen 127.0.0.1:{port + 1} --voters 2@{control} -c flush=os "
        "-c ssl.key.password=..."
    ]
    assert remedies(f"{voter} --listen 127.0.0.1:0 --insecure-listen") == [
        f"serve --node-id 2 --listen 127.0.0.1:0 --insecure-listen --controller-listen {control} "
        f"--voters 2@{control}"
    ]
    assert remedies(f"{voter} --advertise 127.0.0.1:{port}") == []
    with socket.create_server(("127.0.0.1", port + 10_001)):
        assert remedies(voter) == []


@pytest.mark.parametrize(
    "name",
    [
        "ssl.keystore.key",
        "ssl.keystore.certificate.chain",  # One PEM text may have the key and the chain.
        "ssl.truststore.password",
        "listener.name.clients.plain.sasl.jaas.config",
    ],
)
def test_no_secret_is_repeated(remedies, name):
    [command] = remedies(f"-c listeners=PLAINTEXT://:0 -c advertise=localhost:1 -c {name}=hidden")
    assert f"{name}=..." in command


def test_a_wrong_variable_is_overridden(terminal, remedies, port, monkeypatch):
    monkeypatch.setenv("MINIKAFKA_JOIN", "127.0.0.1:1")
    [command] = remedies(f"--voters 1@127.0.0.1:{port + 10_000}")
    assert f"clients 127.0.0.1:{port}," in terminal(command).wait_for()


def test_listeners_without_a_host_get_one_message(terminal, minikafka, remedies, port):
    Path("my server.properties").write_text(
        f"""process.roles=broker,controller
        controller.quorum.bootstrap.servers=localhost:{port + 1}
        controller.listener.names=CONTROLLER
        listeners=PLAINTEXT://:{port},CONTROLLER://:{port + 1}
        advertised.listeners=PLAINTEXT://localhost:{port}
        socket.send.buffer.bytes=102400
        num.io.threads=8
        num.network.threads=3"""
    )
    outcome = minikafka("serve", "--config", "my server.properties")
    assert (outcome.status, outcome.err.count("\n"), "secret" in outcome.err) == (2, 1, False)
    node = terminal(*suggested(outcome.err))
    node.wait_for()
    assert "num.network.threads" in node.wait_for("num.io.threads")
    # Loopback is no remedy for a node that is meant for other machines.
    assert remedies("-c listeners=A://:0 -c advertised.listeners=A://kafka.invalid:1") == []
    assert remedies("-c listeners=SASL_PLAINTEXT://:0") == []
