"""Output on stdout: a table for people, JSON for programs.

    TOPIC     PARTITIONS      {"topic": "orders", "partitions": 3}
    orders    3               {"topic": "payments", "partitions": 1}
    payments  1

JSON has one object per line, so that a program can read it line by line.

In a table that is wider than the terminal, sentences wrap between words. Columns that still do not
fit continue on the next line of each row, indented. Names are never broken, and control
characters in them are escaped.
"""

import json
import re
import shutil
import sys
import textwrap
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from itertools import zip_longest
from typing import Any, Final, cast

import click

from ...hosting.printable import printable

UNLIMITED: Final = 10_000
"""Width of a line that is not written to a terminal."""
GAP: Final = "  "
INDENT: Final = "    "
_WORDS: Final = re.compile(r"^\s*\S+|\S+")


def show(output: str, columns: Sequence[str], rows: Iterable[Sequence[Any]]) -> None:
    """Print the rows; `columns` are snake_case names, `output` is "table" or "json"."""
    if output == "json":
        for row in rows:
            click.echo(json.dumps(dict(zip(columns, row, strict=True))))
        return
    titles = [column.upper().replace("_", " ") for column in columns]
    cells = [[printable(_cell(value)) for value in row] for row in rows]
    room = shutil.get_terminal_size().columns if sys.stdout.isatty() else UNLIMITED
    layout = Layout([titles, *cells], room)
    for line in layout.lines(titles):
        click.secho(line, bold=True)
    for row in cells:
        for line in layout.lines(row):
            click.echo(line)


def show_done(output: str, noun: str, verb: str, names: Iterable[str]) -> None:
    """Report a change of each name: `created topic orders`, or {"topic": ..., "created": true}."""
    if output == "json":
        show(output, (noun, verb), [(name, True) for name in names])
        return
    for name in names:
        click.echo(f"{verb} {noun} {printable(name)}")


def counted(count: int, noun: str, plural: str = "") -> str:
    """Return the number with its noun: "1 record", "2 records"; `plural` is for "batches"."""
    return f"{count} {noun}" if count == 1 else f"{count} {plural or f'{noun}s'}"


class Layout:
    """The widths of a table's columns, and the columns that share a line."""

    def __init__(self, rows: Sequence[Sequence[str]], room: int) -> None:
        """`room` is the width of a line; all rows have the same number of cells."""
        columns = list(zip(*rows, strict=True))
        self._widths = [
            max(_width(word) for cell in column for word in _WORDS.findall(cell) or [""])
            for column in columns
        ]
        self._parts: list[list[int]] = [[]]
        used = 0
        for index, width in enumerate(self._widths):
            if self._parts[-1] and used + width > room:
                self._parts.append([])
                used = len(INDENT)
            self._parts[-1].append(index)
            used += width + len(GAP)
        for number, part in enumerate(self._parts):
            taken = sum(self._widths[index] + len(GAP) for index in part) - len(GAP)
            spare = max(room - taken - (len(INDENT) if number else 0), 0)
            for index in reversed(part):  # Sentences are usually in the last column.
                more = min(max(map(_width, columns[index])) - self._widths[index], spare)
                self._widths[index] += more
                spare -= more

    def lines(self, row: Sequence[str]) -> Iterable[str]:
        """Return the lines of one row."""
        for number, part in enumerate(self._parts):
            wrapped = [self._wrap(row[index], self._widths[index]) for index in part]
            for cells in zip_longest(*wrapped, fillvalue=""):
                padded = (
                    cell + " " * (self._widths[index] - _width(cell))
                    for index, cell in zip(part, cells, strict=True)
                )
                yield (INDENT if number else "") + GAP.join(padded).rstrip()

    @staticmethod
    def _wrap(cell: str, width: int) -> list[str]:
        if _width(cell) <= width:
            return [cell]
        return textwrap.wrap(cell, width, break_long_words=False, break_on_hyphens=False)


def _width(text: str) -> int:
    """Return the width of the text in a terminal; East Asian characters take two columns."""
    if text.isascii():
        return len(text)
    from rich.cells import cell_len

    return cell_len(text)


def _cell(value: Any) -> str:
    """Return a value as text for people: lists with commas, None as "-"."""
    if isinstance(value, (list, tuple)):
        return ",".join(map(str, cast(Sequence[Any], value))) or "-"
    return "-" if value is None else str(value)


def shown_time(timestamp_ms: int) -> str:
    """Format ms since 1970 as ISO 8601 in UTC; an invalid time stays a number."""
    if timestamp_ms == -1:
        return "-"
    try:
        time = datetime(1970, 1, 1) + timedelta(milliseconds=timestamp_ms)
    except OverflowError:
        return str(timestamp_ms)
    return f"{time.isoformat(timespec='milliseconds')}Z"
