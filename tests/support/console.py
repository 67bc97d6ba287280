"""Runs a program so that a test can press Ctrl-C for it, on every system.

    with Console([sys.executable, "-m", "minikafka.cli.main", "serve"]) as program:
        program.read_until("ready")
        program.press_ctrl_c()
        assert program.finish() == 0, program.output

On Windows, the program has a hidden console, all of whose processes get a real Ctrl-C event.
Elsewhere, it has a process group, which gets SIGINT.
"""

import ctypes
import os
import re
import signal
import subprocess
import sys
from collections.abc import Sequence
from typing import Any

from .waiting import DEADLINE_S

# Only a process of the same console can send the event.
SEND_CTRL_C = """
import ctypes, sys
kernel32 = ctypes.windll.kernel32
kernel32.FreeConsole()
assert kernel32.AttachConsole(int(sys.argv[1]))
kernel32.SetConsoleCtrlHandler(None, True)
assert kernel32.GenerateConsoleCtrlEvent(0, 0)
"""


class Console(subprocess.Popen[str]):
    """A program with the options of `Popen`. The end of a `with` block kills it."""

    def __init__(self, command: Sequence[Any], **options: Any) -> None:
        if sys.platform == "win32":
            # If this process ignored Ctrl-C, the program would inherit that.
            ctypes.windll.kernel32.SetConsoleCtrlHandler(None, False)
            options["creationflags"] = subprocess.CREATE_NO_WINDOW
        else:
            options["process_group"] = 0
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        super().__init__(command, encoding="utf-8", errors="replace", **(pipes | options))
        self.output = ""
        """What has been read of stdout and stderr."""

    def __exit__(self, *error: Any) -> None:
        self.kill()
        super().__exit__(*error)

    def read_until(self, pattern: str) -> re.Match[str]:
        """Read lines until the output has a match."""
        assert self.stdout is not None
        while not (found := re.search(pattern, self.output)):
            line = self.stdout.readline()
            assert line, f"the program has ended without {pattern!r}:\n{self.output}"
            self.output += line
        return found

    def press_ctrl_c(self) -> None:
        if sys.platform == "win32":
            command = [sys.executable, "-I", "-S", "-c", SEND_CTRL_C, str(self.pid)]
            subprocess.run(command, input=b"", capture_output=True, check=True)
        else:
            os.killpg(self.pid, signal.SIGINT)

    def finish(self) -> int:
        """Read the rest of the output, and return the exit status."""
        assert self.stdout is not None
        self.output += self.stdout.read()
        return self.wait(DEADLINE_S)
