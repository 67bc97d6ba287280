"""The files of the container image, installed in a directory, start a node as Kafka's image does.

CI has no container engine. So the script `install` puts below a temporary directory what the
Containerfile installs below /, and the scripts that testcontainers copies into a container run with
their paths moved there. The libraries for Python and Node.js run themselves, with engine.py as
their engine. Ports are free ones of 127.0.0.1, because these nodes share a machine.
"""

import os
import re
import shutil
import signal
import subprocess
import sys
from contextlib import ExitStack
from os import environ
from pathlib import Path

import pytest

from minikafka.sync import Cluster, Producer
from minikafka.testing.ports import ReservedPorts

from ....support.checkout import ROOT
from ....support.container import Container
from ....support.registries import call
from ....support.waiting import DEADLINE_S, block_until
from .engine import Engine

pytestmark = pytest.mark.heavy

MANUAL = (ROOT / "docs/container.md").read_text()
NODE_MODULES = Path.home() / ".cache/minikafka/testcontainers/node_modules"
"""The Makefile has the same directory."""
INSTALL_TIMEOUT_S = 300
NEW_PID_NAMESPACE = ("unshare", "--pid", "--fork")
CAN_BE_PROCESS_1 = (
    shutil.which("unshare") is not None
    and subprocess.run([*NEW_PID_NAMESPACE, "true"], capture_output=True).returncode == 0
)
TESTCONTAINERS = {
    "CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw",
    "KAFKA_LISTENERS": "PLAINTEXT://:9092,BROKER://:9093,CONTROLLER://:9094",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": (
        "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"
    ),
    "KAFKA_INTER_BROKER_LISTENER_NAME": "BROKER",
    "KAFKA_PROCESS_ROLES": "broker,controller",
    "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
    "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9094",
    "KAFKA_NODE_ID": "1",
    "KAFKA_BROKER_ID": "1",
    "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "1",
    "KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS": "1",
    "KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR": "1",
    "KAFKA_TRANSACTION_STATE_LOG_MIN_ISR": "1",
    "KAFKA_LOG_FLUSH_INTERVAL_MESSAGES": "9223372036854775807",
    "KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS": "0",
}
"""The variables of testcontainers for Java and Go."""
ADVERTISE = "export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092,BROKER://localhost:9093\n"
STARTERS = {
    "java": (
        TESTCONTAINERS,
        f"#!/bin/bash\n{ADVERTISE}/etc/kafka/docker/run \n",
        "Transitioning from RECOVERY to RUNNING",
    ),
    "go": (
        TESTCONTAINERS,
        f"""#!/bin/bash
source /etc/confluent/docker/bash-config
{ADVERTISE}
sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' /etc/confluent/docker/configure
echo 'kafka-storage format --ignore-formatted' >> /etc/confluent/docker/configure
echo '' > /etc/confluent/docker/ensure
/etc/confluent/docker/configure
/etc/confluent/docker/launch""",
        "Transitioning from RECOVERY to RUNNING",
    ),
}
"""For each language: the variables, the steps of the copied script, and the awaited log line."""


