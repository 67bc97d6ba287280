"""`minikafka worker MODULE:QUEUE`, as a process beside a real broker."""

import re
import signal
import sys
import urllib.request
import uuid
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from types import ModuleType

import pytest

from minikafka import Processes
from minikafka.tasks import QueueWorker
from minikafka.testing import Broker, Queues
from minikafka.testing.ports import ReservedPorts

from ...support.commands import Command
from ...support.waiting import block_until
from .running import Running, Start

APP = """
import contextlib, os, time
from minikafka.tasks import Queue, current_attempt

@contextlib.asynccontextmanager
async def lifespan():
    print("opened in", os.getpid())
    yield
    print("closed in", os.getpid())

mail = Queue("mail-SUFFIX", partitions=1)
pooled = Queue("pooled-SUFFIX", partitions=1, lifespan=lifespan)
reports = Queue("reports-SUFFIX", share=False)
again = Queue("mail-SUFFIX")
elsewhere = Queue("elsewhere", bootstrap_servers="127.0.0.1:1")

@mail.task
def welcome(name):
    print("welcome", name)
    count.enqueue(name)

@reports.task
async def count(name):
    print("counted", name)

@mail.task(timeout_s=0.2, retry_backoff_s=0, max_attempts=2)
def hang():
    if current_attempt() == 1:
        os._exit(1)
    time.sleep(3600)

@mail.task
def kill():
    os.kill(os.getpid(), 9)

@mail.task
def long(name):
    print("started", name)
    while not os.path.exists(name):
        time.sleep(0.01)
    print("ended", name)

@mail.task
def short(number):
    print(f"short {number}\\n", end="")

@pooled.task
def query():
    print("ran in", os.getpid())

@pooled.task(max_attempts=1)
def leak(fails):
    print("ran in", os.getpid())
    assert not fails

def function(record):
    pass
"""


@pytest.fixture(autouse=True)
def app(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ModuleType]:
    (tmp_path / "app.py").write_text(APP.replace("SUFFIX", uuid.uuid4().hex))
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    yield import_module("app")
    del sys.modules["app"]


@pytest.fixture
def queues(shared_broker: Broker) -> Iterator[Queues]:
    with Queues(shared_broker) as redirected:
        yield redirected


@pytest.fixture
def start(shared_broker: Broker, queues: Queues) -> Iterator[Start]:
    workers: list[Running] = []

    def start(*arguments: str) -> Running:
        workers.append(Running(*arguments, "-b", shared_broker.bootstrap_servers))
        return workers[-1]

    yield start
    for each in workers:
        each.stop(signal.SIGKILL)


def test_queues_share_a_worker(app, start: Start, queues: Queues):
    app.welcome.enqueue("alice")
    worker = start("app:mail", "app:reports", "--metrics", "127.0.0.1:0")
    worker.wait_for("counted alice")
    with urllib.request.urlopen(worker.wait_for(r"http://\S+")[0]) as response:
        page = response.read().decode()
    assert worker.stop() == 0
    for queue in (app.mail, app.reports):
        assert f'minikafka_worker_failed_total{{group="{queue.names.group}"}} 0' in page
        assert queues.enqueued(queue) == []
    assert "stopped: 2 done" in worker.output
    assert re.search("WARNING.*'hang'.*--processes", worker.output)


def test_in_a_process_a_task_may_crash_or_hang_and_finds_the_cluster(
    app, start: Start, queues: Queues
):
    app.mail.enqueue_many([app.hang.job(), app.welcome.job("alice")])
    worker = start("app:mail", "--processes", "1")
    worker.wait_for("sent to the dead-letter topic")
    [letter] = queues.dead_letters(app.mail)
    assert (letter.error.partition(":")[0], letter.attempts) == ("HandlerTimeout", 2)
    assert [job.args for job in queues.enqueued(app.reports)] == [["alice"]]


@pytest.mark.long_except("command")
@pytest.mark.parametrize("way", ["command", "program"])
async def test_only_a_child_process_enters_the_lifespan(app, start: Start, capfd, way: str):
    app.query.enqueue()
    if way == "command":
        worker = start("app:pooled", "--processes", "1")
        worker.wait_for("ran in")
        assert worker.stop() == 0
        output = worker.output
    else:
        async with QueueWorker(app.pooled, concurrency=Processes(1)) as worker:
            await worker.run(until=lambda statistics: statistics.done)
        output = capfd.readouterr().out
    steps, processes = zip(*re.findall(r"(?m)^(\w+) in (\d+)$", output), strict=True)
    assert (steps, len(set(processes))) == (("opened", "ran", "closed"), 1)


