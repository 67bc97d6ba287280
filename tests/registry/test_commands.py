"""The commands that start a registry, and the fixture."""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from http.client import HTTPException
from itertools import count
from urllib.error import URLError

import pytest

from minikafka.registry.formats import parsing
from minikafka.testing import Broker, Registry

from ..support import effort
from ..support.commands import run_process
from ..support.registries import call, numbered
from ..support.waiting import DEADLINE_S, block_until

pytestmark = pytest.mark.slow

FREE = "127.0.0.1:0"


@contextmanager
def running(*arguments: str):
    """Run a command; yield its process and the URL of its registry."""
    command = [sys.executable, "-m", "minikafka.cli.main", *arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process, next(line for line in process.stdout if "Registry" in line).split()[-1]
        finally:
            process.terminate()
            process.wait(DEADLINE_S)


def register(url: str, number: int, **access: str) -> int:
    return call(url, "POST /subjects/a/versions", {"schema": numbered(number)}, **access).body["id"]


def test_confirmed_ids_survive_a_kill_of_registry_and_broker(broker):
    ids: dict[int, int] = {}
    numbers = count()

    def write(url: str) -> None:
        with suppress(OSError, HTTPException):
            for number in numbers:
                assert ids.setdefault(register(url, number), number) == number

    for goal in (10, 20):
        with (
            ThreadPoolExecutor() as pool,
            running("registry", "--listen", FREE, "-b", broker.bootstrap_servers) as (process, url),
        ):
            writers = [pool.submit(write, url) for _ in range(3)]
            block_until(lambda goal=goal: len(ids) >= goal)
            process.kill()
            broker.kill()
        assert [each.exception() for each in writers] == [None] * 3
        broker.start()
    with Registry(broker) as registry:
        stored = call(registry.url, "GET /schemas").body
    schemas = {each["id"]: json.loads(each["schema"]) for each in stored}
    assert len(schemas) == len(stored)
    assert all(schemas[each] == json.loads(numbered(number)) for each, number in ids.items())


@pytest.mark.long_except("serve *")
@pytest.mark.parametrize(
    "line",
    effort.variants(
        [
            f"serve --listen {FREE} --controller-listen {FREE} --secure",
            f"serve --listen {FREE} --controller-listen {FREE} --ui {FREE}",
            "cluster --nodes 1 --port 0",
            "cluster --port 0 --secure",
        ],
        f"serve --listen {FREE} --controller-listen {FREE} --secure",
        "cluster --nodes 1 --port 0",
    ),
)
def test_a_node_and_a_cluster_have_a_registry_until_they_stop(line, tmp_path):
    with running(*line.split(), "--data-dir", str(tmp_path), "--registry", FREE) as (_, url):
        access = {}
        if "--secure" in line:
            user = (tmp_path / "security/first-user").read_text().strip()
            access = {"user": user, "authority": str(tmp_path / "security/ca.pem")}
        assert register(url, 1, **access) == 1
    with pytest.raises(URLError) as failure:
        register(url, 1, **access)
    assert isinstance(failure.value.reason, ConnectionRefusedError)


def test_the_command_ends_cleanly_after_sigterm(shared_broker):
    with running("registry", "--listen", FREE, "-b", shared_broker.bootstrap_servers) as started:
        assert call(started[1], "GET /schemas/types").code == 200
    assert started[0].returncode == 0


def test_run_gives_the_url_to_its_command():
    program = (
        "import os, urllib.request as r; opener = r.build_opener(r.ProxyHandler({}));"
        "print(opener.open(os.environ['SCHEMA_REGISTRY_URL'] + '/subjects').read().decode())"
    )
    assert run_process("run", "--registry", "--", sys.executable, "-c", program) == (0, "[]\n", "")


@pytest.mark.long
def test_the_fixture_has_no_schemas_of_earlier_tests(tmp_path):
    (tmp_path / "test_orders.py").write_text("""
import pytest
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient

@pytest.mark.parametrize("text", ['"int"', '"string"'])
def test_orders(kafka_registry, text):
    with SchemaRegistryClient(kafka_registry.client_config) as client:
        assert client.register_schema("orders-value", Schema(text)) == 1
""")
    subprocess.run(
        [sys.executable, "-m", "pytest", "-q"], cwd=tmp_path, check=True, timeout=DEADLINE_S
    )


@pytest.mark.parametrize(
    "line",
    [
        f"registry --listen {FREE}",
        f"serve --listen {FREE} --registry {FREE}",
        "consume a --decode",
        "produce a --value-schema 1 --file /dev/null",
    ],
)
def test_a_missing_package_is_named(minikafka, shared_broker, monkeypatch, tmp_path, line):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", shared_broker.bootstrap_servers)
    monkeypatch.setitem(parsing.PACKAGES, "fruit", "no_such.module")
    status, _, error = minikafka(*line.split())
    assert status == 1
    assert "fruit" in error


def test_a_copy_of_the_topic_keeps_the_ids(minikafka, shared_broker, registry):
    ids = [register(registry.url, number) for number in (1, 2)]
    shared_broker.produce("orders", b"apples")
    with Broker() as other, Registry(other) as moved:
        sides = "-b", shared_broker.bootstrap_servers, "--to", other.bootstrap_servers
        assert "_schemas" in "".join(minikafka("topic", "copy", "orders", *sides)[1:])
        assert minikafka("topic", "copy", "_schemas", *sides).status == 0
        assert [register(moved.url, number) for number in (2, 3)] == [ids[1], ids[1] + 1]
