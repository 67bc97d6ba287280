"""The Django application that has the outbox and the command."""

from importlib import import_module
from typing import TYPE_CHECKING

from django.apps import AppConfig

from ..tasks.known_queues import FINDERS

if TYPE_CHECKING:
    from ..tasks.queue import Queue


class MinikafkaConfig(AppConfig):
    """Its label is the prefix of the table."""

    name = "minikafka.django_backend"
    label = "minikafka"

    def ready(self) -> None:
        """Register the checks of the setting TASKS, also if nothing has imported a task yet."""
        from .framework import base

        import_module(".checks", base.__package__)
        FINDERS.add(_queues_named)


def _queues_named(name: str) -> list[Queue]:
    """Return the default backend's queue with this name, or else those of the other backends."""
    from .backend import KafkaBackend  # Imported on use, because Django loads this module first.
    from .framework import task_backends

    backends = {
        each.alias: each
        for each in task_backends.all()
        if isinstance(each, KafkaBackend) and (not each.queues or name in each.queues)
    }
    chosen = [backends["default"]] if "default" in backends else backends.values()
    return [each.queue(name) for each in chosen]
