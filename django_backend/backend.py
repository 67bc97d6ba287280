"""The class that the setting TASKS names."""

# pyright: reportPrivateUsage=false

from collections import ChainMap
from dataclasses import dataclass
from datetime import timedelta
from functools import cache
from typing import Any, Final

from django.apps import apps
from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.db import DEFAULT_DB_ALIAS, connections

from ..client.options.security_options import SecurityOptions
from ..tasks.hooks import Hook
from ..tasks.outbox.service import OutboxService
from .database import DjangoDatabase
from .framework import BaseTaskBackend, base
from .queue import DjangoQueue, own_limits
from .task_modules import note_definition

APP: Final = "minikafka.django_backend"
_FOR_EVENTS: Final = {
    "bootstrap_servers",
    "independent_databases",
    "send_in_tests",
    *SecurityOptions.__optional_keys__,
}

_queues: Final[dict[tuple[str, str], tuple[dict[str, Any], DjangoQueue]]] = {}
"""Options and queue, by alias and name. Django makes a backend for each thread or request."""
_services: Final[dict[tuple[str, str], tuple[dict[str, Any], OutboxService[DjangoDatabase]]]] = {}
"""Options and service, by the aliases of backend and database."""
TASK_HOOKS: Final[dict[str, Hook]] = {}
"""All queues share the hooks of tasks, because `using` can send a job to any of them."""


@cache
def hooks_of(alias: str, queue_name: str) -> ChainMap[str, Hook]:
    """Return the hooks of a queue, which stay when a test changes the settings."""
    return ChainMap({}, TASK_HOOKS)


@dataclass(frozen=True, slots=True, kw_only=True)
class KafkaTask(base.Task):  # pyright: ignore[reportMissingTypeArgument]
    """A task that accepts the options of `minikafka.tasks.Queue.task` in its decorator."""

    max_attempts: int | None = None
    retry_backoff_s: float | timedelta | None = None
    retry_backoff_max_s: float | timedelta | None = None
    timeout_s: float | timedelta | None = None


class KafkaBackend(BaseTaskBackend):
    """Runs a job at least once if its transaction commits, and never if it rolls back.

    OPTIONS has the keyword arguments of `minikafka.tasks.Queue`, and:

    database                the alias of the database with the outbox; "default" by default
    independent_databases   other databases during whose transactions jobs may be enqueued
    imports                 further modules with tasks, which workers import
    lifespan                as for `Queue`, or the dotted path of that function
    queues                  for the name of a queue, options that differ
    send_in_tests           whether Django's tests may send jobs to a real cluster
    """

    queues: set[str]
    options: dict[str, Any]

    task_class = KafkaTask
    supports_defer = True
    supports_async_task = True
    supports_get_result = False
    supports_priority = False

    def queue(self, name: str = base.DEFAULT_TASK_QUEUE_NAME) -> DjangoQueue:
        """Return the queue with this name, as for the test kit; raises ImproperlyConfigured."""
        where = f"queue {name!r} of TASKS[{self.alias!r}]"
        if self.queues and name not in self.queues:
            raise ImproperlyConfigured(f"{where} is not in its QUEUES: {sorted(self.queues)}")
        options: dict[str, Any] = dict(self.options)
        options |= options.pop("queues", {}).get(name, {})
        known = _queues.get((self.alias, name))
        if known is None or known[0] != options:
            try:
                queue = DjangoQueue(name, self, **options)
                queue._on_dead_hooks = hooks_of(self.alias, name)
                queue._outbox_service = self.outbox_service(options.get("database"))
            except (TypeError, ValueError) as error:
                raise ImproperlyConfigured(f"{where}: {error}") from None
            if known is not None:  # A test has changed the settings, and imports no module again.
                queue._schedules = known[1]._schedules
            known = _queues[self.alias, name] = options, queue
        return known[1]

    def outbox_service(self, database: str | None = None) -> OutboxService[DjangoDatabase]:
        """Return what sends the events in a database; raises TypeError and ValueError."""
        database = database or str(self.options.get("database", DEFAULT_DB_ALIAS))
        options = {name: each for name, each in self.options.items() if name in _FOR_EVENTS}
        known = _services.get((self.alias, database))
        if known is None or known[0] != options:
            # Events go where the jobs of a queue without options of its own would go.
            plain = DjangoQueue(base.DEFAULT_TASK_QUEUE_NAME, self, database, **options)
            service = OutboxService(plain.database, lambda: plain._cluster, plain.may_send)
            known = _services[self.alias, database] = options, service
        return known[1]

    def validate_task(self, task: "base.Task[..., Any]") -> None:
        """Raise Django's errors for an invalid task, or ValueError for invalid limits."""
        super().validate_task(task)  # pyright: ignore[reportUnknownMemberType]
        note_definition(task.func.__module__, self.options.get("imports", ()))
        if limits := own_limits(task):
            self.queue(task.queue_name).task(**limits)  # Without a function, this only checks.

    def enqueue(
        self, task: "base.Task[..., Any]", args: Any, kwargs: Any
    ) -> "base.TaskResult[Any]":
        """Store a job in the current transaction. A cluster that is down causes no error.

        Raises TypeError for arguments that do not fit the function or would not arrive equal,
        ValueError if they exceed 1 MB, and TransactionManagementError during a transaction of
        another database.
        """
        self.validate_task(task)
        return self.queue(task.queue_name).submit(task, args, kwargs)

    def check(self, **kwargs: Any) -> list[checks.CheckMessage]:
        """Return the mistakes in the settings, for `manage.py check`."""
        found: list[checks.CheckMessage] = []
        if not apps.is_installed(APP):
            text = f"add {APP!r} to INSTALLED_APPS, and run `manage.py migrate`"
            found.append(checks.Error(text, id="minikafka.E001"))
        names = {*self.queues, *self.options.get("queues", ())}
        databases: list[DjangoDatabase] = []
        for name in sorted(names if self.queues else {base.DEFAULT_TASK_QUEUE_NAME, *names}):
            try:
                databases.append(self.queue(name).database)
            except ImproperlyConfigured as error:
                found.append(checks.Error(str(error), id="minikafka.E002"))
        texts = {
            f"DATABASES[{alias!r}] has ATOMIC_REQUESTS, so no view can enqueue a job: {conflict}"
            for alias, settings in connections.settings.items()
            for each in databases
            if settings.get("ATOMIC_REQUESTS") and (conflict := each.conflict_with(alias))
        }
        return found + [checks.Error(text, id="minikafka.E003") for text in sorted(texts)]
