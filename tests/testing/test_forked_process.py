"""Brokers are forks of a server, and neither outlives the process that runs the tests."""

import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NoReturn

import pytest

from minikafka.hosting.interpreter import PYTHON_VARIABLES
from minikafka.testing import Broker, BrokerFailed
from minikafka.testing.forked_process import ForkServer, fork_server

from ..support.waiting import DEADLINE_S, block_until

pytestmark = [pytest.mark.slow, pytest.mark.posix]

PARENT = """
import os, signal, sys
from minikafka.testing import Broker
broker = Broker().start()
if sys.argv[1] == "paused":
    broker.pause()
print(broker.pid, flush=True)
if sys.argv[1] != "unclosed":
    os.kill(os.getpid(), signal.SIGKILL)
"""


def run_parent(how: str, temporary: Path) -> int:
    """Run a process that starts a broker and exits without closing it; return the broker's id."""
    process = subprocess.run(
        [sys.executable, "-c", PARENT, how],
        stdout=subprocess.PIPE,
        env=os.environ | {"TMPDIR": str(temporary)},
        timeout=DEADLINE_S,
        check=False,
    )
    return int(process.stdout)


def is_running(pid: int) -> bool:
    """Whether a process exists."""
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    return True


def test_a_broker_that_was_not_closed_ends_with_the_tests(tmp_path: Path):
    assert not is_running(run_parent("unclosed", tmp_path))
    assert list(tmp_path.iterdir()) == []


def test_killed_tests_leave_neither_processes_nor_files(tmp_path: Path):
    pids = [run_parent(how, tmp_path) for how in ("killed", "paused")]
    block_until(lambda: not (any(map(is_running, pids)) or list(tmp_path.iterdir())))


def test_a_killed_fork_server_is_replaced():
    with Broker() as broker:
        server = fork_server()
        os.kill(server.pid, signal.SIGKILL)
        block_until(lambda: not server.is_running)
        broker.kill()
        broker.start()
        broker.produce("orders", b"1")
        assert fork_server() is not server


@contextmanager
def interrupted() -> Iterator[None]:
    """Interrupt the next request to the server before its response, as pytest-timeout can do."""
    send = socket.send_fds

    def send_and_interrupt(*arguments: Any) -> NoReturn:
        send(*arguments)
        raise KeyboardInterrupt

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(socket, "send_fds", send_and_interrupt)
        with pytest.raises(KeyboardInterrupt):
            yield


def test_a_broker_starts_and_ends_after_an_interrupted_start(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("minikafka.testing.broker.STOP_TIMEOUT_S", 10.0)
    with interrupted():
        Broker().launch()
    with Broker() as broker:
        broker.kill()
        assert broker.exit_status == -signal.SIGKILL


def test_a_broker_ends_after_an_interrupted_request_for_its_status():
    with Broker() as broker:
        server = fork_server()
        os.kill(broker.pid, signal.SIGTERM)
        os.kill(server.pid, signal.SIGSTOP)  # So that both requests arrive at once.
        with interrupted():
            block_until(lambda: not broker.is_running)
        threading.Timer(0.1, os.kill, (server.pid, signal.SIGCONT)).start()
        assert broker.stop() == 0


def test_a_broker_can_be_closed_after_the_fork_server_has_exited():
    program = """
import atexit
from minikafka.testing import Broker
broker = Broker()
atexit.register(broker.close)  # Runs last: the server registers its own end at the first start.
broker.start()
"""
    command = [sys.executable, "-c", program]
    process = subprocess.run(command, capture_output=True, timeout=DEADLINE_S, check=True)
    assert process.stderr == b""


@pytest.mark.long
def test_the_tests_end_although_they_have_forked_a_daemon_process():
    program = """
import multiprocessing.util  # Its exit handler, which ends the daemon, runs last.
import time
from minikafka.testing import Broker
Broker().start()
multiprocessing.get_context("fork").Process(target=time.sleep, args=(60,), daemon=True).start()
"""
    subprocess.run([sys.executable, "-c", program], timeout=DEADLINE_S, check=True)


def test_a_fork_server_that_cannot_start_says_why(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    (tmp_path / "uvloop.py").write_text("raise ImportError('this installation is damaged')")
    monkeypatch.setitem(PYTHON_VARIABLES, "PYTHONPATH", str(tmp_path))
    server = ForkServer()
    with pytest.raises(BrokerFailed, match="has exited: ImportError: this installation is damaged"):
        server.request({"wait": 1})
    server.close(os.getpid())
