"""Gives a job the state that Django keeps for each thread, or resets around a request.

    database connections      belong to the thread; closed before and after a job, by CONN_MAX_AGE
    the log of queries        cleared before a job
    caches, task backends     belong to the thread; caches are closed after a job
    language, time zone,      inherited from the worker; a job's changes end with the job
    script prefix, URLconf

Django keeps the last two rows in asgiref's `Local`, which is a context variable. Each job starts
with a copy of the worker's context, so by default all threads would use the worker's cache client.

A job sends neither `request_started` nor `request_finished`, whose other receivers expect HTTP.
"""

import threading
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from contextvars import copy_context
from copy import copy
from typing import Any, Final

import asgiref.sync
from django.core.cache import caches
from django.db import connections, reset_queries
from django.urls import get_script_prefix, get_urlconf, set_script_prefix, set_urlconf
from django.utils import timezone, translation

from ..worker.calls import HANDLER_THREADS
from .event_loop import using_shared_loop
from .framework import task_backends

_INHERITED: Final[dict[Callable[[], Any], Callable[[Any], object]]] = {
    translation.get_language: lambda language: (
        translation.activate(language) if language else translation.deactivate_all()
    ),
    timezone.get_current_timezone: timezone.activate,
    get_script_prefix: set_script_prefix,
    get_urlconf: set_urlconf,
}
"""The getter and the setter of each value that a job inherits."""


class _OfThread(threading.local):
    def __init__(self) -> None:
        self.backends: dict[tuple[object, str], tuple[object, object]] = {}
        """Settings and backend, by Django's handler (such as `caches`) and alias."""


_OF_THREAD: Final = _OfThread()


@contextmanager
def like_a_request() -> Generator[None]:
    """Prepare Django's state for the job in the `with` block, and clean up after it."""
    _copy_shared_locals()
    # A job in the thread of a test keeps the test's mocks, counts of queries and transaction.
    is_in_worker = threading.current_thread() in HANDLER_THREADS
    kept = [each for each in connections.all(initialized_only=True) if each.in_atomic_block]
    _close_old_connections(kept)
    try:
        with _in_thread_of_worker() if is_in_worker else nullcontext(), using_shared_loop():
            yield
    finally:
        _close_old_connections(kept)


@contextmanager
def _in_thread_of_worker() -> Generator[None]:
    _inherit_from_worker()
    _use_backends_of_thread(caches)
    _use_backends_of_thread(task_backends)
    reset_queries()
    try:
        yield
    finally:
        for cache in caches.all(initialized_only=True):
            with suppress(Exception):  # The job has done its work, and must not be repeated.
                cache.close()


def _copy_shared_locals() -> None:
    """Isolate the job under asgiref 3.8, where all copies of a context change the same dict."""
    for variable, value in copy_context().items():
        if variable.name == "asgiref.local" and type(value) is dict:
            variable.set(copy(variable.get()))


def _inherit_from_worker() -> None:
    """Activate the worker's values, which recent versions of asgiref hide from other threads."""
    of_worker = copy_context()
    # The public way to reveal them is `async_to_sync`, which would wait for an event loop.
    if reveal := getattr(asgiref.sync, "_restore_context", None):
        of_worker.run(reveal, copy_context())
    for get, activate in _INHERITED.items():
        if (value := of_worker.run(get)) != get():
            activate(value)


def _use_backends_of_thread(handler: Any) -> None:
    """Put this thread's backends into the job's context.

    New backends for each job would leave connections behind, because `close` keeps those to Redis.
    """
    own = _OF_THREAD.backends
    for alias, settings in handler.settings.items():
        key = handler, alias
        with suppress(Exception):  # Django raises it again if the job uses this backend.
            if key not in own or own[key][0] is not settings:  # A test may change the settings.
                own[key] = settings, handler.create_connection(alias)
            handler[alias] = own[key][1]


def _close_old_connections(kept: Sequence[object]) -> None:
    for connection in connections.all(initialized_only=True):
        if connection not in kept:
            connection.close_if_unusable_or_obsolete()
