"""Starts the files of the container image, without a container engine."""

import os
import signal
import subprocess
from contextlib import suppress
from os import environ
from pathlib import Path
from threading import Timer
from typing import Self

from .waiting import DEADLINE_S


class Container:
    """A process that stands for a container; its data is in `directory`."""

    def __init__(self, command: list[str | Path], directory: Path, variables: dict[str, str]):
        directory.mkdir(exist_ok=True)
        inherited = {k: v for k, v in environ.items() if not k.startswith("MINIKAFKA_")}
        self.log = ""
        self._process = subprocess.Popen(
            command,
            cwd=directory,
            env=inherited | variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            process_group=0,
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.communicate()

    def wait_for(self, text: str) -> None:
        """Read the log until a line has this text."""
        assert self._process.stdout is not None
        timer = Timer(DEADLINE_S, self._process.kill)
        timer.start()
        line = ""
        while text not in line:
            line = self._process.stdout.readline()
            self.log += line
            assert line, f"no line has {text!r}:\n{self.log}"
        timer.cancel()

    @property
    def child(self) -> int:
        """Return the id of the process that the first one has started."""
        process_id = self._process.pid
        return int(Path(f"/proc/{process_id}/task/{process_id}/children").read_text())

    def stop(self) -> int:
        """Send SIGTERM to the first process, as a container engine does; return its status."""
        self._process.terminate()
        return self.wait_until_exit()

    def wait_until_exit(self) -> int:
        """Return the exit status of the first process."""
        self.log += self._process.communicate(timeout=DEADLINE_S)[0]
        return self._process.returncode
