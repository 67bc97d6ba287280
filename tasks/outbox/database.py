"""The table of an outbox, and what the relay needs of a framework to reach it.

    id             the key of a row. Keys do not commit in order, so there is no cursor
    backend        only with Django: the alias in the setting TASKS
    queue          the name of a job's queue. Names with a dot are for events, see event_store
    envelope       the job
    held_until_us  microseconds since 1970. Until then, only the relay that has set this value sends
                   the job. A new row has a time long ago

The relay runs short, ordinary transactions, and changes no setting that outlasts one of them. Each
statement is safe on its own too, because the application may have chosen autocommit.

An application with tenants changes the schema of its connections, and each schema may have such a
table. So all statements name the schema in which a new connection finds the table.
"""

import asyncio
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Generator, Iterable
from concurrent.futures import Future
from contextlib import closing, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from functools import partial
from typing import Any, Final, NamedTuple, Protocol

from ...client.lifecycle.threads import new_thread
from .connection_thread import ConnectionThread, current_connection_thread

TABLE: Final = "minikafka_outbox"
POSTGRESQL: Final = "postgresql"
MYSQL: Final = "mysql"
"""Also stands for MariaDB."""
SQLITE: Final = "sqlite"
TESTED: Final = (POSTGRESQL, MYSQL, SQLITE)

FROZEN_MS: Final = 10_000
"""After this idle time, PostgreSQL ends a suspended sender's transaction and frees its locks."""
LOCK_WAIT_MS: Final = 15_000
"""How long the transactions that send the outbox wait for a lock; on MySQL, for that of a table.

It has to expire before the client gives up the connection. Otherwise each try would leave one more
connection waiting, until the application gets none.
"""
LOOKUP_S: Final = 5.0
"""How long an insert waits for a new connection to find the table; the pool may be exhausted."""

_MISSING: Final = ("42P01", "42S02", "no such table", "doesn't exist")
_DENIED: Final = ("42501", "readonly database", "command denied")
"""How a missing permission shows: as a SQLSTATE, or in the messages of SQLite and MySQL."""

APPLICATION_LOOP: Final = ContextVar[asyncio.AbstractEventLoop | None]("loop", default=None)
"""In a thread that sends the outbox: the event loop of the application's async clients."""


class _OfThread(threading.local):
    delegate: ConnectionThread | None = None
    """Within `with_time_limit`, the helper thread that makes this thread's database calls."""


_own: Final = _OfThread()


class Result(NamedTuple):
    """What a statement has returned, and the number of rows that it has changed."""

    rows: list[Any]
    changed: int


class Execute(Protocol):
    """Runs a statement, in which `:name` stands for a value."""

    def __call__(self, statement: str, /, **values: object) -> Result: ...


