"""The test kit works on all systems."""

import os
import sys
from contextlib import chdir

import pytest

from minikafka.testing import Broker

from ...support.console import Console
from ...support.user_tests import run_pytest
from ...support.waiting import block_until

pytestmark = pytest.mark.slow

FORGETFUL_PROGRAM = """
from minikafka.testing import Broker
broker = Broker().start()
broker.pause()
print("paused", flush=True)
input()
"""
USER_TESTS = """
from minikafka.tasks import Queue, current_job

chores, hours = Queue("chores"), []

@chores.task
def report():
    hours.append(current_job().run_after.hour)

report.schedule(cron="0 6 * * *", timezone="Asia/Seoul")

def test_a_schedule(kafka_queues, kafka_broker):
    assert kafka_queues.run(chores).done == 0
    kafka_broker.clock.advance(days=1)
    assert kafka_queues.run(chores).done == 1
    assert hours == [21]  # in UTC

def test_a_cluster(kafka_cluster):
    kafka_cluster.produce("orders", b"first")
    assert len(kafka_cluster.records("orders")) == 1
"""


def test_a_broker_is_restored_killed_paused_and_stopped(tmp_path):
    topic = "t" * 200  # Its paths exceed Windows' usual limit.
    with Broker(data_dir=tmp_path / "내 문서") as broker:
        broker.produce(topic, b"saved")
        saved = broker.snapshot()
        broker.produce(topic, b"dropped")
        broker.restore(saved)
        assert len(broker.records(topic)) == 1  # This opens a segment of the snapshot.
        broker.delete_snapshot(saved)
        broker.kill()
        assert broker.exit_status == -9
        assert [each.value for each in broker.start().records(topic)] == [b"saved"]
        broker.reset()
        broker.pause()
        assert broker.stop() == 0
        assert "Traceback" not in broker.log


def test_no_directory_remains_after_a_killed_run_and_a_normal_one(tmp_path):
    command = [sys.executable, "-Pc", FORGETFUL_PROGRAM]
    variables = {**os.environ, "TMPDIR": str(tmp_path)}
    with Console(command, env=variables) as killed:
        killed.read_until("paused")
        assert list(tmp_path.iterdir())
    with Console(command, env=variables) as normal:
        assert normal.communicate("\n")[0] == "paused\n"
    block_until(lambda: not list(tmp_path.iterdir()), lambda: list(tmp_path.rglob("*")))


def test_the_fixtures_run_a_schedule_and_a_cluster(tmp_path):
    output = run_pytest(tmp_path, USER_TESTS)
    assert "2 passed in" in output, output


def test_a_broker_is_restored_and_reset_while_another_program_holds_its_files(tmp_path):
    with Broker(data_dir=tmp_path) as broker:
        broker.produce("orders", b"saved")
        saved = broker.snapshot()
        with chdir(tmp_path / "orders-0"):  # Windows does not remove a working directory.
            broker.produce("orders", b"later")
            broker.restore(saved)
        assert [each.value for each in broker.records("orders")] == [b"saved"]
        with chdir(tmp_path / "snapshots" / saved.id / "orders-0"):
            broker.delete_snapshot(saved)
        with pytest.raises(ValueError, match=saved.id):
            broker.restore(saved)
        with (tmp_path / "orders-0/partition.metadata").open("rb"):  # Nor does it move this file.
            broker.reset()
        broker.produce("orders", b"new")
        assert [each.value for each in broker.records("orders")] == [b"new"]
