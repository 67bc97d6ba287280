"""The clients in real programs: a table of hosts, and of the events that end or interrupt them.

In each row, every record that was sent arrives exactly once, and the group commits no record that
the program has not finished. The programs are in host_programs.py.
"""

import contextlib
import os
import signal
import socket
import subprocess
import sys
import uuid
from collections.abc import Iterator
from pathlib import Path
from signal import SIGINT, SIGTERM
from typing import Any, NamedTuple

import pytest

from minikafka import NewTopic, TopicPartition, sync
from minikafka.protocol.errors import GroupIdNotFound
from minikafka.testing.broker import Broker

from ..support.waiting import DEADLINE_S
from .host_programs import COUNT, FAILS_AT

pytestmark = pytest.mark.slow

PROGRAMS = Path(__file__).with_name("host_programs.py")
SOME = FAILS_AT + 1
"""The records that a program has sent when the event comes."""


class Row(NamedTuple):
    host: str
    event: str
    program: str
    signal: int | None = None
    status: int = 0
    delivered: int = COUNT
    committed: int = 0


TABLE = [
    Row("script", "last line", "process"),
    Row("script", "last line, after a commit", "process_and_commit", committed=COUNT),
    Row("script", "exception", "script_fails", status=1, delivered=SOME),
    Row("script", "exception, close in finally", "script_fails_and_closes", None, 1, SOME),
    Row("script", "sys.exit", "script_exits", status=3, delivered=SOME),
    Row("script", "Ctrl-C", "script_waits", SIGINT, -SIGINT, SOME),
    Row("script", "SIGTERM", "script_waits", SIGTERM, -SIGTERM, SOME),
    Row("script", "own handler of SIGTERM", "script_handles_sigterm", SIGTERM),
    Row("script", "SIGTERM in C, after close", "script_computes", SIGTERM, -SIGTERM),
    Row("script", "SIGTERM, holding a lock", "script_holds_a_lock", None, -SIGTERM),
    Row("script", "SIGTERM at exit", "script_ends_before_sigterm", None, -SIGTERM, COUNT, COUNT),
    Row("script", "Ctrl-C in a future", "script_leaves_a_future_locked"),
    Row("script", "atexit", "script_sends_at_exit"),
    Row("thread", "exception", "thread_fails", delivered=SOME),
    Row("thread", "end of the main thread", "thread_outlives_main", committed=COUNT),
    Row("fork", "buffered records", "fork_with_buffered_records"),
    Row("multiprocessing", "last line", "child_returns"),
    Row("multiprocessing", "last line, fork server", "child_of_fork_server"),
    Row("multiprocessing", "exception", "child_fails", status=1, delivered=SOME),
    Row("multiprocessing", "end of the main thread", "child_leaves_a_thread", committed=COUNT),
    Row("multiprocessing", "end of a pool", "pool_terminates"),
    Row("multiprocessing", "terminate in C", "child_is_terminated"),
    Row("asyncio", "SIGTERM, cancelled by it", "asyncio_cancels_main", SIGTERM, 0, SOME),
    Row("asyncio", "SIGTERM", "asyncio_sleeps", SIGTERM, -SIGTERM),
    Row("asyncio", "SIGTERM, then a send", "asyncio_sends_after_sigterm", None, -SIGTERM),
    Row("asyncio", "SIGTERM, then a start", "asyncio_starts_after_sigterm", None, -SIGTERM),
    Row("asyncio", "SIGTERM, loop blocked", "asyncio_blocks_its_loop", SIGTERM, -SIGTERM),
    Row("asyncio", "SIGTERM, loop stopped", "asyncio_stops_its_loop", SIGTERM, -SIGTERM),
    Row("asyncio", "second loop", "asyncio_runs_twice"),
    Row("asyncio", "all tasks cancelled", "asyncio_cancels_all_tasks", SIGTERM),
    Row("asyncio", "Ctrl-C", "asyncio_waits", SIGINT, -SIGINT, SOME),
    Row("gevent", "last line", "process_and_commit", committed=COUNT),
    Row("gevent", "asyncio.run", "greenlets_run_asyncio"),
    Row("gevent", "SIGTERM", "script_waits", SIGTERM, -SIGTERM, SOME),
    Row("gevent", "fork", "fork_with_buffered_records"),
    Row("notebook", "stopped cell", "", SIGINT, delivered=0, committed=COUNT),
    Row("gunicorn sync", "SIGTERM", "wsgi", SIGTERM),
    Row("gunicorn gthread", "Ctrl-C", "wsgi", SIGINT),
    Row("gunicorn gevent", "SIGTERM", "wsgi", SIGTERM),
    Row("gunicorn uvicorn", "SIGTERM", "asgi_with_lifespan()", SIGTERM),
    Row("gunicorn uvicorn", "SIGTERM, blocking", "asgi_with_blocking_producer()", SIGTERM),
]


