"""An application with its nodes, workers and sender as real processes, and all that they log."""

import asyncio
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from minikafka.sync import AdminClient
from minikafka.tasks.admin.admin import QueueAdmin
from minikafka.tasks.admin.search import JobQuery, Search
from minikafka.testing import Cluster
from minikafka.transport.connector import PLAINTEXT

from ..support.waiting import DEADLINE_MS, DEADLINE_S, block_until

APPLICATION = """
import os
from datetime import timedelta
from minikafka.tasks import Queue, current_attempt

options = {"partitions": 2, "enqueue_timeout_s": float(os.environ["DEADLINE_S"])}
mail = Queue("mail", **options, keep_done=timedelta(days=1))
reports = Queue("reports", **options, share=False)

def note(text):
    with open("../done", "a") as file:
        file.write(f"{text} {os.getpid()}\\n")

@mail.task
def welcome(name):
    note(name)

@mail.task(retry_backoff_s=0.3)
def charge(name):
    if current_attempt() == 1:
        raise ConnectionError("the bank is busy")
    note(name)

@reports.task
def report(name):
    note(name)

@mail.task
def tidy():
    note("tidy")

tidy.schedule(every=timedelta(seconds=1))
"""
RELEASES = {
    "old": """
@mail.task
def fax():
    note("fax")

fax.schedule(every=timedelta(days=365))
""",
    "new": """
@mail.task
def invite(name):
    note(name)

@mail.task
def archive():
    note("archive")

archive.schedule(every=timedelta(seconds=1))
""",
}
SENDER = """
import itertools, os, select, sys
from datetime import timedelta
from app import report, welcome

later = timedelta(seconds=0.8)
tasks = [welcome, report, welcome.using(run_after=later), report.using(run_after=later)]
for number, task in enumerate(itertools.cycle(tasks)):
    if select.select([sys.stdin], [], [], 0.1)[0]:
        break
    task.enqueue(name := f"{os.getpid()}-{number}")
    with open("../sent", "a") as file:
        file.write(f"{name}\\n")
"""
MINIKAFKA = ("-m", "minikafka.cli.main")
LOG_LINE = re.compile(r"^(?=\d{4}-\d\d-\d\d \S+ [A-Z]+ )", re.MULTILINE)
HARMLESS = re.compile(r"\S+ \S+ (DEBUG|INFO) .*\n")


class Message(NamedTuple):
    """A warning or error with its traceback, or a line of other text on stderr."""

    step: str
    source: str
    text: str

    def __str__(self) -> str:
        return f"[{self.step}] {self.source}: {self.text}"


