"""The kinds of work and the kinds of workers that lab 2 compares.

    printing    print the numbers from 0 to 1000    as for logging
    waiting     wait for a millisecond              as for a database
    computing   10,000 multiplications              the worst case for the interpreter lock

The work of a record can be divided into `parts`, each in a new thread. `printing` writes each line
to the null device with a system call of its own, so the speed of a terminal does not matter.

Two more kinds print the same lines to a simulated slow output, where each line takes LINE_S:

    console     takes one line at a time            as a terminal does
    network     takes lines from all threads        as a log server with a connection per thread
"""

import os
import threading
import time
from contextlib import AbstractContextManager, nullcontext
from typing import Final, Literal

from ...client.record import ConsumerRecord
from ...worker.runners import Concurrency, Inline, Pool, Processes
from .journal import pack

type Kind = Literal["printing", "waiting", "computing", "console", "network"]
Way = Literal["single thread", "five threads a record", "pool", "processes"]

COUNTS: Final = 1001
WAIT_S: Final = 0.001
LINE_S: Final = 0.0001
MULTIPLICATIONS: Final = 10_000
PARTS: Final = 5
POOL_MIN: Final = 5
POOL_MAX: Final = 10

_CONSOLE: Final = threading.Lock()
"""Held while the console shows a line."""


class Handler:
    """Processes records in any thread or process, and adds the start and end to the journal."""

    def __init__(self, kind: Kind, parts: int, journal: str) -> None:
        """Open the journal, which is a path, and the null device; `close` closes them."""
        self._kind: Kind = kind
        self._parts = parts
        self._journal = journal
        self._journal_file = open(journal, "ab", buffering=0)  # noqa: SIM115
        self._null_device = open(os.devnull, "w", buffering=1, encoding="utf-8")  # noqa: SIM115

    def __reduce__(self) -> tuple[type[Handler], tuple[Kind, int, str]]:
        """Let another process create its own handler, because open files cannot be pickled."""
        return Handler, (self._kind, self._parts, self._journal)

    def __call__(self, record: ConsumerRecord) -> None:
        """Process the record, whose value is its id."""
        began = time.monotonic()
        if self._parts == 1:
            self._do(0, 1)
        else:
            threads = [
                threading.Thread(target=self._do, args=(part, self._parts))
                for part in range(self._parts)
            ]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()
        entry = pack(int(record.value or b"-1"), began, time.monotonic())
        self._journal_file.write(entry)  # Appended whole, whoever else writes.

    def close(self) -> None:
        """Close the files that the handler has opened in this process."""
        self._journal_file.close()
        self._null_device.close()

    def _do(self, part: int, parts: int) -> None:
        match self._kind:
            case "printing":
                self._print(part, parts)
            case "waiting":
                _wait(part, parts)
            case "computing":
                _compute(part, parts)
            case "console":
                self._print_slowly(_CONSOLE, part, parts)
            case "network":
                self._print_slowly(nullcontext(), part, parts)

    def _print(self, part: int, parts: int) -> None:
        for count in share(COUNTS, part, parts):
            print(count, file=self._null_device)

    def _print_slowly(self, output: AbstractContextManager[object], part: int, parts: int) -> None:
        for count in share(COUNTS, part, parts):
            with output:
                print(count, file=self._null_device)
                time.sleep(LINE_S)


def _wait(part: int, parts: int) -> None:
    time.sleep(WAIT_S / parts)


def _compute(part: int, parts: int) -> None:
    product = 1
    for number in share(MULTIPLICATIONS, part, parts):
        product = product * (number + 1) % 1_000_003


def share(total: int, part: int, parts: int) -> range:
    """Divide range(total) into `parts` ranges of about equal length, and return number `part`."""
    return range(total * part // parts, total * (part + 1) // parts)


def concurrency_of(way: Way, size: int) -> Concurrency:
    """Return the `concurrency` of a worker; `size` is the number of threads or processes.

    With `size` 0, a pool has 5 to 10 threads, and there is one process per processor.
    """
    match way:
        case "single thread" | "five threads a record":
            return Inline()
        case "pool":
            return Pool(size, size) if size else Pool(POOL_MIN, POOL_MAX)
        case "processes":
            return Processes(size or os.cpu_count() or 1)


def parts_of(way: Way) -> int:
    """Return the number of parts into which the work of each record is divided."""
    return PARTS if way == "five threads a record" else 1
