"""The functions that changed code calls. The copy has this file as `minikafka._switch`.

A change *affects* a test if it would give an expression another value, or leave out a statement
that runs. Each change has a byte for that in a file, which all processes of the test share.
"""

import mmap
import os
from collections.abc import Callable
from typing import Any

MAX_CHANGES = 4096
NONE = -1
VARIABLE = "DRAWN_MUTANT"

active = NONE
affected: bytearray | mmap.mmap = bytearray(MAX_CHANGES)


def turn_on(number: int, path: str) -> None:
    """Make one change, here and in child processes; `path` is a file of MAX_CHANGES bytes."""
    global active, affected
    os.environ[VARIABLE] = f"{number} {path}"
    with open(path, "r+b") as file:
        active, affected = number, mmap.mmap(file.fileno(), MAX_CHANGES)


def is_on(number: int) -> bool:
    affected[number] = 1
    return number == active


def value(number: int, right: Any, wrong: Any) -> Any:
    return wrong if right is not wrong and is_on(number) else right


def truth(number: int, right: Any, wrong: bool) -> Any:
    return wrong if bool(right) != wrong and is_on(number) else right


def operation(number: int, right: Callable, wrong: Callable, *operands: Any) -> Any:
    result = right(*operands)
    try:
        is_same = result == wrong(*operands)
    except TypeError, ArithmeticError:
        is_same = False
    return wrong(*operands) if not is_same and is_on(number) else result


if VARIABLE in os.environ:
    _number, _path = os.environ[VARIABLE].split(" ", 1)
    turn_on(int(_number), _path)
