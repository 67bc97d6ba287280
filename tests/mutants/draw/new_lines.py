"""The lines whose logic is new since a commit, for `--since`.

A line that Git shows as added is not new if the same code was removed from any place, or if it
replaces a line that differs only in its names, its comment or its indentation.
"""

import keyword
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

HUNK_HEADER = re.compile(r"@@ -\S+ \+(\d+)")
NAME = re.compile(r"\b[A-Za-z_]\w*")


class Line(NamedTuple):
    path: Path
    number: int


class Hunk(NamedTuple):
    """Adjacent changed lines, without their comments and indentation."""

    removed: list[str]
    added: dict[Line, str]


def diff_since(commit: str, root: Path) -> str:
    """Return the changes of all Python files except tests, with no lines of context."""
    options = ["--find-renames", "--unified=0", "--no-prefix", "--no-color", "--no-ext-diff"]
    command = ["git", "diff", *options, "--end-of-options", commit, "--", "*.py", ":!tests"]
    return subprocess.check_output(command, cwd=root, text=True)


def new_lines(diff: str) -> set[Line]:
    """Return the new lines in a result of `diff_since`."""
    hunks = list(_hunks(diff))
    moved = {code for hunk in hunks for code in hunk.removed}
    return {
        line
        for hunk in hunks
        for line, code in hunk.added.items()
        if code not in moved and _without_names(code) not in map(_without_names, hunk.removed)
    }


def _hunks(diff: str) -> Iterator[Hunk]:
    for file in re.split(r"^\+\+\+ ", diff, flags=re.MULTILINE)[1:]:
        path, *hunks = re.split(r"\n(?=@@ )", file.partition("\ndiff --git ")[0])
        for hunk in hunks:
            header, *lines = hunk.split("\n")
            first = int(HUNK_HEADER.match(header)[1])
            added = enumerate(_code(lines, "+"), first)
            yield Hunk(_code(lines, "-"), {Line(Path(path), n): code for n, code in added})


def _code(lines: list[str], sign: str) -> list[str]:
    return [each[1:].partition("  # ")[0].strip() for each in lines if each.startswith(sign)]


def _without_names(code: str) -> str:
    return NAME.sub(lambda name: name[0] if keyword.iskeyword(name[0]) else "_", code)
