"""The Django application that has the outbox and the command."""

from importlib import import_module

from django.apps import AppConfig


class MinikafkaConfig(AppConfig):
    """Its label is the prefix of the table."""

    name = "minikafka.django_backend"
    label = "minikafka"

    def ready(self) -> None:
        """Register the checks of the setting TASKS, also if nothing has imported a task yet."""
        from .framework import base

        import_module(".checks", base.__package__)
