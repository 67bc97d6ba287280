"""Starts and stops the processes of a lab. Each process runs a module of this package.

    parent   Child("service", settings, log) ── python -m minikafka.tutorials.labs.service '{...}'
             ready = await child.start()     <── "ready 40123" on stdout
             await child.stop()              ──> SIGTERM, then SIGKILL if the child does not exit
    child    run(main, Settings)                 settings from argv[1], which is JSON

Each child has its own process group, so Ctrl-C reaches only the lab. The lab then stops its
children in an order that loses no requests. The stderr of a child goes to its log file.
"""

import asyncio
import contextlib
import json
import resource
import signal
import sys
from asyncio.subprocess import PIPE, Process
from collections.abc import Callable, Coroutine
from dataclasses import asdict
from pathlib import Path
from typing import Any, Final, TypeVar

START_TIMEOUT_S: Final = 30.0
STOP_TIMEOUT_S: Final = 30.0
LOG_TAIL_BYTES: Final = 1000
READY: Final = "ready"

Settings = TypeVar("Settings")


class ChildFailed(Exception):
    """A process of the lab did not start, or failed; the message has the end of its log."""


class Child:
    """One process of a lab, as its parent sees it."""

    def __init__(self, module: str, settings: Any, log: Path) -> None:
        """`settings` is a dataclass that JSON can represent; `log` is the file for stderr."""
        self._module = module
        self._settings = settings
        self._log = log
        self._process: Process | None = None

    async def start(self) -> str:
        """Start the process, and return the text of its `say_ready`; raises ChildFailed."""
        name = f"{__package__}.{self._module}"
        text = json.dumps(asdict(self._settings))
        with self._log.open("ab") as log:
            self._process = await asyncio.create_subprocess_exec(
                sys.executable, "-m", name, text, stdout=PIPE, stderr=log, start_new_session=True
            )
        line = ""
        if self._process.stdout is not None:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(START_TIMEOUT_S):
                    line = (await self._process.stdout.readline()).decode()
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
        return self._process is not None and self._process.returncode is None

    async def wait(self) -> None:
        """Wait until the process exits; raises ChildFailed if its exit status is not 0."""
        if self._process is not None and await self._process.wait() != 0:
            raise ChildFailed(f"a process of the lab failed: {self}")

    async def stop(self) -> None:
        """Stop the process with SIGTERM, and with SIGKILL after a timeout or a cancellation."""
        process = self._process
        if process is None or process.returncode is not None:
            return
        process.terminate()
        try:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(process.wait(), STOP_TIMEOUT_S)
        finally:
            await self.kill()

    async def kill(self) -> None:
        """End the process with SIGKILL, if it is running."""
        if self._process is not None and self._process.returncode is None:
            self._process.kill()
            await self._process.wait()

    def __str__(self) -> str:
        """Return the name of the module, and the end of the log."""
        return f"{self._module}: {self._log_tail()}"

    def _log_tail(self) -> str:
        lines = self._log.read_bytes()[-LOG_TAIL_BYTES:].decode(errors="replace").strip()
        return lines or "it said nothing"


def run(main: Callable[[Settings], Coroutine[Any, Any, None]], kind: type[Settings]) -> None:
    """In the child: run `main` on uvloop, or on asyncio's own loop if uvloop is not installed."""
    try:
        from uvloop import new_event_loop
    except ImportError:
        new_event_loop = None
    with asyncio.Runner(loop_factory=new_event_loop) as runner:
        runner.run(main(settings(kind)))


def settings(kind: type[Settings]) -> Settings:
    """In the child: return the settings that the parent passed, as an object of this class."""
    return kind(**json.loads(sys.argv[1]))


def say_ready(text: str = "") -> None:
    """In the child: report to the parent that it is ready; `Child.start` returns `text`."""
    print(f"{READY} {text}", flush=True)


def on_stop(stop: Callable[[], None]) -> None:
    """In the child: call `stop` when the parent stops this process (SIGTERM)."""
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop)


def allow_many_files() -> int:
    """Raise the limit of open files to the highest allowed value, and return it."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.suppress(ValueError, OSError):  # macOS calls its limit infinite and refuses it.
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    return resource.getrlimit(resource.RLIMIT_NOFILE)[0]
