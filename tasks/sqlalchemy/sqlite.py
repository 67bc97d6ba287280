"""Guards against four traps of SQLite: memory, savepoints, deferred transactions and forks.

A *deferred* transaction asks for the write lock only at its first write. If it has read before, and
another writer has the lock, it fails at once with "database is locked". The relay of events is such
a writer. sqlite3's legacy mode is safe, because it sends BEGIN only before the first write.
"""

import contextlib
import os
import re
import sqlite3
import threading
from typing import Any, Final
from weakref import WeakSet

import sqlalchemy as sa
from sqlalchemy import event

from ...hosting.system.processes import register_at_fork

FORK_WAIT_S: Final = 2.0

_locks: Final[dict[int, threading.RLock]] = {}
"""For each process id, the lock that makes a fork wait for the outbox's transactions."""
_databases: Final = set[str | None]()
"""The files that have an outbox."""
_with_events: Final = set[str | None]()
"""Those in which this process has published an event."""
_deferred: Final = WeakSet[sa.Connection]()
"""The connections on which the application has begun a deferred transaction."""
_OPENING: Final = re.compile(r"\s*(?:(BEGIN)(\s+(?:IMMEDIATE|EXCLUSIVE))?|SAVEPOINT)\b", re.I)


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
    listener = sa.Engine, "before_cursor_execute", _watch_transactions
    if not event.contains(*listener):
        event.listen(*listener)


def prepare_for_events(connection: sa.Connection) -> None:
    """Raise ValueError if the connection's transactions are deferred."""
    if connection in _deferred or _autocommit_of(connection.connection.driver_connection) is False:
        raise ValueError(
            "events on SQLite need transactions that start with BEGIN IMMEDIATE, or the relay can "
            'make them fail with "database is locked": send that in your listener of "begin", and '
            "leave out the argument autocommit=False"
        )
    _with_events.add(connection.engine.url.database)


def without_forks() -> contextlib.AbstractContextManager[object]:
    """Return a context during which a fork waits: its child would find SQLite locked for ever."""
    return _lock()


def _watch_transactions(connection: sa.Connection, cursor: Any, statement: str, *_: object) -> None:
    """Note a deferred BEGIN, and add the one that a SAVEPOINT may lack."""
    if connection.dialect.name != "sqlite" or connection.engine.url.database not in _databases:
        return
    if opening := _OPENING.match(statement):
        is_begin, takes_lock = opening.groups()
        if is_begin:
            (_deferred.discard if takes_lock else _deferred.add)(connection)
        else:
            _begin_before_savepoint(connection, cursor)


def _begin_before_savepoint(connection: sa.Connection, cursor: Any) -> None:
    """Send BEGIN before a SAVEPOINT that has no transaction, as sqlite3's legacy mode does not.

    The savepoint would then be the whole transaction. Its RELEASE would commit a job that a later
    rollback has to undo.
    """
    driver: Any = connection.connection.driver_connection
    if getattr(driver, "in_transaction", True):
        return
    if _autocommit_of(driver) is not True and (mode := driver.isolation_level) is not None:
        has_events = connection.engine.url.database in _with_events
        cursor.execute(f"BEGIN {'IMMEDIATE' if has_events and mode != 'EXCLUSIVE' else mode}")


def _autocommit_of(driver: Any) -> object:
    """Return the attribute `autocommit` of a SQLite connection, which aiosqlite does not expose."""
    with contextlib.suppress(sqlite3.ProgrammingError):  # The connection is for another thread.
        return getattr(getattr(driver, "_conn", driver), "autocommit", None)
    return None


def _lock() -> threading.RLock:
    return _locks.setdefault(os.getpid(), threading.RLock())


def _after_fork() -> None:
    with contextlib.suppress(RuntimeError):  # The wait has timed out.
        _lock().release()


register_at_fork(before=lambda: _lock().acquire(timeout=FORK_WAIT_S), after_in_parent=_after_fork)