class Host:
    """Runs the program of one row."""

    def __init__(self, address: str, stack: contextlib.ExitStack, errors: Path) -> None:
        self.input, self.output = (f"{name}-{uuid.uuid4().hex}" for name in ("in", "out"))
        self._environment = os.environ | {
            "BROKER": address,
            "INPUT": self.input,
            "OUTPUT": self.output,
            "PYTHONPATH": str(PROGRAMS.parent),
        }
        self._stack = stack
        self._errors = errors

    def start(self, row: Row) -> subprocess.Popen[str]:
        """Return the process when it is ready for the signal."""
        kind, _, worker = row.host.partition(" ")
        if kind == "gunicorn":
            return self._gunicorn(worker, row.program)
        if kind == "notebook":
            return self._notebook()
        patch = ["-m", "gevent.monkey"] if kind == "gevent" else []
        process = self._python(*patch, str(PROGRAMS), row.program)
        if row.signal is not None:
            self._expect_ready(process)
        return process

    def _gunicorn(self, worker: str, application: str) -> subprocess.Popen[str]:
        worker = worker.replace("uvicorn", "uvicorn.workers.UvicornWorker")
        with socket.create_server(("127.0.0.1", 0)) as listener:
            options = ["--bind", f"fd://{listener.fileno()}", "--no-control-socket", "-k", worker]
            process = self._python(
                "-m",
                "gunicorn",
                *options,
                f"host_programs:{application}",
                pass_fds=[listener.fileno()],
            )
            browser = socket.create_connection(listener.getsockname(), DEADLINE_S)
        # Wait until the worker closes the connection. A gthread worker deadlocks in its own signal
        # handler while it passes a connection to its threads, also one that the browser has closed.
        with browser, browser.makefile("rb") as response:
            browser.sendall(b"GET / HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n")
            assert response.read().startswith(b"HTTP/1.1 200 ")
        return process

    def _notebook(self) -> subprocess.Popen[str]:
        """Python's prompt gets the same interrupt as a kernel, and goes on with the next cell."""
        cells = [
            "from host_programs import *",
            "consumer = sync.Consumer(INPUT, **CONSUMER).start(); records = iter(consumer)",
            "consumer.acknowledge(next(records)); consumer.pause((INPUT, 0))",
            "print('ready', flush=True); next(records)",
            "consumer.resume((INPUT, 0)); rest = next(consumer.batches(COUNT - 1, 60_000))",
            "if rest[0].offset == 1: consumer.commit(rest); consumer.close()\n",
            "os._exit(0)",  # After Ctrl-C, the prompt of Python 3.14 would end with SIGINT.
        ]
        process = self._python("-i", "-q", stdin=subprocess.PIPE)
        assert process.stdin is not None
        process.stdin.write("\n".join(cells) + "\n")
        process.stdin.close()
        self._expect_ready(process)
        return process

    def _python(self, *arguments: str, **options: Any) -> subprocess.Popen[str]:
        with self._errors.open("w") as errors:
            process = subprocess.Popen(
                [sys.executable, *arguments],
                env=self._environment,
                stdout=subprocess.PIPE,
                stderr=errors,
                text=True,
                start_new_session=True,
                **options,
            )
        self._stack.enter_context(process)
        self._stack.callback(kill_group, process.pid)
        return process

    def _expect_ready(self, process: subprocess.Popen[str]) -> None:
        assert process.stdout is not None
        assert process.stdout.readline() == "ready\n", self._errors.read_text()


def kill_group(leader: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(leader, signal.SIGKILL)


@pytest.fixture(scope="module")
def address(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """A broker whose groups form without a delay."""
    data_dir = tmp_path_factory.mktemp("hosts") / "node-1"
    with Broker("-c", "group.initial.rebalance.delay.ms=0", data_dir=data_dir) as broker:
        yield broker.bootstrap_servers


@pytest.mark.long_except(
    "script: last line",
    "script: exception",
    "script: Ctrl-C",
    "script: SIGTERM",
    "script: SIGTERM at exit",
    "thread: exception",
    "fork: *",
    "multiprocessing: end of a pool",
    "asyncio: SIGTERM",
    "asyncio: all tasks cancelled",
    "gevent: SIGTERM",
    "notebook: *",
    "gunicorn sync: *",
)
@pytest.mark.parametrize("row", TABLE, ids=lambda row: f"{row.host}: {row.event}")
def test_no_record_is_lost(address, row, tmp_path):
    errors = tmp_path / "errors"
    with contextlib.ExitStack() as stack:
        host = Host(address, stack, errors)
        admin = stack.enter_context(sync.AdminClient(bootstrap_servers=address))
        admin.create_topics([NewTopic(host.input, 1, 1), NewTopic(host.output, 1, 1)])
        with sync.Producer(bootstrap_servers=address, linger_ms=80_000) as producer:
            producer.send_many(host.input, [b"v"] * COUNT)  # in one batch

        process = host.start(row)
        if row.signal is not None:
            process.send_signal(row.signal)
        status = process.wait(DEADLINE_S)

        output = TopicPartition(host.output, 0)
        delivered = admin.list_offsets({output: -1})[output].offset
        committed = sum(each.offset for each in admin.list_group_offsets(host.input).values())
        text = errors.read_text()
        assert (status, delivered, committed) == (row.status, row.delivered, row.committed), text
        assert "Exception ignored" not in text
        assert "closing it failed" not in text
        if row.program == "script_exits":  # Without a traceback, only a warning shows the reason.
            assert host.input in text
        with contextlib.suppress(GroupIdNotFound):  # The program has no consumer.
            assert not admin.describe_groups([host.input])[host.input].members
