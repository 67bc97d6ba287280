"""A worker command that runs in a process of its own."""

import os
import re
import signal
import subprocess
import sys
import uuid
from collections.abc import Callable
from pathlib import Path

from ...support.waiting import DEADLINE_S, block_until


class Running:
    """A worker's process, whose stdout and stderr go to a file."""

    def __init__(self, *arguments: str) -> None:
        self._output = Path(f"{uuid.uuid4()}.log")
        # With -P, Python does not add the working directory to the path, as in the script.
        command = [sys.executable, "-P", "-m", "minikafka.cli.main", "worker", *arguments]
        # Without a buffer, `print` writes its arguments one by one, and a log line may split them.
        environment = os.environ | {"PYTHONUNBUFFERED": ""}
        with self._output.open("w") as file:
            self.process = subprocess.Popen(command, stdout=file, stderr=file, env=environment)

    @property
    def output(self) -> str:
        return self._output.read_text()

    def wait_for(self, pattern: str) -> re.Match[str]:
        block_until(
            lambda: self.process.poll() is not None or bool(re.search(pattern, self.output))
        )
        found = re.search(pattern, self.output)
        assert found, self.output
        return found

    def stop(self, number: int = signal.SIGTERM) -> int:
        self.process.send_signal(number)
        return self.process.wait(DEADLINE_S)


type Start = Callable[..., Running]
