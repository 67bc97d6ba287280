"""A program of another language that answers requests: JSON in lines on stdin and stdout."""

import json
import subprocess
import threading
from collections.abc import Sequence
from typing import Any

from ..support.waiting import DEADLINE_S


class ProgramError(Exception):
    """The program answered with an error."""


class JsonProgram:
    """A running program."""

    def __init__(self, command: Sequence[str]) -> None:
        self._process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )

    def ask(self, **request: Any) -> dict[str, Any]:
        """Return the answer to a request; raises ProgramError.

        A program that does not answer in time is killed.
        """
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.write(json.dumps(request) + "\n")
        self._process.stdin.flush()
        timer = threading.Timer(DEADLINE_S, self._process.kill)
        timer.start()
        line = self._process.stdout.readline()
        timer.cancel()
        answer = json.loads(line or '{"error": "the program has ended"}')
        if "error" in answer:
            raise ProgramError(answer["error"])
        return answer

    def close(self) -> None:
        """End the program."""
        self._process.communicate(timeout=DEADLINE_S)
