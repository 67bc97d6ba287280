"""`minikafka cluster`: the ready line, reports of exited nodes, and a clean shutdown by Ctrl-C."""

import json
import os
import re
import shlex
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, nullcontext
from functools import partial
from pathlib import Path
from typing import IO
from urllib.request import Request, urlopen

import pytest
from click import UsageError

from minikafka.broker.log.checkpoints import META_PROPERTIES, MetaProperties, encode_meta_properties
from minikafka.broker.log.files import Files
from minikafka.broker.node.data_dir import LOCK_FILE
from minikafka.broker.raft.metadata_log import METADATA_DIRECTORY
from minikafka.broker.raft.quorum_state import QUORUM_STATE
from minikafka.broker.raft.records import ClusterCreated, encode
from minikafka.cli.failure import Failure
from minikafka.cli.node.cluster import NodeLog
from minikafka.cli.node.local_cluster import (
    check_node_count,
    controller_distance,
    default_directory,
    last_node,
    ports_from,
)
from minikafka.protocol.records import Record, build_batch

from ...support.commands import Command, read_output
from ...support.waiting import DEADLINE_S, block_until

NODES = 3
READY = re.compile(r"(\d) nodes? ready after [\d,]+ ms: (\S+)\n")


def command(directory: Path, *options: str, nodes: int = NODES) -> list[str]:
    """Return the command that starts a cluster on free ports."""
    words = [sys.executable, "-m", "minikafka.cli.main", "cluster", "--port", "0"]
    return [*words, "--nodes", str(nodes), "--data-dir", str(directory), *options]


class Cluster:
    """The command as a process; its log lines are those of its nodes."""

    def __init__(self, directory: Path, *options: str, nodes: int = NODES) -> None:
        self.process = subprocess.Popen(
            command(directory, *options, nodes=nodes),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        assert self.process.stdout is not None
        ready = READY.fullmatch(self.process.stdout.readline())
        assert ready is not None, self.end()
        assert ready[1] == str(nodes)
        self.bootstrap = ready[2]
        self.pids = {
            node_id: int(self.line(rf"^node {node_id} \| process ").split()[4])
            for node_id in range(1, nodes + 1)
        }

    def line(self, pattern: str) -> str:
        """Return the next log line that contains the pattern."""
        assert self.process.stderr is not None
        for line in self.process.stderr:
            if re.search(pattern, line):
                return line
        raise AssertionError(f"no line has {pattern}")

    def kill(self, node_id: int) -> str:
        """Kill a node as a user does, and return the next line of the command about this node."""
        os.kill(self.pids[node_id], signal.SIGKILL)
        assert self.line("killed") == f"node {node_id} | the node was killed by signal 9\n"
        return self.line(rf"^node {node_id} \| \D")

    def end(self) -> int:
        """Send Ctrl-C once, and return the exit status."""
        self.stop()
        return self.process.returncode

    def stop(self) -> list[str]:
        """Send Ctrl-C once, and return the log lines from then on.

        This leaves out warnings of nodes: on a busy machine, they may not hand over all partitions.
        """
        if self.process.returncode is not None:
            return []
        self.process.send_signal(signal.SIGINT)
        _, log = self.process.communicate(timeout=DEADLINE_S)
        lines = [line for line in log.splitlines() if " WARNING " not in line]
        return lines[next((i for i, line in enumerate(lines) if line.startswith("stopping")), 0) :]


@contextmanager
def running(directory: Path, *options: str, nodes: int = NODES) -> Iterator[Cluster]:
    cluster = Cluster(directory, *options, nodes=nodes)
    try:
        yield cluster
    finally:
        cluster.end()


@contextmanager
def in_terminal(*words: str) -> Iterator[tuple[Callable[[str], None], IO[str]]]:
    """Run a command in a terminal; yield a function that presses a key, and the output."""
    process = subprocess.Popen(
        [sys.executable, "-c", "import pty, sys; pty.spawn(sys.argv[1:])", *words],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        bufsize=1,
    )
    assert process.stdin is not None
    assert process.stdout is not None
    limit = threading.Timer(DEADLINE_S, process.kill)  # This closes the terminal.
    limit.start()
    with process:
        try:
            yield partial(print, end="", flush=True, file=process.stdin), process.stdout
        finally:
            process.kill()
            limit.cancel()


@pytest.mark.slow
def test_ctrl_c_stops_every_node_cleanly(minikafka: Command, tmp_path: Path) -> None:
    with running(tmp_path) as cluster:
        created = minikafka("topic", "create", "t", "--partitions", "9", "-b", cluster.bootstrap)
        assert created.status == 0
        assert cluster.stop() == ["stopping 3 nodes", "stopped"]
        assert cluster.process.returncode == 0
    for node_id in range(1, NODES + 1):
        assert (tmp_path / f"node-{node_id}" / ".kafka_cleanshutdown").exists()


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="it finds the child processes in /proc")
def test_a_cluster_can_be_stopped_while_it_starts(tmp_path: Path) -> None:
    process = subprocess.Popen(command(tmp_path), stderr=subprocess.PIPE, text=True)
    children = Path(f"/proc/{process.pid}/task/{process.pid}/children")
    block_until(lambda: process.poll() is not None or children.read_text())
    process.terminate()
    assert process.communicate(timeout=DEADLINE_S)[1] == "stopping 3 nodes\nstopped\n"
    assert process.returncode == 0


