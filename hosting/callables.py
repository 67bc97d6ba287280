"""Tells what kind of function a user has passed, without calling it."""

import inspect
from functools import partial
from typing import cast


def is_async(function: object) -> bool:
    """Return whether the function, or its `__call__` method, is an `async def`."""
    return any(map(inspect.iscoroutinefunction, _with_call(function)))


def may_be_async(function: object) -> bool:
    """Return whether the function, or one that it wraps, is an `async def`.

    Only a call shows whether a decorator really returns an awaitable.
    """
    if isinstance(function, partial):
        return may_be_async(cast("partial[object]", function).func)
    wrapped = (getattr(each, "__wrapped__", None) for each in _with_call(function))
    return is_async(function) or any(may_be_async(each) for each in wrapped if each is not None)


def is_generator(function: object) -> bool:
    """Return whether the function, or its `__call__` method, contains `yield`."""
    return any(
        inspect.isgeneratorfunction(each) or inspect.isasyncgenfunction(each)
        for each in _with_call(function)
    )


def _with_call(function: object) -> tuple[object, object]:
    return function, getattr(function, "__call__", None)  # noqa: B004 - an object with the method
