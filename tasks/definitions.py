"""Tells a second definition of a name from the repetition of the first one.

A job has only the name of its task. If a second function took that name, it would get the jobs of
the first. But a module that is reloaded, or a notebook's cell that runs again, has to replace what
it has defined. So each name remembers the top-level code that was running at its definition:

    the second definition comes from            result
    another module                              refused
    the same run of the module's code           refused: a factory, a loop, or a second `def`
    a new run of the module's file              replaces the first
    another cell, with new code                 replaces the first
    another cell, which calls the same factory  refused, unless it repeats the statement
"""

import inspect
import os
import traceback
from collections.abc import Hashable
from types import CodeType, FunctionType
from typing import Any, NamedTuple

from ..client.options.signatures import signature_of
from .functions import code_of


class _Run(NamedTuple):
    """One run of top-level code: that of a module's file, or of a cell."""

    module: str
    """The path of the file; for a cell, the name of its namespace."""
    code: CodeType | None
    namespace_id: int
    is_file: bool


class Definitions:
    """Remembers where the tasks, hooks and schedules of a queue were defined."""

    def __init__(self) -> None:
        """Start without any name."""
        self._known: dict[Hashable, tuple[_Run, CodeType | None]] = {}

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle no code objects, which mean nothing to another process."""
        return Definitions, ()

    def claim(self, name: Hashable, function: object, earlier: object | None) -> bool:
        """Note that `function` gets a name; return False if the function `earlier` keeps it."""
        may_have = earlier is None or _are_alike(earlier, function)
        if may_have := may_have or self.is_repeated(name, function):
            self._known[name] = _current_run(), code_of(function)
        return may_have

    def is_repeated(self, name: Hashable, function: object) -> bool:
        """Return whether the module or cell that has defined this name is running again."""
        if name not in self._known:
            return False
        (old, old_code), new = self._known[name], _current_run()
        is_same_run = old.code is new.code and old.namespace_id == new.namespace_id
        if old.module != new.module or is_same_run:
            return False
        is_edited = code_of(function) is not old_code
        return new.is_file or is_edited or _text_of(old.code) == _text_of(new.code)


def _current_run() -> _Run:
    """Return the innermost top-level code that is running; a thread may have none."""
    for frame, _ in traceback.walk_stack(inspect.currentframe()):
        if (code := frame.f_code).co_name == "<module>":
            names = frame.f_globals
            is_file = code.co_filename == names.get("__file__")
            module = os.path.realpath(code.co_filename) if is_file else str(names.get("__name__"))
            return _Run(module, code, id(names), is_file)
    return _Run("", None, 0, False)


def _text_of(code: CodeType | None) -> object:
    """Return what a statement does, without its place."""
    return code and (code.co_code, code.co_names, code.co_consts)


def _are_alike(first: object, second: object) -> bool:
    """Return whether two functions are the same, or one `def` has made both from no other value."""
    if first == second or not (
        isinstance(first, FunctionType) and isinstance(second, FunctionType)
    ):
        return first == second
    captured = "__closure__", "__defaults__", "__kwdefaults__"
    return (
        first.__code__ is second.__code__
        and first.__globals__ is second.__globals__
        and not any(getattr(each, name) for each in (first, second) for name in captured)
        and signature_of(first) == signature_of(second)
    )
