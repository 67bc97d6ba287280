"""A Django project in this process, with a backend for each kind of database."""

from importlib.util import find_spec

import django
import pymysql
from django.conf import settings

BACKEND = "minikafka.django_backend.backend.KafkaBackend"

if not find_spec("MySQLdb"):  # To install mysqlclient takes a compiler.
    pymysql.install_as_MySQLdb()
settings.configure(
    INSTALLED_APPS=["minikafka.django_backend"],
    LOGGING_CONFIG=None,
    SECRET_KEY="none",
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.sqlite3",
            "OPTIONS": {"transaction_mode": "immediate"},
        },
        "postgres": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres"},
        "mysql": {"ENGINE": "django.db.backends.mysql"},
    },
    TASKS={
        alias: {"BACKEND": BACKEND, "QUEUES": [], "OPTIONS": {"database": alias, "partitions": 1}}
        for alias in ("default", "postgres", "mysql")
    },
)
django.setup()
