"""Stops an endless loop in a reader's broker before it fills the memory.

A loop that does not advance can collect hundreds of megabytes a second, so a time limit comes too
late. Checks and cells compile the reader's file with these additions, which keep its line numbers:

    @_bounded_entries                       no more entries than fit into the file
    def read_entries(file):
        _loop_12 = _Loop(12)
        while position < len(data):
            _loop_12.check_memory()         no more than MAX_GROWTH_BYTES while this loop runs

The rounds are not limited, because a server's loops are meant to run forever. This protects against
mistakes, and is not a sandbox.
"""

import ast
import os
import time
from collections.abc import Callable, Iterator
from functools import wraps
from io import IOBase
from pathlib import Path
from types import ModuleType
from typing import Any, Final, cast

from ...hosting.system.measurements import resident_bytes
from .missing import Missing

MAX_GROWTH_BYTES: Final = 100_000_000
MEASURE_EVERY_S: Final = 0.01
MEASURE_EVERY_ENTRIES: Final = 100
MIN_ENTRY_BYTES: Final = 12
"""An offset and a length."""


class EndlessLoop(Missing):
    """A reader's loop keeps collecting or yielding values."""

    def __init__(self, problem: str) -> None:
        super().__init__(problem, "Does each round of the loop move on, so that the loop can end?")

    def __str__(self) -> str:
        return f"{self.problem} {self.hint}"


def fills_memory(line: int | None) -> EndlessLoop:
    """Return the error for a loop that has taken more than MAX_GROWTH_BYTES."""
    return EndlessLoop(f"The loop at line {line} takes more and more memory.")


def run_with_limits(file: Path, module: ModuleType) -> None:
    """Run a reader's file as this module. Its loops raise EndlessLoop, also in later calls."""
    tree = ast.fix_missing_locations(_AddLimits().visit(ast.parse(file.read_bytes(), str(file))))
    vars(module).update(__file__=str(file), _Loop=_Loop, _bounded_entries=_bounded_entries)
    exec(compile(tree, str(file), "exec"), vars(module))  # noqa: S102


class _AddLimits(ast.NodeTransformer):
    """Makes the additions that the module's docstring shows."""

    def visit_FunctionDef(self, node: ast.FunctionDef) -> ast.AST:
        if node.name == "read_entries":
            node.decorator_list.append(ast.Name("_bounded_entries", ast.Load()))
        return self.generic_visit(node)

    def visit_For(self, node: ast.For) -> list[ast.stmt]:
        # Plain arithmetic stays as fast as it is: `checksum` has a round for each byte.
        may_collect = (ast.Call, ast.Yield, ast.AugAssign, ast.While)
        if any(isinstance(each, may_collect) for each in ast.walk(node)):
            return self.visit_While(node)
        return [node]

    def visit_While(self, node: ast.While | ast.For) -> list[ast.stmt]:
        self.generic_visit(node)
        line = node.lineno
        added = ast.parse(f"_loop_{line} = _Loop({line}); _loop_{line}.check_memory()")
        for each in ast.walk(added):
            ast.copy_location(each, node.test if isinstance(node, ast.While) else node.iter)
        start, check = added.body
        node.body.insert(0, check)
        return [start, node]


class _Loop:
    """One run of a loop. Most end before the first measurement, and so cost almost nothing."""

    def __init__(self, line: int) -> None:
        self._line = line
        self._measured_s = time.monotonic()
        self._first_bytes = 0

    def check_memory(self) -> None:
        if time.monotonic() - self._measured_s < MEASURE_EVERY_S:
            return
        used_bytes, self._measured_s = resident_bytes(), time.monotonic()
        self._first_bytes = self._first_bytes or used_bytes
        if used_bytes - self._first_bytes > MAX_GROWTH_BYTES:
            raise fills_memory(self._line)


def _bounded_entries(read_entries: Callable[..., object]) -> Callable[..., object]:
    """Limit what `read_entries` yields, also for callers that print it or write it to a log."""

    @wraps(read_entries)
    def read(*arguments: Any, **options: Any) -> object:
        entries = read_entries(*arguments, **options)
        match arguments:
            case [IOBase() as file, *_] if file.seekable() and isinstance(entries, Iterator):
                return _fitting_into(file, cast(Iterator[object], entries))
            case _:
                return entries

    return read


def _fitting_into(file: IOBase, entries: Iterator[object]) -> Iterator[object]:
    for count, entry in enumerate(entries, 1):
        if count % MEASURE_EVERY_ENTRIES == 0 and not file.closed:
            position, size_bytes = file.tell(), file.seek(0, os.SEEK_END)
            file.seek(position)
            if count * MIN_ENTRY_BYTES > size_bytes:
                raise EndlessLoop("read_entries yields more entries than fit into the file.")
        yield entry