class Week:
    """Starts and stops the processes, and collects their messages step by step."""

    def __init__(self, directory: Path, cluster: Cluster) -> None:
        self.cluster = cluster
        self.messages: list[Message] = []
        self._directory = directory
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._read: dict[Path, int] = {}
        for name, text in RELEASES.items():
            (directory / name).mkdir()
            (directory / name / "app.py").write_text(APPLICATION + text)
        for name in ("sent", "done"):
            (directory / name).touch()

    @contextmanager
    def step(self, name: str) -> Iterator[None]:
        """Attribute to this step whatever is logged until the end of the block."""
        yield
        for source, path in self._log_files().items():
            text = path.read_text()
            start, end = self._read.get(path, 0), text.rfind("\n") + 1
            self._read[path] = end
            plain, *entries = LOG_LINE.split(text[start:end])
            self.messages += [
                Message(name, source, each.rstrip())
                for each in [*plain.splitlines(), *entries]
                if not HARMLESS.fullmatch(each)
            ]

    def start_worker(self, name: str, release: str) -> None:
        """Start a worker of both queues, and wait until it has run a job of the sender."""
        self._start(name, *MINIKAFKA, "worker", "app:mail", "app:reports", release=release)
        pid = str(self._processes[name].pid)
        block_until(lambda: pid in self._words("done"), self.logs)

    def start_sender(self) -> None:
        """Start a program that keeps enqueuing jobs, half of them with a delay."""
        count = len(self._words("sent"))
        self._start("sender", "-c", SENDER)
        block_until(lambda: len(self._words("sent")) > count, self.logs)

    def stop(self, name: str) -> None:
        """Stop a process cleanly."""
        if name != "sender":
            self._processes[name].terminate()
        self._finish(name)

    def command(self, line: str) -> None:
        self._start(name := f"minikafka {line}", *MINIKAFKA, *line.split())
        self._finish(name)

    def enqueue(self, release: str, task: str, name: str) -> None:
        self._start("script", "-c", f"import app; app.{task}.enqueue({name!r})", release=release)
        self._finish("script")

    def wait_for(self, *names: str) -> None:
        """Wait until these jobs are done, and all that the sender has enqueued so far."""
        wanted = {*names, *self._words("sent")}
        block_until(lambda: wanted <= {*self._words("done")}, self.logs)

    def work(self) -> None:
        """Wait until a few new jobs of each kind, and a new tick, have run."""
        sent, ticks = len(self._words("sent")), self._words("done").count("tidy")
        block_until(lambda: len(self._words("sent")) >= sent + 4, self.logs)
        self.wait_for()
        block_until(lambda: self._words("done").count("tidy") > ticks, self.logs)

    def wait_for_retries(self) -> None:
        """Wait until the cluster has no retry left, and knows that the failing job is done.

        Commands rightly mention a retry until then, although its task may have run already.
        """

        async def have_ended() -> bool:
            servers, search = self.cluster.bootstrap_servers, Search(JobQuery(task="charge"), 10)
            options = {"connector": PLAINTEXT, "request_timeout_ms": DEADLINE_MS}
            async with QueueAdmin(bootstrap_servers=servers, **options) as admin:
                now_ms = int(time.time() * 1000)
                state = await admin.describe_queue(await admin.group_of("mail"), now_ms)
                await admin.search(state, search)
            return not state.failing and {each.state for each in search.result()[0]} == {"done"}

        block_until(lambda: asyncio.run(have_ended()), self.logs)

    def wait_for_replicas(self) -> None:
        """Wait until all replicas are in sync, as an operator does between two restarts."""
        with AdminClient(bootstrap_servers=self.cluster.bootstrap_servers) as admin:

            def are_in_sync() -> bool:
                partitions = (e for topic in admin.describe_topics() for e in topic.partitions)
                return all(len(e.in_sync_replicas) == len(e.replicas) for e in partitions)

            block_until(are_in_sync, self.logs)

    def logs(self) -> str:
        files = self._log_files().items()
        return "".join(f"\n--- {source}\n{path.read_text()[-3000:]}" for source, path in files)

    def close(self) -> None:
        for process in self._processes.values():
            with process:
                process.kill()

    def _start(self, name: str, *arguments: str, release: str = "old") -> None:
        servers = self.cluster.bootstrap_servers
        variables = {"MINIKAFKA_BOOTSTRAP": servers, "DEADLINE_S": str(DEADLINE_S)}
        with (self._directory / f"{name}.log").open("a") as log:
            self._processes[name] = subprocess.Popen(
                [sys.executable, *arguments],
                cwd=self._directory / release,
                env=os.environ | variables,
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=log,
            )

    def _finish(self, name: str) -> None:
        """Close the input of a process, which ends the sender, and wait for its success."""
        self._processes[name].communicate(timeout=DEADLINE_S)
        assert self._processes.pop(name).returncode == 0, self.logs()

    def _log_files(self) -> dict[str, Path]:
        nodes = {f"node {number}": each.log_file for number, each in self.cluster.brokers.items()}
        return nodes | {path.stem: path for path in sorted(self._directory.glob("*.log"))}

    def _words(self, file: str) -> list[str]:
        return (self._directory / file).read_text().split()
