"""The pytest plugin, in a project that knows nothing of this one's conftest.py."""

from importlib.metadata import entry_points
from pathlib import Path

import pytest

from minikafka.testing import Broker
from minikafka.testing.ports import ReservedPorts
from minikafka.testing.pytest_plugin import EXTERNAL

from ..support.user_tests import run_pytest

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(
        not entry_points(group="pytest11", name="minikafka"),
        reason="minikafka was installed before it had a plugin: run make",
    ),
]


def test_settings_fix_ports_ids_and_variables(tmp_path: Path):
    reserved = ReservedPorts(2)
    port, registry_port = reserved.numbers
    program = f"""
import os

def test_session(kafka_session_broker):
    assert os.environ["A"] == os.environ["B"] == "127.0.0.1:{port}"

def test_cluster(kafka_cluster):
    assert list(kafka_cluster.brokers) == [0, 1, 2]
    assert os.environ["A"] == kafka_cluster.bootstrap_servers

def test_broker(kafka_broker, kafka_registry):
    assert (kafka_broker.node_id, os.environ["A"]) == (0, "127.0.0.1:{port}")
    assert kafka_registry.url == "http://127.0.0.1:{registry_port}"
"""
    settings = f"port={port}", f"registry_port={registry_port}", "node_id=0", "env=A B"
    assert "3 passed" in run_pytest(tmp_path, program, *(f"-ominikafka_{s}" for s in settings))


def test_clients_and_queues_without_an_address_use_the_broker_of_their_test(
    tmp_path: Path, closed_address: str
):
    program = f"""
import os
import pytest
from minikafka.sync import Producer
from minikafka.tasks import Queue

os.environ["MINIKAFKA_BOOTSTRAP"] = REAL = {closed_address!r}
mail, other = Queue("mail"), Queue("other", bootstrap_servers=REAL)
welcome = mail.task(name="welcome")(lambda: None)

@pytest.fixture(scope="module")
def producer(kafka_session_broker):
    with Producer() as producer:
        yield producer

@pytest.mark.parametrize("fixture", [None, "kafka_broker", "kafka_broker", None])
def test_queue(request, fixture):
    if fixture:
        broker = request.getfixturevalue(fixture)
        welcome.enqueue()
        assert len(broker.records(mail.names.topic)) == 1
    else:
        assert mail._cluster.servers == REAL
    assert other._cluster.servers == REAL

def test_client(producer, kafka_broker):
    producer.send_and_wait("orders", b"pears")
    assert len(kafka_broker.records("orders")) == 1
"""
    assert "5 passed" in run_pytest(tmp_path, program)


def test_monkeypatch_leaves_no_address_for_later_tests(tmp_path: Path):
    program = """
import os
import pytest
from minikafka.testing import Queues

UNSET, SET = "KAFKA_BOOTSTRAP_SERVERS", "BOOTSTRAP_SERVERS"
os.environ.pop(UNSET, None)
os.environ[SET] = "original"

@pytest.fixture
def own_queues(kafka_broker):
    with Queues(kafka_broker):
        yield

@pytest.mark.parametrize("fixture", ["kafka_queues", "own_queues"])
@pytest.mark.parametrize("is_same", [True, False])
def test_patch(monkeypatch, request, fixture, is_same):
    assert (os.environ.get(UNSET), os.environ[SET]) == (None, "original")
    request.getfixturevalue(fixture)
    for name in UNSET, SET:
        monkeypatch.setenv(name, os.environ[name] if is_same else "other")
    os.environ["OF_THE_USER"] = "stays"

def test_afterwards(kafka_session_broker):
    assert (os.environ.get(UNSET), os.environ[SET]) == (None, "original")
    assert os.environ["OF_THE_USER"] == "stays"
    assert os.environ["OF_THE_SESSION"] == kafka_session_broker.bootstrap_servers
"""
    assert "5 passed" in run_pytest(tmp_path, program, "-ominikafka_env=OF_THE_SESSION")


