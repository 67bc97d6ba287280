"""Finds the queues and tasks of a project, for a worker and for each of its child processes."""

from importlib import import_module

import django
from django.apps import apps
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.utils.module_loading import autodiscover_modules

from .backend import KafkaBackend
from .framework import task_backends
from .queue import DjangoQueue


def backend_of(alias: str) -> KafkaBackend:
    """Return a backend; raises ImproperlyConfigured."""
    if not isinstance(found := task_backends[alias], KafkaBackend):
        raise ImproperlyConfigured(f"TASKS[{alias!r}] is no KafkaBackend: name one with --backend")
    return found


def import_tasks() -> None:
    """Import the module `tasks` of each application, and the URLconf."""
    autodiscover_modules("tasks")
    if urls := getattr(settings, "ROOT_URLCONF", None):
        import_module(urls)  # The views import the tasks that are elsewhere.


def load_queue(alias: str, name: str) -> DjangoQueue:
    """In a child process, set up Django and return a queue."""
    if not apps.ready:
        django.setup()
    import_tasks()
    return backend_of(alias).queue(name)
