"""Imports the handler of `minikafka worker` by its name, such as MODULE:FUNCTION or MODULE:QUEUE.

A wrong name is wrong usage, and gets one sentence. Only a module that fails gets a traceback.
"""

import importlib
import inspect
import os
import sys
import traceback
from functools import reduce
from types import ModuleType
from typing import Any, cast

import click

from ...client.options.signatures import signature_of
from ...hosting.callables import is_generator
from ...hosting.failure_report import describe
from ...tasks.outbox.service import OutboxService
from ...tasks.queue import Queue
from ...tasks.task import Task
from ...worker.handler import Handler
from ..failure import Failure


def import_handler(name: str) -> Handler | Queue | OutboxService[Any]:
    """Return the function, queue or outbox with this name; the working directory comes first.

    Raises click.UsageError for a wrong name, and Failure if the module raises an exception.
    """
    module_name, _, path = name.replace(os.sep, "/").partition(":")
    if module_name.endswith(".py") or "/" in module_name:
        module_name = module_name.removesuffix(".py").strip("./").replace("/", ".")
        raise click.UsageError(f"name a module, not a file: {module_name}:{path or 'FUNCTION'}")
    if not all(part.isidentifier() for part in f"{module_name}.{path}".split(".")):
        raise click.UsageError(f"the handler must be MODULE:FUNCTION or MODULE:QUEUE, not {name!r}")
    module = _import_module(module_name)
    try:
        found = reduce(getattr, path.split("."), cast("object", module))
    except AttributeError as error:
        where = getattr(module, "__file__", None) or "without a file"
        raise click.UsageError(f"module {module_name} ({where}) has no {path!r}") from error
    if isinstance(found, Task):
        raise click.UsageError(f"{name} is a task: name the variable of its {found.queue!r}")
    service: Any = inspect.getattr_static(found, "_service", None)
    if type(cast("object", service)) is OutboxService:  # To name `Outbox` would need SQLAlchemy.
        return service
    return found if isinstance(found, Queue) else _checked(name, found)


def _import_module(name: str) -> ModuleType:
    directory = os.getcwd()
    if directory not in sys.path[:1]:
        sys.path.insert(0, directory)
    try:
        return importlib.import_module(name)
    except (Exception, SystemExit) as error:
        if isinstance(error, ModuleNotFoundError) and f"{name}.".startswith(f"{error.name}."):
            raise click.UsageError(
                f"there is no module {error.name} in {directory} or in the environment {sys.prefix}"
            ) from error
        _print_traceback(error)
        raise Failure(f"importing {name} failed: {describe(error)}") from error


def _print_traceback(error: BaseException) -> None:
    """Print the frames of the user's code, without those that lead to it."""
    frames = error.__traceback__
    while frames is not None and frames.tb_frame.f_code.co_name != "<module>":
        frames = frames.tb_next
    traceback.print_exception(type(error), error, frames)


def _checked(name: str, found: object) -> Handler:
    """Refuse a function that would fail for every record, or finish it without running."""
    if not callable(found):
        raise click.UsageError(f"{name} is not a function, but of type {type(found).__name__}")
    if is_generator(found):
        raise click.UsageError(f"{name} is a generator, which a call does not run: remove `yield`")
    try:
        # A decorator may supply arguments of the function that it wraps.
        signature_of(found, follow_wrapped=False).bind("record")
    except TypeError as error:
        raise click.UsageError(f"{name} must take one argument, the record: {error}") from error
    except ValueError:
        pass  # Some functions in C have no signature.
    return found