@pytest.mark.long
def test_the_fixtures_can_be_imported_without_the_plugin(tmp_path: Path):
    program = """
from minikafka.testing.pytest_plugin import (
    _external_kafka, kafka_broker, kafka_options, kafka_session_broker
)

def test_broker(kafka_broker):
    assert kafka_broker.node_id == 1
"""
    assert "1 passed" in run_pytest(tmp_path, program, "-p", "no:minikafka")


def test_each_test_gets_an_empty_broker(tmp_path: Path):
    program = """
import pytest

@pytest.fixture(scope="session")
def kafka_options():
    return ["-c", "num.partitions=2"]

@pytest.fixture(scope="session")
def addresses(kafka_session_broker, kafka_session_cluster):
    return kafka_session_broker.bootstrap_servers, kafka_session_cluster.bootstrap_servers

@pytest.mark.parametrize("number", range(3))
def test_sync(kafka_broker, kafka_topic, addresses, number):
    assert kafka_broker.bootstrap_servers == addresses[0]
    assert kafka_topic == f"test_sync-{number}-"
    kafka_broker.produce("orders", b"apples", partition=1)
    assert [record.value for record in kafka_broker.records("orders")] == [b"apples"]
    match number:
        case 0:
            kafka_broker.faults.error("Produce", "NOT_ENOUGH_REPLICAS")
        case 1:
            kafka_broker.kill()

async def test_async(kafka_broker):
    kafka_broker.produce("orders", b"pears")
    assert [record.value for record in kafka_broker.records("orders")] == [b"pears"]

def test_cluster(kafka_cluster):
    kafka_cluster.produce("orders", b"plums")
    kafka_cluster.partition_network([1])
    kafka_cluster.brokers[2].pause()

def test_cluster_again(kafka_cluster, addresses):
    assert kafka_cluster.bootstrap_servers == addresses[1]
    kafka_cluster.produce("orders", b"cherries")
    assert [record.value for record in kafka_cluster.records("orders")] == [b"cherries"]
"""
    assert "6 passed" in run_pytest(tmp_path, program)


@pytest.mark.long
def test_each_worker_has_a_broker(tmp_path: Path):
    program = """
import pathlib, time

def write_and_wait(broker):
    pathlib.Path(str(broker.port)).touch()
    broker.produce("orders", b"1")
    while len([each for each in pathlib.Path().iterdir() if each.name.isdecimal()]) < 2:
        time.sleep(0.01)
    assert len(broker.records("orders")) == 1

def test_one(kafka_broker):
    write_and_wait(kafka_broker)

def test_other(kafka_broker):
    write_and_wait(kafka_broker)
"""
    assert "2 passed" in run_pytest(tmp_path, program, "-n", "2")


def test_tests_without_the_fixtures_import_nothing_else(tmp_path: Path):
    program = """
import sys

def test_modules():
    assert {name for name in sys.modules if name.startswith("minikafka")} == {
        "minikafka", "minikafka.testing", "minikafka.testing.pytest_plugin"
    }
"""
    assert "1 passed" in run_pytest(tmp_path, program)


RECORDS = """
import pytest

@pytest.mark.parametrize("number", range(2))
def test_records(kafka_broker, kafka_topic, number):
    kafka_broker.produce("orders", b"1")
    assert len(kafka_broker.records("orders")) == 1
    assert kafka_broker.records(kafka_topic) == []

def test_cluster(kafka_cluster):
    kafka_cluster.produce("orders", b"1")
    assert len(kafka_cluster.records("orders")) == 1

def test_kill(kafka_broker):
    kafka_broker.kill()
"""


@pytest.mark.long
def test_another_cluster_must_be_empty_and_have_one_user(tmp_path: Path):
    with Broker() as broker:
        external = {EXTERNAL: broker.bootstrap_servers}
        assert "3 passed, 1 skipped" in run_pytest(tmp_path, RECORDS, **external)
        # pytest-xdist sets the variable.
        output = run_pytest(tmp_path, RECORDS, PYTEST_XDIST_WORKER_COUNT="2", **external)
        assert f"parallel tests cannot share the cluster in {EXTERNAL}" in output
        broker.create_topic("precious")
        output = run_pytest(tmp_path, RECORDS, **external)
        assert "'precious'" in output
        assert broker.records("precious") == []
