"""A Django project in this process, with a backend for SQLite and one for PostgreSQL."""

import django
from django.conf import settings

BACKEND = "minikafka.django_backend.backend.KafkaBackend"

settings.configure(
    INSTALLED_APPS=["minikafka.django_backend"],
    LOGGING_CONFIG=None,
    DATABASES={
        "default": {"ENGINE": "django.db.backends.sqlite3"},
        "postgres": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres"},
    },
    TASKS={
        alias: {"BACKEND": BACKEND, "QUEUES": [], "OPTIONS": {"database": alias, "partitions": 1}}
        for alias in ("default", "postgres")
    },
)
django.setup()
