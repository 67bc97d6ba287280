"""The option --secure of the commands, and `minikafka certificate`."""

import asyncio
import os
import re
import shutil
import socket
import subprocess
import sys
from collections.abc import Mapping
from contextlib import ExitStack, aclosing
from pathlib import Path

import pytest
from aiohttp import ClientSession

from minikafka.broker.config import addresses
from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.config.options import ConfigError
from minikafka.broker.node.node import Node
from minikafka.broker.security import certificates
from minikafka.cli.client_config import read_client_config
from minikafka.cli.node.secure import SecuredNode
from minikafka.client.admin import ConfigResource, NewTopic
from minikafka.client.cluster import Cluster
from minikafka.sync import AdminClient, Producer
from minikafka.testing import Broker
from minikafka.testing.ports import ReservedPorts
from minikafka.ui.guard import TOKEN_HEADER

from ...support.certificates import Later
from ...support.commands import MINIKAFKA, Command, read_until, run_process, running
from ...support.waiting import DEADLINE_S, until


def secured(tmp_path: Path, **options: str) -> SecuredNode:
    named = {name.replace("_", "."): value for name, value in options.items()}
    return SecuredNode(BrokerConfig.parse({"data.dir": str(tmp_path), **named}))


def hosts_of(node: SecuredNode) -> frozenset[str]:
    files = node.files
    return certificates.validity(files.keystore.read_bytes(), files.authority.read_bytes()).hosts


@pytest.mark.slow
def test_a_restart_keeps_the_settings_and_needs_the_option(tmp_path: Path, minikafka: Command):
    with Broker("--secure", data_dir=tmp_path / "data") as broker:
        broker.produce("orders", b"apples")
        files = {path: path.read_bytes() for path in (broker.data_dir / "security").iterdir()}
        assert minikafka(*broker.command, "--advertise", "other.example:1").status == 1  # locked
        broker.stop()
        refused = minikafka(*broker.command[:-1])
        assert (refused.status, "--secure" in refused.err) == (2, True)
        assert [record.value for record in broker.start().records("orders")] == [b"apples"]
        assert files == {path: path.read_bytes() for path in files}


def test_all_listeners_are_secured_and_the_certificate_has_their_hosts(tmp_path: Path):
    node = secured(
        tmp_path,
        listeners="IN://10.0.0.1:1,OUT://:2,NODES://10.0.1.1:3",
        advertised_listeners="OUT://kafka.example:2",
        controller_listener_names="NODES",
        super_users="User:me",
    )
    protocols = {addresses.security_protocol(node.config, each) for each in ("IN", "OUT", "NODES")}
    assert protocols == {"SASL_SSL"}
    assert node.config.super_users == "User:me;User:admin"
    expected = {"10.0.0.1", "10.0.1.1", "kafka.example", socket.gethostname().lower()}
    assert hosts_of(node) >= expected
    assert "new.example" in hosts_of(secured(tmp_path, advertise="new.example:1"))


@pytest.mark.parametrize(
    "options",
    [
        {"listeners": "PLAINTEXT://127.0.0.1:1"},
        {"listeners": "A://127.0.0.1:1", "listener_security_protocol_map": "A:SSL"},
        {"security_inter_broker_protocol": "PLAINTEXT"},
        {"join": "127.0.0.1:1"},
        {"voters": "1@127.0.0.1:19092,2@127.0.0.1:2"},
    ],
)
def test_an_open_listener_or_a_second_authority_is_refused(tmp_path: Path, options):
    with pytest.raises(ConfigError):
        secured(tmp_path, **options)
    assert not list(tmp_path.iterdir())


def test_a_keystore_of_the_user_is_kept(tmp_path: Path):
    node = secured(tmp_path, ssl_keystore_location="mine.pem")
    assert (node.config.ssl_keystore_location, node.config.ssl_truststore_location) == (
        "mine.pem",
        "",
    )
    assert not node.files.keystore.exists()


@pytest.mark.parametrize("host", ["", "a b", "kafka:9092", "a..b"])
def test_a_certificate_needs_a_host(minikafka: Command, tmp_path: Path, monkeypatch, host: str):
    monkeypatch.chdir(tmp_path)
    assert minikafka("certificate", host, "--to", "node").status == 2
    assert not list(tmp_path.iterdir())