def test_a_child_is_replaced_between_jobs_after_its_number_of_calls(app, start: Start, queues):
    app.pooled.enqueue_many(map(app.leak.job, [False, True, False, False]))
    worker = start("app:pooled", "--processes", "1", "--max-jobs-per-process", "2")
    worker.wait_for(r"(?s)(opened in.*){3}")
    assert worker.stop() == 0
    steps, processes = zip(*re.findall(r"(?m)^(\w+) in (\d+)$", worker.output), strict=True)
    assert steps == ("opened", "ran", "ran", "closed") * 2 + ("opened", "closed")
    assert [*map(processes.index, processes)] == [0] * 4 + [4] * 4 + [8] * 2
    assert (queues.enqueued(app.pooled), len(queues.dead_letters(app.pooled))) == ([], 1)


@pytest.mark.parametrize("limit", [0, 1.5, "10"])
def test_the_number_of_calls_of_a_child_is_checked(app, limit):
    with pytest.raises(ValueError, match=repr(limit)):
        QueueWorker(app.pooled, concurrency=Processes(1, max_jobs_per_process=limit))


def test_the_application_may_name_its_cluster_while_it_is_imported(
    app, shared_broker: Broker, queues: Queues, monkeypatch: pytest.MonkeyPatch, request
):
    closed = ReservedPorts(1)
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", f"127.0.0.1:{closed.numbers[0]}")
    setting = f"os.environ['MINIKAFKA_BOOTSTRAP'] = {shared_broker.bootstrap_servers!r}"
    Path("main.py").write_text(f"from app import *\n{setting}")
    app.short.enqueue(1)
    worker = Running("main:mail")
    request.addfinalizer(worker.stop)
    worker.wait_for("short 1")


def test_reload_lets_jobs_finish_and_survives_a_syntax_error(app, start: Start, queues: Queues):
    source = Path("app.py").read_text()
    app.long.enqueue("first")
    worker = start("app:mail", "--reload")
    worker.wait_for("started first")
    Path("app.py").write_text("def")
    worker.wait_for("stopping")
    assert "app.py" in worker.output
    Path("first").touch()
    worker.wait_for("(?s)ended first.*SyntaxError.*status 1")
    app.short.enqueue(1)
    Path("app.py").write_text(source.replace('"short ', '"changed '))
    worker.wait_for("changed 1")
    assert worker.stop(signal.SIGINT) == 0
    assert (worker.output.count("started first"), queues.enqueued(app.mail)) == (1, [])


@pytest.mark.long
def test_a_reloaded_worker_ends_with_its_parent(app, start: Start):
    app.short.enqueue(1)
    worker = start("app:mail", "--reload")
    worker.wait_for("short 1")
    worker.stop(signal.SIGKILL)
    block_until(lambda: "stopped: 1 done" in worker.output)


@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        ("app:mail --topic a", "--topic"),
        ("app:mail --max-attempts 3", "max_attempts"),
        ("app:mail --tasks 3", "welcome"),
        ("app:mail --session-timeout 3", "--session-timeout"),
        ("app:mail app:function", "app:function"),
        ("app:mail app:again", "app:again"),
        ("app:welcome", "Queue("),
        ("app:function", "--topic"),
        ("app:function --topic a", "--group"),
        ("app:elsewhere -b 127.0.0.1:2", "-b"),
    ],
)
def test_wrong_usage_is_refused(minikafka: Command, arguments: str, named: str):
    result = minikafka("worker", *arguments.split())
    assert result.status == 2
    assert named in result.err


@pytest.mark.long
def test_a_job_that_kills_its_worker_becomes_a_dead_letter(app, start: Start, queues: Queues):
    killer = app.kill.job()
    app.mail.enqueue_many([app.short.job(1), killer, app.short.job(2)])
    while not queues.dead_letters(app.mail):
        worker = start("app:mail")
        block_until(lambda w=worker: w.process.poll() is not None or "dead-letter" in w.output)
    block_until(lambda: queues.enqueued(app.mail) == [])  # A job may have waited behind it.
    assert worker.stop() == 0
    assert [each.value for each in queues.dead_letters(app.mail)] == [killer.envelope]
    assert queues.enqueued(app.mail) == []


@pytest.mark.long
def test_ten_deployments_in_a_row_run_each_job_once(app, start: Start, queues: Queues):
    workers = [start("app:mail")]
    for number in range(10):
        app.long.enqueue(f"long-{number}")
        old = workers[-1]
        old.wait_for(f"started long-{number}")
        app.mail.enqueue_many(map(app.short.job, range(number * 300, (number + 1) * 300)))
        old.process.terminate()
        workers.append(start("app:mail"))
        workers[-1].wait_for("started: queue")
        Path(f"long-{number}").touch()
        assert old.process.wait() == 0
    block_until(lambda: sum(each.output.count("short ") for each in workers) >= 3000)
    assert workers[-1].stop() == 0
    lines = [line for each in workers for line in each.output.splitlines()]
    expected = [f"short {n}" for n in range(3000)] + [f"ended long-{n}" for n in range(10)]
    assert sorted(e for e in lines if e.startswith(("short", "ended"))) == sorted(expected)
    assert queues.enqueued(app.mail) == queues.dead_letters(app.mail) == []
