"""What a user's test replaces or changes in its process does not reach the test kit or a client."""

import os
import shutil
import site
import subprocess
import sys
import venv
from pathlib import Path
from unittest.mock import patch

import pytest

import minikafka
from minikafka.tasks.kit_brokers import are_kit_brokers
from minikafka.testing import Broker, Cluster

from ..support.waiting import DEADLINE_S

pytestmark = pytest.mark.slow

WITH_MOCKS = """
import contextlib, os, random
from unittest.mock import patch

# VCR.py replaces HTTPConnection. The mocks come first, since our modules load on first use.
names = "asyncio.sleep", "time.sleep", "uuid.uuid4", "http.client.HTTPConnection"
mocks = [patch(name).start() for name in names]
os.environ.clear()
random.seed(1)

from minikafka.sync import Consumer
from minikafka.tasks import Queue
from minikafka.tasks.outbox.event import Event
from minikafka.testing import Broker, Queues, Registry

broker = Broker(environment={"LANG": "C"}, has_test_port=True)
with broker, Registry(broker), Queues(broker) as queues:
    broker.reset()
    broker.produce("orders", b"apples")
    with contextlib.suppress(TimeoutError):
        broker.wait_for_records("orders", 2, timeout_s=0.3)
    options = {"group_id": "shop", "auto_offset_reset": "earliest", **broker.client_options}
    with Consumer("orders", **options) as consumer:
        assert consumer.getone().value == b"apples"
    queue = Queue("mail")
    queue.task(lambda: 1 / 0, name="fail").enqueue()
    assert queues.run(queue) == (0, 1, 0)
    Event.create("orders", b"pears", None, None)

assert not [each for each in mocks if each.called], [each.call_count for each in mocks]
assert random.random() == random.Random(1).random()
"""

WITHOUT_PYTHONPATH = """
import os
from minikafka.testing import Broker

os.environ.clear()
os.chdir("venv")
with Broker() as broker:
    broker.produce("orders", b"apples")
"""


def test_no_mock_is_called_and_no_seeded_number_is_taken():
    subprocess.run([sys.executable, "-P", "-c", WITH_MOCKS], check=True, timeout=DEADLINE_S)


def test_a_broker_finds_its_packages_after_a_test_has_cleared_pythonpath(tmp_path):
    venv.create(tmp_path / "venv", symlinks=True)
    (tmp_path / "minikafka").symlink_to(Path(minikafka.__file__).parent)
    subprocess.run(
        [tmp_path / "venv/bin/python", "-P", "-c", WITHOUT_PYTHONPATH],
        cwd=tmp_path,
        env=os.environ | {"PYTHONPATH": os.pathsep.join([".", *site.getsitepackages()])},
        check=True,
        timeout=DEADLINE_S,
    )


def test_a_broker_is_known_as_one_of_the_kit_in_a_cleared_environment():
    with Broker() as broker, patch.dict(os.environ, clear=True):
        assert are_kit_brokers([("localhost", broker.port)])
    assert not are_kit_brokers([("localhost", broker.port)])


def test_relative_paths_keep_their_meaning_in_another_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("node.toml").write_text("flush = 'os'")
    Path("other").mkdir()
    with Broker("--config", "node.toml", data_dir="data") as broker:
        broker.produce("orders", b"apples")
        monkeypatch.chdir("other")
        broker.stop()
        assert len(broker.start().records("orders")) == 1
    assert os.listdir() == []


def test_brokers_start_although_the_working_directory_was_removed(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    earlier = Broker()
    shutil.rmtree(tmp_path)
    with earlier, Cluster(nodes=1) as later:
        assert earlier.produce("orders", b"apples").offset == 0
        assert later.produce("orders", b"apples").offset == 0
