"""One small application for each way to use an outbox: an order is a row and a job."""

import asyncio
import inspect
import logging
import sqlite3
import uuid
from contextlib import ExitStack, closing, contextmanager, suppress
from unittest import mock

import psycopg_pool
import pytest
import sqlalchemy as sa
from django.db import connections, transaction
from django.db.utils import Error as DjangoError
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Session

from minikafka.django_backend import backend, outbox
from minikafka.django_backend.framework import task_backends
from minikafka.django_backend.models import OutboxJob
from minikafka.tasks import Queue
from minikafka.tasks.sqlalchemy import Outbox

from ...django_backend.project import note
from .set_ups import DJANGO_OPTIONS, ENGINE_OPTIONS, add_listeners

DATABASE_ERRORS = (DjangoError, sa.exc.SQLAlchemyError)


class RollBack(Exception):
    """Leaves a transaction or a savepoint without its changes."""


class Base(DeclarativeBase):
    """For sessions with `binds`."""


def with_cases(*cases):
    """Run a test with these applications, in place of all."""
    return pytest.mark.parametrize("app", cases, indirect=True)


def errors(caplog) -> list[str]:
    """Leave out couriers: that of the previous test may find its table dropped."""
    own = [each for each in caplog.records if each.threadName != "minikafka courier"]
    return [each.getMessage() for each in own if each.levelno == logging.ERROR]


def django_settings(url: sa.URL) -> dict:
    return {
        "ENGINE": f"django.db.backends.{url.get_backend_name()}".replace("sqlite", "sqlite3"),
        "NAME": url.database,
        "HOST": url.host or url.query.get("unix_socket"),
        "PORT": url.port,
        "USER": url.username,
    }


class Application:
    queue: Queue

    def __init__(self, stack: ExitStack, server, url: sa.URL, set_up: str) -> None:
        self.server, self.url, self.set_up = server, url, set_up
        self.vendor, self.topic = url.get_backend_name(), uuid.uuid4().hex
        self.is_postgres = self.vendor == "postgresql"
        self.conninfo = str(url.set(drivername="postgresql"))
        self.admin = sa.create_engine(server.admin_url, isolation_level="AUTOCOMMIT")
        stack.callback(self.admin.dispose)
        for table in "orders", "minikafka_outbox":
            stack.callback(self.sql, f"DROP TABLE IF EXISTS {table}")
        if set_up == "tenant":
            stack.callback(self.sql, "DROP TABLE acme.minikafka_outbox")
            stack.callback(self.sql, "DROP VIEW acme.orders")
        self.sql("CREATE TABLE orders (number integer)")

    def _finish_set_up(self) -> None:
        if self.set_up == "tenant":
            columns = (
                "(LIKE minikafka_outbox INCLUDING ALL)"
                if self.is_postgres
                else "LIKE minikafka_outbox"
            )
            self.sql(f"CREATE TABLE acme.minikafka_outbox {columns}")
            self.sql("CREATE VIEW acme.orders AS SELECT * FROM orders")
        if self.is_postgres:
            self.sql("GRANT ALL ON ALL TABLES IN SCHEMA public, acme TO shop")
        self.queue = self.new_queue()
        self.service = self.queue._outbox_service

    def _enter_tenant(self) -> None:
        if self.set_up == "tenant":
            self.execute("SET search_path = acme" if self.is_postgres else "USE acme")

    def check_rollbacks(self) -> None:
        """On each connection of the application's pool, a rollback still rolls back."""
        self._roll_back_on_each("INSERT INTO orders VALUES (-7)")
        assert self.sql("SELECT number FROM orders WHERE number = -7") == []

    def sql(self, text: str, /, **values) -> list:
        """Run a statement as the administrator, and return its first column."""
        with self.admin.connect() as connection:
            result = connection.execute(sa.text(text), values)
            return list(result.scalars()) if result.returns_rows else []

    def rows(self) -> list[int]:
        return self.sql("SELECT id FROM minikafka_outbox WHERE id >= 0 ORDER BY id")

    def order(self, number: int) -> None:
        self.execute(f"INSERT INTO orders VALUES ({number})")
        self.enqueue(number)

    def leave(self, *values) -> None:
        """Commit jobs, as a process does that dies before it sends them."""
        with self.dying_after_commit(), self.transaction():
            for value in values:
                self.enqueue(value)

    def end_holds(self) -> None:
        """Let a day pass for the rows."""
        self.sql(
            "UPDATE minikafka_outbox SET held_until_us = held_until_us - 86400000000 "
            "WHERE held_until_us < 9e18"
        )

    def drain(self) -> None:
        while self.queue._relay.sweep():
            pass

    def publish(self, value, key=b"alice", topic=None, headers=None) -> str:
        value = b"%d" % value if isinstance(value, int) else value
        return self._publish(topic or self.topic, value, key, headers)

    def commit_events(self, *values, topic=None) -> None:
        with self.transaction():
            for value in values:
                self.publish(value, topic=topic)

    def drain_events(self) -> None:
        with closing(self.service.new_relay()) as relay:
            while relay.sweep():
                pass

    @contextmanager
    def without_deletes(self, is_silent: bool):
        forbid, allow = "CREATE TRIGGER keep BEFORE DELETE ON {} FOR EACH ROW ", "DROP TRIGGER keep"
        if self.vendor == "sqlite":
            action = "IGNORE" if is_silent else "ABORT, 'no'"
            forbid += f"BEGIN SELECT RAISE({action}); END"
        elif self.vendor == "mysql":  # Its triggers cannot be silent.
            forbid += "SIGNAL SQLSTATE '45000'"
        elif is_silent:
            forbid = "CREATE RULE keep AS ON DELETE TO {} DO INSTEAD NOTHING"
            allow = "DROP RULE keep ON {}"
        else:
            forbid, allow = "REVOKE DELETE ON {} FROM shop", "GRANT DELETE ON {} TO shop"
        self.sql(forbid.format("minikafka_outbox"))
        yield
        self.sql(allow.format("minikafka_outbox"))

    @contextmanager
    def savepoint_by_hand(self):
        name = f"s{uuid.uuid4().hex}"
        self.execute(f"SAVEPOINT {name}")
        try:
            yield
        except RollBack:
            self.execute(f"ROLLBACK TO SAVEPOINT {name}")


