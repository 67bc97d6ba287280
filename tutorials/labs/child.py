"""Starts and stops the processes of a lab. Each process runs a module of this package.

    parent   Child("service", settings, log) ── python -m minikafka.tutorials.labs.service '{...}'
             ready = await child.start()     <── "ready 40123" on stdout
             await child.stop()              ──> the end of stdin, then SIGKILL if it does not exit
    child    run(main, Settings)                 settings from argv[1], which is JSON

Each child has its own process group, so Ctrl-C reaches only the lab. The lab then stops its
children in an order that loses no requests. The stderr of a child goes to its log file.

A child turns the end of its stdin into SIGTERM, so it also stops if the lab is killed. asyncio's
subprocesses are not used, because the event loop of a notebook may lack them on Windows.
"""

import asyncio
import contextlib
import json
import signal
import sys
from collections.abc import Callable, Coroutine
from dataclasses import asdict
from pathlib import Path
from subprocess import PIPE, Popen
from typing import IO, Any, Final

from ...hosting.system.processes import OWN_SESSION, on_end_of_input
from ...hosting.system.signals import on_signal
from ...hosting.system.sockets import descriptor_limits, new_node_loop, raise_descriptor_limit

START_TIMEOUT_S: Final = 30.0
STOP_TIMEOUT_S: Final = 30.0
POLL_S: Final = 0.01
LOG_TAIL_BYTES: Final = 1000
READY: Final = "ready"


class ChildFailed(Exception):
    """A process of the lab did not start, or failed; the message has the end of its log."""


class Child:
    """One process of a lab, as its parent sees it."""

    def __init__(self, module: str, settings: Any, log: Path) -> None:
        """`settings` is a dataclass that JSON can represent; `log` is the file for stderr."""
        self._module = module
        self._settings = settings
        self._log = log
        self._process: Popen[Any] | None = None

    async def start(self) -> str:
        """Start the process, and return the text of its `say_ready`; raises ChildFailed."""
        name = f"{__package__}.{self._module}"
        text = json.dumps(asdict(self._settings))
        with self._log.open("ab") as log:
            self._process = Popen(
                [sys.executable, "-m", name, text],
                stdin=PIPE,
                stdout=PIPE,
                stderr=log,
                **OWN_SESSION,
            )
        line = ""
        if self._process.stdout is not None:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(START_TIMEOUT_S):
                    line = await asyncio.to_thread(_first_line, self._process.stdout)
        word, _, rest = line.strip().partition(" ")
        if word != READY:
            await self.stop()
            raise ChildFailed(f"a process of the lab did not start: {self}")
        return rest

    @property
    def pid(self) -> int | None:
        """The process id, or None if the process was not started."""
        return self._process.pid if self._process is not None else None

    @property
    def is_running(self) -> bool:
        """Whether the process was started and has not exited."""
        return self._process is not None and self._process.poll() is None

    async def wait(self) -> None:
        """Wait until the process exits; raises ChildFailed if its exit status is not 0."""
        await self._wait_for_exit()
        if self._process is not None and self._process.returncode != 0:
            raise ChildFailed(f"a process of the lab failed: {self}")

    async def stop(self) -> None:
        """Ask the process to stop, and kill it after a timeout or a cancellation."""
        self._close_input()
        try:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._wait_for_exit(), STOP_TIMEOUT_S)
        finally:
            await self.kill()

    async def kill(self) -> None:
        """End the process with SIGKILL, if it is running."""
        if self._process is not None:
            self._process.kill()
            await self._wait_for_exit()
            self._close_input()

    def __str__(self) -> str:
        """Return the name of the module, and the end of the log."""
        return f"{self._module}: {self._log_tail()}"

    async def _wait_for_exit(self) -> None:
        while self.is_running:
            await asyncio.sleep(POLL_S)

    def _close_input(self) -> None:
        if self._process is not None and self._process.stdin is not None:
            self._process.stdin.close()

    def _log_tail(self) -> str:
        lines = self._log.read_bytes()[-LOG_TAIL_BYTES:].decode(errors="replace").strip()
        return lines or "it said nothing"


def _first_line(output: IO[bytes]) -> str:
    with output:
        return output.readline().decode()


def run[Settings](
    main: Callable[[Settings], Coroutine[Any, Any, None]], kind: type[Settings]
) -> None:
    """In the child: run `main` on the kind of event loop that a node uses."""
    with asyncio.Runner(loop_factory=new_node_loop) as runner:
        runner.run(main(begin(kind)))


def begin[Settings](kind: type[Settings]) -> Settings:
    """In the child: let the parent stop this process, and return the settings that it passed."""
    on_end_of_input(lambda: signal.raise_signal(signal.SIGTERM))
    return kind(**json.loads(sys.argv[1]))


def say_ready(text: str = "") -> None:
    """In the child: report to the parent that it is ready; `Child.start` returns `text`."""
    print(f"{READY} {text}", flush=True)


def on_stop(stop: Callable[[], None]) -> None:
    """In the child: call `stop` when the parent stops this process (SIGTERM)."""
    on_signal(signal.SIGTERM, stop)


def allow_many_files() -> int:
    """Raise the limit of open files to the highest allowed value, and return it."""
    raise_descriptor_limit()
    return descriptor_limits()[0] or sys.maxsize
