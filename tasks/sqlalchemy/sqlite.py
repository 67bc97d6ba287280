"""Guards against three traps of SQLite: memory, savepoints and forks."""

import contextlib
import os
import sqlite3
import threading
from typing import Any, Final

import sqlalchemy as sa
from sqlalchemy import event

from ...hosting.system.processes import register_at_fork

FORK_WAIT_S: Final = 2.0

_locks: Final[dict[int, threading.RLock]] = {}
"""For each process id, the lock that makes a fork wait for the outbox's transactions."""
_databases: Final = set[str | None]()
"""The files that have an outbox."""


def prepare(engine: sa.Engine) -> None:
    """Make savepoints safe in the engine's database; raises ValueError for a database in memory."""
    name, query = engine.url.database or ":memory:", engine.url.query
    is_memory_uri = name == "file::memory:" or query.get("mode") == "memory"
    if name == ":memory:" or (is_memory_uri and "uri" in query and query.get("cache") != "shared"):
        raise ValueError(
            "the relay of an outbox has its own connection, which cannot see a database in memory: "
            "use a file, as in sqlite:///test.db"
        )
    _databases.add(name)
    # A session may have any engine of the database.
    listener = sa.Engine, "before_cursor_execute", _begin_before_savepoint
    if not event.contains(*listener):
        event.listen(*listener)


def without_forks() -> contextlib.AbstractContextManager[object]:
    """Return a context during which a fork waits: its child would find SQLite locked for ever."""
    return _lock()


def _begin_before_savepoint(
    connection: sa.Connection, cursor: Any, statement: str, *_: object
) -> None:
    """Send BEGIN before a SAVEPOINT that has no transaction, as sqlite3's legacy mode does not.

    The savepoint would then be the whole transaction. Its RELEASE would commit a job that a later
    rollback has to undo.
    """
    if connection.dialect.name != "sqlite" or connection.engine.url.database not in _databases:
        return
    driver: Any = connection.connection.driver_connection
    is_savepoint = statement.lstrip()[:9].upper() == "SAVEPOINT"
    if is_savepoint and not getattr(driver, "in_transaction", True) and not _autocommits(driver):
        cursor.execute(f"BEGIN {driver.isolation_level}")


def _autocommits(driver: Any) -> bool:
    """Return whether a SQLite connection is in autocommit mode, set in either of two ways.

    aiosqlite does not expose the attribute `autocommit` of its connection.
    """
    with contextlib.suppress(sqlite3.ProgrammingError):  # The connection is for another thread.
        if getattr(getattr(driver, "_conn", driver), "autocommit", None) is True:
            return True
    return driver.isolation_level is None


def _lock() -> threading.RLock:
    return _locks.setdefault(os.getpid(), threading.RLock())


def _after_fork() -> None:
    with contextlib.suppress(RuntimeError):  # The wait has timed out.
        _lock().release()


register_at_fork(before=lambda: _lock().acquire(timeout=FORK_WAIT_S), after_in_parent=_after_fork)
