"""`minikafka run`: a command gets a broker of its own, and nothing is left of it."""

import errno
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from minikafka.cli.node.run import report_exits, run
from minikafka.hosting.layout import HOST
from minikafka.testing import cluster as kit
from minikafka.testing.ports import ReservedPorts

from ...support.agreement import Cluster
from ...support.commands import Command, run_process
from ...support.waiting import DEADLINE_S, block_until

pytestmark = pytest.mark.slow

PRINT_ADDRESSES = (
    "import os; print(*(os.environ[name] for name in "
    "('KAFKA_BOOTSTRAP_SERVERS', 'BOOTSTRAP_SERVERS', 'MINIKAFKA_BOOTSTRAP')))"
)
MINIKAFKA = (sys.executable, "-m", "minikafka.cli.main")


@pytest.mark.long
def test_the_command_finds_the_address_in_three_variables(tmp_path: Path):
    outcome = run_process(
        "run", "--nodes", "3", "--", sys.executable, "-c", PRINT_ADDRESSES, TMPDIR=str(tmp_path)
    )
    assert (outcome.status, outcome.err) == (0, "")
    first, *others = outcome.out.split()
    assert others == [first, first]
    assert len(set(first.split(","))) == 3
    assert list(tmp_path.iterdir()) == []


def test_ports_id_and_variables_can_be_those_of_a_container(minikafka: Command):
    reserved = ReservedPorts(2)
    port, registry_port = reserved.numbers
    program = (
        "import json, os, urllib.request as http;"
        "[node] = json.load(http.urlopen(os.environ['MINIKAFKA_FAULTS'] + '/nodes'));"
        "names = 'A', 'B', 'KAFKA_BOOTSTRAP_SERVERS', 'SCHEMA_REGISTRY_URL';"
        "print(node['node'], *map(os.getenv, names))"
    )
    options = f"--port {port} --node-id 0 --env A --env B --registry-port {registry_port}"
    outcome = minikafka("run", *options.split(), "--", sys.executable, "-c", program)
    assert (outcome.status, outcome.err) == (0, "")
    assert outcome.out.split() == ["0", *[f"{HOST}:{port}"] * 3, f"http://{HOST}:{registry_port}"]


@pytest.mark.parametrize("option", ["--port", "--registry-port"])
def test_the_command_does_not_run_if_another_server_has_the_port(minikafka: Command, option: str):
    with socket.create_server((HOST, 0)) as other:
        port = str(other.getsockname()[1])
        outcome = minikafka("run", option, port, "echo", "ran")
    assert (outcome.status, outcome.out) == (1, "")
    assert port in outcome.err


def test_an_option_without_effect_is_a_usage_error(minikafka: Command, tmp_path: Path):
    outcome = minikafka("run", "--nodes", "2", "-c", f"data.dir={tmp_path}/data", "true")
    assert (outcome.status, "data.dir" in outcome.err) == (2, True)
    assert not (tmp_path / "data").exists()


@pytest.mark.parametrize(
    "option", ["--env=A=b", "--env=", f"--node-id={2**31}", "-clisteners=A://127.0.0.1:0"]
)
def test_unusable_settings_of_a_container_are_usage_errors(minikafka: Command, option: str):
    assert minikafka("run", option, "true").status == 2


def test_the_command_can_make_the_broker_fail(minikafka: Command):
    program = (
        "import os, urllib.request as http; url = os.environ['MINIKAFKA_FAULTS'];"
        "print(http.urlopen(url + '/faults', b'{\"fault\": \"disk_full\"}').read().decode())"
    )
    outcome = minikafka("run", "--", sys.executable, "-c", program)
    assert (outcome.status, outcome.err) == (0, "")
    assert '"fault": "disk_full"' in outcome.out


def test_commands_of_minikafka_use_the_broker(minikafka: Command):
    options = ("--topic", "orders:3", "--topic", "events", "-c", "num.partitions=2")
    outcome = minikafka("run", *options, *MINIKAFKA, "topic", "list", "-o", "json")
    assert outcome.out.splitlines() == [
        '{"topic": "events", "partitions": 2, "replication_factor": 1}',
        '{"topic": "orders", "partitions": 3, "replication_factor": 1}',
    ]


def test_a_node_inside_does_not_take_the_variables_for_options(
    minikafka: Command, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
):
    monkeypatch.setenv("MINIKAFKA_FAULTS", "http://127.0.0.1:1/token")
    serve = ("serve", "--listen", "127.0.0.1:0", "--controller-listen", "127.0.0.1:0")
    program = (
        "import subprocess, sys; node = subprocess.Popen(sys.argv[1:], stdout=subprocess.PIPE);"
        "print(node.stdout.readline().decode()); node.terminate(); sys.exit(node.wait())"
    )
    inner = (*MINIKAFKA, *serve, "--data-dir", str(tmp_path / "inner"))
    outcome = minikafka("run", sys.executable, "-c", program, *inner)
    assert outcome.status == 0, outcome.err
    assert "ready" in outcome.out


@pytest.mark.parametrize(
    ("program", "status"), [("raise SystemExit(7)", 7), ("import os; os.kill(os.getpid(), 9)", 137)]
)
def test_the_exit_status_is_that_of_the_command(minikafka: Command, program: str, status: int):
    assert minikafka("run", sys.executable, "-c", program).status == status


