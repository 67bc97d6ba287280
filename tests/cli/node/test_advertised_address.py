"""A broker that advertises an address at which it cannot be reached."""

import time
from collections.abc import Generator
from pathlib import Path

import pytest

from minikafka import Consumer, KafkaError, Producer
from minikafka.cli import command
from minikafka.client.network import reaching, retry_warnings
from minikafka.testing.broker import Broker
from minikafka.testing.ports import ReservedPorts

from ...support.commands import Command
from ...support.waiting import DEADLINE_S

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Generator[Broker]:
    """A node that advertises a closed port."""
    closed = ReservedPorts(1)
    address = f"127.0.0.1:{closed.numbers[0]}"
    with Broker("--advertise", address, data_dir=tmp_path_factory.mktemp("node") / "1") as node:
        yield node


def _sentence(node: Broker) -> str:
    return f"broker 1 advertises {node.options[1]}, which could not be reached (cannot connect to "


def test_produce_reports_the_address_before_its_delivery_timeout(
    minikafka: Command, node: Broker, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    assert reaching.ADVERTISED_TIMEOUT_MS < 10_000
    monkeypatch.setattr(reaching, "ADVERTISED_TIMEOUT_MS", 1000)
    lines = tmp_path / "lines"
    lines.write_bytes(b"1\n")
    start_s = time.monotonic()
    outcome = minikafka("produce", "t", "--file", str(lines), "-b", node.bootstrap_servers)
    assert time.monotonic() - start_s < DEADLINE_S / 2  # A producer would try for two minutes.
    assert (outcome.status, outcome.err.count(_sentence(node))) == (1, 1)


@pytest.mark.long
def test_all_commands_print_the_same_message(
    minikafka: Command, node: Broker, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(reaching, "ADVERTISED_TIMEOUT_MS", 1000)
    monkeypatch.setattr(command, "REQUEST_TIMEOUT_MS", 2000)
    commands = [("topic", "create"), ("consume",), ("consume", "--group", "g")]
    outcomes = [minikafka(*command, "t", "-b", node.bootstrap_servers) for command in commands]
    assert {outcome.status for outcome in outcomes} == {1}
    (sentence,) = {outcome.err for outcome in outcomes}
    assert sentence.startswith(f"minikafka: {_sentence(node)}")
    assert sentence.endswith("; check that it runs and what address it advertises\n")


async def test_a_producer_names_the_address_in_its_warning_and_its_error(
    node: Broker, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(retry_warnings, "GRACE_MS", 0)
    options = {"request_timeout_ms": 1500, "delivery_timeout_ms": 2000}
    async with Producer(bootstrap_servers=node.bootstrap_servers, **options) as producer:
        with pytest.raises(KafkaError, match="not delivered within") as caught:
            await producer.send_and_wait("t", b"1")
    assert _sentence(node) in str(caught.value)
    assert _sentence(node) in caplog.text


@pytest.mark.long
async def test_a_consumer_names_the_address_in_its_warning_and_its_error(
    node: Broker, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(retry_warnings, "GRACE_MS", 0)
    options = {"bootstrap_servers": node.bootstrap_servers, "allow_auto_create_topics": True}
    async with Consumer("t", group_id="g", **options) as consumer:
        with pytest.raises(KafkaError, match="within 2500 ms") as caught:
            await consumer.getone(timeout_ms=2500)
    assert _sentence(node) in str(caught.value)
    assert _sentence(node) in caplog.text


async def test_a_record_is_delivered_once_the_broker_listens_on_its_address(tmp_path: Path):
    closed = ReservedPorts(1)
    (port,) = closed.numbers
    with Broker("--advertise", f"127.0.0.1:{port}", data_dir=tmp_path / "node-1") as node:
        async with Producer(bootstrap_servers=node.bootstrap_servers) as producer:
            delivery = await producer.send("t", b"1")
            node.kill()
            node.port = port
            node.start()
            assert (await delivery).offset == 0
