"""Runs commands side by side in one directory, as a user does in several terminals."""

import re
import shlex
import signal
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from random import SystemRandom

import pytest

from minikafka.cli.node.local_cluster import ports_from
from minikafka.hosting.layout import why_unavailable

from ...support.commands import MINIKAFKA
from ...support.waiting import DEADLINE_S, block_until


def suggested(text: str) -> list[str]:
    """Return the arguments of each `minikafka serve` in a message."""
    return re.findall(r"`minikafka (serve .*?)`", text)


class Terminal:
    """A running `minikafka ARGUMENTS`, with its output in a file."""

    def __init__(self, arguments: str, file: Path) -> None:
        self._file = file
        with file.open("wb") as output:
            self.process = subprocess.Popen(
                [*MINIKAFKA, *shlex.split(arguments)],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )

    @property
    def output(self) -> str:
        return self._file.read_text("utf-8")

    def wait_for(self, text: str = " ready") -> str:
        """Return the first line with this text."""
        block_until(
            lambda: text in self.output or self.process.poll() is not None, lambda: self.output
        )
        assert text in self.output
        return next(line for line in self.output.splitlines() if text in line)

    def press_ctrl_c(self) -> None:
        self.process.send_signal(signal.SIGINT)
        assert self.process.wait(DEADLINE_S) == 0, self.output


@pytest.fixture
def terminal(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Callable[[str], Terminal]]:
    """Change to an empty directory, and return a function that starts a command there."""
    monkeypatch.chdir(tmp_path)
    opened: list[Terminal] = []

    def start(arguments: str) -> Terminal:
        opened.append(Terminal(arguments, tmp_path / f"terminal-{len(opened)}"))
        return opened[-1]

    yield start
    for each in opened:
        each.process.kill()
        each.process.wait()


@pytest.fixture
def port() -> int:
    """The first of eight free client ports, whose controller ports are 10000 higher and free."""
    while True:
        first = SystemRandom().randrange(10_000, 19_000, 10)
        if not any(why_unavailable(each) for pair in ports_from(first, 8) for each in pair):
            return first
