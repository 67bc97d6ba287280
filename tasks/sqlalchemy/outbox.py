"""Inserts jobs and events in the caller's transaction, which it never commits or retries.

The keys of new jobs stay with the pooled connection. When that returns to the pool, its
transaction has ended in some way, and the courier tries them. This one event serves sessions and
connections, async or not. The events named "commit" come before the commit, or without one.
"""

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, Unpack, cast

import sqlalchemy as sa
from sqlalchemy import event
from sqlalchemy.dialects.mysql import MEDIUMBLOB
from sqlalchemy.exc import DBAPIError
from sqlalchemy.orm import Session
from sqlalchemy.pool import ConnectionPoolEntry

from ...client.options.config import parse_servers, suggest_keywords
from ...client.options.security_options import SecurityOptions
from ...client.producer import Headers
from ...client.public_path import repr_in
from ..cluster import ClusterFinder, Overrides, QueueCluster
from ..formats.names import QueueNames
from ..job import MAX_ENVELOPE_BYTES, Job
from ..outbox.courier import MAX_WAITING, Courier
from ..outbox.database import SQLITE, TABLE
from ..outbox.relay import Relay, Senders, never_held_us
from ..outbox.service import OutboxService
from ..outbox.session_outbox import Destination
from ..outbox.store import Entry
from . import sqlite
from .database import AlchemyDatabase
from .sessions import Sessions, async_session, flush, unscoped

if TYPE_CHECKING:  # The module needs greenlet, which an application without asyncio may lack.
    from sqlalchemy.ext.asyncio import AsyncConnection, AsyncEngine, AsyncSession


