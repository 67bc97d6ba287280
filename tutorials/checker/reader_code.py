"""Calls a reader's functions. Whatever goes wrong in them is Missing, with the reader's line.

A browser has neither signals nor threads with which to interrupt an endless loop. So each loop of
the file is compiled with a call that counts its rounds.
"""

import ast
import reprlib
import traceback
from collections.abc import Callable
from io import StringIO
from typing import Any, Final

from ..checks.missing import Missing

FILE: Final = "<your file>"
MAX_ROUNDS: Final = 10_000
"""Of all loops in one call. The logs have a few dozen records at most."""
MAX_PRINTED_LINES: Final = 10
MAX_CHARACTERS: Final = 200

type Functions = dict[str, Any]
"""The global variables of the file on one node."""


class _EndlessLoop(BaseException):
    """Passes through a reader's `except Exception`."""


class ReaderCode:
    """A compiled file. Creating it raises Missing for a syntax error."""

    def __init__(self, source: str | bytes) -> None:
        self.printed: list[str] = []
        """What the file has printed since this list was last emptied."""
        self._rounds = 0
        try:
            tree = ast.parse(source, FILE)
            self._code = compile(_with_counted_loops(tree), FILE, "exec")
        except (SyntaxError, ValueError, RecursionError) as error:
            line, reason = getattr(error, "lineno", None) or 1, getattr(error, "msg", error)
            raise Missing(f"Line {line} has a syntax error: {reason}.", "") from None
        self._lines = {getattr(each, "name", ""): each.lineno for each in tree.body}

    def start(self) -> Functions:
        """Run the file. Each node does so at its start, so nodes share no global variables."""
        functions = {"__name__": __name__, "__count__": self._count, "print": self._print}
        self._run("", exec, self._code, functions)
        return functions

    def call(self, functions: Functions, name: str, *arguments: object) -> Any:
        """Call a function of the file, and return its result."""
        if name not in functions:
            raise Missing(f"The file does not define {name}.", "")
        return self._run(name, functions[name], *arguments)

    def decide(self, functions: Functions, name: str, *arguments: object) -> bool:
        """Call a function that returns True or False."""
        result = self.call(functions, name, *arguments)
        if not isinstance(result, bool):
            raise Missing(
                f"{self.place(name)} returns {shown(result)}, not True or False.", _hint(result)
            )
        return result

    def offset(self, functions: Functions, name: str, end: int, *arguments: object) -> int:
        """Call a function that returns an offset from 0 to `end`."""
        result = self.call(functions, name, *arguments)
        if type(result) is not int or result < 0:
            problem = f"{self.place(name)} returns {shown(result)}, not a number of records."
            raise Missing(problem, _hint(result))
        if result > end:
            problem = f"{self.place(name)} returns {shown(result)}, but the log ends at {end}."
            raise Missing(problem, "")
        return result

    def place(self, name: str) -> str:
        """Return the name of a function, with its line."""
        return f"{name} (line {self._lines.get(name, 1)})"

    def _run(self, name: str, function: Callable[..., Any], *arguments: object) -> Any:
        self._rounds = 0
        try:
            return function(*arguments)
        except _EndlessLoop as loop:
            raise Missing(f"The loop in line {loop} does not end.", "") from None
        except BaseException as error:  # noqa: BLE001 (a reader's code can also call exit())
            frames = traceback.walk_tb(error.__traceback__)
            lines = [line for frame, line in frames if frame.f_code.co_filename == FILE]
            line = lines[-1] if lines else self._lines.get(name, 1)
            reason = " ".join(f"{type(error).__name__}: {error}".split())[:MAX_CHARACTERS]
            raise Missing(f"Line {line} raises {reason.rstrip(':.')}.", "") from None

    def _count(self, line: int) -> bool:
        self._rounds += 1
        if self._rounds > MAX_ROUNDS:
            raise _EndlessLoop(line)
        return True

    def _print(self, *values: object, sep: str | None = " ", **_: object) -> None:
        if len(self.printed) < MAX_PRINTED_LINES:
            print(*values, sep=sep, end="", file=(text := StringIO()))
            self.printed.append(text.getvalue()[:MAX_CHARACTERS])


def shown(value: object) -> str:
    """Return a short form of a value that a reader's code has made."""
    return reprlib.repr(value)


def _hint(result: object) -> str:
    return "Is a `return` missing?" if result is None else ""


def _with_counted_loops(tree: ast.Module) -> ast.Module:
    """Insert the calls. An inner loop names the outermost `while` around it, if there is one."""

    def visit(node: ast.AST, while_line: int) -> None:
        if isinstance(node, ast.While):
            while_line = while_line or node.lineno
        for child in ast.iter_child_nodes(node):
            visit(child, while_line)
        if isinstance(node, ast.While | ast.For):
            node.body.insert(0, ast.Expr(count(while_line or node.lineno)))
        elif isinstance(node, ast.comprehension):
            node.ifs.insert(0, count(while_line or node.iter.lineno))

    def count(line: int) -> ast.Call:
        return ast.Call(ast.Name("__count__", ast.Load()), [ast.Constant(line)], [])

    visit(tree, 0)
    return ast.fix_missing_locations(tree)
