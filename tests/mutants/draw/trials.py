"""Runs tests in a fork of pytest, which has imported all of them already.

The fork has a temporary directory and a session of its own. Both end with the trial.
"""

import os
import signal
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from importlib import import_module
from itertools import zip_longest
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from pathlib import Path
from typing import NamedTuple

import pytest
from _pytest.runner import runtestprotocol

from .switch import MAX_CHANGES

PASSED, FAILED, HUNG = "passed", "failed", "hung"
LOOK_EVERY_S = 1.0


class Result(NamedTuple):
    """One run of one test."""

    test: str
    outcome: str
    duration_s: float = 0.0
    cpu_s: float = 0.0
    """Of all its processes, with the fixtures that it has set up."""
    affected_by: Sequence[int] = ()


type IsOverdue = Callable[[Result], bool]
"""Tells from the times that a running test has used whether it hangs."""


def run(tests: Sequence[pytest.Item], change: int, is_overdue: IsOverdue) -> list[Result]:
    """Run tests with one change on, up to the first that does not pass."""
    results: list[Result] = []
    ours, theirs = Pipe(duplex=False)
    with ours, tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        if (child := os.fork()) == 0:
            try:
                _run_in_fork(tests, change, Path(directory), theirs)
            finally:
                os._exit(0)
        theirs.close()
        try:
            for test in tests:
                results.append(_receive(ours, test.nodeid, child, is_overdue))
                if results[-1].outcome != PASSED:
                    break
        finally:
            for process in {child, *dict(_processes_of(child))}:
                with suppress(ProcessLookupError):
                    os.kill(process, signal.SIGKILL)
            os.waitpid(child, 0)
    return results


def _receive(pipe: Connection, test: str, child: int, is_overdue: IsOverdue) -> Result:
    began_s, before_s = time.monotonic(), _cpu_s(child)
    while not pipe.poll(LOOK_EVERY_S):
        so_far = Result(test, HUNG, time.monotonic() - began_s, _cpu_s(child) - before_s)
        if is_overdue(so_far):
            return so_far
    try:
        return pipe.recv()
    except EOFError:
        return Result(test, FAILED)


def _run_in_fork(
    tests: Sequence[pytest.Item], change: int, directory: Path, pipe: Connection
) -> None:
    os.setsid()
    for stream in range(3):
        os.dup2(os.open(os.devnull, os.O_RDWR), stream)
    directory.chmod(0o755)  # Database servers run as other users.
    tempfile.tempdir = os.environ["TMPDIR"] = str(directory)
    (directory / "affected").write_bytes(bytes(MAX_CHANGES))
    switch = import_module("minikafka._switch")
    switch.turn_on(change, str(directory / "affected"))
    tests[0].config.pluginmanager.register(_Watch(pipe))
    spent_s = 0.0
    for test, following in zip_longest(tests, tests[1:]):
        switch.affected[:], began_s = bytes(MAX_CHANGES), time.monotonic()
        runtestprotocol(test, log=False, nextitem=following)
        numbers = [number for number, byte in enumerate(switch.affected[:]) if byte]
        before_s, spent_s = spent_s, max(spent_s, _cpu_s(os.getpid()))
        duration_s = time.monotonic() - began_s
        pipe.send(Result(test.nodeid, PASSED, duration_s, spent_s - before_s, numbers))


class _Watch:
    """The plugin that reports a failure before the fixtures are closed."""

    def __init__(self, pipe: Connection) -> None:
        self._pipe = pipe

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(self, item: pytest.Item, call: pytest.CallInfo) -> None:
        if call.excinfo and not call.excinfo.errisinstance(pytest.skip.Exception):
            self._pipe.send(Result(item.nodeid, FAILED))


def _cpu_s(session: int) -> float:
    return sum(cpu_s for _, cpu_s in _processes_of(session))


def _processes_of(session: int) -> Iterator[tuple[int, float]]:
    """Yield the id of each process, and its CPU time with that of its ended children."""
    for process in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with suppress(OSError):
            if os.getsid(process) == session:
                fields = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
                yield process, sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")
