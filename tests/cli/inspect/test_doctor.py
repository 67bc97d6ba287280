"""`minikafka doctor` with a working broker, and with each problem that it reports."""

import asyncio
import json
import re
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from minikafka import NewTopic
from minikafka.broker.log import checkpoints
from minikafka.cli.inspect import doctor
from minikafka.sync import AdminClient
from minikafka.testing.broker import Broker
from minikafka.testing.cluster import Cluster
from minikafka.transport.connector import PLAINTEXT

from ...support.commands import Command, Outcome
from ...support.waiting import block_until


def findings_of(outcome: Outcome) -> dict[str, tuple[str, str]]:
    """Return the status and the sentence of each check."""
    rows = [json.loads(line) for line in outcome.out.splitlines()]
    return {row["check"]: (row["status"], row["what"]) for row in rows}


def test_no_check_fails_with_a_working_broker(on_broker: Command, shared_broker: Broker) -> None:
    outcome = on_broker("doctor", "-o", "json", "--data-dir", str(shared_broker.data_dir))
    assert (outcome.status, outcome.err) == (0, "")
    findings = findings_of(outcome)
    assert list(findings) == [
        *("versions", "event loop", "checksum", "codecs", "open files"),
        *("data directory", "disk space", "file system", "broker", "advertised", "cluster"),
    ]
    assert {status for status, _ in findings.values()} <= {"ok", "warn"}
    for check in ("versions", "event loop", "codecs", "data directory", "broker", "advertised"):
        assert findings[check][0] == "ok"
    assert "node 1 of cluster" in findings["data directory"][1]
    assert shared_broker.bootstrap_servers in findings["advertised"][1]
    table = on_broker("doctor", "--data-dir", str(shared_broker.data_dir)).out.splitlines()
    assert table[0].split() == ["CHECK", "STATUS", "WHAT"]
    assert len(table) == 1 + len(findings)


@pytest.mark.slow
def test_an_unreachable_advertised_address_is_bad(
    minikafka: Command, tmp_path: Path, closed_address: str
) -> None:
    with Broker("--advertise", closed_address, data_dir=tmp_path / "node-1") as node:
        outcome = minikafka("doctor", "-o", "json", "-b", node.bootstrap_servers)
    assert (outcome.status, outcome.err) == (1, "minikafka: failed checks: advertised\n")
    status, sentence = findings_of(outcome)["advertised"]
    assert status == "bad"
    assert f"broker 1 advertises {closed_address}" in sentence
    assert "--advertise" in sentence


def test_an_advertised_address_of_another_broker_gets_a_warning(shared_broker: Broker) -> None:
    with Broker("--advertise", shared_broker.bootstrap_servers) as node:
        checking = doctor._broker(PLAINTEXT, "127.0.0.1", node.port, is_expected=True)
        check, status, sentence = asyncio.run(checking)[-1]
    assert (check, status) == ("advertised", "warn")
    assert f"{shared_broker.bootstrap_servers} is not broker 1 of cluster" in sentence


def test_addresses_of_different_clusters_get_a_warning(
    minikafka: Command, shared_broker: Broker
) -> None:
    one = shared_broker.bootstrap_servers
    with Broker(node_id=2) as other:
        both = f"{one},{other.bootstrap_servers}"
        outcome = minikafka("doctor", "-o", "json", "-b", both)
    status, sentence = findings_of(outcome)["addresses"]
    assert (outcome.status, status) == (0, "warn")
    assert all(each in sentence for each in both.split(","))
    # Neither a broker that is down nor a second name of a broker is another cluster.
    outcome = minikafka("doctor", "-o", "json", "-b", f"{both},localhost:{shared_broker.port}")
    assert "addresses" not in findings_of(outcome)


@pytest.mark.slow
def test_two_nodes_that_cannot_reach_each_other_get_a_warning(minikafka: Command) -> None:
    """The cluster has no topics, so the two nodes have no traffic between them."""

    def check_cluster() -> list[dict[str, str]]:
        outcome = minikafka("doctor", "-o", "json", "-b", cluster.bootstrap_servers)
        assert outcome.status == 0
        rows = map(json.loads, outcome.out.splitlines())
        return [row for row in rows if row["check"] == "cluster"]

    # An election on a busy machine must not make one of the two nodes the controller.
    options = "-c", "controller.quorum.fetch.timeout.ms=5000"
    with Cluster(*options, has_test_port=True) as cluster:
        with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:
            pair = sorted(cluster.brokers.keys() - {admin.describe_quorum().leader_id})
        cluster.cut_link(*pair)
        for row, (source, target) in zip(check_cluster(), (pair, pair[::-1]), strict=True):
            assert row["status"] == "warn"
            assert re.findall(r"node (\d)", row["what"]) == [str(source), str(target)]
            assert cluster.brokers[target].bootstrap_servers in row["what"]
        cluster.heal_link(*pair)
        assert [row["status"] for row in check_cluster()] == ["ok"]


