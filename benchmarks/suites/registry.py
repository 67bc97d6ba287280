"""The Schema Registry: its start, look-ups, long histories, and `produce` with a schema.

`minikafka registry` runs beside one broker, with Avro schemas of 1 KB. It is ready when it has read
`_schemas`. A look-up goes over HTTP, and includes a fetch from the broker. The rows with versions
add to the history of one subject. Those for `produce` write lines of 20 strings with an Avro
schema, and include the start of the command.
"""

import asyncio
import json
import subprocess
import sys
import time
from collections.abc import Generator, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from functools import partial
from http.client import HTTPConnection
from random import Random
from statistics import median
from typing import Any, Final

from minikafka import testing
from minikafka.registry.records import WriteEnded, encode
from minikafka.registry.schema import AVRO, Schema, Version
from minikafka.registry.topic import Topic, new_network
from minikafka.transport.connector import PLAINTEXT

from ..cluster import Cluster
from ..process import cpu_seconds, memory_bytes
from ..suite import Case, Effort, Figures, Rounds, Suite
from ..targets import Target, installed

FIELDS: Final = 20
"""A schema with so many has about 1 KB."""
VERSIONS: Final = 10
LOOK_UPS: Final = 1000
WIDE_FIELDS: Final = 200
REGISTRATIONS: Final = 9
COMMAND: Final = sys.executable, "-m", "minikafka.cli.main"


def _order(index: int) -> str:
    fields = [{"name": f"field_{n}", "type": "string", "default": ""} for n in range(FIELDS)]
    return json.dumps({"type": "record", "name": f"Order{index}", "fields": fields})


def _table(index: int) -> str:
    """Return a version of a wide table; each drops one optional column, and adds another."""
    names = (f"column_{index + n}" for n in range(WIDE_FIELDS))
    fields = [{"name": each, "type": ["null", "string"], "default": None} for each in names]
    return json.dumps({"type": "record", "name": "Row", "fields": fields})


async def _fill(broker: testing.Broker, texts: Iterable[str], versions: int = VERSIONS) -> None:
    """Write the batch that a registry would for each schema, without its checks."""
    network = new_network(broker.bootstrap_servers, PLAINTEXT)
    await network.start()
    topic = Topic(network)
    await topic.create()
    location = await topic.locate()
    assert location is not None
    for index, text in enumerate(texts):
        schema, (subject, number) = Schema(AVRO, text), divmod(index, versions)
        version = Version(f"orders-{subject}", number + 1, index + 1, schema.guid(), schema)
        batch = [encode(version), encode(WriteEnded(version.id, f"{index:016x}"))]
        await topic.append(location, len(batch) * index, batch)
    await network.close()


def _look_up_us(connection: HTTPConnection, schema_id: int) -> float:
    began_s = time.perf_counter()
    connection.request("GET", f"/schemas/ids/{schema_id}")
    assert b'"schema"' in connection.getresponse().read()
    return (time.perf_counter() - began_s) * 1e6


def _change_ms(address: str, method: str, path: str, **fields: Any) -> float:
    with closing(HTTPConnection(address)) as connection:
        began_s = time.perf_counter()
        connection.request(method, path, json.dumps(fields).encode())
        assert connection.getresponse().status == 200
        return (time.perf_counter() - began_s) * 1000


@contextmanager
def _registry(broker: testing.Broker) -> Generator[tuple[int, str]]:
    """Run a registry; yield its process id and its address when it is ready."""
    command = [*COMMAND, "registry", "-b", broker.bootstrap_servers, "--listen", "127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            yield process.pid, process.stdout.readline().rpartition("//")[2].strip()
        finally:
            process.terminate()


def _measure_start(broker: testing.Broker, count: int, effort: Effort) -> Figures:
    began_s = time.perf_counter()
    with _registry(broker) as (pid, address), closing(HTTPConnection(address)) as connection:
        ready_ms, cpu_ms = (time.perf_counter() - began_s) * 1000, cpu_seconds(pid) * 1000
        ids = Random(1).choices(range(1, count + 1), k=effort.count(LOOK_UPS))
        look_up_us = median(_look_up_us(connection, each) for each in ids)
        return {
            "until ready, ms": ready_ms,
            "CPU until then, ms": cpu_ms,
            "peak memory, MB": memory_bytes(pid, is_peak=True) / 1e6,
            "look-up by id, µs": look_up_us,
        }


def _start(count: int, unused: Cluster, effort: Effort) -> Rounds:
    with testing.Broker() as broker:
        asyncio.run(_fill(broker, map(_order, range(effort.count(count)))))
        while True:
            yield _measure_start(broker, effort.count(count), effort)


def _measure_history(address: str, count: int) -> Figures:
    def register_ms(index: int) -> float:
        return _change_ms(address, "POST", "/subjects/orders-0/versions", schema=_table(index))

    first_ms, *others_ms = (register_ms(count + n) for n in range(1 + REGISTRATIONS))
    _change_ms(address, "PUT", "/config", compatibility="FULL_TRANSITIVE")
    with ThreadPoolExecutor() as pool, closing(HTTPConnection(address)) as connection:
        transitive = pool.submit(register_ms, count + 1 + REGISTRATIONS)
        slowest_us = _look_up_us(connection, 1)
        while not transitive.done():
            time.sleep(0.002)  # Leaves the cores to the check.
            slowest_us = max(slowest_us, _look_up_us(connection, 1))
    return {
        "first new version after the start, ms": first_ms,
        "new version at BACKWARD, ms": median(others_ms),
        "new version at FULL_TRANSITIVE, ms": transitive.result(),
        "slowest look-up by id meanwhile, ms": slowest_us / 1000,
    }


def _history(count: int, unused: Cluster, effort: Effort) -> Rounds:
    count = effort.count(count)
    while True:
        with testing.Broker() as broker:
            asyncio.run(_fill(broker, map(_table, range(count)), count))
            with _registry(broker) as (_, address):
                figures = _measure_history(address, count)
        yield figures


def _produce(count: int, unused: Cluster, effort: Effort) -> Rounds:
    count = effort.count(count)
    line = json.dumps({f"field_{n}": "some apples" for n in range(FIELDS)}).encode() + b"\n"
    with testing.Broker() as broker:
        asyncio.run(_fill(broker, [_order(0)]))
        command = [
            *COMMAND,
            "produce",
            "orders",
            "--value-schema=1",
            "-b",
            broker.bootstrap_servers,
        ]
        while True:
            began_s = time.perf_counter()
            with subprocess.Popen(
                command, stdin=subprocess.PIPE, stderr=subprocess.PIPE
            ) as process:
                assert process.stdin is not None
                process.stdin.writelines(line for _ in range(count))
                peak_bytes = memory_bytes(process.pid, is_peak=True)
                _, errors = process.communicate()
            assert process.returncode == 0, errors
            rate = count / (time.perf_counter() - began_s)
            yield {"records/s": rate, "peak memory, MB": peak_bytes / 1e6}


SUITE: Final = Suite(
    "registry",
    [Target("minikafka", None, partial(installed, "minikafka"))],
    [
        Case(f"{count:,} {what}", partial(measure, count), warm_up_s=None)
        for what, measure, counts in (
            ("schemas", _start, (100, 10_000)),
            (f"versions of {WIDE_FIELDS} fields", _history, (10, 1000)),
            ("lines for `produce`", _produce, (10_000, 100_000)),
        )
        for count in counts
    ],
)
