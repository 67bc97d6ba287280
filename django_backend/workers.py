"""Finds the queues and tasks of a project, for a worker and for each of its child processes."""

import django
from django.apps import apps
from django.core.exceptions import ImproperlyConfigured

from .backend import KafkaBackend
from .framework import task_backends
from .queue import DjangoQueue
from .task_modules import import_tasks


def backend_of(alias: str) -> KafkaBackend:
    """Return a backend; raises ImproperlyConfigured."""
    if not isinstance(found := task_backends[alias], KafkaBackend):
        raise ImproperlyConfigured(
            f"TASKS[{alias!r}] is not a KafkaBackend: name one with --backend"
        )
    return found


def load_queue(alias: str, name: str) -> DjangoQueue:
    """Return a queue, and import its tasks; in a child process, set up Django first."""
    if not apps.ready:
        django.setup()
    queue = backend_of(alias).queue(name)
    import_tasks(queue.imports)
    return queue
