"""Tests of docs/client.md: its examples run with a real broker, and its reference is complete."""

import ast
import asyncio
import contextlib
import inspect
import json
import re
import signal
import sqlite3
import subprocess
import sys
from pathlib import Path

import pytest

import minikafka
from minikafka.errors import MessageTooLarge
from minikafka.sync import AdminClient, Producer
from minikafka.testing import Broker

from ..support.commands import read_until
from ..support.waiting import DEADLINE_S

DOCUMENT = Path(__file__).parent.parent.parent / "docs" / "client.md"
TEXT = DOCUMENT.read_text()
ADDRESS = "localhost:9092"
EXAMPLE = re.compile(r"```python\n(.*?)```", re.DOTALL)
HEADING = re.compile(r"^## (.+)$", re.MULTILINE)
POOL, EXPORT = "ThreadPoolExecutor", "export.db"
"""Words in the examples that run in processes of their own."""


def examples() -> list[tuple[int, str]]:
    """Return each program with the number of lines before it."""
    return [(TEXT.count("\n", 0, each.start(1)), each[1]) for each in EXAMPLE.finditer(TEXT)]


def example_with(word: str) -> tuple[int, str]:
    """Return the only example that contains this word."""
    [example] = (each for each in examples() if word in each[1])
    return example


def name(example: tuple[int, str]) -> str:
    """Return the heading and the line of an example, as the name of its test."""
    line, _ = example
    heading = HEADING.findall("\n".join(TEXT.splitlines()[:line]))[-1]
    return f"{heading}, line {line + 1}".lower().replace(" ", "-")


class Interrupted(Exception):
    """Stands for the Ctrl-C that ends an endless example."""


def print_once(*values) -> None:
    print(*values)
    raise Interrupted


