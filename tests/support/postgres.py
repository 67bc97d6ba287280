"""A PostgreSQL server of a test's own, on 127.0.0.1."""

import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import psycopg
import pytest

from minikafka.hosting.layout import HOST
from minikafka.hosting.system.files import is_root
from minikafka.testing.ports import ReservedPorts

from .waiting import DEADLINE_S, block_until

NAME = "postgres"
"""Of the user and of the database."""
USER = NAME if is_root() else None
"""The server refuses to run as root."""


def programs() -> Path | None:
    """Return the directory of the server's programs; Debian keeps them out of PATH."""
    found = shutil.which("initdb") or max(
        Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None
    )
    return Path(found).resolve().parent if found else None


class Postgres:
    def __init__(self, binaries: Path, directory: str, has_fsync: bool) -> None:
        self._fsync = f"--fsync={has_fsync}"
        self._binaries, self._directory = binaries, directory
        self._ports = ReservedPorts(1)
        [self.port] = self._ports.numbers
        self.environment = {
            "PGHOST": HOST,
            "PGPORT": str(self.port),
            "PGUSER": NAME,
            "PGDATABASE": NAME,
        }
        assert (
            self._run("initdb", "--no-sync", "--auth=trust", "-E", "UTF8", "-U", NAME).wait() == 0
        )

    def start(self) -> None:
        self._server = self._run(
            "postgres", self._fsync, "-h", HOST, "-p", str(self.port), "-k", ""
        )
        block_until(self._answers)

    def crash(self) -> None:
        """Stop without a checkpoint, and drop all connections."""
        self._server.send_signal(signal.SIGQUIT)
        self._server.wait(DEADLINE_S)

    def kill(self) -> None:
        """Send SIGKILL to the server and to its children, which have sessions of their own."""
        self._server.send_signal(signal.SIGSTOP)  # It starts no further child.
        listing = subprocess.check_output(["ps", "-A", "-o", "ppid=,pid="], text=True)
        for parent, child in (map(int, line.split()) for line in listing.splitlines()):
            if parent == self._server.pid:
                os.kill(child, signal.SIGKILL)
        self._server.kill()
        self._server.wait(DEADLINE_S)

    def rows(self, query: str) -> list[tuple]:
        with psycopg.connect(host=HOST, port=self.port, user=NAME, dbname=NAME) as connection:
            return connection.execute(query).fetchall()

    def _answers(self) -> bool:
        assert self._server.poll() is None, "PostgreSQL has exited"
        with suppress(psycopg.OperationalError):
            return bool(self.rows("SELECT 1"))
        return False

    def _run(self, program: str, *options: str) -> subprocess.Popen:
        command = [self._binaries / program, "-D", self._directory, *options]
        return subprocess.Popen(command, user=USER, cwd=self._directory, stdout=subprocess.DEVNULL)


@contextmanager
def running_postgres(has_fsync: bool = False) -> Iterator[Postgres]:
    """Run a new server, or skip the test."""
    if (binaries := programs()) is None:
        pytest.skip("PostgreSQL is not installed (Debian: apt-get install postgresql)")
    with tempfile.TemporaryDirectory() as directory:  # Other users cannot enter those of pytest.
        if USER:
            shutil.chown(directory, USER)
        server = Postgres(binaries, directory, has_fsync)
        server.start()
        try:
            yield server
        finally:
            server.crash()
