"""Guards against three traps of SQLite: memory, savepoints and forks."""

import contextlib
import os
import threading
from typing import Any, Final

import sqlalchemy as sa
from sqlalchemy import event

FORK_WAIT_S: Final = 2.0
_BY_SAVEPOINT: Final = "minikafka: a savepoint has opened the transaction"

_locks: Final[dict[int, threading.RLock]] = {}
"""By process."""


def prepare(engine: sa.Engine) -> None:
    """Begin to watch for savepoints; raises ValueError for a database in memory."""
    name, query = engine.url.database or ":memory:", engine.url.query
    is_memory_uri = name == "file::memory:" or query.get("mode") == "memory"
    if name == ":memory:" or (is_memory_uri and "uri" in query and query.get("cache") != "shared"):
        raise ValueError(
            "the relay of an outbox has its own connection, which cannot see a database in memory: "
            "use a file, as in sqlite:///test.db"
        )
    listener = sa.Engine, "before_cursor_execute", _note_start  # A session may have any engine.
    if not event.contains(*listener):
        event.listen(*listener)


def check_transaction(connection: sa.Connection) -> None:
    """Raise ValueError if a row would outlive a rollback.

    In its legacy mode, sqlite3 sends no BEGIN before a SAVEPOINT, whose RELEASE then commits.
    """
    driver: Any = connection.connection.driver_connection
    if connection.info.get(_BY_SAVEPOINT) and driver.in_transaction:
        raise ValueError(
            "a savepoint has opened this transaction of SQLite, so a later rollback would not undo "
            'it: create the engine with connect_args={"autocommit": False} (from Python 3.12 on), '
            "or execute BEGIN before the savepoint"
        )


def without_forks() -> contextlib.AbstractContextManager[object]:
    """Let a fork wait for a block: the child would find the database locked for ever."""
    return _lock()


def _note_start(connection: sa.Connection, _: object, statement: str, *__: object) -> None:
    if connection.dialect.name != "sqlite":
        return
    driver: Any = connection.connection.driver_connection
    if not getattr(driver, "in_transaction", True):
        is_savepoint = statement.lstrip()[:9].upper() == "SAVEPOINT"
        if is_savepoint and driver.isolation_level is not None:  # None asks for autocommit.
            connection.info[_BY_SAVEPOINT] = True
        else:
            connection.info.pop(_BY_SAVEPOINT, None)


def _lock() -> "threading.RLock":
    return _locks.setdefault(os.getpid(), threading.RLock())


def _after_fork() -> None:
    with contextlib.suppress(RuntimeError):  # The wait has timed out.
        _lock().release()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=lambda: _lock().acquire(timeout=FORK_WAIT_S), after_in_parent=_after_fork
    )
