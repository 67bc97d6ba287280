"""The clients of the matrix, as programs that the test controls.

A client may crash, or never return from a call, so none runs in the process of the test. Each
program prints its port, and ends with its standard input. Each cell has a connection to it, where
a line of JSON such as ["seek", 7] is answered by {"value": ...} or {"error": "..."}.

    open(bootstrap, name)               the name is that of topic, group and transactional id
    start_consumer(protocol, reset)     `group.protocol` and `auto.offset.reset`; no auto-commit
    assign(), subscribe(), seek(offset), commit()
    read()                              return the offset of the next record
    committed(), end_offset(), offset_for_time(timestamp_ms)
    start_producer(is_transactional)    it is idempotent
    send(numbers)                       send all, and then wait for their acknowledgements
    begin_transaction(), commit_transaction(), abort_transaction()
    start_admin()
    list_offsets(names_partition)       return the committed offsets of the group
    join_share_group()
    acquire()                           return the offsets of the next records, at least one
    accept()                            accept these records, and wait for the confirmation
    reported_errors()                   return and forget the errors that came in place of records

All other settings are the client's defaults, except that transactions do not time out.
"""

import json
import os
import signal
import socket
import subprocess
import sys
import time
from contextlib import suppress
from functools import cached_property, partial
from pathlib import Path
from typing import Any

from minikafka.hosting.layout import HOST

from ...kafka.json_program import ProgramError
from ...support.checkout import ROOT
from ...support.waiting import DEADLINE_S

CLIENTS = ("confluent", "aiokafka", "kafka-python", "Java", "minikafka")


class Hung(Exception):
    """An operation has not ended in time."""


class Crashed(Exception):
    """The client's process has ended during an operation."""


class Program:
    """The process of one of CLIENTS, with its children."""

    def __init__(self, client: str, log: Path) -> None:
        command = [sys.executable, "-m", "tests.compat.matrix.operations", client]
        self._log = log
        with log.open("wb") as errors:
            self._process = subprocess.Popen(
                command,
                cwd=ROOT,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                start_new_session=True,
            )

    @cached_property
    def port(self) -> int:
        """Wait until the program listens."""
        line = self._process.stdout.readline()
        assert line, self._log.read_text()
        return int(line)

    def close(self) -> None:
        """Kill the program; its clients could not be closed without their cluster."""
        with self._process, suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)


class Client:
    """A cell's connection to a program, with a method for each operation.

    An operation raises ProgramError for an error of the client, Hung, or Crashed.
    """

    def __init__(self, program: Program) -> None:
        self._socket = socket.create_connection((HOST, program.port), DEADLINE_S)
        self._answers = self._socket.makefile("rb")
        self.left_s = 2 * DEADLINE_S
        """How long all further operations may take together."""

    def __getattr__(self, operation: str) -> Any:
        return partial(self._ask, operation)

    def close(self) -> None:
        """Close the connection."""
        self._answers.close()
        self._socket.close()

    def _ask(self, operation: str, *arguments: object) -> Any:
        began_s = time.monotonic()
        try:
            self._socket.settimeout(max(self.left_s, 0.001))
            self._socket.sendall(json.dumps([operation, *arguments]).encode() + b"\n")
            line = self._answers.readline()
        except TimeoutError:
            raise Hung(f"in {operation}") from None
        except ConnectionError:
            line = b""
        finally:
            self.left_s -= time.monotonic() - began_s
        if not line:
            raise Crashed(f"in {operation}")
        answer = json.loads(line)
        if "error" in answer:
            raise ProgramError(f"in {operation}: {answer['error']}")
        return answer["value"]
