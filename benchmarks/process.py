"""The CPU time and memory of processes, and functions that run in a process of their own.

The CPU time is read from the kernel's clock for the process, the one that clock_getcpuclockid(3)
returns: user and system time of all its threads, including ended ones, in ns. /proc/PID/stat has
the same sum, but only in steps of 10 ms, which is too coarse for a run of 200 ms.

This module imports nothing of minikafka, because children may have another version of it.
"""

import os
import resource
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager, suppress
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, Final, NamedTuple

ROOT: Final = Path(__file__).parent.parent
DEADLINE_S: Final = 120.0
_PROCESS_CPU_CLOCK: Final = 2  # CPUCLOCK_SCHED of the kernel's posix-timers


def cpu_seconds(pid: int) -> float:
    """Return the user and system time that a process has used so far."""
    return time.clock_gettime((~pid << 3) | _PROCESS_CPU_CLOCK)


def children_cpu_seconds() -> float:
    """Return the user and system time of all child processes that have ended."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def compiler_seconds(pid: int) -> float:
    """Return the CPU time of the threads with which a JVM compiles the program that it runs."""
    ticks = 0
    for path in Path(f"/proc/{pid}/task").glob("*/stat"):
        with suppress(OSError):  # The thread has ended.
            name, _, fields = path.read_text().rpartition(")")
            if "CompilerThre" in name:
                ticks += sum(map(int, fields.split()[11:13]))
    return ticks / os.sysconf("SC_CLK_TCK")


def memory_bytes(pid: int, *, is_peak: bool = False) -> int:
    """Return the resident memory of a process, or its peak."""
    status = Path(f"/proc/{pid}/status").read_text()
    return int(status.partition("VmHWM:" if is_peak else "VmRSS:")[2].split()[0]) * 1024


@contextmanager
def paused(pids: Sequence[int]) -> Generator[None]:
    """Keep processes from running during the block."""
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


class Meter:
    """Measures the duration of a `with` block, and the CPU time of some processes during it."""

    def __init__(self, pids: Sequence[int]) -> None:
        self._pids = pids
        self.seconds = self.cpu_s = 0.0

    def __enter__(self) -> Meter:
        self._cpu_before_s = sum(map(cpu_seconds, self._pids))
        self._began_s = time.perf_counter()
        return self

    def __exit__(self, *error: object) -> None:
        self.seconds = self.elapsed_s()
        self.cpu_s = sum(map(cpu_seconds, self._pids)) - self._cpu_before_s

    def elapsed_s(self) -> float:
        """Return the time since the start of the block."""
        return time.perf_counter() - self._began_s

    def cpu_us(self, per: float) -> float:
        """Return the CPU time in µs for each of `per` units of work."""
        return self.cpu_s * 1e6 / per


class Python(NamedTuple):
    """An interpreter with minikafka; a package in the directory `path` replaces that one."""

    executable: str = sys.executable
    path: str = ""

    @property
    def command(self) -> str:
        """The path of its command `minikafka`."""
        return str(Path(self.executable).with_name("minikafka"))

    @property
    def environment(self) -> dict[str, str]:
        """Our variables, without those that change defaults or prevent cached bytecode."""
        unwanted = ("MINIKAFKA_", "CELERY_", "PYTHONDONTWRITEBYTECODE")
        kept = {name: value for name, value in os.environ.items() if not name.startswith(unwanted)}
        return kept | {"PYTHONPATH": self.path} if self.path else kept


class Child(NamedTuple):
    """A running function, and the pipe to it."""

    pid: int
    pipe: Connection

    def receive(self) -> Any:
        """Return the next object that it sends or returns; raises EOFError or TimeoutError."""
        if not self.pipe.poll(DEADLINE_S):
            raise TimeoutError(f"process {self.pid} sent nothing for {DEADLINE_S:.0f} s")
        return self.pipe.recv()


@contextmanager
def child(python: Python, function: Callable[..., object], *arguments: object) -> Generator[Child]:
    """Call `function(pipe, *arguments)` in a new process, which is killed after the block."""
    ours, theirs = Pipe()
    program = f"from {__name__} import serve_parent; serve_parent({theirs.fileno()})"
    with ours, theirs:
        running = subprocess.Popen(
            [python.executable, "-c", program],
            cwd=ROOT,
            env=python.environment,
            pass_fds=[theirs.fileno()],
        )
        theirs.close()
        try:
            ours.send((function, arguments))
            yield Child(running.pid, ours)
        finally:
            running.kill()
            running.wait()


def call(python: Python, function: Callable[..., object], *arguments: object) -> Any:
    """Return the result of `function(pipe, *arguments)` in a new process."""
    with child(python, function, *arguments) as running:
        return running.receive()


def serve_parent(descriptor: int) -> None:
    """Be the process of `child`."""
    pipe = Connection(descriptor)
    function, arguments = pipe.recv()
    pipe.send(function(pipe, *arguments))