def run(example: tuple[int, str], address: str) -> dict:
    """Run an example, an endless one up to its first output; return its names."""
    line, program = example
    # Empty lines before the program give a traceback the line numbers of the page.
    source = "\n" * line + program.replace(ADDRESS, address)
    code = compile(source, str(DOCUMENT), "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
    names = {"__name__": "__main__", "print": print_once if "Ctrl-C" in program else print}
    with contextlib.suppress(Interrupted):
        begun = eval(code, names)  # noqa: S307
        if inspect.iscoroutine(begun):
            asyncio.run(asyncio.wait_for(begun, DEADLINE_S))
    return names


def command(word: str, broker: Broker, additions: dict[str, str]) -> list[str]:
    """Return the command that runs an example, with more code after some of its texts."""
    program = example_with(word)[1].replace(ADDRESS, broker.bootstrap_servers)
    for text, addition in additions.items():
        assert program.count(text) == 1
        program = program.replace(text, text + addition)
    return [sys.executable, "-u", "-c", program]


def committed(broker: Broker, group: str) -> dict[int, int]:
    """Return the committed offsets above 0, by partition."""
    with AdminClient(**broker.client_options) as admin:
        offsets = admin.list_group_offsets(group)
    return {name.partition: each.offset for name, each in offsets.items() if each.offset}


@pytest.fixture(autouse=True)
def customers(tmp_path, monkeypatch) -> None:
    """The file of the example for CSV, as a spreadsheet saves it."""
    text = 'name,address\r\n"Smith, Jo","1 High St\nLeeds"\r\n'
    (tmp_path / "customers.csv").write_bytes(text.encode("utf-8-sig"))
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(
    "example", sorted({*examples()} - {example_with(POOL), example_with(EXPORT)}), ids=name
)
def test_an_example_runs(orders, example, capsys):
    run(example, orders.bootstrap_servers)
    assert bool(capsys.readouterr().out) == ("print(" in example[1])


def test_each_run_of_the_script_handles_only_the_new_orders(orders, capsys):
    example = example_with("shipping")
    for _ in range(2):
        run(example, orders.bootstrap_servers)
        orders.produce("orders", b"new")
    assert sum(map(int, re.findall(r"\d+", capsys.readouterr().out))) == 31


@pytest.mark.slow
def test_the_pool_commits_its_finished_jobs_and_stops_at_a_failed_one(orders):
    failing = {
        "import Consumer\n": "import signal; signal.signal(2, signal.default_int_handler)\n",
        "def charge(record):\n": "    assert record.value != b'order 13', 'no such card'\n",
    }
    with subprocess.Popen(
        command(POOL, orders, failing), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as process:
        try:
            output = ""
            while output.count("order") < 29:
                output += read_until(process, "\n")
        finally:
            process.send_signal(signal.SIGINT)
            errors = process.communicate(timeout=DEADLINE_S)[1]
    assert "AssertionError: no such card" in errors
    assert committed(orders, "charging") == {0: 10, 1: 4, 2: 10}


@pytest.mark.slow
def test_the_export_stores_each_record_once_in_spite_of_kills_and_invalid_values(broker, tmp_path):
    broker.create_topic("payments", partitions=1)
    invalid = [b"\xff", None, b"[]", b'{"amount": "much"}']
    with Producer(**broker.client_options) as producer:
        producer.send_many("payments", invalid + [b'{"amount": %d}' % n for n in range(3000)])

    def export(at_offset: int, action: str) -> int:
        additions = {
            "import sqlite3\n": "import os\n",
            # A static member does not wait for the session of the killed run.
            'group_id="export"': ', group_instance_id="nightly"',
            "def row(record):\n": f"    if record.offset == {at_offset}: {action}\n",
        }
        arguments = command(EXPORT, broker, additions)
        return subprocess.run(arguments, cwd=tmp_path, timeout=DEADLINE_S, check=False).returncode

    assert export(1500, "consumer.commit(); os._exit(9)") == 9  # just after an automatic commit
    assert export(2500, "os._exit(9)") == 9  # with stored records that are not committed
    assert export(0, "os._exit(9)") == 0  # It does not start from the beginning.
    with contextlib.closing(sqlite3.connect(tmp_path / EXPORT)) as database:
        rows = database.execute("SELECT amount, invalid FROM payments ORDER BY rowid").fetchall()
    assert rows == [(None, each) for each in invalid] + [(n, None) for n in range(3000)]
    assert committed(broker, "export") == {0: 3004}


def test_forwarding_commits_only_delivered_records(orders):
    example = example_with("archiving")
    with (
        orders.faults.error("Produce", "MESSAGE_TOO_LARGE", topic="archive"),
        pytest.raises(MessageTooLarge),
    ):
        run(example, orders.bootstrap_servers)
    assert committed(orders, "archiving") == {}
    run(example, orders.bootstrap_servers)
    values = [
        sorted(each.value for each in orders.records(topic)) for topic in ("archive", "orders")
    ]
    assert values[0] == values[1]
    assert committed(orders, "archiving") == {0: 10, 1: 10, 2: 10}


def test_the_fields_of_a_csv_file_may_contain_commas_and_line_breaks(broker):
    [example] = (each for each in examples() if "DictReader" in each[1])
    run(example, broker.bootstrap_servers)
    [record] = broker.records("customers")
    assert record.key == b"Smith, Jo"
    assert json.loads(record.value) == {"name": "Smith, Jo", "address": "1 High St\nLeeds"}


def test_a_compacted_topic_is_read_as_a_dictionary(broker):
    example = example_with("def read_table")
    broker.create_topic("prices", partitions=2, configs={"cleanup.policy": "compact"})
    for key, value in (b"a", b"1"), (b"b", b"2"), (b"a", b"3"), (b"b", None), (b"c", b""):
        broker.produce("prices", value, key=key)
    read_table = run(example, broker.bootstrap_servers)["read_table"]
    assert asyncio.run(read_table("prices")) == {b"a": b"3", b"c": b""}


def test_examples_can_be_typed_into_a_python_session():
    """In a Python session, a blank line ends an indented block."""
    assert re.findall(r"\n\n +.*", "".join(program for _, program in examples())) == []


def test_the_reference_has_every_public_name():
    text = "".join(page.read_text() for page in DOCUMENT.parent.glob("*-reference.md"))
    assert [name for name in minikafka.__all__ if f"`{name}`" not in text] == []