def test_the_advice_for_an_empty_disk_keeps_the_authority(minikafka, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    minikafka("certificate", "a.example", "--authority", "AUTHORITY", "--to", "first")
    with pytest.raises(ConfigError) as refused:
        secured(tmp_path / "empty", join="127.0.0.1:1")
    assert minikafka(*str(refused.value).split("`")[1].split()[1:]).status == 0
    assert Path("DIR/ca.pem").read_bytes() == Path("first/ca.pem").read_bytes()


def test_certificate_finds_the_authority_and_says_what_it_did(minikafka, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("node.toml").write_text('data.dir = "data"')

    def run(*options: str) -> tuple[str, bytes]:
        out = minikafka("certificate", "a.example", "--to", "node", *options).out
        return out.splitlines()[-1].split()[0], Path("node/node.pem").read_bytes()

    first, second = run("--config", "node.toml"), run("--data-dir", "data")
    monkeypatch.setenv("MINIKAFKA_DATA_DIR", "data")
    third = run("--renew")
    assert (first[0], second[0], third[0]) == ("created", "kept", "renewed")
    assert first[1] == second[1] != third[1]
    assert sorted(os.listdir()) == ["data", "node", "node.toml"]


async def test_a_node_starts_with_a_clock_that_is_behind_and_renews_after_a_jump(
    tmp_path: Path, monkeypatch
):
    files = secured(tmp_path).files
    certificate, clock = files.keystore.read_bytes(), Later(-1100)
    monkeypatch.setattr("minikafka.broker.security.keystore.WallClock", lambda: clock)
    monkeypatch.setattr("minikafka.cli.node.secure.UPKEEP_INTERVAL_S", 0.01)
    options = {"data.dir": str(tmp_path), "listen": "127.0.0.1:0", "flush": "os"}
    secure = SecuredNode(BrokerConfig.parse(options), clock)
    node = Node(secure.config)
    await node.start()
    try:
        secure.publish(node)
        assert files.keystore.read_bytes() == certificate
        clock.days = 700
        await until(lambda: files.keystore.read_bytes() != certificate)
    finally:
        await node.stop()


@pytest.mark.long
def test_run_names_the_settings_in_the_variable():
    outcome = run_process("run", "--secure", "--topic", "a", "--", *MINIKAFKA, "topic", "list")
    assert (outcome.status, outcome.out.split()[-3]) == (0, "a"), outcome


@pytest.mark.long
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has all of 127.0.0.0/8")
def test_nodes_on_other_machines_need_only_their_own_files(tmp_path, minikafka, monkeypatch):
    """The first node has the authority. Each machine is a directory and a loopback address."""
    machines = {number: tmp_path / f"machine-{number}" for number in (1, 2, 3)}
    machines[1].mkdir()
    monkeypatch.chdir(machines[1])
    for number in (2, 3):
        assert minikafka("certificate", f"127.0.0.{number}", "--to", f"node-{number}").status == 0
        target = machines[number] / f"minikafka-data/node-{number}/security"
        shutil.copytree(f"node-{number}", target)
    reserved = ReservedPorts(2)
    port, control = reserved.numbers
    voters = ("--voters", f"1@127.0.0.11:{control},2@127.0.0.2:{control}")
    members = {1: voters, 2: voters, 3: ("--join", f"127.0.0.11:{control}")}
    with ExitStack() as stack:
        nodes = []
        for number, host in enumerate(("127.0.0.11", "127.0.0.2", "127.0.0.3"), 1):
            options = f"--listen {host}:{port} --controller-listen {host}:{control}".split()
            command = ("serve", "--secure", "--node-id", str(number), *options, *members[number])
            nodes.append(stack.enter_context(running(machines[number], *command, "--flush=os")))
        for node in nodes:
            read_until(node, "ready")
        config = read_client_config("minikafka-data/node-1/security/client.properties")
        with AdminClient.from_config(config.properties) as admin:
            admin.create_topics([NewTopic("orders", 1, 3, {"min.insync.replicas": "3"})])
        with Producer.from_config(config.properties) as producer:
            assert producer.send_and_wait("orders", b"on three machines").offset == 0


async def read_ui(url: str, paths: list[str]) -> str:
    """Return what the UI shows at these paths, none of which it shows without the token."""
    base, _, token = url.partition("/#token=")
    async with ClientSession(base) as session, asyncio.timeout(DEADLINE_S):
        shown = []
        for path in paths:
            async with session.get(path) as response:
                assert response.status == (403 if path.startswith("/api/") else 200)
            async with session.get(path, headers={TOKEN_HEADER: token}) as response:
                assert response.status == 200, await response.text()
                shown.append(await response.text())
        async with session.get("/api/events", params={"token": token}) as response:
            shown.append((await response.content.readuntil(b"data: ")).decode())
            shown.append((await response.content.readuntil(b"\n")).decode())
    return "\n".join(shown)


@pytest.mark.long
def test_a_cluster_prints_its_settings_and_the_ui_uses_them(tmp_path: Path, minikafka: Command):
    options = ("--nodes", "2", "--port", "0", "--data-dir", str(tmp_path), "-c", "flush=os")
    with running(tmp_path, "cluster", "--secure", "--ui", "127.0.0.1:0", *options) as cluster:
        output = read_until(cluster, "aiokafka")
        config = read_client_config(re.search(r"MINIKAFKA_CLIENT_CONFIG=(\S+)", output)[1])
        assert f"ms: {config.servers}\n" in output
        asyncio.run(read_ui(re.search(r"http://\S+", output)[0], ["/api/cluster"]))
    assert minikafka("cluster", *options).status == 2


async def read_metadata_log(settings: Mapping[str, str]) -> str:
    """Return the events of the control port up to the creation of a topic."""
    events = []
    async with Cluster.from_config(settings) as cluster, aclosing(cluster.events(0)) as log:
        while "orders" not in repr(events):
            events.append(await asyncio.wait_for(anext(log), DEADLINE_S))
    return repr(events)


def process_list() -> str:
    """Return the arguments and the variables of this process's children and theirs."""
    columns = ["ps", "-A", "-ww", "-o", "pid=,ppid="]
    pairs = [line.split() for line in subprocess.check_output(columns, text=True).splitlines()]
    own = {str(os.getpid())}
    for _ in range(2):
        own |= {pid for pid, parent in pairs if parent in own}
    return subprocess.run(["ps", "eww", "-p", ",".join(own)], capture_output=True, text=True).stdout


@pytest.mark.slow
def test_no_secret_is_shown_anywhere(tmp_path: Path, minikafka: Command, monkeypatch):
    monkeypatch.chdir(tmp_path)
    secrets = {name: f"{name}-c0ffee" for name in ("alice", "wrong", "jaas", "key")}
    module = "org.apache.kafka.common.security.plain.PlainLoginModule"
    jaas = f'{module} required user_bob="{secrets["jaas"]}";'
    Path("node.properties").write_text(
        f"listener.name.sasl_ssl.plain.sasl.jaas.config={jaas}\nssl.key.password={secrets['key']}\n"
    )
    Path("password").write_text(secrets["alice"])
    ports = [f"--{name}=127.0.0.1:0" for name in ("listen", "metrics", "ui")]
    options = ("--secure", "--config=node.properties", "--log-level=debug", "--data-dir=data")
    with running(tmp_path, "serve", *options, *ports) as node:
        seen = {"stdout": read_until(node, "aiokafka")}
        settings = read_client_config("data/security/client.properties").properties
        monkeypatch.setenv("MINIKAFKA_CLIENT_CONFIG", "data/security/client.properties")

        def run(command: str, status: int = 0) -> None:
            outcome = minikafka(*command.split())
            assert outcome.status == status, outcome
            seen[command] = outcome.out + outcome.err

        run("user add alice --password-file password")
        run("topic create orders")
        logins = ("alice", "alice"), ("alice", "wrong"), ("nobody", "wrong"), ("bob", "jaas")
        for mechanism in ("PLAIN", "SCRAM-SHA-512"):
            for user, password in logins:
                login = {"sasl.username": user, "sasl.password": secrets[password]}
                changed = {**settings, **login, "sasl.mechanism": mechanism}
                name = f"{user}-{password}-{mechanism}"
                Path(name).write_text("".join(f"{k}={v}\n" for k, v in changed.items()))
                run(f"topic delete orders --client-config {name}", status=1)
        for command in ("user list", "cluster-info", "events", "config list"):
            run(command)
        typo = minikafka("serve", "-c", f"ssl.key.pasword={secrets['key']}")
        seen["wrong option"] = typo.err
        with AdminClient.from_config(settings) as admin:
            seen["DescribeConfigs"] = repr(admin.describe_configs([ConfigResource.broker(1)]))
        seen["control port"] = asyncio.run(read_metadata_log(settings))
        paths = ["/api/cluster", "/api/topics/orders", "/api/configs/broker/1", "/metrics"]
        seen["UI"] = asyncio.run(read_ui(re.search(r"http://\S+#\S+", seen["stdout"])[0], paths))
        seen["processes"] = process_list()
        assert "minikafka.ui" in seen["processes"]
    seen["log"] = Path("log").read_text()
    assert "alice" in seen["log"]
    secrets["admin"] = settings["sasl.password"]
    secrets["cluster"] = Path("data/security/cluster.secret").read_text().strip()
    for name in ("ca.key", "node.pem"):
        secrets[name] = Path("data/security", name).read_text().splitlines()[2]
    leaks = [(name, where) for name in secrets for where in seen if secrets[name] in seen[where]]
    assert leaks == []
