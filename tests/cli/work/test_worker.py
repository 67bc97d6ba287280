"""`minikafka worker`, as a process beside a real broker."""

import json
import re
import signal
import socket
import sys
import urllib.request
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families

from minikafka.testing.broker import Broker

from ...support.commands import Command
from ...support.waiting import DEADLINE_S
from .running import Running, Start

JOBS = """
import asyncio, functools, logging, multiprocessing, os, sys, threading, time
from minikafka import ProducerRecord

number = 3

async def awaiting(record):
    if record.value == b"bad":
        raise ValueError("a bad job")
    print("handled", record.value.decode())

def waiting(record):
    print("waiting in", threading.current_thread().name)
    while not os.path.exists("go"):
        time.sleep(0.01)

@functools.wraps(awaiting)
def decorated(record):
    return awaiting(record)

async def forking(record):
    with multiprocessing.get_context("fork").Pool(1) as pool:
        pool.apply_async(time.sleep, [3600])
    program = await asyncio.create_subprocess_exec("sleep", "3600")
    program.terminate()
    print("the program has ended with", await program.wait())
    await asyncio.to_thread(time.sleep, 3600)

def exiting(record):
    sys.exit(0)

def locked(lock, record):
    logging.info("process %d", os.getpid())
    return ProducerRecord(record.topic + ".out", record.value)

unpicklable = functools.partial(locked, threading.Lock())

def generator(record):
    yield

def two(record, other):
    pass
"""
WHERE = ("--topic", "orders", "--group", "billing")


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Work in a directory with the module `jobs`, and forget it afterwards."""
    (tmp_path / "jobs.py").write_text(JOBS)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", sys.path[:])
    yield
    sys.modules.pop("jobs", None)


@pytest.fixture
def topic(shared_broker: Broker) -> str:
    """A topic with two partitions; also the name of the group."""
    name = f"jobs-{uuid.uuid4().hex}"
    shared_broker.create_topic(name, partitions=2)
    return name


@pytest.fixture
def start(shared_broker: Broker, topic: str) -> Iterator[Start]:
    workers: list[Running] = []

    def start(*arguments: str) -> Running:
        where = "--topic", topic, "--group", topic, "-b", shared_broker.bootstrap_servers
        workers.append(Running(*arguments, *where))
        return workers[-1]

    yield start
    for each in workers:
        each.stop(signal.SIGKILL)


def described(on_broker: Command, group: str) -> list[dict]:
    lines = on_broker("group", "describe", group, "-o", "json").out.splitlines()
    return [json.loads(line) for line in lines]


def test_it_handles_old_records_retries_and_serves_its_statistics(
    start: Start, shared_broker: Broker, topic: str, on_broker: Command
):
    for value in (b"bad", b"good"):
        shared_broker.produce(topic, value, key=b"alice")
    failures = "--max-attempts", "4", "--retry-backoff", "0.001", "--dead-letter-topic", f"{topic}."
    worker = start("jobs:awaiting", *failures, "--metrics", "127.0.0.1:0")
    worker.wait_for("handled good")
    with urllib.request.urlopen(worker.wait_for(r"http://\S+")[0], timeout=DEADLINE_S) as response:
        families = text_string_to_metric_families(response.read().decode())
    samples = {
        sample.name.removeprefix("minikafka_worker_"): sample.value
        for family in families
        for sample in family.samples
        if sample.labels == {"group": topic}
    }
    counts = {"done_total": 1, "retried_total": 3, "failed_total": 1, "work_seconds_count": 5}
    assert counts.items() <= samples.items()
    assert samples["paused"] == samples["expired_total"] == samples["side_failures_total"] == 0
    assert worker.stop(signal.SIGINT) == 0
    assert re.search(r"(?s)started.*Tasks.*assigned.*stopped: 1 done, 3 retried", worker.output)
    assert [each.value for each in shared_broker.records(f"{topic}.")] == [b"bad"]
    assert sum(each["committed_offset"] or 0 for each in described(on_broker, topic)) == 2


def test_with_share_it_handles_old_records_and_has_a_dead_letter_topic(
    start: Start, shared_broker: Broker, topic: str, on_broker: Command
):
    for value in (b"bad", b"good"):
        shared_broker.produce(topic, value, key=b"alice")
    worker = start("jobs:decorated", "--share", "--tasks", "2", "--max-attempts", "1")
    worker.wait_for("handled good")
    worker.wait_for("sent to the dead-letter topic")
    assert worker.stop() == 0
    assert re.search(r"(?s)started.*share group.*stopped: 1 done, 0 retried, 1 f", worker.output)
    assert re.search(r"(?s) ERROR [^\n]*a bad job\nTraceback.*in awaiting", worker.output)
    assert "a bad job" in on_broker("dead-letters", "list", f"dlq.{topic}").out


@pytest.mark.parametrize("options", [([], ["--share"]), (["--share"], [])])
def test_the_other_kind_of_group_refuses_and_says_how_to_continue(
    start: Start, shared_broker: Broker, topic: str, on_broker: Command, options
):
    old, new = options
    shared_broker.produce(topic, b"old")
    on_broker("group", "reset-offsets", topic, "--topic", topic, "--to", "end", *old)
    worker = start("jobs:awaiting", *new)
    assert worker.process.wait(DEADLINE_S) == 1
    assert "handled" not in worker.output
    assert " ".join(["reset-offsets", *new]) + "`" in worker.output


@pytest.mark.parametrize("option", ["--inline", "--exactly-once", "--group-protocol=consumer"])
def test_share_refuses_the_options_of_consumer_groups(minikafka: Command, option: str):
    outcome = minikafka("worker", "jobs:awaiting", *WHERE, "--share", option)
    assert outcome.status == 2
    assert option.partition("=")[0] in outcome.err


def test_workers_have_their_own_names_and_finish_their_calls_after_sigterm(
    start: Start, shared_broker: Broker, topic: str, on_broker: Command
):
    first = start("jobs:waiting")
    first.wait_for(f"assigned: {topic}-0, {topic}-1")
    second = start("jobs:waiting")
    moved = int(second.wait_for(rf"assigned: {topic}-(\d)")[1])
    assert re.findall("revoked: (.*)", first.output) == [f"{topic}-{moved}"]
    names = {f"{socket.gethostname()}-{each.process.pid}" for each in (first, second)}
    assert {each["client_id"] for each in described(on_broker, topic)} == names
    shared_broker.produce(topic, b"long", partition=moved)
    second.wait_for("waiting in minikafka-worker")
    second.process.terminate()
    second.wait_for("stopping")
    Path("go").touch()
    assert (second.process.wait(DEADLINE_S), first.stop()) == (0, 0)
    assert "stopped: 1 done" in second.output
    assert "stopped: 0 done" in first.output


def test_a_handler_can_end_its_children_and_its_threads_do_not_delay_the_exit(
    start: Start, shared_broker: Broker, topic: str
):
    with Path("jobs.py").open("a") as file:
        file.write("import minikafka.worker.exit_limit as limit; limit.MIN_WAIT_S = 0")
    shared_broker.produce(topic, b"job")
    worker = start("jobs:forking", "--stop-timeout", "0.01")
    worker.wait_for(f"ended with -{signal.SIGTERM}")
    assert worker.stop() == 0


def test_child_processes_import_the_handler_and_log_like_the_worker(
    start: Start, shared_broker: Broker, topic: str
):
    shared_broker.create_topic(f"{topic}.out")
    shared_broker.produce(topic, b"job")
    worker = start("jobs:unpicklable", "--processes", "1", "--exactly-once", "--log-format", "json")
    assert int(worker.wait_for(r'"message": "process (\d+)"')[1]) != worker.process.pid
    assert worker.stop() == 0
    [result] = shared_broker.records(f"{topic}.out", isolation_level="read_committed")
    assert result.value == b"job"


def test_a_record_that_stops_the_worker_is_a_failure_even_with_status_0(
    on_broker: Command, shared_broker: Broker, topic: str, caplog: pytest.LogCaptureFixture
):
    shared_broker.produce(topic, b"job", partition=1)
    where = "--topic", topic, "--group", topic
    status, _, err = on_broker("worker", "jobs:exiting", *where, "--inline", "--max-attempts", "1")
    assert status == 1
    assert [each.exc_info[0] for each in caplog.records if each.levelname == "ERROR"] == [
        SystemExit
    ]
    assert re.fullmatch(f"minikafka: .*{topic}.*SystemExit.*", err.splitlines()[-1])
    assert not any(each["committed_offset"] for each in described(on_broker, topic))


@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        ("jobs", "MODULE:FUNCTION"),
        ("./shop/jobs.py:charge", "shop.jobs:charge"),
        ("absent.jobs:charge", "absent"),
        ("jobs.absent:charge", "jobs.absent"),
        ("jobs:absent", "jobs.py"),
        ("jobs:number", "int"),
        ("jobs:generator", "yield"),
        ("jobs:two", "other"),
        ("jobs:waiting --tasks 2", "--threads"),
        ("jobs:waiting --threads 2 --inline", "--inline"),
        ("jobs:waiting --threads 20 --max-in-flight 19", "20"),
        ("jobs:waiting --max-jobs-per-process 5", "--processes"),
        ("jobs:waiting --stop-timeout nan", "nan"),
        ("jobs:waiting --session-timeout 0.2", "0.2"),
        ("jobs:waiting --session-timeout 60 --share", "share.session.timeout.ms"),
        ("jobs:waiting --session-timeout 60 --group-protocol consumer", "consumer.session"),
        ("jobs:waiting --dead-letter-topic orders", "orders"),
        ("jobs:waiting --dead-letter-topic orders/dead", "orders/dead"),
        ("jobs:waiting --metrics 9404", "HOST:PORT"),
        ("jobs:waiting --metrics 0.0.0.0:0", "--insecure-listen"),
    ],
)
def test_wrong_usage_is_one_line(on_broker: Command, arguments: str, named: str):
    status, out, err = on_broker("worker", *arguments.split(), *WHERE)
    assert (status, out, err.count("\n")) == (2, "", 1)
    assert named in err


@pytest.mark.parametrize("source", ["import absent", "raise SystemExit(0)", "def broken(:"])
def test_a_module_that_fails_gets_a_traceback_of_its_own_code(on_broker: Command, source: str):
    Path("jobs.py").write_text(source)
    status, _, err = on_broker("worker", "jobs:charge", *WHERE)
    assert status == 1
    assert [Path(each).name for each in re.findall(r'File "(.*)"', err)] == ["jobs.py"]


def test_the_broker_gets_the_session_timeout(on_broker: Command, topic: str):
    where = "--topic", topic, "--group", topic
    status, _, err = on_broker("worker", "jobs:waiting", *where, "--session-timeout", "86400")
    assert status == 1
    assert "session timeout" in err


def test_without_a_broker_or_a_port_for_metrics_it_does_not_start(
    minikafka: Command, closed_address
):
    arguments = "worker", "jobs:waiting", *WHERE, "-b", closed_address
    assert minikafka(*arguments).status == 3
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        status, _, err = minikafka(*arguments, "--metrics", address)
    assert (status, err.count("\n")) == (1, 1)
