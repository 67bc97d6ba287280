"""Reaches the outbox through Django's connections, for the insert and for the relay."""

import re
from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import Any, Final
from weakref import WeakKeyDictionary

from django.apps import apps
from django.core.exceptions import ImproperlyConfigured
from django.db import DEFAULT_DB_ALIAS, DatabaseError, connections, transaction
from django.db.backends.base.base import BaseDatabaseWrapper

from ..hosting.shell_command import shell_command
from ..tasks.outbox.connection_thread import current_connection_thread
from ..tasks.outbox.database import MYSQL, SQLITE, TABLE, Database, Execute, Result, first_value

_PARAMETER: Final = re.compile(r"(?<=[ (]):(\w+)")


_kept: Final = set[BaseDatabaseWrapper]()
"""The connections of sweepers. If a forked child freed one, mysqlclient would end its session."""


class DjangoDatabase(Database):
    """The rows of one backend."""

    table = TABLE
    how_to_commit = (
        "enqueue them in `captureOnCommitCallbacks(execute=True)`, or use "
        "`django_db(transaction=True)`"
    )

    def __init__(self, backend: str, alias: str, independent: Collection[str] = ()) -> None:
        """The arguments are aliases in the settings TASKS and DATABASES.

        Jobs and events do not depend on the transactions of the databases in `independent`.
        Raises TypeError and ValueError.
        """
        if isinstance(independent, str):
            raise TypeError(f"independent_databases must be a list, such as {[independent]}")
        for each in alias, *independent:
            if each not in connections:
                raise ValueError(f"the setting DATABASES has no {each!r}")
        options = () if alias == DEFAULT_DB_ALIAS else ("--database", alias)
        self.how_to_create = f"run `{shell_command('manage.py migrate', options=options)}`"
        self.backend = backend
        self.name = backend if alias == DEFAULT_DB_ALIAS else f"{backend}.{alias}"
        self.vendor = connections[alias].vendor
        self._alias = alias
        self._database_name: object = None
        self._allowed = {alias, *independent}
        self._waiting_in_test = WeakKeyDictionary[Callable[[], None], tuple[Any, int]]()
        """The commit hooks in a TestCase that have not run. A rollback frees them.

        Each has its connection, and how many blocks of the TestCase were open.
        """

    def conflict_with(self, other: str) -> str | None:
        """Return why no row may be added during a transaction of a database; None if it may."""
        if other in self._allowed:
            return None
        return (
            f"a rollback in the database {other!r} would not remove jobs and events, because "
            f"their outbox is in {self._alias!r}. Use a backend with the option database="
            f"{other!r}, or transaction.on_commit(..., using={other!r}). If they do not depend on "
            f"that database, add {other!r} to the option independent_databases of "
            f"TASKS[{self.backend!r}]"
        )

    def require_fit_for_events(self) -> None:
        """Raise ImproperlyConfigured for SQLite with deferred transactions, as by default.

        One that has read fails at once if it then wants to write while the relay does.
        """
        mode = connections[self._alias].settings_dict["OPTIONS"].get("transaction_mode") or ""
        if self.vendor == SQLITE and mode.upper() not in ("IMMEDIATE", "EXCLUSIVE"):
            raise ImproperlyConfigured(
                f'events on SQLite need "OPTIONS": {{"transaction_mode": "IMMEDIATE"}} in '
                f"DATABASES[{self._alias!r}], or the relay can make your transactions fail with "
                '"database is locked"'
            )

    def add(self, row: Mapping[str, Any]) -> int:
        """Insert a row in the current transaction, and return its key.

        Raises TransactionManagementError during a transaction of another database.
        """
        for other in connections.all(initialized_only=True):
            if _is_in_transaction(other) and (conflict := self.conflict_with(other.alias)):
                raise transaction.TransactionManagementError(conflict)
        connection = self._connection()
        try:
            connection.validate_no_broken_transaction()
            with connection.cursor() as cursor, connection.wrap_database_errors:
                # The driver's cursor keeps this one lookup out of `assertNumQueries`.
                self.find_schema(partial(_execute, cursor.cursor))
                key = self._insert(cursor, row)
        except DatabaseError as error:
            if remedy := self.remedy_for(error):
                raise type(error)(remedy) from error
            raise
        return key

    def after_commit(self, function: Callable[[], None]) -> None:
        """Use Django's commit hook; a transaction without `atomic` has none."""
        connection = self._connection()
        if count := _test_block_count(connection):
            self._waiting_in_test[function] = connection, count
            connection.on_commit(partial(self._run_in_test, function))
        elif connection.in_atomic_block or connection.get_autocommit():
            connection.on_commit(function)

    def has_rows_that_never_commit(self, topic: str) -> bool:
        """Look at the commit hooks, because a query would count in `assertNumQueries`.

        The jobs from `setUpTestData`, in an outer block, are not those of the test.
        """
        waiting = list(self._waiting_in_test.values())
        return any(_test_block_count(connection) == count for connection, count in waiting)

    def _run_in_test(self, function: Callable[[], None]) -> None:
        """Run a commit hook for `captureOnCommitCallbacks`."""
        self._waiting_in_test.pop(function, None)
        function()

    def is_in_test_case(self) -> bool:
        """A TestCase runs in `atomic`."""
        return self._connection().in_atomic_block

    def _release(self) -> None:
        """Return this thread's connection to Django's pool, if there is one."""
        if self._connection().settings_dict["OPTIONS"].get("pool"):
            self._close()
        else:
            _kept.add(self._connection())

    def _close(self) -> None:
        """Close this thread's connection, unless a TestCase needs it."""
        if not (connection := self._connection()).in_atomic_block:
            _kept.discard(connection)
            connection.close()

    def _insert(self, cursor: Any, row: Mapping[str, Any]) -> int:
        if self.schema is None:  # Django may load a backend before its models.
            rows = apps.get_model("minikafka", "OutboxJob").objects.using(self._alias)
            return rows.create(backend=self.backend, **row).pk
        insert = self.insert(*row) + ("" if self.vendor == MYSQL else " RETURNING id")
        with transaction.mark_for_rollback_on_error(self._alias):  # A model cannot name a schema.
            result = self._execute(partial(_execute, cursor), insert, **row)
        return first_value(result) if result.rows else cursor.lastrowid

    def _transact[T](self, work: Callable[[Execute], T]) -> T:
        connection = self._connection()
        with connection.cursor() as cursor:
            execute = partial(_execute, cursor)
            # On MySQL, the isolation level also applies in autocommit, and each row is a statement.
            # A worker needs the time limits of `_prepare`, while a commit hook has to be fast.
            needs_atomic = self.vendor == MYSQL or current_connection_thread() is not None
            if connection.in_atomic_block or (connection.get_autocommit() and not needs_atomic):
                return work(execute)
            if connection.get_autocommit():
                with transaction.atomic(self._alias):
                    self._prepare(execute)
                    return work(execute)
            connection.commit()  # A receiver of `connection_created` may have begun a transaction.
            try:
                self._prepare(execute)
                result = work(execute)
            except BaseException:
                connection.rollback()
                raise
            connection.commit()
            return result

    def _connection(self) -> BaseDatabaseWrapper:
        """Follow the settings, which a test runner changes."""
        connection, thread = connections[self._alias], current_connection_thread()
        if thread and thread.follows_timeout and connection.settings_dict["OPTIONS"].get("pool"):
            connection = self._leave_pool()  # Its other connections may be silent too.
        if (name := connection.settings_dict["NAME"]) != self._database_name:
            self.schema, self._database_name = None, name
        return connection

    def _quoted(self, name: str) -> str:
        return connections[self._alias].ops.quote_name(name)

    def _default_schema(self) -> str | None:
        return self._connection().settings_dict["NAME"] if self.vendor == MYSQL else "public"

    def _look_up(self) -> None:
        """Connect past the pool, whose connections may still have the schema of a tenant."""
        usual = self._connection()
        new = self._leave_pool()
        try:
            self.schema = self._transact(self._current_schema)
        finally:
            connections[self._alias] = usual
            new.close()

    def _leave_pool(self) -> BaseDatabaseWrapper:
        """Give this thread a connection of its own, also for receivers of `connection_created`."""
        usual = connections[self._alias]
        options = {**usual.settings_dict["OPTIONS"]}
        options.pop("pool", None)
        new = type(usual)({**usual.settings_dict, "OPTIONS": options}, self._alias)
        connections[self._alias] = new
        return new


def _is_in_transaction(connection: BaseDatabaseWrapper) -> bool:
    """Return whether a rollback is possible; unlike `get_autocommit`, this opens no connection."""
    if connection.in_atomic_block:
        return len(connection.atomic_blocks) > _test_block_count(connection)
    return connection.connection is not None and not connection.autocommit


def _test_block_count(connection: BaseDatabaseWrapper) -> int:
    """Return how many of the open `atomic` blocks belong to a TestCase."""
    return sum(getattr(each, "_from_testcase", False) for each in connection.atomic_blocks)


def _execute(cursor: Any, statement: str, /, **values: object) -> Result:
    parameters = [values[name] for name in _PARAMETER.findall(statement)]
    cursor.execute(_PARAMETER.sub("%s", statement.replace("%", "%%")), parameters)
    if not cursor.description:
        return Result([], cursor.rowcount)
    return Result([[*map(_loaded, row)] for row in cursor.fetchall()], 0)


def _loaded(value: Any) -> object:
    return value.read() if hasattr(value, "read") else value  # Oracle returns a BLOB as a file.
