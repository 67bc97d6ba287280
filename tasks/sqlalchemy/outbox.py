"""Inserts jobs in the caller's transaction, which it never commits or retries.

The keys of the new rows stay with the pooled connection. When that returns to the pool, its
transaction has ended in some way, and the courier tries them. This one event serves sessions and
connections, async or not. The events named "commit" come before the commit, or without one.
"""

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, cast

import sqlalchemy as sa
from sqlalchemy import event
from sqlalchemy.exc import DBAPIError
from sqlalchemy.orm import Session, scoped_session
from sqlalchemy.pool import ConnectionPoolEntry

from ..cluster import Overrides
from ..job import MAX_ENVELOPE_BYTES, Job
from ..outbox.courier import MAX_WAITING, Courier
from ..outbox.relay import Relay, Senders, never_held_us
from ..outbox.store import TABLE, Entry, remedy_for
from .store import HOW_TO_CREATE, AlchemyStore

if TYPE_CHECKING:  # The module needs greenlet, which an application without asyncio may lack.
    from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine, AsyncSession


class Outbox:
    """A table for the jobs that the cluster has not confirmed yet; queues can share it."""

    def __init__(
        self, engine: "sa.Engine | AsyncEngine", metadata: sa.MetaData, *, table: str = TABLE
    ) -> None:
        """Add the table to `metadata`, where `create_all` and Alembic find it; nothing connects.

        Raises TypeError for another kind of engine, and ValueError for SQLite in memory.

        Args:
            table: The name of the table.
        """
        self._engine = _sync_engine_of(engine)
        self.table = _table_in(metadata, table)
        self._insert = self.table.insert()
        self._couriers: dict[str | None, Courier] = {}
        event.listen(self._engine, "checkin", self._transaction_ended)

    def attach(self, queue: str, senders: Senders) -> Relay:
        """Accept the jobs of a queue, and return their relay; `Queue` calls this."""
        relay = Relay(queue, AlchemyStore(self._engine, self.table, queue), senders)
        self._couriers[queue] = Courier(relay)
        return relay

    def add(self, session: Session | sa.Connection, jobs: Iterable[Job]) -> None:
        """Insert jobs from `Task.job` in the transaction of a session or connection.

        Several jobs take one statement, and wait for the next sweep of a worker. Raises ValueError
        for a session of another database or a job of a queue without this outbox, TypeError for an
        async session, and the errors of SQLAlchemy.
        """
        if not (rows := [self._row_of(job) for job in jobs]):
            return
        connection = self._connection_of(session)
        try:
            result = connection.execute(self._insert, rows)
        except DBAPIError as error:
            if remedy := remedy_for(error, self.table.fullname, HOW_TO_CREATE):
                error.add_detail(remedy)
            raise
        if len(rows) == 1 and Overrides.for_all is None:  # The test kit relays in its own thread.
            [row], [key] = rows, cast("tuple[int]", result.inserted_primary_key)
            self._send_afterwards(connection, row["queue"], Entry(key, len(row["envelope"])))

    async def aadd(self, session: "AsyncSession | AsyncConnection", jobs: Iterable[Job]) -> None:
        """Do the same as `add` with an async session or connection; TypeError for another."""
        actual: Any = cast("Any", session)() if hasattr(session, "session_factory") else session
        if not hasattr(actual, "run_sync"):
            raise TypeError(
                f"aenqueue needs an AsyncSession or AsyncConnection, not {type(actual).__name__}: "
                "with a Session or Connection, call enqueue"
            )
        await actual.run_sync(self.add, jobs)

    def _row_of(self, job: Job) -> dict[str, Any]:
        if job.queue not in self._couriers:
            raise ValueError(
                f"the job of {job.task!r} is not for a queue with this outbox: pass the outbox to "
                "Queue(outbox=...), and make the job with task.job(...)"
            )
        return {"queue": job.queue, "envelope": job.envelope, "held_until_us": never_held_us()}

    def _connection_of(self, session: object) -> sa.Connection:
        """Return the connection, unless the relay would never see the rows that it inserts."""
        if isinstance(session, Session | scoped_session):
            session = session.connection(bind_arguments={"clause": self._insert})
        if not isinstance(session, sa.Connection):
            raise TypeError(
                f"enqueue needs a Session or Connection, not {type(session).__name__}: with an "
                "AsyncSession or AsyncConnection, await aenqueue"
            )
        if (theirs := self._place_of(session)) != (ours := self._place_of(self._engine)):
            raise ValueError(
                f"the session uses the database {theirs}, but the outbox is in {ours}: use a "
                "session of the outbox's engine, or a queue with an outbox in that database"
            )
        return session

    def _place_of(self, bind: sa.Engine | sa.Connection) -> str:
        """Say where the table is. Engines may differ in driver and user, and still share it."""
        url, schema = bind.engine.url, self.table.schema
        schemas = bind.get_execution_options().get("schema_translate_map")
        schema = schemas.get(schema, schema) if schemas else schema
        host, port = url.host or url.query.get("host"), url.port or url.query.get("port")
        place = f"{bind.dialect.name}://{host or ''}{f':{port}' if port else ''}/{url.database}"
        return f"{place} (schema {schema})" if schema else place

    def _send_afterwards(self, connection: sa.Connection, queue: str, entry: Entry) -> None:
        waiting = connection.info.setdefault(self, [])
        if connection.engine.pool is self._engine.pool and len(waiting) < MAX_WAITING:
            self._couriers[queue].start()
            waiting.append((queue, entry))

    def _transaction_ended(self, _: object, pooled: ConnectionPoolEntry) -> None:
        for queue, entry in pooled.info.pop(self, ()):
            self._couriers[queue].put(entry)


def _sync_engine_of(engine: object) -> sa.Engine:
    if not isinstance(found := getattr(engine, "sync_engine", engine), sa.Engine):
        raise TypeError(f"an outbox needs an Engine or AsyncEngine, not {type(engine).__name__}")
    if found.dialect.name == "sqlite" and (found.url.database or ":memory:") == ":memory:":
        raise ValueError(
            "the relay of an outbox has its own connection, which cannot see a database in memory: "
            "use a file, as in sqlite:///test.db"
        )
    return found


def _table_in(metadata: sa.MetaData, name: str) -> sa.Table:
    key = sa.BigInteger().with_variant(sa.Integer(), "sqlite")  # SQLite counts only an INTEGER up.
    return sa.Table(
        name,
        metadata,
        sa.Column("id", key, sa.Identity(), primary_key=True),
        sa.Column("queue", sa.String(150), nullable=False),
        sa.Column("envelope", sa.LargeBinary(MAX_ENVELOPE_BYTES), nullable=False),
        sa.Column("held_until_us", sa.BigInteger(), nullable=False),
        sa.Index(f"{name}_due", "queue", "held_until_us"),
        keep_existing=True,
    )
