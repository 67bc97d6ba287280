"""`minikafka serve` as a process: shutdown, errors at the start, and the modules that it loads."""

import json
import os
import signal
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from minikafka.broker.log.files import Files
from minikafka.broker.node.data_dir import LOCK_FILE
from minikafka.hosting.installation import how_to_install
from minikafka.testing.broker import Broker

from ...support.commands import Command, run_process

pytestmark = pytest.mark.slow

FORBIDDEN_AT_START = (
    "minikafka.broker.node.cluster_member",
    "minikafka.broker.controller.alterations",
    "minikafka.broker.controller.broker_lifecycle",
    "minikafka.broker.group",
    "minikafka.broker.requests.gate",
    "minikafka.broker.metrics",
    "minikafka.broker.replica.fetcher",
    "minikafka.broker.security.listeners",
    "minikafka.broker.share",
    "minikafka.broker.transaction",
    "minikafka.client",
    "minikafka.hosting.exposition",
    "minikafka.hosting.page_server",
    "minikafka.protocol.api.incremental_alter_configs",
    "minikafka.testing",
    "minikafka.hosting.http_server",
    "minikafka.transport.tls",
    "minikafka.ui",
    "minikafka.worker",
    "concurrent.futures.process",
    "cramjam",
    "cryptography",
    "ctypes",
    "h11",
    "hypothesis",
    "webencodings",
    "importlib.metadata",
    "multiprocessing",
    "rich",
    "tomllib",
    "unittest",
)
REPORT_START = """
import json, os, sys
from minikafka.broker.node import node_process
from minikafka.broker.requests.routes import APIS, find_route
from minikafka.cli import main
from minikafka.protocol.api import ApiKey

def report(node):
    for key in (ApiKey.API_VERSIONS, ApiKey.CREATE_TOPICS, ApiKey.METADATA, ApiKey.PRODUCE):
        find_route(key, APIS[key].versions[1])
    compiled = [
        f"{each.__module__}.{each.__name__}"
        for each in object.__subclasses__()
        if hasattr(each, "__dataclass_params__") and each.__dataclass_params__.init
    ]
    print(json.dumps({"modules": list(sys.modules), "standard dataclasses": compiled}), flush=True)
    os._exit(0)

main.main(sys.argv[1:], lambda config, _: node_process.run(config, report))
"""


@pytest.fixture(scope="module")
def loaded(tmp_path_factory: pytest.TempPathFactory) -> dict[str, list[str]]:
    """What a plain node has loaded when it can create a topic and take a record."""
    options = ["--listen", "127.0.0.1:0", "--data-dir", str(tmp_path_factory.mktemp("start"))]
    command = [sys.executable, "-c", REPORT_START, "serve", *options]
    return json.loads(subprocess.run(command, capture_output=True, check=True).stdout)


def test_a_plain_start_imports_no_feature_that_it_does_not_use(
    loaded: dict[str, list[str]],
) -> None:
    assert "minikafka.broker.handlers.produce" in loaded["modules"]
    prefixes = tuple(f"{each}." for each in FORBIDDEN_AT_START)
    assert [name for name in loaded["modules"] if f"{name}.".startswith(prefixes)] == []


def test_the_modules_of_a_plain_start_use_lazy_dataclasses(loaded: dict[str, list[str]]) -> None:
    assert [each for each in loaded["standard dataclasses"] if each.startswith("minikafka.")] == []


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


@pytest.mark.posix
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
    assert how_to_install("prometheus-client") in outcome.err
    assert not data_dir.exists()
