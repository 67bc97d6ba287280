"""Finds the connection of the caller's transaction, and refuses one whose rows no relay sees."""

import contextlib
from collections.abc import Mapping
from functools import partial
from typing import Any, Final
from weakref import WeakSet

import sqlalchemy as sa
from sqlalchemy.exc import UnboundExecutionError
from sqlalchemy.orm import Session

from ..outbox.database import MYSQL, POSTGRESQL, Execute
from .database import AlchemyDatabase, execute_on, schema_in

_IDENTITY: Final = {
    POSTGRESQL: "SELECT current_database(), CAST(date_part('epoch', pg_postmaster_start_time()) "
    "AS text)",
    MYSQL: "SELECT DATABASE(), @@hostname, @@port",
}
"""Queries that identify a database, for engines whose URL does not name it."""

type Bind = sa.Engine | sa.Connection


class Sessions:
    """Checks the sessions and connections that are passed to one outbox."""

    def __init__(self, engine: sa.Engine, table: sa.Table, database: AlchemyDatabase) -> None:
        """Prepare to check that callers' sessions use the database of this outbox table."""
        self._engine, self._table, self._database = engine, table, database
        self._insert = table.insert()
        self._same_database = WeakSet[sa.Pool]()

    def connection_of(self, session: object, call: str) -> sa.Connection:
        """Return the connection of a session's transaction, on which to insert outbox rows.

        Raises TypeError for an async session, and ValueError if it uses another database than the
        outbox. `call` is the caller's name, for messages.
        """
        if isinstance(session := unscoped(session), Session):
            session = session.connection(bind_arguments={"bind": self._bind_of(session)})
        if not isinstance(session, sa.Connection):
            raise TypeError(
                f"{call} needs a Session or Connection, not {type(session).__name__}: with an "
                f"AsyncSession or AsyncConnection, await a{call}"
            )
        _require_same(self._place_of(session), self._place_of(self._engine))
        if session.dialect.is_async or not self._engine.dialect.is_async:
            self._database.check_creator()
        self._check_unnamed(session)
        self._database.find_schema(partial(execute_on, session))
        return session

    def _bind_of(self, session: Session) -> Bind:
        """Return the engine or connection that a session uses for the outbox's database.

        A session with `binds` has none for the outbox table, so one for the same database is
        chosen.
        """
        ours, default = self._place_of(self._engine), None
        with contextlib.suppress(UnboundExecutionError):
            if self._place_of(default := session.get_bind(None, clause=self._insert)) == ours:
                return default
        found = {each for each in _binds_of(session).values() if self._place_of(each) == ours}
        if len(found) == 1:
            return found.pop()
        if self._engine in found:
            return self._engine
        if default is None:
            raise ValueError(
                f"the session does not say which engine it uses for the database {ours}: add "
                "`outbox.table: engine` to its binds"
            )
        return default

    def _place_of(self, bind: Bind) -> str:
        """Return the server, database and schema of the outbox table as text, for comparisons.

        Driver and user are left out, because engines that differ in them can share the table.
        """
        url, schema = bind.engine.url, schema_in(bind, self._table)
        host, port = url.host or url.query.get("host"), url.port or url.query.get("port")
        place = f"{bind.dialect.name}://{host or ''}{f':{port}' if port else ''}/{url.database}"
        return f"{place} (schema {schema})" if schema else place

    def _check_unnamed(self, connection: sa.Connection) -> None:
        """Raise ValueError if a connection is to another database, although the URLs do not tell.

        If the outbox's URL names no database, both servers are asked, once for each pool.
        """
        pool, query = connection.engine.pool, _IDENTITY.get(self._database.vendor)
        is_known = pool is self._engine.pool or pool in self._same_database
        if is_known or self._engine.url.database or query is None:
            return

        def identity(execute: Execute) -> str:
            return str(tuple(execute(query).rows[0]))

        ours = self._database.call_as_relay(partial(self._database.run, identity))
        _require_same(identity(partial(execute_on, connection)), ours)
        self._same_database.add(pool)


def async_session(session: Any, call: str) -> Any:
    """Return the AsyncSession or AsyncConnection behind `session`; raises TypeError otherwise."""
    actual = unscoped(session)
    if not hasattr(actual, "run_sync"):
        raise TypeError(
            f"a{call} needs an AsyncSession or AsyncConnection, not {type(actual).__name__}: "
            f"with a Session or Connection, call {call}"
        )
    return actual


def flush(session: Any) -> None:
    """Flush an ORM session, so that it locks its rows before an event gets its row id.

    The ids determine the order in which events are sent.
    """
    actual = unscoped(session)
    if not getattr(actual, "_flushing", True):  # A listener of the flush may publish too.
        actual.flush()


def unscoped(session: Any) -> Any:
    """Return the current session of a scoped one, and any other as it is."""
    return session() if hasattr(session, "session_factory") else session


def _binds_of(session: Session) -> Mapping[object, Bind]:
    """Return a session's `binds`, which is a private attribute before SQLAlchemy 2.1."""
    return getattr(session, "_Session__binds", None) or getattr(session, "binds", {})


def _require_same(theirs: str, ours: str) -> None:
    if theirs != ours:
        raise ValueError(
            f"the session uses the database {theirs}, but the outbox is in {ours}: use a "
            "session of the outbox's engine, or a queue with an outbox in that database. For "
            "tenants, give the outbox a MetaData(schema=...) that is not translated"
        )
