"""Runs the page Flow on `minikafka cluster --ui` for minutes, on Linux: `make flow-load`.

    python -m tests.ui.flow_load            ten minutes at the highest rate, with bursts and crashes
    python -m tests.ui.flow_load --default  one minute at the first rate, for the share of a core

It asks for the state as often as a page does. At the end, it checks that the flow pauses without a
page, and that nothing is left after Ctrl-C.
"""

import json
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from urllib.request import ProxyHandler, Request, build_opener

from minikafka.sync import AdminClient
from minikafka.ui.flow.run import MAX_MEMBERS, PAUSE_AFTER_S, RATES, WORK_TIMES_MS
from minikafka.ui.flow.sender import BURST_RECORDS
from minikafka.ui.guard import TOKEN_HEADER

MAX_MEMORY_GROWTH_MB = 50
MAX_TOPIC_MB = 25
POLL_S = 0.25


class Command:
    """A running `minikafka cluster --ui`."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self._pid = process.pid
        self.servers = process.stdout.readline().split()[-1]
        self._url, self._token = re.search(
            r"(http\S+)/#token=(\S+)", process.stdout.readline()
        ).groups()

    def call(self, path: str, body: dict[str, int] | None = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        request = Request(f"{self._url}/api/{path}", data, {TOKEN_HEADER: self._token})
        with build_opener(ProxyHandler({})).open(request, timeout=60) as response:
            return json.load(response)

    def watch(self, seconds: float) -> dict[str, Any]:
        """Ask as a page does, and return the last state."""
        for step in range(int(seconds / POLL_S)):
            time.sleep(POLL_S)
            run = self.call("flow")["run"]
            if step % 8 == 0:
                self.call("cluster")
        assert (run["error"], run["lost"]) == (None, 0), run
        return run

    def usage(self) -> tuple[float, float]:
        """Return the CPU seconds and the resident MB of the command, the UI and the nodes."""
        rows = [
            Path(f"/proc/{each}/stat").read_text().rpartition(")")[2].split()
            for each in family(self._pid)
        ]
        ticks = sum(int(each[11]) + int(each[12]) for each in rows)
        pages = sum(int(each[21]) for each in rows)
        return ticks / os.sysconf("SC_CLK_TCK"), pages * os.sysconf("SC_PAGE_SIZE") / 1e6


def family(pid: int) -> list[int]:
    """Return a process and its descendants."""
    files = Path(f"/proc/{pid}/task").glob("*/children")
    children = [int(child) for each in files for child in each.read_text().split()]
    return [pid, *(each for child in children for each in family(child))]


@contextmanager
def started(folder: str) -> Iterator[Command]:
    """Start the command, and end it as Ctrl-C in a terminal does."""
    options = ("--port", "0", "--ui", "127.0.0.1:0", "--data-dir", folder)
    command = [sys.executable, "-m", "minikafka", "cluster", *options]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, process_group=0) as process:
        try:
            yield Command(process)
        finally:
            pids = family(process.pid)
            os.killpg(process.pid, signal.SIGINT)
            process.communicate()
    assert [each for each in pids if Path(f"/proc/{each}").exists()] == []


def topic_mb(folder: str) -> float:
    """Return the disk space of all replicas of the flow's topic."""
    return sum(each.stat().st_blocks for each in Path(folder).rglob("flow-*/*")) * 512 / 1e6


def measure_cpu(command: Command) -> None:
    command.watch(5)
    (before_s, _), began_s = command.usage(), time.monotonic()
    command.watch(60)
    print(f"{(command.usage()[0] - before_s) / (time.monotonic() - began_s):.0%} of a core")


def load(command: Command, folder: str) -> None:
    command.call("flow/rate", {"rate": RATES[-1]})
    command.call("flow/work", {"work_ms": WORK_TIMES_MS[0]})
    command.call("flow/second", {})
    memory_mb = []
    for minute in range(1, 11):
        run = command.watch(20)
        for _ in range(MAX_MEMBERS - len(run["members"])):
            command.call("flow/add", {})
        if run["room"] > 2 * BURST_RECORDS:
            command.call("flow/burst", {})
        command.call("flow/crash", {"member": command.watch(5)["members"][0]["number"]})
        run = command.watch(35)
        memory_mb.append(command.usage()[1])
        counts = {name: run[name] for name in ("sent", "done", "twice", "lost")}
        print(
            f"{minute}: memory {memory_mb[-1]:.0f} MB, topic {topic_mb(folder):.1f} MB, {counts}",
            flush=True,
        )
        assert topic_mb(folder) < MAX_TOPIC_MB
    assert memory_mb[-1] - memory_mb[1] < MAX_MEMORY_GROWTH_MB
    time.sleep(PAUSE_AFTER_S + 2)
    records = command.call("topics")
    time.sleep(6)
    assert [e["records"] for e in command.call("topics") if not e["is_internal"]] == [
        e["records"] for e in records if not e["is_internal"]
    ]
    print("paused without a page")


def main() -> None:
    with TemporaryDirectory() as folder:
        with started(folder) as command:
            command.call("flow/start", {})
            if "--default" in sys.argv:
                measure_cpu(command)
            else:
                load(command, folder)
        with started(folder) as command, AdminClient(bootstrap_servers=command.servers) as admin:
            assert (admin.list_topics(), list(admin.list_groups())) == ([], [])
            assert topic_mb(folder) == 0
    print("nothing is left after Ctrl-C")


if __name__ == "__main__":
    main()
