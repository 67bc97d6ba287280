"""A broker's process: started, suspended, ended, and never left behind."""

import os
import select
import signal
import subprocess
import sys
import threading
from contextlib import closing
from itertools import chain, repeat
from unittest.mock import DEFAULT, Mock, patch

import pytest

from minikafka import KafkaTimeout
from minikafka.sync import AdminClient
from minikafka.testing.broker import Broker, BrokerFailed

from ..support.waiting import DEADLINE_S, block_until

pytestmark = pytest.mark.slow


def test_a_broker_keeps_its_port_and_its_temporary_data_until_it_is_closed():
    with Broker() as broker:
        address, data_dir = broker.bootstrap_servers, broker.data_dir
        broker.kill()
        assert not broker.is_running
        assert broker.exit_status == -signal.SIGKILL
        broker.start()
        assert broker.bootstrap_servers == address
        assert 0 < broker.ready_after_s < DEADLINE_S
        assert broker.stop() == 0
        assert data_dir.exists()
    assert not data_dir.exists()


def test_a_broker_starts_again_after_an_interrupted_wait():
    with Broker() as broker:
        broker.pause()  # Like a long shutdown, this keeps the port and the data directory.
        with (
            patch(
                "select.poll",
                wraps=select.poll,
                side_effect=chain([KeyboardInterrupt], repeat(DEFAULT)),
            ),
            pytest.raises(KeyboardInterrupt),
        ):
            broker.wait()
        assert broker.start().is_ready


def test_a_paused_broker_does_not_respond_until_it_is_resumed():
    with Broker() as broker:
        broker.pause()
        with (
            pytest.raises(KafkaTimeout),
            AdminClient(
                bootstrap_servers=broker.bootstrap_servers, request_timeout_ms=300
            ) as admin,
        ):
            admin.list_topics()
        broker.resume()
        with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
            assert admin.list_topics() == []


def test_a_paused_broker_can_be_stopped():
    with Broker() as broker:
        broker.pause()
        assert broker.stop() == 0
        assert not broker.is_paused


def test_a_broker_can_be_described_while_another_thread_ends_it():
    class EndingBroker(Broker):
        _process = property(lambda self: seen.pop() if seen else None, lambda self, process: None)

    seen: list[Mock] = []
    broker = EndingBroker()
    seen = [Mock(pid=5, poll=lambda: None)]  # The next look at the process finds none.
    assert broker.pid == 5
    seen = [Mock(pid=5, poll=lambda: None)]
    assert broker.is_running
    broker.close()


def test_two_threads_start_only_one_process():
    class SlowBroker(Broker):
        def _new_process(self, log):
            started.append(self)
            if len(started) == 1:
                other.start()
                other.join(0.1)  # Time to start a second process.
            return super()._new_process(log)

    started: list[Broker] = []
    broker = SlowBroker()
    other = threading.Thread(target=broker.launch)
    with broker:
        other.join()
        assert len(started) == 1


def test_the_start_of_a_running_broker_changes_nothing():
    with Broker() as broker:
        pid = broker.pid
        assert broker.start().pid == pid


def test_an_interrupted_start_leaves_no_timer():
    broker = Broker()
    broker.launch()
    interrupted = Mock(readline=Mock(side_effect=KeyboardInterrupt))
    with patch.object(broker._process, "stdout", interrupted), pytest.raises(KeyboardInterrupt):
        broker.wait_until_ready()
    broker.close()
    timers = [each for each in threading.enumerate() if isinstance(each, threading.Timer)]
    assert all(each.finished.is_set() for each in timers)  # The thread may end a little later.


def test_a_broker_that_does_not_start_says_why(tmp_path):
    broker = Broker("--chapter", "ten", data_dir=tmp_path / "node-1")
    with pytest.raises(BrokerFailed, match=r"node 1 .*'chapter'"):
        broker.start()
    assert not broker.is_running


def test_the_data_directory_may_be_a_string(tmp_path):
    with closing(Broker(data_dir=str(tmp_path / "node"))) as broker:
        assert broker.data_dir == tmp_path / "node"
        assert broker.log_file == tmp_path / "node.log"


def test_log_lines_go_to_the_caller(tmp_path):
    lines: list[tuple[int, str]] = []
    broker = Broker(
        "--chapter",
        "ten",
        data_dir=tmp_path / "node-7",
        node_id=7,
        on_line=lambda node_id, line: lines.append((node_id, line)),
    )
    broker.launch()
    assert broker.wait() == 2
    assert [node_id for node_id, line in lines if "'chapter'" in line] == [7]
    assert not broker.log


def test_a_broker_stops_when_its_parent_is_killed(tmp_path):
    program = (
        "import pathlib, sys, time; from minikafka.testing.broker import Broker; "
        "broker = Broker(data_dir=pathlib.Path(sys.argv[1])).start(); "
        "print(broker.pid, flush=True); time.sleep(60)"
    )
    command = [sys.executable, "-c", program, str(tmp_path / "node-1")]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as parent:
        assert parent.stdout is not None
        pid = int(parent.stdout.readline())
        os.kill(pid, 0)
        parent.send_signal(signal.SIGKILL)
    block_until((tmp_path / "node-1" / ".kafka_cleanshutdown").exists)