def test_info_lines_are_left_out_while_the_cluster_starts_or_stops(
    capfd: pytest.CaptureFixture[str],
) -> None:
    log = NodeLog()
    lines = [
        "2026-01-01 12:30:01.123 INFO minikafka.node: t-0 has no leader",
        '{"time": "2026-01-01T12:30:01.123Z", "level": "info", "message": "t-0 has no leader"}',
        "2026-01-01 12:30:01.123 WARNING minikafka.node: INFO ",
        "Traceback (most recent call last):",
    ]
    for log.is_brief in (True, False):
        for line in lines:
            log.show(1, line)
    shown = [*lines[2:], *lines]
    assert read_output(capfd)[1].splitlines() == [f"node 1 | {line}" for line in shown]


@pytest.mark.long
def test_a_killed_node_is_reported_and_can_be_restarted_by_another_command(
    minikafka: Command, tmp_path: Path
) -> None:
    with running(tmp_path) as cluster:
        arguments = shlex.split(cluster.kill(2).partition("to restart it: minikafka ")[2])
        assert cluster.line("INFO .* broker 2 is fenced")
        assert minikafka("topic", "list", "-b", cluster.bootstrap).status == 0
        with subprocess.Popen(
            [sys.executable, "-m", "minikafka.cli.main", *arguments],
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
        ) as node:
            try:
                assert node.stdout is not None
                assert b"node 2 ready" in node.stdout.readline()
                assert "to restart it" in cluster.kill(3)  # The other two are a majority.
                address = cluster.bootstrap.split(",")[1]
                assert cluster.stop() == [
                    "stopping 1 node",
                    "stopped",
                    f"node 2 | the node still runs at {address}: another command started it",
                ]
            finally:
                node.terminate()


@pytest.mark.slow
def test_a_cluster_with_a_web_ui_waits_for_its_user(tmp_path: Path) -> None:
    with running(tmp_path, "--ui", "127.0.0.1:0", nodes=1) as cluster:
        assert "to restart it" in cluster.kill(1)
        assert cluster.process.poll() is None


@pytest.mark.long
def test_a_cluster_without_a_majority_is_reported(tmp_path: Path) -> None:
    with running(tmp_path) as cluster:
        cluster.kill(1)
        assert "no records until 2 of its first 3 nodes run" in cluster.kill(2)
        os.kill(cluster.pids[3], signal.SIGKILL)
        _, log = cluster.process.communicate(timeout=DEADLINE_S)
        assert log.endswith("\nminikafka: all nodes have exited\n")
        assert cluster.process.returncode == 1


@pytest.mark.long
def test_enter_restarts_the_nodes_that_have_exited(tmp_path: Path) -> None:
    with in_terminal(*command(tmp_path)) as (press, output):

        def line(pattern: str) -> re.Match[str]:
            """Return the match of the next line that contains the pattern."""
            return next(found for text in output if (found := re.search(pattern, text)))

        pids = [int(line(r"process (\d+) at")[1]) for _ in range(NODES)]
        press("\n")  # Before a node has exited, this has no effect.
        line("3 nodes ready")
        for pid in pids[:2]:
            os.kill(pid, signal.SIGKILL)
            line("press Enter to restart it")
        press("\n")
        restarted = {int(line(r"ready again .* process (\d+) at")[1]) for _ in range(2)}
        assert restarted.isdisjoint(pids)
        press("\x03")
        line("stopping 3 nodes")
        line("stopped")


@pytest.mark.long
def test_restart_starts_a_killed_node_again(tmp_path: Path) -> None:
    with running(tmp_path, "--restart", nodes=1) as cluster:
        os.kill(cluster.pids[1], signal.SIGKILL)
        assert cluster.line("ready again").startswith("node 1 | ")