class Outbox:
    """A table for the jobs and events that the cluster does not have yet; queues can share it."""

    __repr__ = repr_in("minikafka.tasks.sqlalchemy")

    @suggest_keywords
    def __init__(
        self,
        engine: "sa.Engine | AsyncEngine",
        metadata: sa.MetaData,
        *,
        table: str = TABLE,
        bootstrap_servers: str | list[str] | None = None,
        **security: Unpack[SecurityOptions],
    ) -> None:
        """Add the outbox's table to `metadata`, where `create_all` and Alembic find it.

        Args:
            table: The name of the table.
            bootstrap_servers: The cluster to which events are sent. By default, it is the cluster
                of the outbox's queues, or else the default cluster of a `Queue`. The outbox also
                takes the options for TLS and SASL.
        """
        if bootstrap_servers is not None:
            parse_servers(bootstrap_servers)
        self._engine = _sync_engine_of(engine)
        self.table = _table_in(metadata, table)
        self._insert = self.table.insert()
        self._couriers: dict[str | None, Courier] = {}
        self._database = AlchemyDatabase(self._engine, self.table)
        self._sessions = Sessions(self._engine, self.table, self._database)
        self._own = Destination(bootstrap_servers, ClusterFinder(bootstrap_servers, security))
        self._follows_queues = bootstrap_servers is None and not security
        self._destinations: dict[str, Destination] = {}
        self._service: OutboxService[Any] = OutboxService(self._database, self._cluster)
        event.listen(self._engine, "checkin", self._transaction_ended)

    def _attach(
        self, queue: str, senders: Senders, destination: Destination | None = None
    ) -> Relay:
        """Register a queue, and return the relay that sends its jobs; `Queue` calls this."""
        if destination is not None and self._follows_queues:
            self._destinations[queue] = destination
        relay = Relay(queue, self._database, senders)
        self._couriers[queue] = Courier(relay)
        return relay

    def add(self, session: Session | sa.Connection, jobs: Iterable[Job]) -> None:
        """Insert jobs from `Task.job` in the transaction of a session or connection.

        A single job is sent right after the commit. Several jobs wait until a worker next checks
        the table, which it does each second. Raises the errors of SQLAlchemy, and ValueError for
        docs/outbox.md#refused-set-ups.
        """
        if not (rows := [self._row_of(job) for job in jobs]):
            return
        connection = self._sessions.connection_of(session, "enqueue")
        result = self._insert_rows(connection, rows)
        if Overrides.for_all is not None:  # The test kit relays in its own thread.
            for queue in {row["queue"] for row in rows}:
                self._database.uncommitted.note(
                    unscoped(session), connection, QueueNames(queue).topic
                )
        elif len(rows) == 1:
            [row], [key] = rows, cast("tuple[int]", result.inserted_primary_key)
            self._send_afterwards(connection, row["queue"], Entry(key, len(row["envelope"])))

    async def aadd(self, session: "AsyncSession | AsyncConnection", jobs: Iterable[Job]) -> None:
        """Do the same as `add`, with an async session or connection."""
        await async_session(session, "enqueue").run_sync(self.add, jobs)

    def publish(
        self,
        session: Session | sa.Connection,
        topic: str,
        value: bytes | None,
        key: bytes | None = None,
        headers: Headers | None = None,
    ) -> str:
        """Flush a session, insert an event in its transaction, and return the event's id.

        The record reaches its topic at least once if the transaction commits, and never otherwise;
        see docs/outbox.md#events. Raises TypeError or ValueError for an invalid event, and the
        errors of `add`.
        """
        new = self._service.new_event(topic, value, key, headers)
        self._destination()
        connection = self._sessions.connection_of(session, "publish")
        if self._database.vendor == SQLITE:
            sqlite.prepare_for_events(connection)
        flush(session)
        self._insert_rows(connection, [new.row()])
        if Overrides.for_all is not None:
            self._database.uncommitted.note(unscoped(session), connection, topic)
        return new.id

    async def apublish(
        self,
        session: "AsyncSession | AsyncConnection",
        topic: str,
        value: bytes | None,
        key: bytes | None = None,
        headers: Headers | None = None,
    ) -> str:
        """Do the same as `publish`, with an async session or connection."""
        actual = async_session(session, "publish")
        return await actual.run_sync(self.publish, topic, value, key, headers)

    def _insert_rows(
        self, connection: sa.Connection, rows: list[dict[str, Any]]
    ) -> sa.CursorResult[Any]:
        options = {"schema_translate_map": {self.table.schema: self._database.schema}}
        try:
            return connection.execute(self._insert, rows, execution_options=options)
        except DBAPIError as error:
            if remedy := self._database.remedy_for(error):
                error.add_detail(remedy)
            raise

    def _cluster(self) -> QueueCluster:
        return self._destination().cluster()

    def _destination(self) -> Destination:
        """Return the cluster for events; raises ValueError if the queues name different ones."""
        first, *others = self._destinations.values() or [self._own]
        if any(each.servers != first.servers for each in others):
            raise ValueError(
                "the queues of this outbox have different addresses: name the cluster of its "
                "events, with Outbox(..., bootstrap_servers=...)"
            )
        return first

    def _row_of(self, job: Job) -> dict[str, Any]:
        if job.queue not in self._couriers:
            raise ValueError(
                f"the job of {job.task!r} is not for a queue with this outbox: pass the outbox to "
                "Queue(outbox=...), and make the job with task.job(...)"
            )
        return {"queue": job.queue, "envelope": job.envelope, "held_until_us": never_held_us()}

    def _send_afterwards(self, connection: sa.Connection, queue: str, entry: Entry) -> None:
        if self._database.shares_connections and self._engine.dialect.is_async:
            return  # Its pool needs the caller's loop, which may end between sending and deleting.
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
    if found.dialect.name == SQLITE:
        sqlite.prepare(found)
    return found


def _table_in(metadata: sa.MetaData, name: str) -> sa.Table:
    key = sa.BigInteger().with_variant(sa.Integer(), "sqlite")  # SQLite counts only an INTEGER up.
    envelope = sa.LargeBinary(MAX_ENVELOPE_BYTES).with_variant(MEDIUMBLOB(), "mysql", "mariadb")
    return sa.Table(
        name,
        metadata,
        sa.Column("id", key, sa.Identity(), primary_key=True),
        sa.Column("queue", sa.String(150), nullable=False),
        sa.Column("envelope", envelope, nullable=False),
        sa.Column("held_until_us", sa.BigInteger(), nullable=False),
        sa.Index(f"{name}_due", "queue", "held_until_us"),
        keep_existing=True,
    )
