"""Fills in the values in the tables of docs/limits.md.

    | fetches | **8**, for up to **30 s** | `broker/fetch.py::MAX_FETCHES`, `TIMEOUT_S` |

The bold values of a row stand for the numbers that its last column names, in the same order. A name
without a file is in the file before it. The end of a name gives the unit.
"""

import re
from collections.abc import Iterator
from importlib import import_module
from typing import Any

VALUE = re.compile(r"\*\*.*?\*\*")
NAME = re.compile(r"`(?:([\w/]+)\.py::)?([\w.]+)`")
UNITS = {
    "bytes": {"MiB": 1 << 20, "MB": 1_000_000, "KiB": 1 << 10},
    "ms": {"h": 3_600_000, "min": 60_000, "s": 1000},
    "s": {},
}
"""For each unit in the code, the larger units in which a value may be shown."""


def with_current_values(table: str) -> str:
    """The table with the values of the code; raises ValueError unless each has a place."""
    return "\n".join(map(filled, table.splitlines()))


def filled(row: str) -> str:
    """One row with the values of the code."""
    *texts, end = VALUE.split(row)
    pairs = zip(texts, values(row.split("|")[-2]), strict=True)
    return "".join(f"{text}**{value}**" for text, value in pairs) + end


def values(cell: str) -> Iterator[str]:
    """The numbers that a cell names; for an option, its default."""
    module = None
    for path, name in NAME.findall(cell):
        module = import_module(f"minikafka.{path.replace('/', '.')}") if path else module
        found: Any = module
        for part in name.split("."):
            found = getattr(found() if isinstance(found, type) else found, part)
        if isinstance(found, int | float):
            yield with_unit(found, name.lower())


def with_unit(number: float, name: str) -> str:
    """A number in the largest unit that divides it."""
    if name.startswith("share_"):
        return f"{number * 100:g} %"
    unit = name.rpartition("_")[2]
    if unit not in UNITS or name.endswith("_per_s"):
        return f"{number:,}"
    for larger, size in UNITS[unit].items():
        if number % size == 0:
            return f"{number // size:,} {larger}"
    return f"{number:,.10g} {unit}"
