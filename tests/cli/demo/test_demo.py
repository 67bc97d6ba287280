"""`minikafka demo`: nodes are killed, and no record is lost."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from minikafka.cli.demo import scenes
from minikafka.testing.broker import Broker

from ...support.commands import Command, run_process
from ...support.waiting import DEADLINE_S

pytestmark = pytest.mark.heavy

RECORDS = 20_000


@pytest.mark.long
def test_a_killed_node_loses_and_duplicates_no_record(tmp_path: Path) -> None:
    outcome = run_process(
        "demo", "--nodes", "1", "--records", str(RECORDS), "--keep", TMPDIR=str(tmp_path)
    )
    assert (outcome.status, outcome.err) == (0, "")
    killed = re.search(r"with kill -9. ([\d,]+) records are acknowledged, ([\d,]+)", outcome.out)
    assert killed is not None
    acknowledged, in_flight = (int(number.replace(",", "")) for number in killed.groups())
    assert 0.4 * RECORDS <= acknowledged < RECORDS
    assert 0 < in_flight < RECORDS
    assert "ready again after" in outcome.out
    assert "Of 20,000 acknowledged records: 0 lost, 0 duplicated, 0 out of order" in outcome.out
    kept = re.search(r"The data directories are in (\S+)\.\n", outcome.out)
    assert kept is not None
    assert (Path(kept[1]) / "node-1" / "demo-0").is_dir()


def test_three_nodes_lose_no_record_when_a_leader_and_the_controller_are_killed(
    tmp_path: Path,
) -> None:
    outcome = run_process("demo", "--records", str(RECORDS), TMPDIR=str(tmp_path))
    assert (outcome.status, outcome.err) == (0, "")
    leader = re.search(r"Killed node (\d), the leader of (demo-\d)", outcome.out)
    assert leader is not None
    successor = re.search(rf"Node (\d) leads {leader[2]}, ", outcome.out)
    assert successor is not None
    assert successor[1] != leader[1]
    assert re.search(r"Killed node \d, the controller", outcome.out)
    assert re.search(r"Node \d is the controller, ", outcome.out)
    assert outcome.out.count("It is in sync again") == 2
    assert "Of 20,000 acknowledged records: 0 lost, 0 duplicated, 0 out of order" in outcome.out
    assert "The three copies of each partition are the same, byte for byte." in outcome.out


def test_a_truncated_log_is_reported_as_lost_records(
    minikafka: Command, monkeypatch: pytest.MonkeyPatch
) -> None:
    launch = Broker.launch

    def launch_with_half_a_log(broker: Broker) -> None:
        for log in broker.data_dir.glob("demo-*/*.log"):
            os.truncate(log, log.stat().st_size // 2)
        launch(broker)

    monkeypatch.setattr(Broker, "launch", launch_with_half_a_log)
    outcome = minikafka("demo", "--nodes", "1", "--records", "5000")
    lost = re.search(r"acknowledged records: ([\d,]+) lost", outcome.out)
    assert lost is not None
    assert int(lost[1].replace(",", "")) > 0
    assert "The check failed." in outcome.out
    assert outcome.status == 1


@pytest.mark.long
async def test_a_cluster_may_create_the_topic_slowly(
    broker: Broker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(scenes, "REPLICAS", 1)
    nodes = SimpleNamespace(
        brokers={1: broker}, client_options={"bootstrap_servers": broker.bootstrap_servers}
    )
    events = scenes.ThreeNodes(nodes, Mock(), Mock())
    with broker.faults.delay("CreateTopics", scenes.REQUEST_TIMEOUT_MS + 200):
        await events.prepare()
    await events.close()


@pytest.mark.long_except("2-1")
@pytest.mark.parametrize(("number", "nodes"), [(signal.SIGINT, "1"), (signal.SIGTERM, "3")])
def test_a_signal_stops_the_demo_and_its_nodes(
    minikafka: Command, tmp_path: Path, number: signal.Signals, nodes: str
) -> None:
    command = [sys.executable, "-m", "minikafka.cli.main", "demo", "--nodes", nodes]
    environment = os.environ | {"TMPDIR": str(tmp_path)}
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment
    ) as process:
        assert process.stdout is not None
        address = re.search(rb"ready at (\S+) after", process.stdout.readline())
        process.send_signal(number)
        assert process.wait(DEADLINE_S) == 130
        assert b"interrupted" in process.stderr.read()
    assert address is not None
    assert minikafka("topic", "list", "-b", address[1].decode()).status == 3
    assert list(tmp_path.iterdir()) == []


@pytest.mark.long
def test_a_secured_cluster_loses_no_record(tmp_path: Path) -> None:
    outcome = run_process("demo", "--secure", "--records", "5000", TMPDIR=str(tmp_path))
    assert (outcome.status, outcome.err) == (0, "")
    assert "an ACL lets it only write demo" in outcome.out
    assert re.search(r"demo-0 +\d  1,2,3 +(\d[\d,]*) +\1 +\1\n", outcome.out)
    assert "Of 5,000 acknowledged records: 0 lost, 0 duplicated, 0 out of order" in outcome.out
