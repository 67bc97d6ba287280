"""Runs the relay's transactions in a second pool of the application's engine.

Each thread connects as the engine does, but outside its pool. So the relay takes no connection away
from requests and jobs, never commits their work, and leaves no connection for a forked child to
take. A `creator` may still draw on a pool that both share, so no setting outlasts a transaction.

The connection of an async driver belongs to one event loop; here, that is the background loop. An
`async_creator` may need the application's loop, so a worker uses that one instead.
"""

import asyncio
import contextlib
import os
import threading
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from pathlib import PurePath
from typing import Any, Final, cast

import sqlalchemy as sa
from sqlalchemy.util import await_only, greenlet_spawn
from sqlalchemy.util.concurrency import in_greenlet

from ...client.blocking.background_loop import background_loop
from ..outbox.database import (
    APPLICATION_LOOP,
    LOOKUP_S,
    MYSQL,
    POSTGRESQL,
    SQLITE,
    Database,
    Execute,
    Result,
    is_denied,
)
from . import sqlite
from .uncommitted import Uncommitted

_in_use: Final = set[sa.Connection]()
"""The connections in use.

This reference keeps a forked child's garbage collector from rolling back on its parent's socket.
"""


class AlchemyDatabase(Database):
    """Runs SQL on an outbox table through SQLAlchemy, outside the application's pool."""

    how_to_create = "create it with `metadata.create_all` or a migration of Alembic"
    how_to_commit = "bind the test's sessions to the engine, and empty the tables after each test"

    def __init__(self, engine: sa.Engine, table: sa.Table) -> None:
        """Prepare to run SQL on an outbox table; nothing connects before the first use."""
        self.table, self.schema = table.name, schema_in(engine, table)
        parts = PurePath(engine.url.database or "").name, self.schema, self.table
        server = ":".join(str(each) for each in (engine.url.host, engine.url.port) if each)
        self.name = f"{server}/{'.'.join(filter(None, parts))}".removeprefix("/")
        self.vendor = MYSQL if engine.dialect.name == "mariadb" else engine.dialect.name
        creator = cast("Any", engine.pool)._creator
        self._has_creator = getattr(creator, "__module__", None) != sa.create_engine.__module__
        self.shares_connections = self._has_creator and isinstance(engine.pool, sa.NullPool)
        """Whether the outbox's sender may get connections that the application has used."""
        self._may_have_one_connection = self._has_creator and not self.shares_connections
        self.uncommitted = Uncommitted()
        self._needs_listeners = False
        self._engine = engine
        self._engines: dict[tuple[int, int], sa.Engine] = {}
        """The engines by process and thread. A forked child does not use those of its parent."""

    def has_rows_that_never_commit(self, topic: str) -> bool:
        """Return whether a session has committed such rows only into an outer transaction."""
        return self.uncommitted.has_rows_for(topic)

    def check_creator(self) -> None:
        """Raise ValueError if the engine's `creator` always returns the same connection.

        Sending the outbox would then commit the application's transactions.
        """
        if not self._may_have_one_connection:
            return
        first, second = (cast("Any", self._engine.pool)._invoke_creator(None) for _ in range(2))
        of_driver = self._engine.dialect.get_driver_connection
        if of_driver(first) is of_driver(second):
            raise ValueError(
                "the engine's creator always returns the same connection, on which the relay would "
                "commit your transactions: let it open a new one, and use StaticPool to keep that"
            )
        first.close()
        second.close()
        self._may_have_one_connection = False

    def _release(self) -> None:
        """Do nothing: each transaction has returned its connection."""

    def _close(self) -> None:
        """Close this thread's pool."""
        if (engine := self._engines.pop(_this_thread(), None)) is not None:
            self._call(engine.pool.dispose)

    def _transact[T](self, work: Callable[[Execute], T]) -> T:
        """Call `work` in a transaction, at first without the engine's event listeners.

        They may need a web request. They are called only if a permission is missing without them.
        """
        try:
            return self._in_own_pool(work, self._needs_listeners)
        except Exception as error:
            listeners = self._engine.dispatch.begin or self._engine.dispatch.engine_connect
            if self._needs_listeners or not (listeners and is_denied(error)):
                raise
            with contextlib.suppress(Exception):  # They may set the role that has the permission.
                result = self._in_own_pool(work, calls_listeners=True)
                self._needs_listeners = True
                return result
            raise

    def _in_own_pool[T](self, work: Callable[[Execute], T], calls_listeners: bool) -> T:
        if (engine := self._engines.get(_this_thread())) is None:
            pool, dialect, url = (
                self._engine.pool.recreate(),
                self._engine.dialect,
                self._engine.url,
            )
            engine = sa.Engine(pool, dialect, url, query_cache_size=50, hide_parameters=True)
            self._engines[_this_thread()] = engine
        try:
            return self._call(partial(self._connect_and_run, engine, work, calls_listeners))
        except Exception:
            self._close()
            raise

    def _connect_and_run[T](
        self, engine: sa.Engine, work: Callable[[Execute], T], calls_listeners: bool
    ) -> T:
        self.check_creator()
        with contextlib.ExitStack() as stack:
            connection = engine.connect()
            _in_use.add(connection)
            stack.callback(_in_use.discard, connection)
            stack.enter_context(connection)
            has_sent_begin = self._begin(connection, calls_listeners)
            result = work(partial(execute_on, connection))
            if has_sent_begin:
                connection.exec_driver_sql("COMMIT")
            connection.commit()
            return result

    def _begin(self, connection: sa.Connection, calls_listeners: bool) -> bool:
        """Start a transaction with the outbox's settings; return whether this sent BEGIN itself.

        It does so on PostgreSQL with autocommit, because the time limits need a transaction.
        """
        if calls_listeners:
            self._engine.dispatch.engine_connect(connection)
        driver = connection.connection  # Listeners on the class `Engine` must not come first.
        try:
            driver.commit()  # A listener of the pool may have left a transaction open.
            autocommits = getattr(driver, "autocommit", None) is True
            with contextlib.closing(driver.cursor()) as cursor:
                if sends_begin := autocommits and self.vendor == POSTGRESQL:
                    cursor.execute("BEGIN")
                if sends_begin or not autocommits:
                    self._prepare(cursor.execute)
        except Exception:
            connection.invalidate()
            raise
        if calls_listeners:
            self._engine.dispatch.begin(connection)
        return sends_begin

    def _call[T](self, function: Callable[[], T]) -> T:
        with sqlite.without_forks() if self.vendor == SQLITE else contextlib.nullcontext():
            if not self._engine.dialect.is_async:
                return function()
            if self._has_creator and (loop := APPLICATION_LOOP.get()) is not None:
                return asyncio.run_coroutine_threadsafe(greenlet_spawn(function), loop).result()
            return background_loop().run(greenlet_spawn(function))

    def _quoted(self, name: str) -> str:
        return self._engine.dialect.identifier_preparer.quote(name)

    def _default_schema(self) -> str | None:
        return getattr(self._engine.dialect, "default_schema_name", None)

    def _look_up(self) -> None:
        find = self._schema_in_shared_pool if self.shares_connections else self._current_schema
        self.schema = self._transact(find)

    def _schema_in_shared_pool(self, execute: Execute) -> str | None:
        """Return the schema of the outbox table, when connections are shared with the application.

        This connection may still have a tenant's schema, so the default schema is preferred if it
        has the table. Raises ValueError if the choice is ambiguous.
        """
        current, default = self._current_schema(execute), self._default_schema()
        if current == default or default not in self._schemas_with_table(execute):
            return current
        events = self._engine.pool.dispatch
        modules = [getattr(each, "__module__", "") for each in (*events.connect, *events.checkout)]
        if current and not all(each.startswith("sqlalchemy.") for each in modules):
            raise ValueError(
                f"both {default} and {current} have a table {self.table}, and a listener or a "
                "tenant may have chosen the latter: name one, with MetaData(schema=...)"
            )
        return default

    def _loop_of_caller(self) -> asyncio.AbstractEventLoop | None:
        with contextlib.suppress(RuntimeError, ImportError, ValueError):  # no loop, or no greenlet
            return asyncio.get_running_loop() if in_greenlet() else None
        return None

    def _wait[T](self, result: Future[T]) -> T:
        if self._loop_of_caller() is None:
            return super()._wait(result)
        return await_only(asyncio.wait_for(asyncio.wrap_future(result), LOOKUP_S))


def execute_on(connection: sa.Connection, statement: str, /, **values: object) -> Result:
    """Run a SQL statement in which `:name` stands for a value; return its rows or row count."""
    result = connection.execute(sa.text(statement), values)
    return Result([*result.all()], 0) if result.returns_rows else Result([], result.rowcount)


def schema_in(bind: sa.Engine | sa.Connection, table: sa.Table) -> str | None:
    """Return the schema that SQLAlchemy names in statements for a table."""
    schemas = bind.get_execution_options().get("schema_translate_map")
    return schemas.get(table.schema, table.schema) if schemas else table.schema


def _this_thread() -> tuple[int, int]:
    return os.getpid(), threading.get_ident()