@pytest.fixture(scope="module")
def image(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a directory with the files of the image."""
    source = tmp_path_factory.mktemp("source")
    listed = subprocess.run(
        ["git", "ls-files", "--cached", "--others", "--exclude-standard", "-z"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=True,
    )
    for name in filter(None, listed.stdout.split("\0")):
        if (ROOT / name).is_file() and not name.startswith(("tests/", "docs/", "benchmarks/")):
            (source / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, source / name)
    root = tmp_path_factory.mktemp("image")
    path = f"{Path(sys.executable).parent}:{environ['PATH']}"
    command = [source / "cli/container/image/install", root]
    variables = {"PATH": path, "PIP_COMPILE": "false"}  # The tests import few of the modules.
    subprocess.run(command, env=environ | variables, check=True, timeout=INSTALL_TIMEOUT_S)
    return root


def moved(text: str, image: Path, ports: dict[str, int]) -> str:
    """Replace the paths and ports of a container, and listen on 127.0.0.1."""
    text = re.sub(r"\b909[234]\b", lambda port: str(ports[port[0]]), text)
    return text.replace("://:", "://127.0.0.1:").replace("/etc/", f"{image}/etc/")


@pytest.mark.long_except("go")
@pytest.mark.parametrize("language", STARTERS)
def test_testcontainers_start_a_node(language: str, image: Path, tmp_path: Path) -> None:
    variables, script, ready = STARTERS[language]
    reserved = ReservedPorts(3)
    ports = dict(zip(("9092", "9093", "9094"), reserved.numbers, strict=True))
    starter = tmp_path / "start.sh"
    starter.write_text(moved(script, image, ports))
    starter.chmod(0o755)
    moved_variables = {name: moved(value, image, ports) for name, value in variables.items()}
    with Container([starter], tmp_path / "data", moved_variables) as container:
        container.wait_for(ready)
        for port in ("9092", "9093"):
            bootstrap = f"localhost:{ports[port]}"
            with Producer(bootstrap_servers=bootstrap) as producer:
                assert producer.send("orders", b"one").result(DEADLINE_S).partition == 0
            with Cluster(bootstrap_servers=bootstrap) as cluster:
                assert [each.port for each in cluster.brokers] == [ports[port]]
                assert cluster.id == variables.get("CLUSTER_ID", cluster.id)


@pytest.mark.long_except("KafkaContainer(*).with_kraft()")
@pytest.mark.parametrize("line", re.findall(r'`((?:new )?KafkaContainer\("[^`]+)`', MANUAL))
def test_the_documented_line_starts_a_node(line: str, image: Path, tmp_path: Path) -> None:
    program = [sys.executable, Path(__file__).with_name("with_python.py")]
    if line.startswith("new "):
        if not (NODE_MODULES / "@testcontainers/kafka").exists():
            pytest.skip("testcontainers for Node.js is not installed: run `make testcontainers`")
        program = [shutil.which("node"), Path(__file__).with_name("with_node.js")]
    [built] = set(re.findall(r"--tag (minikafka:\S+)", MANUAL))
    reserved = ReservedPorts(3)
    ports = dict(zip(("9092", "9093", "9094"), reserved.numbers, strict=True))
    with Engine(built, tmp_path, lambda text: moved(text, image, ports), ports) as engine:
        variables = {
            "DOCKER_HOST": engine.url,
            "TESTCONTAINERS_HOST_OVERRIDE": "127.0.0.1",
            "TESTCONTAINERS_CONNECTION_MODE": "docker_host",
            "TESTCONTAINERS_RYUK_DISABLED": "true",
            "NODE_PATH": str(NODE_MODULES),
            # Neither the user's settings nor the command `docker` are within reach.
            "HOME": str(tmp_path),
            "PATH": str(tmp_path),
        }
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen([*program, line], env=variables, text=True, **pipes) as library:
            bootstrap = library.stdout.readline().strip()
            assert bootstrap, engine.log.read_text()
            with Producer(bootstrap_servers=bootstrap) as producer:
                assert producer.send("orders", b"one").result(DEADLINE_S).offset == 0
        assert library.returncode == 0
        assert not engine.is_running


@pytest.mark.long_except("opt/kafka/*")
@pytest.mark.parametrize(
    ("directory", "command", "status"),
    [
        ("opt/kafka/bin", "./kafka-storage.sh random-uuid", 0),
        ("opt", "sh kafka/bin/kafka-storage random-uuid", 0),
        ("etc/confluent/docker", "./run KAFKA_CFG_SUPER_USERS=User:admin", 2),
    ],
)
def test_scripts_run_by_a_relative_path(directory: str, command: str, status: int, image: Path):
    assert subprocess.run(command.split(), cwd=image / directory).returncode == status


def test_the_tools_run_from_usr_bin(image: Path) -> None:
    [link] = re.findall(r"^RUN (ln .*)", (ROOT / "Containerfile").read_text(), re.MULTILINE)
    (image / "usr/bin").mkdir(parents=True)
    subprocess.run(["sh", "-c", link.replace(" /", f" {image}/")], check=True)
    for name, argument in ("kafka-storage", "random-uuid"), ("minikafka", "--version"):
        assert subprocess.check_output([image / "usr/bin" / name, argument])


def test_sigterm_stops_the_first_process_cleanly(image: Path, tmp_path: Path) -> None:
    run, healthy = image / "etc/kafka/docker/run", image / "etc/kafka/docker/healthy"
    reserved = ReservedPorts(1)
    (port,) = reserved.numbers
    variables = {
        "KAFKA_LISTENERS": f"PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:0",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        "KAFKA_LOG_DIRS": str(tmp_path / "data"),
        "KAFKA_METRICS": "127.0.0.1:0",
        "SCHEMA_REGISTRY_LISTEN": "127.0.0.1:0",
        "KAFKA_HEAP_OPTS": "-Xmx256m",
        "KAFKA_BROKER_RACK": "a",
    }
    with Container([run, "KAFKA_NUM_PARTITIONS=4"], tmp_path, variables) as container:
        container.wait_for("Schema Registry: ")
        assert ", metrics 127.0.0.1:" in container.log
        url = container.log.partition("Schema Registry: ")[2].split()[0]
        schema = {"schemaType": "PROTOBUF", "schema": 'syntax = "proto3"; message Order {}'}
        assert call(url, "POST /subjects/orders-value/versions", schema).code == 200
        assert subprocess.run([healthy]).returncode == 0
        server = ["--bootstrap-server", f"localhost:{port}"]
        # Health check of many compose files.
        subprocess.run(
            [image / "opt/kafka/bin/kafka-cluster.sh", "cluster-id", *server], check=True
        )
        tool = [image / "opt/kafka/bin/kafka-topics.sh", *server]
        for _ in range(2):
            subprocess.run([*tool, "--create", "--topic", "a", "--if-not-exists"], check=True)
        listed = subprocess.run([*tool, "--list"], capture_output=True, text=True, check=True)
        assert listed.stdout == "_schemas\na\n"
        with Cluster(bootstrap_servers=f"localhost:{port}") as cluster:
            assert len(cluster.topics["a"].partitions) == 4  # KAFKA_NUM_PARTITIONS
        assert container.stop() == 0
    assert (tmp_path / "data" / ".kafka_cleanshutdown").exists()
    assert subprocess.run([healthy], stderr=subprocess.DEVNULL).returncode == 1
    warned = [line.rpartition("properties: ")[2] for line in container.log.splitlines()]
    assert "unknown option 'broker.rack'" in warned
    assert "heap" not in container.log


@pytest.mark.skipif(not CAN_BE_PROCESS_1, reason="needs the right to create a PID namespace")
def test_process_1_handles_sigterm_during_its_start(image: Path, tmp_path: Path) -> None:
    variables = {"KAFKA_LISTENERS": "PLAINTEXT://127.0.0.1:0", "KAFKA_BROKER_RACK": "a"}
    run = image / "etc/kafka/docker/run"
    with Container([*NEW_PID_NAMESPACE, run], tmp_path, variables) as container:
        container.wait_for("broker.rack")  # It has read its properties, and does not listen yet.
        os.kill(container.child, signal.SIGTERM)
        container.wait_until_exit()
    assert "ready" not in container.log


@pytest.mark.long
def test_the_compose_example_is_a_cluster(image: Path, tmp_path: Path) -> None:
    services = compose_services((ROOT / "cli/container/image/compose.yaml").read_text())
    assert len(services) == 3
    reserved = ReservedPorts(9)
    ports = reserved.numbers
    addresses: dict[str, str] = {}
    for number, (name, variables) in enumerate(services.items()):
        internal, external, control = ports[3 * number : 3 * number + 3]
        published = variables["KAFKA_ADVERTISED_LISTENERS"].rpartition("EXTERNAL://")[2]
        addresses |= {
            f"{name}:19092": f"127.0.0.1:{internal}",
            published: f"localhost:{external}",
            f"{name}:9093": f"127.0.0.1:{control}",
        }
    with ExitStack() as stack:
        containers: list[Container] = []
        for number, (name, variables) in enumerate(services.items()):
            internal, external, control = ports[3 * number : 3 * number + 3]
            own = {"://:19092": internal, "://:9092": external, "://:9093": control}
            here = addresses | {k: f"://127.0.0.1:{v}" for k, v in own.items()}
            moved_variables = {key: replace_all(text, here) for key, text in variables.items()}
            moved_variables["KAFKA_BROKER_RACK"] = "a"  # The node logs that it ignores this.
            command: list[str | Path] = [image / "etc/kafka/docker/run"]
            container = Container(command, tmp_path / name, moved_variables)
            containers.append(stack.enter_context(container))
            container.wait_for("broker.rack")  # It has read its properties; the next one writes.
        for container in containers:
            container.wait_for("Transitioning from RECOVERY to RUNNING")
        for offset, host in ((0, "127.0.0.1"), (1, "localhost")):
            expected = [(host, port) for port in ports[offset::3]]
            with Cluster(bootstrap_servers=f"{host}:{ports[offset]}") as cluster:
                block_until(
                    lambda cluster=cluster: len(refreshed(cluster).brokers) == len(containers)
                )
                assert [(each.host, each.port) for each in cluster.brokers] == expected


@pytest.mark.long
def test_the_manuals_compose_file_gives_each_network_its_address(image: Path, tmp_path: Path):
    example = MANUAL.partition("```yaml\nservices:\n")[2].partition("```")[0]
    reserved = ReservedPorts(2)
    inner, outer = reserved.numbers
    here = {"kafka:9092": f"127.0.0.1:{inner}", "localhost:29092": f"localhost:{outer}"}
    here |= {"://:9092": f"://127.0.0.1:{inner}", "://:29092": f"://127.0.0.1:{outer}"}
    variables = read_variables(replace_all(example, here))
    with Container([image / "etc/kafka/docker/run"], tmp_path, variables) as container:
        container.wait_for("Transitioning from RECOVERY to RUNNING")
        for host, port in ("127.0.0.1", inner), ("localhost", outer):
            with Cluster(bootstrap_servers=f"{host}:{port}") as cluster:
                assert [(each.host, each.port) for each in cluster.brokers] == [(host, port)]


def refreshed(cluster: Cluster) -> Cluster:
    """Return the cluster as the asked node knows it now; the others may have joined just before."""
    cluster.refresh()
    return cluster


def compose_services(text: str) -> dict[str, dict[str, str]]:
    """Return the variables of each service of the example; this reads no other YAML."""
    head, services = text.split("\nservices:\n")
    shared = read_variables(head)
    parts = re.split(r"^  ([\w-]+):$", services.partition("\nvolumes:")[0], flags=re.M)[1:]
    return {
        name: shared | read_variables(body)
        for name, body in zip(parts[::2], parts[1::2], strict=True)
    }


def read_variables(text: str) -> dict[str, str]:
    """Return the lines that set a variable."""
    return dict(re.findall(r"^ +([A-Z_]+): (.+)$", text, re.M))


def replace_all(text: str, replacements: dict[str, str]) -> str:
    """Replace each key by its value, in one pass."""
    return re.sub(
        "|".join(map(re.escape, replacements)), lambda found: replacements[found[0]], text
    )


def test_the_containerfile_uses_files_that_are_installed(image: Path) -> None:
    text = (ROOT / "Containerfile").read_text()
    paths = re.findall(r"--from=build (?:--chown=\S+ )?(/\S+)|\[\"(/[^\"]+)\"\]", text)
    assert len(paths) == 7
    for copied, run in paths:
        assert (image / (copied or run)[1:]).exists()
