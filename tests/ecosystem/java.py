"""Java programs that use the jars which `make ecosystem` has fetched."""

import os
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from minikafka.hosting.layout import HOST

from ..support.waiting import DEADLINE_S, block_until

JARS = Path.home() / ".cache/minikafka/ecosystem"
"""It has a directory for each program; the Makefile has the same path."""
CHEAP_START = ("-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")
PAUSE_S = 0.1
SHOWN_CHARACTERS = 6000


class Program:
    """A running JVM."""

    def __init__(self, process: subprocess.Popen, log: Path) -> None:
        self._process, self._log = process, log

    def wait_until(self, condition: Callable[[], object]) -> None:
        """Wait for a condition. If the program exits first, fail with the end of its log."""

        def is_reached() -> object:
            time.sleep(PAUSE_S)
            has_exited = self._process.poll() is not None
            result = condition()
            assert result or not has_exited, self._end_of_log()
            return result

        block_until(is_reached, self._end_of_log)

    def tell(self, line: str) -> None:
        """Write a line to its standard input."""
        print(line, file=self._process.stdin, flush=True)

    def _end_of_log(self) -> str:
        return f"{self._log} ends with:\n{self._log.read_text()[-SHOWN_CHARACTERS:]}"


class Java:
    """The jars and the compiled sources of one folder, such as `flink`."""

    def __init__(self, folder: str, directory: Path) -> None:
        """Compile the folder's sources. All files of the programs will be in `directory`."""
        assert (JARS / folder).is_dir(), f"no jars in {JARS / folder}: run `make ecosystem`"
        self._directory = directory
        self._classpath = f"{directory / 'classes'}:{JARS / folder}/*"
        if sources := list(Path(__file__).with_name(folder).glob("*.java")):
            javac = ["javac", *(f"-J{each}" for each in CHEAP_START), "-proc:none"]
            command = [*javac, "-cp", self._classpath, "-d", directory / "classes", *sources]
            subprocess.run(command, check=True, timeout=DEADLINE_S)
        # The programs look up the name of this machine. With this file, the JVM asks no name
        # server, and knows no other host.
        (directory / "hosts").write_text(f"{HOST} localhost {socket.gethostname()}\n")

    @contextmanager
    def run(self, *arguments: object, **environment: str) -> Iterator[Program]:
        """Run `java` with these arguments, and end it with SIGKILL after the block."""
        command = [
            "java",
            *CHEAP_START,
            "-Xmx1g",
            f"-Djava.io.tmpdir={self._directory}",
            f"-Djdk.net.hosts.file={self._directory / 'hosts'}",
            *("-cp", self._classpath),
            *map(str, arguments),
        ]
        log = self._directory / "java.log"
        with (
            log.open("a") as output,
            subprocess.Popen(
                command,
                cwd=self._directory,
                env=os.environ | environment,
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                text=True,
            ) as process,
        ):
            try:
                yield Program(process, log)
            finally:
                process.kill()
