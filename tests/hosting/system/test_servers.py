"""`serve`, `cluster` and `run` work on all systems, and leave no process behind."""

import json
import re
import socket
import sys
from pathlib import Path
from urllib.request import Request, urlopen

import pytest

from minikafka.broker.log.files import Files, StorageError

from ...support.console import Console
from ...support.waiting import DEADLINE_S, block_until

pytestmark = pytest.mark.slow

ANY_PORT = "127.0.0.1:0"
WAITING_COMMAND = """
import os, time
print(os.environ["BOOTSTRAP_SERVERS"], "waiting", flush=True)
while True:
    time.sleep(0.01)
"""


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (path := tmp_path / "내 문서").mkdir()
    return path


def minikafka(folder: Path, *arguments: str) -> Console:
    return Console([sys.executable, "-m", "minikafka.cli.main", *arguments], cwd=folder)


def ask(url: str, body: object = None):
    data = None if body is None else json.dumps(body).encode()
    request = Request(url, data, {"Content-Type": "application/json"})
    with urlopen(request, timeout=DEADLINE_S) as response:
        return json.load(response)


def open_ports(program: Console) -> list[int]:
    """Return the ports that the program has printed, and that accept connections."""

    def is_open(port: int) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    ports = set(map(int, re.findall(r"127\.0\.0\.1:(\d+)", program.output)))
    assert ports
    return list(filter(is_open, ports))


def is_free(lock: Path) -> bool:
    try:
        Files().lock(str(lock)).close()
    except StorageError:
        return False
    return True


def assert_stops_cleanly(program: Console) -> None:
    program.press_ctrl_c()
    assert program.finish() == 0, program.output
    assert "Traceback" not in program.output, program.output
    assert not open_ports(program)


def test_a_node_serves_the_web_ui_and_the_registry_until_ctrl_c(folder):
    options = "--listen", ANY_PORT, "--ui", ANY_PORT, "--registry", ANY_PORT
    with minikafka(folder, "serve", *options) as node:
        page = node.read_until(r"web UI: (http://[\d.:]+)")[1]
        registry = node.read_until(r"Schema Registry: (\S+)")[1]
        schema = {"schemaType": "PROTOBUF", "schema": 'syntax = "proto3"; message Order {}'}
        assert ask(f"{registry}/subjects/orders/versions", schema)["id"] == 1
        assert "_schemas" in str(ask(f"{page}/api/topics"))
        assert_stops_cleanly(node)


def test_ctrl_c_stops_a_cluster(folder):
    with minikafka(folder, "cluster", "--port", "0") as cluster:
        cluster.read_until("3 nodes ready")
        assert_stops_cleanly(cluster)


def test_the_children_of_a_killed_cluster_end(folder):
    with minikafka(folder, "cluster", "--nodes", "1", "--port", "0", "--ui", ANY_PORT) as cluster:
        cluster.read_until("web UI")
        cluster.kill()
        # Wine may keep their ports open (see .ci/wine.py).
        cluster.finish()  # The web UI writes to the same pipe.
        (lock,) = folder.rglob(".lock")
        block_until(lambda: is_free(lock))


def test_ctrl_c_ends_a_command_and_its_secured_broker(folder):
    options = "--secure", "--topic", "orders"
    with minikafka(folder, "run", *options, sys.executable, "-Sc", WAITING_COMMAND) as run:
        run.read_until("waiting")
        run.press_ctrl_c()
        assert run.finish() == 130, run.output
        assert not open_ports(run)