class Database(ABC):
    """Runs SQL on one outbox table, through Django or SQLAlchemy, with a connection per thread."""

    name: str
    """Tells the outboxes of an application apart, in logs and metrics."""
    vendor: str
    table: str
    how_to_create: str
    """The remedy if the table is missing."""
    how_to_commit: str
    """The remedy for a test whose transaction never commits."""
    backend: str | None = None
    schema: str | None = None
    """None until a connection has found the table, and in databases without schemas."""

    def run[T](self, work: Callable[[Execute], T]) -> T:
        """Call `work` in a transaction, and return its result; raises the database's errors.

        In its statements, `$outbox` stands for the table.
        """
        if self._lacks_schema:
            self._within_limit(self._look_up)
        return self._within_limit(partial(self._run, work))

    @contextmanager
    def with_time_limit(self) -> Generator[None]:
        """During a block, this thread gets TimeoutError if the database does not respond.

        SQLite has no connection that could fall silent, and limits its waits for locks by itself.
        """
        if self.vendor != SQLITE:
            with suppress(RuntimeError):  # The system has no thread left, or Python exits.
                self._delegate(follows_timeout=False)
        try:
            yield
        finally:
            thread, _own.delegate = _own.delegate, None
            if thread is not None:
                thread.abandon()

    def execute(self, statement: str, /, **values: object) -> Result:
        """Run one statement as a transaction."""
        return self.run(lambda execute: execute(statement, **values))

    def find_schema(self, execute: Execute) -> None:
        """Find the schema that has the outbox table, and store it in `schema`, before an insert.

        This uses the caller's connection, `execute`, or if that is not enough a new one.

        Raises ValueError if only the caller sees the table, and TimeoutError after LOOKUP_S.
        """
        if not self._lacks_schema:
            return
        theirs = self._current_schema(execute)
        if theirs == self._default_schema() and self._schemas_with_table(execute) == [theirs]:
            self.schema = theirs
            return
        self.call_as_relay(self._look_up)
        if self.schema is None and theirs is not None:
            raise ValueError(
                f"the table {self.table} is in the schema {theirs}, where the relay's connections "
                "do not look: create it in the default schema, which serves all tenants"
            )

    def call_as_relay[T](self, function: Callable[[], T]) -> T:
        """Call a function in a new thread with its own connection, and return its result.

        So it sees the database as the outbox's sender does. Raises TimeoutError after LOOKUP_S.
        """
        result, loop = Future[T](), self._loop_of_caller()

        def run() -> None:
            APPLICATION_LOOP.set(loop)
            try:
                with closing(self):
                    value = function()
                result.set_result(value)
            except Exception as error:  # noqa: BLE001 - the caller raises it
                result.set_exception(error)

        result.set_running_or_notify_cancel()
        new_thread(run, "minikafka lookup").start()
        try:
            return self._wait(result)
        except TimeoutError:
            raise TimeoutError(
                f"the outbox got no second connection within {LOOKUP_S:g} s, which it needs once "
                f"to find the table {self.table}: repeat the transaction"
            ) from None

    def remedy_for(self, error: Exception) -> str | None:
        """Return what to do if the table or a permission is missing; None for any other error."""
        if _says(error, _MISSING):
            return f"the table {self.table} is missing: {self.how_to_create}"
        if is_denied(error):
            return f"grant the database user SELECT, INSERT, UPDATE and DELETE on {self.table}"
        return None

    def is_ours(self, *columns: str) -> str:
        """Return a SQL condition that compares each column with the parameter of the same name.

        With Django, it also compares the column `backend`.
        """
        names = self._with_backend(columns)
        tests = [f"{each} = :{each}" for each in names]
        if self.vendor == MYSQL:  # Its default collation ignores case.
            tests += [f"CAST({each} AS BINARY) = CAST(:{each} AS BINARY)" for each in names]
        return " AND ".join(tests) or "1 = 1"

    def insert(self, *columns: str) -> str:
        """Return an INSERT with named parameters for these columns, plus Django's `backend`."""
        names = self._with_backend(columns)
        return f"INSERT INTO $outbox ({', '.join(names)}) VALUES (:{', :'.join(names)})"

    def change(self, execute: Execute, statement: str, keys: Iterable[int], **values: Any) -> int:
        """Run an UPDATE or DELETE on the rows with these ids; return how many it has changed.

        For `id IN (...)`, MySQL may scan other rows, and wait for their transactions. So it gets
        one statement for each row, in ascending order.
        """
        if self.vendor != MYSQL:
            return execute(f"{statement} AND id IN ({listed(keys)})", **values).changed
        statement = f"{statement} AND id = :id"
        return sum(execute(statement, id=key, **values).changed for key in sorted(keys))

    def is_in_test_case(self) -> bool:
        """Return whether a test runs in a transaction that other threads cannot see into."""
        return False

    def has_rows_that_never_commit(self, topic: str) -> bool:
        """Return whether rows for a topic wait in a transaction that a test will roll back."""
        return False

    def release(self) -> None:
        """Give this thread's connection back if it belongs to the application's pool."""
        self._within_limit(self._release)

    def close(self) -> None:
        """Close this thread's connection; the next transaction opens another."""
        with suppress(TimeoutError):  # That has given up the connection too.
            self._within_limit(self._close)

    @abstractmethod
    def _release(self) -> None: ...

    @abstractmethod
    def _close(self) -> None: ...

    @abstractmethod
    def _transact[T](self, work: Callable[[Execute], T]) -> T:
        """Call `work` in a transaction that starts with `_prepare`, or in autocommit."""

    @abstractmethod
    def _quoted(self, name: str) -> str: ...

    @abstractmethod
    def _default_schema(self) -> str | None:
        """Return the schema that a new connection most likely has."""

    @abstractmethod
    def _look_up(self) -> None:
        """Set `schema` to that in which a new connection finds the table."""

    def _run[T](self, work: Callable[[Execute], T]) -> T:
        thread = current_connection_thread()  # With an async driver, `work` runs in another one.

        def execute_one(execute: Execute, statement: str, /, **values: object) -> Result:
            if thread is not None:
                thread.note_progress()
            return self._execute(execute, statement, **values)

        def work_with(execute: Execute) -> T:
            with _short_table_waits(execute) if thread and self.vendor == MYSQL else nullcontext():
                return work(partial(execute_one, execute))

        return self._transact(work_with)

    def _within_limit[T](self, function: Callable[[], T]) -> T:
        if (thread := _own.delegate) is None:
            return function()
        if thread.is_abandoned:
            thread = self._delegate(follows_timeout=True)
        return thread.call(function)

    def _delegate(self, follows_timeout: bool) -> ConnectionThread:
        thread = ConnectionThread(self._close, follows_timeout)
        thread.start()
        _own.delegate = thread
        return thread

    def _loop_of_caller(self) -> asyncio.AbstractEventLoop | None:
        return None

    def _wait[T](self, result: Future[T]) -> T:
        return result.result(LOOKUP_S)

    def _prepare(self, execute: Callable[[str], object]) -> None:
        """Set READ COMMITTED, and PostgreSQL's time limits, for the current transaction.

        A lower level would show uncommitted rows, and a higher one would block or abort the
        application.
        """
        if self.vendor in (POSTGRESQL, MYSQL):
            execute("SET TRANSACTION ISOLATION LEVEL READ COMMITTED")
        if self.vendor == POSTGRESQL:
            execute(f"SET LOCAL idle_in_transaction_session_timeout = {FROZEN_MS}")
            execute(f"SET LOCAL lock_timeout = {LOCK_WAIT_MS}")

    def _execute(self, execute: Execute, statement: str, /, **values: object) -> Result:
        table = ".".join(self._quoted(each) for each in (self.schema, self.table) if each)
        return execute(statement.replace("$outbox", table), backend=self.backend, **values)

    def _with_backend(self, columns: Iterable[str]) -> list[str]:
        return [*columns] if self.backend is None else [*columns, "backend"]

    @property
    def _lacks_schema(self) -> bool:
        return self.schema is None and self.vendor in (POSTGRESQL, MYSQL)

    def _schemas_with_table(self, execute: Execute) -> list[str]:
        query = "SELECT schemaname FROM pg_tables WHERE tablename = :name"
        if self.vendor == MYSQL:
            query = "SELECT table_schema FROM information_schema.tables WHERE table_name = :name"
        return [schema for (schema,) in execute(query, name=self.table).rows]

    def _current_schema(self, execute: Execute) -> str | None:
        if self.vendor == MYSQL:
            return first_value(execute("SELECT DATABASE()"))
        query = (
            "SELECT schemaname FROM pg_tables WHERE tablename = :name "
            "AND schemaname = ANY(current_schemas(false)) "
            "ORDER BY array_position(current_schemas(false), schemaname)"
        )
        return first_value(execute(query, name=self.table))


