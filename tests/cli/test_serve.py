"""`minikafka serve` as a process: shutdown, errors at the start, and the modules that it loads."""

import json
import os
import signal
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from minikafka.broker.data_dir import LOCK_FILE
from minikafka.broker.log.files import Files
from minikafka.testing.broker import Broker

from .conftest import Command, run_process

FORBIDDEN_AT_START = (
    "minikafka.client",
    "cryptography",
    "minikafka.protocol.api.describe_configs",
    "minikafka.protocol.api.incremental_alter_configs",
    "rich",
    "tomllib",
    "hypothesis",
    "importlib.metadata",
    "concurrent.futures.process",
    "multiprocessing",
    "unittest",
)
LIST_MODULES = """
import sys
from minikafka.broker import node_process
node_process.run = lambda *arguments: print(*sorted(sys.modules), sep="\\n") or 0
from minikafka.cli import main
main.main(["serve", "--data-dir", "nowhere"])
"""


def test_serve_does_not_import_the_client() -> None:
    listing = subprocess.run(
        [sys.executable, "-c", LIST_MODULES], capture_output=True, text=True, check=True
    )
    modules = listing.stdout.split()
    assert "minikafka.broker.network.server" in modules
    loaded = [
        name
        for name in modules
        if any(name == each or name.startswith(f"{each}.") for each in FORBIDDEN_AT_START)
    ]
    assert loaded == []


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_stops_the_node_cleanly(tmp_path: Path, number: signal.Signals) -> None:
    node = Broker(data_dir=tmp_path / "data").start()
    os.kill(node.pid, number)
    assert node.stop() == 0
    assert (tmp_path / "data" / ".kafka_cleanshutdown").exists()


def test_a_port_in_use_is_reported_before_files_are_created(
    minikafka: Command, tmp_path: Path, shared_broker: Broker
) -> None:
    data_dir = tmp_path / "data"
    outcome = minikafka(
        "serve", "--listen", shared_broker.bootstrap_servers, "--data-dir", str(data_dir)
    )
    assert outcome.status == 1
    assert f"cannot listen on {shared_broker.bootstrap_servers}" in outcome.err
    assert outcome.err.count("\n") == 1
    assert not data_dir.exists()


def test_a_data_directory_in_use_is_rejected(tmp_path: Path) -> None:
    with closing(Files().lock(str(tmp_path / LOCK_FILE))):  # A node would change its files.
        outcome = run_process("serve", "--listen", "127.0.0.1:0", "--data-dir", str(tmp_path))
    assert outcome.status == 1
    assert str(tmp_path) in outcome.err
    assert outcome.err.count("\n") == 1
    assert list(tmp_path.iterdir()) == [tmp_path / LOCK_FILE]


def test_an_unwritable_data_directory_is_rejected(minikafka: Command) -> None:
    outcome = minikafka("serve", "--listen", "127.0.0.1:0", "--data-dir", "/proc/minikafka")
    assert outcome.status == 1
    assert "/proc/minikafka" in outcome.err
    assert outcome.err.count("\n") == 1


def test_addresses_other_than_loopback_need_an_option(minikafka: Command, tmp_path: Path) -> None:
    outcome = minikafka("serve", "--listen", "0.0.0.0:0", "--data-dir", str(tmp_path / "data"))
    assert outcome.status == 2
    assert "--insecure-listen" in outcome.err
    assert not (tmp_path / "data").exists()


def test_log_lines_can_be_json(tmp_path: Path) -> None:
    node = Broker(
        "--log-format", "json", "--log-level", "debug", data_dir=tmp_path / "data"
    ).start()
    node.stop()
    lines = [json.loads(line) for line in node.log.splitlines()]
    assert all({"time", "level", "logger", "message"} <= line.keys() for line in lines)


def test_metrics_without_their_package_name_the_command_that_installs_it(tmp_path: Path) -> None:
    missing = 'raise ModuleNotFoundError("not installed", name="prometheus_client")'
    (tmp_path / "prometheus_client.py").write_text(missing)
    data_dir = tmp_path / "data"
    arguments = ("--listen", "127.0.0.1:0", "--metrics", "127.0.0.1:0", "--data-dir", str(data_dir))
    outcome = run_process("serve", *arguments, PYTHONPATH=str(tmp_path))
    assert outcome.status == 2
    assert "pip install prometheus-client" in outcome.err
    assert not data_dir.exists()