class DjangoApplication(Application):
    def __init__(self, stack: ExitStack, server, url: sa.URL, set_up: str) -> None:
        super().__init__(stack, server, url, set_up)
        self._alias = {"postgresql": "postgres", "sqlite": "default", "mysql": "mysql"}[self.vendor]
        options = {"transaction_mode": "IMMEDIATE"} if self.vendor == "sqlite" else {}
        settings = django_settings(url) | {"OPTIONS": options | DJANGO_OPTIONS.get(set_up, {})}
        stack.enter_context(mock.patch.dict(connections.settings[self._alias], settings))
        stack.enter_context(mock.patch.dict(backend._services, clear=True))
        connections[self._alias] = connections.create_connection(self._alias)  # It caches features.
        stack.callback(self.reconnect)
        with connections[self._alias].schema_editor() as editor:
            editor.create_model(OutboxJob)
        self._finish_set_up()

    def new_queue(self, name: str = "") -> Queue:
        return task_backends[self._alias].queue(name or f"q{uuid.uuid4().hex}")

    @contextmanager
    def transaction(self):
        with self.savepoint():
            self._enter_tenant()
            yield

    def savepoint(self):
        return transaction.atomic(self._alias)

    def reconnect(self) -> None:
        connections.close_all()
        if self.set_up == "pool":
            connections[self._alias].close_pool()

    def _publish(self, *event) -> str:
        return outbox.publish(*event, backend=self._alias)

    def _roll_back_on_each(self, insert: str) -> None:
        for _ in range(4 if self.set_up == "pool" else 1):  # The pool uses them in turn.
            with suppress(RollBack), self.transaction():
                self.execute(insert)
                raise RollBack
            self.disconnect()

    def execute(self, text: str) -> None:
        with connections[self._alias].cursor() as cursor:
            cursor.execute(text)

    def enqueue(self, value, queue: Queue | None = None) -> None:
        note.using(backend=self._alias, queue_name=(queue or self.queue).name).enqueue(value)

    def disconnect(self) -> None:
        connections[self._alias].close()

    def dying_after_commit(self):
        return mock.patch.object(connections[self._alias], "on_commit")