def listed(numbers: Iterable[int]) -> str:
    """Return integers separated by commas, for `IN (...)` in SQL."""
    return ", ".join(f"{each:d}" for each in numbers)


def first_value(result: Result) -> Any:
    """Return the first column of the first row, or None."""
    return result.rows[0][0] if result.rows else None


def is_denied(error: BaseException) -> bool:
    """Return whether the user of the database lacks a permission."""
    return _says(error, _DENIED)


def _says(error: BaseException, words: Iterable[str]) -> bool:
    cause = error.__cause__ or error  # Both frameworks wrap the exception of the driver.
    state = getattr(cause, "sqlstate", None) or getattr(cause, "pgcode", None)
    return any(each in str(cause) if " " in each else each == state for each in words)


@contextmanager
def _short_table_waits(execute: Execute) -> Generator[None]:
    """By default, MySQL limits a wait for a row to 50 s, but one for a table only to a day or more.

    It has no SET LOCAL, and the application may get this connection next.
    """
    before = int(first_value(execute("SELECT @@SESSION.lock_wait_timeout")))
    execute(f"SET SESSION lock_wait_timeout = {LOCK_WAIT_MS // 1000}")
    try:
        yield
    finally:
        with suppress(Exception):  # The connection is broken, which must not hide the first error.
            execute(f"SET SESSION lock_wait_timeout = {before}")
