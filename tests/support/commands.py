"""Runs the command `minikafka`, in this process or in its own."""

import logging
import os
import re
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest

from minikafka.cli import main

from .waiting import DEADLINE_S, time_limit

MINIKAFKA = (sys.executable, "-m", "minikafka.cli.main")


class Outcome(NamedTuple):
    """The exit status and the output of a command."""

    status: int
    out: str
    err: str


type Command = Callable[..., Outcome]


def read_output(capfd: pytest.CaptureFixture[str]) -> tuple[str, str]:
    """Return what this process has written to stdout and stderr.

    It leaves out the lines of librdkafka: clients of earlier tests log until garbage collection.
    """
    out, err = capfd.readouterr()
    return out, re.sub(r"^%\d\|.*\n", "", err, flags=re.MULTILINE)


def run_process(*arguments: str, stdin: bytes = b"", **environment: str) -> Outcome:
    """Run `minikafka ARGUMENTS` as a process until it exits."""
    process = subprocess.run(
        [sys.executable, "-m", "minikafka.cli.main", *arguments],
        input=stdin,
        capture_output=True,
        timeout=DEADLINE_S,
        check=False,
        env=os.environ | environment,
    )
    return Outcome(process.returncode, process.stdout.decode(), process.stderr.decode())


@pytest.fixture
def minikafka(capfd: pytest.CaptureFixture[str]) -> Command:
    """Return a function that runs `minikafka ARGUMENTS` in this process."""

    def run(*arguments: str) -> Outcome:
        capfd.readouterr()
        loggers = logging.root, logging.getLogger("minikafka")
        before = [logger.handlers[:] for logger in loggers]
        signals = {each: signal.getsignal(each) for each in (signal.SIGINT, signal.SIGTERM)}
        with time_limit():
            status = main.run(arguments)
        for logger, handlers in zip(loggers, before, strict=True):
            logger.handlers[:] = handlers  # `serve` adds some; one writes to this test's stderr.
        for number, handler in signals.items():
            signal.signal(number, handler)  # A closed loop of uvloop would still handle it.
        return Outcome(status, *read_output(capfd))

    return run


@contextmanager
def running(directory: Path, *arguments: str) -> Iterator[subprocess.Popen[str]]:
    """Run `minikafka ARGUMENTS` in a directory; its log is the file `log` there."""
    with (
        (directory / "log").open("w") as log,
        subprocess.Popen(
            [*MINIKAFKA, *arguments], cwd=directory, stdout=subprocess.PIPE, stderr=log, text=True
        ) as process,
    ):
        try:
            yield process
        finally:
            process.terminate()
            process.wait(DEADLINE_S)


def read_until(process: subprocess.Popen[str], text: str) -> str:
    output = ""
    with time_limit():
        while text not in output:
            output += (line := process.stdout.readline())
            assert line, output
    return output
