"""The relay's statements for SQLAlchemy.

Each thread connects as the application's engine does, but outside its pool. So the relay takes no
connection away from requests and jobs, and never sees a row that is not committed. The connection
of an async driver belongs to one event loop; here, that is the background loop.
"""

import threading
from collections.abc import Callable, Sequence
from typing import Any, Final, TypeVar

from sqlalchemy import Connection, Engine, Executable, Table, bindparam, func, select
from sqlalchemy.util import greenlet_spawn

from ...client.blocking.background_loop import background_loop
from ..outbox.store import Entry

HOW_TO_CREATE: Final = "create it with `metadata.create_all` or a migration of Alembic"

T = TypeVar("T")


class _Local(threading.local):
    connection: Connection | None = None


class AlchemyStore:
    """The rows of one queue; `Store` describes the methods."""

    how_to_create = HOW_TO_CREATE

    def __init__(self, engine: Engine, table: Table, queue: str) -> None:
        """Build the statements once, because that takes longer than running them."""
        self.table = table.fullname
        self._engine = engine
        self._local = _Local()
        key, envelope, held = table.c.id, table.c.envelope, table.c.held_until_us
        is_ours, is_named = table.c.queue == queue, key.in_(bindparam("keys", expanding=True))
        is_free, is_held = held <= bindparam("now_us"), held == bindparam("held_us")
        update = table.update().values(held_until_us=bindparam("until_us")).where(is_named)
        sizes = select(key, func.length(envelope)).order_by(held).limit(bindparam("limit"))
        self._free = sizes.where(is_ours, is_free)
        self._hold = update.where(is_ours, is_free)
        self._hold_and_read = self._hold.returning(key, envelope)
        self._read = select(key, envelope).where(is_named, is_held)
        self._extend = update.where(is_held)
        self._delete = table.delete().where(is_named, is_held)
        self._delete_all = table.delete().where(is_ours, is_held)

    def free(self, now_us: int, limit: int) -> list[Entry]:
        """Return the rows whose hold has ended."""
        return [Entry(*row) for row in self._rows(self._free, now_us=now_us, limit=limit)]

    def hold(self, keys: Sequence[int], now_us: int, until_us: int) -> dict[int, bytes]:
        """Hold rows and read them back, in one statement if the database can."""
        values = {"keys": keys, "now_us": now_us, "until_us": until_us}
        if self._engine.dialect.update_returning:
            return dict(self._rows(self._hold_and_read, **values))
        if not self._count(self._hold, **values):
            return {}
        return dict(self._rows(self._read, keys=keys, held_us=until_us))

    def extend(self, keys: Sequence[int], held_us: int, until_us: int) -> int:
        """Change the hold of rows."""
        return self._count(self._extend, keys=keys, held_us=held_us, until_us=until_us)

    def delete(self, keys: Sequence[int] | None, held_us: int) -> int:
        """Delete rows that have this hold."""
        if keys is None:
            return self._count(self._delete_all, held_us=held_us)
        return self._count(self._delete, keys=keys, held_us=held_us)

    def release(self) -> None:
        """Keep the connection, which is none of the application's pool."""

    def close(self) -> None:
        """Close this thread's connection."""
        connection, self._local.connection = self._local.connection, None
        if connection is not None:
            self._call(connection.invalidate)  # This also works if the server has gone.
            self._call(connection.close)

    def _rows(self, statement: Executable, **values: object) -> list[Any]:
        return self._run(lambda connection: [*connection.execute(statement, values)])

    def _count(self, statement: Executable, **values: object) -> int:
        return self._run(lambda connection: connection.execute(statement, values).rowcount)

    def _run(self, work: Callable[[Connection], T]) -> T:
        connection = self._local.connection = self._local.connection or self._call(self._connect)
        try:
            return self._call(lambda: work(connection))
        except BaseException:
            self.close()
            raise

    def _connect(self) -> Connection:
        """Connect with the arguments, the pool's listeners and the options of the engine."""
        theirs = self._engine
        ours = Engine(theirs.pool.recreate(), theirs.dialect, theirs.url, hide_parameters=True)
        options: dict[str, Any] = {
            **theirs.get_execution_options(),
            "isolation_level": "AUTOCOMMIT",
        }
        return ours.connect().execution_options(**options)

    def _call(self, function: Callable[[], T]) -> T:
        if self._engine.dialect.is_async:
            return background_loop().run(greenlet_spawn(function))
        return function()
