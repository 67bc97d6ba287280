"""Passes settings of this process on to the children that `multiprocessing` starts.

A forked child has a copy of everything. But by default, a child comes from a fork server, which has
the environment of its first use, or is spawned. Neither kind gets what is only in memory.

`multiprocessing` pickles a private dictionary of the current process for each child, which loads it
before the function that it is to run. An entry in it carries the settings, also to further
descendants. Unlike variables, it shows no password to other programs.
"""

import os
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from types import NoneType
from typing import Any, Final

type SetUp = Callable[[], object]
type Capture = Callable[[], SetUp | None]

_variables: Final = set[str]()


def pass_on(capture: Capture) -> None:
    """From now on, call `capture` at the start of each child, and its result in that child.

    `capture` is a function of a module. It returns a function that can be pickled, or None.
    """
    from multiprocessing import current_process  # Imported on use, because that takes long.

    vars(current_process())["_config"][capture.__module__, capture.__name__] = _Entry(capture)


def pass_on_variables(names: Iterable[str]) -> None:
    """From now on, give each child the values that these variables have at its start."""
    _variables.update(names)
    pass_on(_capture_variables)


class _Entry:
    def __init__(self, capture: Capture) -> None:
        self._capture = capture

    def __reduce__(self) -> tuple[Any, ...]:
        set_up = self._capture()
        return (NoneType, ()) if set_up is None else (_inherit, (self._capture, set_up))


def _inherit(capture: Capture, set_up: SetUp) -> _Entry:
    set_up()
    return _Entry(capture)


def _capture_variables() -> SetUp:
    return partial(_set_variables, {name: os.environ.get(name) for name in _variables.copy()})


def _set_variables(values: Mapping[str, str | None]) -> None:
    _variables.update(values)
    for name, value in values.items():
        if value is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = value
