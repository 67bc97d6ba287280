"""Calls the function of a task, and detects a job whose arguments do not fit it.

During a deployment, a job may have arguments that this worker's function does not take. A signature
cannot show that for certain, because a decorator may add or remove arguments. So the worker makes
the call, and then looks at its TypeError.
"""

from collections.abc import Callable, Coroutine, Mapping, Sequence
from inspect import iscoroutine
from typing import Any

from ..protocol.errors import public
from ..worker import Latest, NotCalled
from .blocked_loop import watched
from .functions import has_refused_arguments
from .interrupted_jobs import may_be_excused
from .lifespan import let_lifespans_react


@public
class UnknownTask(LookupError, NotCalled):
    """A worker does not have the task of a job, or its function does not take the job's arguments.

    The job is offered to the workers again for about a day, which uses none of its attempts.
    For wrong arguments, the error is also a TypeError.
    """


class _UnknownTaskArguments(UnknownTask, TypeError):
    """The function does not take the job's arguments; callers may catch this as a TypeError."""


_UnknownTaskArguments.__name__ = UnknownTask.__name__  # Dead letters store it, and hooks match it.


def call_task(
    name: str, function: Callable[..., object], args: Sequence[object], kwargs: Mapping[str, object]
) -> object:
    """Return the task's result or awaitable; the call or the awaitable may raise UnknownTask."""
    try:
        result = function(*args, **kwargs)
    except TypeError as error:
        _raise_if_refused(name, function, error)
        raise
    return _awaited(name, function, result) if iscoroutine(result) else result


async def _awaited(name: str, function: object, result: Coroutine[Any, Any, object]) -> object:
    """Await a task's result; raise UnknownTask if its function does not take the arguments.

    Behind an async decorator, that shows only when the result is awaited.
    """
    Latest.coroutine = result  # `watched` hides it from the coroutines that await it.
    try:
        return await watched(result, name)
    except Exception as error:
        if isinstance(error, TypeError):
            _raise_if_refused(name, function, error)
        if may_be_excused(error):
            await let_lifespans_react()
        raise


def unfitting_arguments(name: str, error: Exception) -> UnknownTask:
    """Return the error for a job whose arguments do not fit the task of this worker."""
    text = f"the task {name!r} of this worker does not take the job's arguments: {error}"
    return _UnknownTaskArguments(text)


def _raise_if_refused(name: str, function: object, error: TypeError) -> None:
    if has_refused_arguments(function, error):
        raise unfitting_arguments(name, error) from None
