"""One small application for each way to use an outbox: an order is a row and a job."""

import asyncio
import inspect
import uuid
from contextlib import ExitStack, contextmanager
from unittest import mock

import sqlalchemy as sa
from django.db import connections, transaction
from django.db.utils import Error as DjangoError
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session

from minikafka.django_backend.framework import task_backends
from minikafka.django_backend.models import OutboxJob
from minikafka.tasks import Queue
from minikafka.tasks.sqlalchemy import Outbox

from ..django_backend.project import note

DATABASE_ERRORS = (DjangoError, sa.exc.SQLAlchemyError)


class RollBack(Exception):
    """Leaves a transaction or a savepoint without its changes."""


class Application:
    queue: Queue

    def __init__(self, stack: ExitStack, url: sa.URL) -> None:
        self.is_postgres = url.get_backend_name() == "postgresql"
        own = url.set(drivername="sqlite")
        if self.is_postgres:
            own = url.set(drivername="postgresql+psycopg", username="postgres")
        self.admin = sa.create_engine(own, isolation_level="AUTOCOMMIT")
        stack.callback(self.admin.dispose)

    def sql(self, text: str, /, **values) -> list:
        """Run a statement as the administrator, and return its first column."""
        with self.admin.connect() as connection:
            result = connection.execute(sa.text(text), values)
            return list(result.scalars()) if result.returns_rows else []

    def rows(self) -> list[int]:
        return self.sql("SELECT id FROM minikafka_outbox ORDER BY id")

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
        while self.queue.relay.sweep():
            pass

    @contextmanager
    def savepoint_by_hand(self):
        name = f"s{uuid.uuid4().hex}"
        self.execute(f"SAVEPOINT {name}")
        try:
            yield
        except RollBack:
            self.execute(f"ROLLBACK TO SAVEPOINT {name}")


class DjangoApplication(Application):
    def __init__(self, stack: ExitStack, url: sa.URL) -> None:
        super().__init__(stack, url)
        self._alias = "postgres" if self.is_postgres else "default"
        where = {"NAME": url.database, "HOST": url.host, "PORT": url.port, "USER": url.username}
        stack.enter_context(mock.patch.dict(connections.settings[self._alias], where))
        stack.callback(connections.close_all)
        with connections[self._alias].schema_editor() as editor:
            editor.create_model(OutboxJob)
        self.queue = self.new_queue()

    def new_queue(self) -> Queue:
        return task_backends[self._alias].queue(uuid.uuid4().hex)

    def transaction(self):
        return transaction.atomic(self._alias)

    savepoint = transaction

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
    def __init__(self, stack: ExitStack, url: sa.URL, has_session: bool) -> None:
        super().__init__(stack, url)
        self._is_async, self._has_session = url.get_dialect().is_async, has_session
        self._runner = stack.enter_context(asyncio.Runner(loop_factory=asyncio.new_event_loop))
        create = create_async_engine if self._is_async else sa.create_engine
        self.engine = create(url)
        stack.callback(lambda: self._wait(self.engine.dispose()))
        self.outbox = Outbox(self.engine, sa.MetaData())
        self.outbox.table.create(self.admin)
        if self.is_postgres:
            self.sql(f"ALTER TABLE minikafka_outbox OWNER TO {url.username}")
        self.queue = self.new_queue()

    def new_queue(self) -> Queue:
        queue = Queue(uuid.uuid4().hex, partitions=1, outbox=self.outbox)
        queue.task(note.func)
        return queue

    @contextmanager
    def transaction(self):
        # A session whose nested savepoints have failed may not return a connection of its own.
        self.session = connection = self._wait(self.engine.connect())
        if self._has_session:
            self.session = (AsyncSession if self._is_async else Session)(connection)
        try:
            yield
            self._wait(self.session.commit())
        finally:
            try:
                self._wait(self.session.close())
            finally:
                self._wait(connection.close())

    @contextmanager
    def savepoint(self):
        nested = self._wait(self.session.begin_nested())
        try:
            yield
        except RollBack:
            self._wait(nested.rollback())
        else:
            self._wait(nested.commit())

    def execute(self, text: str) -> None:
        self._wait(self.session.execute(sa.text(text)))

    def enqueue(self, value, queue: Queue | None = None) -> None:
        task = (queue or self.queue).tasks["note"].using(session=self.session)
        self._wait(task.aenqueue(value) if self._is_async else task.enqueue(value))

    def disconnect(self) -> None:
        self._wait(self.session.invalidate())

    def dying_after_commit(self):
        return mock.patch.object(self.outbox, "_send_afterwards")

    def _wait(self, result):
        async def wait():
            return await result

        return self._runner.run(wait()) if inspect.isawaitable(result) else result