def test_a_port_in_use_is_reported_in_one_sentence(minikafka: Command, tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        outcome = minikafka("cluster", "--port", str(port), "--data-dir", str(tmp_path / "data"))
    assert outcome.status == 1
    if port + 2 <= 65_535:
        assert f"cannot listen on 127.0.0.1:{port}: " in outcome.err
    assert outcome.err.count("\n") == 1
    assert not (tmp_path / "data").exists()


def test_a_cluster_does_not_use_the_directory_of_serve(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.chdir(tmp_path)
    Path("minikafka-data/node-1").mkdir(parents=True)  # by `minikafka serve`
    assert default_directory(3) == Path("minikafka-data/cluster")
    assert default_directory(1) == Path("minikafka-data")


@pytest.mark.slow
def test_the_directory_of_a_cluster_of_version_0_1_0_is_still_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.chdir(tmp_path)
    archive = Path(__file__).parents[2] / "stored/0.1.0/cluster-clean.tar.gz"
    Path("minikafka-data").mkdir()
    subprocess.run(["tar", "-xf", archive, "-C", "minikafka-data"], check=True)
    assert default_directory(3) == Path("minikafka-data")


@pytest.mark.long
def test_an_added_node_starts_again_with_its_cluster(tmp_path: Path) -> None:
    with running(tmp_path, "--ui", "127.0.0.1:0", nodes=2) as cluster:
        assert cluster.process.stdout is not None
        url, _, token = cluster.process.stdout.readline().split()[-1].partition("/#token=")
        for path, line in (
            ("nodes", "added to the cluster: process "),
            ("nodes/3/kill", "the node was killed by signal 9"),
        ):
            request = Request(f"{url}/api/{path}", b"{}", {"X-Minikafka-Token": token})
            with urlopen(request, timeout=DEADLINE_S) as response:
                assert json.load(response) == {"id": 3}
            assert cluster.line(f"^node 3 . {line}")
        assert cluster.line("to restart it")
        assert cluster.stop() == ["stopping 2 nodes", "stopped"]
    # The killed node may return only after its last session.
    again = command(tmp_path, "-c", "broker.session.timeout.ms=2000", nodes=2)
    with subprocess.Popen(
        again, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
    ) as process:
        assert process.stdout is not None
        ready = process.stdout.readline()
        process.terminate()
    assert ready.startswith("3 nodes ready")


def test_only_stopped_nodes_of_the_same_cluster_are_started(tmp_path: Path) -> None:
    for node_id, cluster_id in ((1, "a"), (2, "a"), (4, "a"), (3, "b")):
        (tmp_path / f"node-{node_id}").mkdir()
        ids = MetaProperties(cluster_id, node_id, bytes(16))
        file = tmp_path / f"node-{node_id}" / META_PROPERTIES
        file.write_bytes(encode_meta_properties(ids))
    assert last_node(tmp_path) == 4
    with closing(Files().lock(str(tmp_path / "node-4" / LOCK_FILE))):
        assert last_node(tmp_path) == 2
    file.write_text("")
    with pytest.raises(Failure, match=r"cannot read .*node-3.meta.properties"):
        last_node(tmp_path)


def create_node_data(directory: Path, nodes: int, voters: int) -> None:
    """Create the files that tell how many nodes and voters a cluster has."""
    for node_id in range(1, nodes + 1):
        (directory / f"node-{node_id}" / METADATA_DIRECTORY).mkdir(parents=True)
        (directory / f"node-{node_id}" / QUORUM_STATE).touch()
    created = ClusterCreated(cluster_id="c", broker_id=1, voters=tuple(range(1, voters + 1)))
    log = directory / "node-1" / METADATA_DIRECTORY / "00000000000000000000.log"
    log.write_bytes(build_batch([Record(0, 0, None, encode(created))]))


def test_the_voters_of_a_cluster_cannot_change(minikafka: Command, tmp_path: Path) -> None:
    create_node_data(tmp_path, nodes=3, voters=3)
    outcome = minikafka("cluster", "--nodes", "5", "--data-dir", str(tmp_path))
    assert outcome.status == 2
    assert "3 voters" in outcome.err
    assert "use --nodes 3" in outcome.err


@pytest.mark.parametrize(
    ("voters", "nodes", "accepted"), [(1, 1, {1}), (2, 3, {2}), (3, 5, {3, 4}), (5, 6, {5, 6})]
)
def test_nodes_without_a_vote_do_not_count(
    tmp_path: Path, voters: int, nodes: int, accepted: set[int]
) -> None:
    create_node_data(tmp_path, nodes, voters)
    for count in range(1, 7):
        with nullcontext() if count in accepted else pytest.raises(UsageError):
            check_node_count(tmp_path, count)


def test_a_damaged_metadata_log_is_reported(tmp_path: Path) -> None:
    create_node_data(tmp_path, nodes=1, voters=1)
    log = tmp_path / "node-1" / METADATA_DIRECTORY / "00000000000000000000.log"
    log.write_bytes(bytes(100))
    with pytest.raises(Failure, match="batch length 0"):
        check_node_count(tmp_path, 1)


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [
        (("-c", "num.partition=3"), "did you mean 'num.partitions'?"),
        (("--nodes", "0"), "0 is not in the range"),
    ],
)
def test_wrong_usage_starts_no_node(
    minikafka: Command, tmp_path: Path, arguments: tuple[str, ...], sentence: str
) -> None:
    outcome = minikafka("cluster", "--data-dir", str(tmp_path / "data"), *arguments)
    assert outcome.status == 2
    assert sentence in outcome.err
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("port", "controller_port"),
    [(9092, 19_092), (22_765, 32_765), (22_766, 12_766), (32_767, 22_767), (50_000, 30_000)],
)
def test_controller_ports_are_below_the_temporary_ports(port: int, controller_port: int) -> None:
    assert port + controller_distance(port, 3) == controller_port


def test_ports_count_up() -> None:
    assert ports_from(9092, 2) == [(9092, 19_092), (9093, 19_093)]
    with pytest.raises(Failure, match=r"--port 65534.*3 nodes"):
        ports_from(65_534, 3)
