"""The outbox in Django's database: the statements of the relay (tasks/outbox), and the insert."""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from django.apps import apps
from django.db import DEFAULT_DB_ALIAS, DatabaseError, connections
from django.db.models import QuerySet
from django.db.models.functions import Length

from ..tasks.job import Job
from ..tasks.outbox.relay import never_held_us
from ..tasks.outbox.store import TABLE, Entry, remedy_for

if TYPE_CHECKING:
    from .models import OutboxJob


class DjangoStore:
    """The rows of one queue of one backend; `Store` describes the methods."""

    table = TABLE

    def __init__(
        self, queue: str, backend: str, database: str, may_send: Callable[[], bool]
    ) -> None:
        """`backend` and `database` are aliases in the settings TASKS and DATABASES.

        While `may_send` returns False, the relay gets no rows.
        """
        option = "" if database == DEFAULT_DB_ALIAS else f" --database {database}"
        self.how_to_create = f"run `manage.py migrate{option}`"
        self._owner = {"backend": backend, "queue": queue}
        self._database = database
        self._may_send = may_send

    def add(self, job: Job, hand_over: Callable[[Sequence[Entry]], None]) -> None:
        """Insert a job in the current transaction, and name its row in Django's commit hook."""
        try:
            row = self._all().create(
                **self._owner, envelope=job.envelope, held_until_us=never_held_us()
            )
        except DatabaseError as error:
            if remedy := remedy_for(error, self.table, self.how_to_create):
                raise type(error)(remedy) from error
            raise
        connection, entry = connections[self._database], Entry(row.pk, len(job.envelope))
        if connection.in_atomic_block or connection.get_autocommit():  # Otherwise it has no hook.
            connection.on_commit(lambda: hand_over([entry]))

    def free(self, now_us: int, limit: int) -> list[Entry]:
        """Return the rows whose hold has ended."""
        rows = self._free(now_us).order_by("held_until_us").values_list("pk", Length("envelope"))
        return [Entry(*row) for row in rows[:limit]]

    def hold(self, keys: Sequence[int], now_us: int, until_us: int) -> dict[int, bytes]:
        """Hold rows, and read them back."""
        if not self._free(now_us).filter(pk__in=keys).update(held_until_us=until_us):
            return {}
        return dict(self._held(keys, until_us).values_list("pk", "envelope"))

    def extend(self, keys: Sequence[int], held_us: int, until_us: int) -> int:
        """Change the hold of rows."""
        return self._held(keys, held_us).update(held_until_us=until_us)

    def delete(self, keys: Sequence[int] | None, held_us: int) -> int:
        """Delete rows that have this hold."""
        return self._held(keys, held_us).delete()[0]

    def release(self) -> None:
        """Return this thread's connection to Django's pool, if there is one."""
        if connections[self._database].settings_dict["OPTIONS"].get("pool"):
            self.close()

    def close(self) -> None:
        """Close this thread's connection."""
        connections[self._database].close()

    def _free(self, now_us: int) -> "QuerySet[OutboxJob]":
        if not self._may_send():
            return self._all().none()
        return self._committing().filter(**self._owner, held_until_us__lte=now_us)

    def _held(self, keys: Sequence[int] | None, held_us: int) -> "QuerySet[OutboxJob]":
        rows = self._committing().filter(held_until_us=held_us)
        return rows.filter(**self._owner) if keys is None else rows.filter(pk__in=keys)

    def _committing(self) -> "QuerySet[OutboxJob]":
        """Override the setting AUTOCOMMIT for a sweep. A commit hook has autocommit already."""
        connection = connections[self._database]
        if not connection.in_atomic_block and not connection.get_autocommit():
            connection.set_autocommit(True)
        return self._all()

    def _all(self) -> "QuerySet[OutboxJob]":
        """Find the model late: Django may load a backend before the applications."""
        return apps.get_model("minikafka", "OutboxJob").objects.using(self._database)