class AlchemyApplication(Application):
    def __init__(
        self, stack: ExitStack, server, url: sa.URL, set_up: str, has_session: bool
    ) -> None:
        super().__init__(stack, server, url, set_up)
        self._is_async, self._has_session = url.get_dialect().is_async, has_session
        self._runner = stack.enter_context(asyncio.Runner(loop_factory=asyncio.new_event_loop))
        create = create_async_engine if self._is_async else sa.create_engine
        options = ENGINE_OPTIONS.get(set_up, {})
        if set_up == "psycopg_pool":
            pool = psycopg_pool.ConnectionPool(self.conninfo, close_returns=True, open=False)
            options = {"poolclass": sa.NullPool, "creator": stack.enter_context(pool).getconn}
        if set_up == "creator":
            options = {"creator": lambda: sqlite3.connect(url.database)}
        self.engine = self._transactional = create(url, **options)
        add_listeners(getattr(self.engine, "sync_engine", self.engine), set_up)
        if set_up == "autocommit":
            self._transactional = self.engine.execution_options(isolation_level="SERIALIZABLE")
        stack.callback(lambda: self.wait(self.engine.dispose()))
        self.outbox = Outbox(self.engine, sa.MetaData())
        self.outbox.table.create(self.admin)
        self._finish_set_up()

    def new_queue(self, name: str = "") -> Queue:
        queue = Queue(name or f"q{uuid.uuid4().hex}", partitions=1, outbox=self.outbox)
        queue.task(note.func)
        return queue

    @contextmanager
    def transaction(self):
        # A session whose nested savepoints have failed may not return a connection of its own.
        self.session = connection = self.wait(self._transactional.connect())
        if self._has_session:
            bind = {"binds": {Base: connection}} if self.set_up == "binds" else {"bind": connection}
            self.session = (AsyncSession if self._is_async else Session)(**bind)
        self._bind = getattr(connection, "sync_connection", connection)
        try:
            self._enter_tenant()
            yield
            self.wait(self.session.commit())
        finally:
            try:
                self.wait(self.session.close())
            finally:
                self.wait(connection.close())

    @contextmanager
    def savepoint(self):
        nested = self.wait(self.session.begin_nested())
        try:
            yield
        except RollBack:
            self.wait(nested.rollback())
        else:
            self.wait(nested.commit())

    def execute(self, text: str) -> None:
        bind = {"bind_arguments": {"bind": self._bind}} if self._has_session else {}
        self.wait(self.session.execute(sa.text(text), **bind))

    def enqueue(self, value, queue: Queue | None = None) -> None:
        task = (queue or self.queue).tasks["note"].using(session=self.session)
        self.wait(task.aenqueue(value) if self._is_async else task.enqueue(value))

    def disconnect(self) -> None:
        self.wait(self.session.invalidate())

    def dying_after_commit(self):
        return mock.patch.object(self.outbox, "_send_afterwards")

    def reconnect(self) -> None:
        self.wait(self.engine.dispose())

    def _publish(self, *event) -> str:
        publish = self.outbox.apublish if self._is_async else self.outbox.publish
        return self.wait(publish(self.session, *event))

    def _roll_back_on_each(self, insert: str) -> None:
        pool = self.engine.pool
        count = pool.checkedin() if isinstance(pool, sa.QueuePool) else 1
        with ExitStack() as stack:
            for _ in range(4 if self.set_up == "psycopg_pool" else count):
                connection = self.wait(self._transactional.connect())
                stack.callback(lambda each=connection: self.wait(each.close()))
                self.wait(connection.exec_driver_sql(insert))
                self.wait(connection.rollback())

    def wait(self, result):
        async def wait():
            return await result

        return self._runner.run(wait()) if inspect.isawaitable(result) else result
