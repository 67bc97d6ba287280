"""The worker as the first process of a container."""

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from ...support.waiting import DEADLINE_S, block_until

pytestmark = pytest.mark.slow

UNSHARE = ["unshare", "--map-root-user", "--pid", "--fork", "--kill-child"]
COMMAND = ["-m", "minikafka.cli.main", "worker", "jobs:handle", "--topic", "t", "--group", "g"]
SLOW_IMPORT = """
import subprocess, time
subprocess.run("true &", shell=True)
print("ready", flush=True)
while True:
    time.sleep(0.05)  # Python misses a signal that comes just before a sleep.
"""
SLOW_START = """
import asyncio
from minikafka import Consumer, Worker

class Slow(Consumer):
    async def start(self):
        print("ready", flush=True)
        await asyncio.sleep(3600)

Worker(Slow("t"), print).run_forever()
"""

type Start = Callable[..., tuple[subprocess.Popen, int]]


def children_of(process_id: int) -> list[int]:
    """Return the children of a process, including zombies."""
    children = Path(f"/proc/{process_id}/task/{process_id}/children")
    return [int(each) for each in children.read_text().split()]


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    """Start Python as PID 1; return `unshare`, which exits with its status, and the process id."""
    can_look = Path("/proc/thread-self/children").exists()
    if not can_look or not shutil.which("unshare") or subprocess.call([*UNSHARE, "true"]):
        pytest.skip("this system does not allow PID namespaces")
    started: list[subprocess.Popen] = []

    def start(source: str, *arguments: str) -> tuple[subprocess.Popen, int]:
        (tmp_path / "jobs.py").write_text(source)
        command = [*UNSHARE, sys.executable, *arguments]
        outer = subprocess.Popen(
            command, cwd=tmp_path, stdout=subprocess.PIPE, start_new_session=True
        )
        started.append(outer)
        assert outer.stdout.readline() == b"ready\n"
        return outer, children_of(outer.pid)[0]

    yield start
    for each in started:
        with each:
            each.kill()


def test_the_command_collects_orphans_and_ends_at_an_early_sigterm(start: Start):
    outer, first = start(SLOW_IMPORT, *COMMAND)
    block_until(lambda: len(children_of(first)) == 1)
    os.kill(first, signal.SIGTERM)
    assert outer.wait(DEADLINE_S) == 128 + signal.SIGTERM


def test_the_class_ends_at_a_sigterm_during_its_start(start: Start):
    outer, first = start(SLOW_START, "jobs.py")
    os.kill(first, signal.SIGTERM)
    assert outer.wait(DEADLINE_S) == 128 + signal.SIGTERM
