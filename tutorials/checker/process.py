"""Runs the search in a child process, and stores the last failure beside the reader's file.

The child, `python -m minikafka.tutorials.checker.process CHAPTER FILE PATIENCE_S`, writes a line of
JSON for each result, and `null` at the end. If the reader's code blocks outside its own loops, for
example in `time.sleep`, faulthandler names the line and ends the child.
"""

import contextlib
import faulthandler
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from ..checks.missing import Missing
from .reader_code import FILE
from .search import search
from .story import Story, as_text

PATIENCE_S: Final = 10.0
"""The longest time between two reports of progress, which usually take milliseconds."""
STUCK: Final = re.compile(rf'  File "{FILE}", line (\d+)')


class BrokenRule(Missing):
    """A problem with the steps that have led to it."""

    def __init__(self, found: Story) -> None:
        super().__init__(found.problem, found.hint, [each.text for each in found.steps[1:]])
        self.found = found

    def told(self) -> str:
        """Return the steps, with the nodes side by side."""
        return as_text(self.found)


def check_rules(chapter: int, file: Path) -> Iterator[str]:
    """Yield the claim of each part that holds in a file of chapter 9 or 10; raises Missing."""
    with subprocess.Popen(
        [sys.executable, "-P", "-m", __name__, str(chapter), str(file), str(PATIENCE_S)],
        env=os.environ | {"PYTHONHASHSEED": "0"},  # The order of a set can decide who leads.
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        encoding="utf-8",
    ) as child:
        try:
            for line in child.stdout or ():
                if line.startswith('"'):
                    yield json.loads(line)
                elif line.startswith("["):
                    raise BrokenRule(Story.from_json(json.loads(line)))
                elif stuck := STUCK.match(line):
                    raise Missing(f"Line {stuck[1]} does not finish.", "")
                elif line == "null\n":
                    return
        finally:
            child.kill()
    raise Missing("Your code ends Python, or is too slow to check.", "")


def _run(chapter: int, file: Path, patience_s: float) -> None:
    results = os.fdopen(os.dup(1), "w", buffering=1, encoding="utf-8")
    os.dup2(2, 1)  # What the file writes must not get between the results.
    faulthandler.dump_traceback_later(patience_s, exit=True, file=results)
    for event in _search_file(chapter, file):
        faulthandler.dump_traceback_later(patience_s, exit=True, file=results)
        print(json.dumps(event), file=results)
    print("null", file=results)


def _search_file(chapter: int, file: Path) -> Iterator[object]:
    try:
        source = file.read_bytes()
    except OSError as error:
        yield Story(f"{file.name} cannot be read: {error.strerror}.", "")
        return
    store, last_failure = file.with_name(f".{file.stem}.last-failure"), ""
    with contextlib.suppress(OSError):  # The stored failure only saves time.
        last_failure = store.read_text(encoding="utf-8", errors="replace")
    for event in search(chapter, source, last_failure):
        if isinstance(event, Story) and event.schedule:
            with contextlib.suppress(OSError):
                store.write_text(event.schedule, encoding="utf-8")
        yield event


if __name__ == "__main__":
    _run(int(sys.argv[1]), Path(sys.argv[2]), float(sys.argv[3]))