def test_signals_reach_the_command(tmp_path: Path):
    program = (
        "import signal, sys, time\n"
        "signal.signal(signal.SIGTERM, lambda *_: sys.exit(5))\n"
        "print('waiting', flush=True)\n"
        "while True: time.sleep(0.05)\n"  # pause() misses a signal that comes just before it.
    )
    with subprocess.Popen(
        [*MINIKAFKA, "run", sys.executable, "-c", program],
        stdout=subprocess.PIPE,
        env=os.environ | {"TMPDIR": str(tmp_path)},
    ) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == b"waiting\n"
        process.send_signal(signal.SIGTERM)
        assert process.wait(DEADLINE_S) == 5
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("moment", ["broker", "command"])
def test_a_signal_before_the_command_runs_is_not_lost(
    moment: str, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
):
    """The signal arrives while the broker starts, or while the command does."""

    def interrupt(function: Callable[..., Any]) -> Callable[..., Any]:
        def interrupted(*arguments: Any, **options: Any) -> Any:
            result = function(*arguments, **options)
            try:
                os.kill(os.getpid(), signal.SIGTERM)
            except BaseException as error:  # A library may wrap the exception like this.
                raise RuntimeError from error
            return result

        return interrupted

    if moment == "broker":
        monkeypatch.setattr(kit.Cluster, "start", interrupt(kit.Cluster.start))
    else:
        starting = SimpleNamespace(Popen=interrupt(subprocess.Popen))
        monkeypatch.setattr("minikafka.hosting.system.posix.processes.subprocess", starting)
    began_s = time.monotonic()
    status = run.main(
        ["sh", "-c", f"echo began; exec sleep {DEADLINE_S:.0f}"], standalone_mode=False
    )
    assert status == 128 + signal.SIGTERM
    assert time.monotonic() - began_s < DEADLINE_S
    if moment == "broker":
        assert capfd.readouterr().out == ""


@pytest.mark.long
def test_a_broker_that_exits_is_reported(capfd: pytest.CaptureFixture[str]):
    with Cluster(nodes=2) as cluster:
        cluster.brokers[1].kill()  # as the command can do through MINIKAFKA_FAULTS
        cluster.brokers[2].send_signal(signal.SIGTERM)
        block_until(lambda: not cluster.brokers[2].is_running)
        report_exits(cluster)
    lines = capfd.readouterr().err.splitlines()  # Node 2 may log that node 1 is unreachable.
    (line,) = [each for each in lines if each.startswith("minikafka: ")]
    assert line.startswith("minikafka: node 2 exited with status 0 while the command ran; ")


@pytest.mark.parametrize(
    ("arguments", "status", "message"),
    [
        (["no-such-command"], 127, "minikafka: command not found: no-such-command"),
        (["--topic", "orders:many", "true"], 2, "--topic takes NAME or NAME:PARTITIONS"),
        (["--topic", ":3", "true"], 2, "--topic takes NAME or NAME:PARTITIONS, not ':3'"),
        (["--topic", "a b", "true"], 1, "a b"),
        (["-c", "num.partition=3", "true"], 2, "num.partitions"),
        ([], 2, "Missing argument 'COMMAND...'"),
    ],
)
def test_wrong_usage_is_reported(
    minikafka: Command, arguments: list[str], status: int, message: str
):
    outcome = minikafka("run", *arguments)
    assert outcome.status == status
    assert message in outcome.err
    assert outcome.err.count("\n") == 1


@pytest.mark.posix
def test_a_file_that_is_not_executable_is_reported(minikafka: Command, tmp_path: Path):
    """Git on Windows adds scripts such as gradlew without the right to execute them."""
    script = tmp_path / "gradlew"
    script.touch(0o644)
    outcome = minikafka("run", str(script), "test")
    assert outcome.status == 127
    reason = os.strerror(errno.EACCES)
    assert outcome.err.startswith(f"minikafka: cannot run {script}: {reason}; `chmod +x")


CONSUME = """
import os, sys
from minikafka.sync import Consumer, Producer

options = {"bootstrap_servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
with Producer(**options) as producer:
    producer.send("orders", b"apples")
options |= {"enable_auto_commit": True, "heartbeat_interval_ms": 50}
with Consumer("orders", group_id="billing", auto_commit_interval_ms=50, **options) as consumer:
    for _ in range(int(sys.argv[1])):
        consumer.getone(timeout_ms=60_000)
"""


@pytest.mark.long_except("options1-*")
@pytest.mark.parametrize(
    ("options", "records", "status", "groups"),
    [
        (["--redeliver"], 2, 0, ["billing"]),
        (["--redeliver"], 1, 1, ["billing"]),
        (["--redeliver-group=billing", "--redeliver-group=other"], 2, 1, ["billing", "other"]),
    ],
)
def test_a_run_with_redeliver_succeeds_only_after_duplicates(
    minikafka: Command, options: list[str], records: int, status: int, groups: list[str]
):
    outcome = minikafka("run", *options, sys.executable, "-c", CONSUME, str(records))
    assert outcome.status == status, outcome.err
    assert all(repr(group) in outcome.err for group in groups)


def test_a_run_with_redeliver_keeps_the_status_of_a_failed_command(minikafka: Command):
    outcome = minikafka("run", "--redeliver", "sh", "-c", "exit 7")
    assert outcome.status == 7
    assert "no consumer group" in outcome.err