@pytest.mark.slow
def test_partitions_below_min_insync_replicas_get_a_warning(minikafka: Command) -> None:
    with Cluster() as cluster:
        servers = cluster.brokers[1].bootstrap_servers
        with AdminClient(bootstrap_servers=servers) as admin:
            strict = NewTopic("strict", 1, 3, configs={"min.insync.replicas": "3"})
            admin.create_topics([strict, NewTopic("usual", 1, 3)])
            cluster.brokers[3].stop()
            block_until(lambda: len(admin.describe_cluster().brokers) == 2)
            outcome = minikafka("doctor", "-b", servers)
    assert outcome.status == 0
    assert re.search(r"warn .*min.insync.replicas: 1 \(strict-0\).* broker 3 runs", outcome.out)


def test_a_missing_broker_is_bad_only_if_its_address_was_given(
    minikafka: Command, monkeypatch: pytest.MonkeyPatch, closed_address: str
) -> None:
    named = minikafka("doctor", "-o", "json", "-b", closed_address)
    monkeypatch.setattr(
        "minikafka.cli.inspect.doctor.parse_servers", lambda _: (_split(closed_address),)
    )
    unnamed = minikafka("doctor", "-o", "json")
    assert named.status == 1
    assert findings_of(named)["broker"][0] == "bad"
    assert unnamed.status == 0
    assert findings_of(unnamed)["broker"][0] == "warn"
    assert "minikafka serve" in findings_of(unnamed)["broker"][1]


def _split(address: str) -> tuple[str, int]:
    host, port = address.split(":")
    return host, int(port)


def test_a_port_that_never_responds_is_bad(
    minikafka: Command, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("minikafka.cli.inspect.doctor.TIMEOUT_MS", 50)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        outcome = minikafka("doctor", "-o", "json", "-b", address)
    assert outcome.status == 1
    assert f"from {address}" in findings_of(outcome)["broker"][1]


def test_an_unusable_data_directory_is_bad(on_broker: Command, tmp_path: Path) -> None:
    file = tmp_path / "file"
    file.write_text("hello")
    foreign = tmp_path / "foreign"
    foreign.mkdir()
    (foreign / checkpoints.META_PROPERTIES).write_text("version=7")
    for path, reason in ((file, "is not a directory"), (foreign, "version '7'")):
        outcome = on_broker("doctor", "-o", "json", "--data-dir", str(path))
        assert outcome.status == 1
        status, sentence = findings_of(outcome)["data directory"]
        assert (status, reason in sentence) == ("bad", True)
        assert str(path) in sentence


def test_a_missing_data_directory_is_not_created(on_broker: Command, tmp_path: Path) -> None:
    path = tmp_path / "not" / "yet"
    outcome = on_broker("doctor", "-o", "json", "--data-dir", str(path))
    assert findings_of(outcome)["data directory"] == ("ok", f"{path} will be created")
    assert not path.parent.exists()


@pytest.mark.usefixtures("on_broker")  # Another program may listen on the default port.
def test_a_low_limit_of_open_files_is_reported() -> None:
    """A node raises the soft limit itself, so only the hard limit counts."""
    program = """
import resource
from minikafka.cli import main
statuses = []
for limits in ((256, 10500), (2000, 2000), (400, 400)):
    resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    statuses.append(main.run(["doctor", "-o", "json"]))
print(statuses)
"""
    output = subprocess.check_output([sys.executable, "-c", program], text=True)
    *rows, statuses = map(json.loads, output.splitlines())
    found = [row["status"] for row in rows if row["check"] == "open files"]
    assert (found, statuses) == (["ok", "warn", "bad"], [0, 0, 1])


@pytest.mark.posix
def test_the_file_system_is_that_of_the_innermost_mount(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    mounts = tmp_path / "mounts"
    mounts.write_text(
        "/dev/a / ext4 rw 0 0\n"
        "server:/b /data nfs4 rw 0 0\n"
        "none /data/node-1 tmpfs rw 0 0\n"
        "/dev/c /data/node-1 xfs rw 0 0\n"
    )
    monkeypatch.setattr(doctor, "MOUNTS", str(mounts))
    assert doctor.file_system_of("/data/node-1/orders-0") == "xfs"
    assert doctor.file_system_of("/data/node-10") == "nfs4"
    assert doctor.file_system_of("/database") == "ext4"
