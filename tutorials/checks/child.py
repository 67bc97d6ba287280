"""Runs a reader's file as a program that ends with its parent, also if the parent is killed.

    python -P -m minikafka.tutorials.checks.child JOURNAL FILE ARGUMENTS...

Its stdin is a pipe from the parent, which writes nothing. The system closes it when the parent
exits, and the parent closes it to learn where a broker hangs. The file itself gets an empty stdin.
disk.py notes its flushes in JOURNAL.
"""

import faulthandler
import os
import sys
from pathlib import Path
from types import ModuleType

from ...hosting.system.processes import on_end_of_input
from .disk import note_flushes
from .loops import run_with_limits


def print_stacks_and_exit(descriptor: int = 2) -> None:
    """Print the stacks of all threads, and exit. A reader's file may have replaced sys.stderr."""
    faulthandler.dump_traceback(descriptor)
    os._exit(1)


if __name__ == "__main__":
    on_end_of_input(print_stacks_and_exit)
    note_flushes(sys.argv[1])
    del sys.argv[:2]
    sys.path.insert(0, os.path.dirname(sys.argv[0]))
    program = sys.modules["__main__"] = ModuleType("__main__")
    run_with_limits(Path(sys.argv[0]), program)
