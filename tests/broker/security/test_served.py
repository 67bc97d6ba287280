"""A node with SASL_SSL as a process: other libraries, and a flood of wrong passwords."""

import asyncio
import functools
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple
from urllib.request import urlopen

import pytest

from minikafka.protocol import scram

from ...hostile.memory import MemoryLimit
from ...support.adapters.confluent_client import confluent
from ...support.adapters.kafka_python_client import kafka
from ...support.waiting import DEADLINE_S, block_until
from ..in_process import RawClient
from .secured import MECHANISMS, METADATA, PASSWORD, USER, client_context, log_in, secure_options

pytestmark = pytest.mark.slow

FAILURES = r'failed_authentication_total\{listener="SASL_SSL"\} (\d+)'


class Served(NamedTuple):
    pid: int
    port: int
    metrics: str
    authority: str
    log: Path


@pytest.fixture(scope="module")
def served(tmp_path_factory) -> Iterator[Served]:
    directory = tmp_path_factory.mktemp("served")
    options = secure_options(directory) | {"metrics": "127.0.0.1:0", "flush": "os"}
    options["connection.failed.authentication.delay.ms"] = "100"
    file, log = directory / "server.properties", directory / "log"
    file.write_text("".join(f"{name}={text}\n" for name, text in options.items()))
    command = [sys.executable, "-m", "minikafka.cli.main", "serve", "--config", str(file)]
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as node:
        try:
            ready = r":(\d+) \(SASL_SSL\).* metrics ([\d.:]+)"
            block_until(lambda: re.search(ready, log.read_text()), log.read_text)
            port, metrics = re.findall(ready, log.read_text())[0]
            yield Served(node.pid, int(port), metrics, options["ssl.truststore.location"], log)
        finally:
            node.terminate()


@pytest.mark.long_except("SCRAM-SHA-256")
@pytest.mark.parametrize("mechanism", MECHANISMS)
def test_other_libraries_log_in_with_a_password_that_is_not_ascii(served, mechanism):
    address, value = f"127.0.0.1:{served.port}", mechanism.encode() * 20_000
    producer = confluent.Producer(
        {
            "bootstrap.servers": address,
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": served.authority,
            "sasl.mechanism": mechanism,
            "sasl.username": USER,
            "sasl.password": PASSWORD,
        }
    )
    producer.produce(mechanism, value)
    assert producer.flush(DEADLINE_S) == 0
    consumer = kafka.KafkaConsumer(
        mechanism,
        bootstrap_servers=address,
        security_protocol="SASL_SSL",
        ssl_cafile=served.authority,
        sasl_mechanism=mechanism,
        sasl_plain_username=USER,
        sasl_plain_password=PASSWORD,
        auto_offset_reset="earliest",
        consumer_timeout_ms=int(DEADLINE_S * 1000),
    )
    try:
        assert next(consumer).value == value
    finally:
        consumer.close()


@pytest.mark.long
@pytest.mark.skipif(sys.platform != "linux", reason="reads the node's memory from /proc")
@pytest.mark.asyncio
async def test_1000_wrong_passwords_cost_little_and_leave_other_clients_alone(served, monkeypatch):
    def salt_password(mechanism: str, password: str, *salting) -> bytes:
        return salted(mechanism, password, *salting) if password == PASSWORD else password.encode()

    async def logged_in(mechanism: str, password: str) -> RawClient | None:
        client = RawClient(*await asyncio.open_connection("127.0.0.1", served.port, ssl=context))
        if (await log_in(client, mechanism, USER, password)).error_code == 0:
            return client
        await client.closed_by_peer()
        client.abort()
        return None

    salted = functools.cache(scram.salt_password)  # The test saves its own share of PBKDF2.
    monkeypatch.setattr(scram, "salt_password", salt_password)
    context, memory = client_context(), MemoryLimit(served.pid)
    user = await logged_in("PLAIN", PASSWORD)
    before_bytes, lines = memory.resident_bytes(), served.log.read_text().count("\n")
    memory.take_peak_bytes()
    for _ in range(10):
        mechanisms = ["PLAIN"] * 10 + ["SCRAM-SHA-256", "SCRAM-SHA-512"] * 45
        wrong = [logged_in(each, f"guess {number}") for number, each in enumerate(mechanisms)]
        *refused, other = await asyncio.gather(*wrong, logged_in("SCRAM-SHA-256", PASSWORD))
        assert not any(refused)
        for client in (user, other):
            assert (await client.call(METADATA)).brokers
        other.abort()
    user.abort()
    memory.stop()
    assert memory.take_peak_bytes() - before_bytes < 16 << 20
    assert served.log.read_text().count("\n") - lines < 30
    assert "guess" not in served.log.read_text()
    with urlopen(f"http://{served.metrics}/metrics", timeout=DEADLINE_S) as page:
        assert re.findall(FAILURES, page.read().decode()) == ["1000"]
