"""Starts the small programs that use each client library."""

import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple, Self

from ..kafka import apache_kafka
from ..support.adapters.installed import CACHE, NODE_MODULES, node_command

HERE: Final = Path(__file__).parent
DEADLINE_S: Final = 60.0
PYTHON: Final = (sys.executable, "-m", "tests.behaviour.python_clients")
PYTHON_CLIENTS: Final[Mapping[str, Sequence[str]]] = {
    "confluent-kafka": (*PYTHON, "confluent"),
    "kafka-python": (*PYTHON, "kafka-python"),
    "aiokafka": (*PYTHON, "aiokafka"),
}


class Result(NamedTuple):
    """What a program saw, and how long that took."""

    error: str
    """The name of an exception or error code; empty if the program succeeded."""
    seconds: float


class Program:
    """A running program; see the package's description for its arguments and output."""

    def __init__(self, command: Sequence[str], *arguments: str) -> None:
        self._process = subprocess.Popen(
            [*command, *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
            cwd=HERE.parents[1],
        )
        self._timer = threading.Timer(2 * DEADLINE_S, self._process.kill)
        self._timer.start()

    def __enter__(self) -> Self:
        """Return when the program has written or read the first record."""
        line = self._read_line()
        assert line == "ready", f"{self._process.args}: {line}"
        return self

    def __exit__(self, *error: object) -> None:
        self._timer.cancel()
        self._process.kill()
        self._process.communicate()

    def go(self) -> None:
        """Let the program write the second record."""
        assert self._process.stdin is not None
        print(file=self._process.stdin, flush=True)

    def wait(self, began_s: float) -> Result:
        """Return the result; the time counts from `began_s`."""
        word, _, error = self._read_line().partition(" ")
        return Result("" if word == "ok" else error or "no result", time.monotonic() - began_s)

    def _read_line(self) -> str:
        assert self._process.stdout is not None
        return self._process.stdout.readline().strip()


def commands() -> dict[str, Sequence[str]]:
    """Return the command for each client that can run here."""
    found = dict(PYTHON_CLIENTS)
    if apache_kafka.missing() is None:
        found["Java"] = (*apache_kafka.JAVA, str(HERE / "JavaClient.java"))
    CACHE.mkdir(parents=True, exist_ok=True)
    if shutil.which("go"):
        program = str(CACHE / "franz-go")
        subprocess.run(["go", "build", "-o", program], cwd=HERE / "franz-go", check=True)
        found["franz-go"] = (program,)
    if (NODE_MODULES / "kafkajs").exists():
        found["kafkajs"] = node_command(HERE / "kafkajs.js")
    return found
