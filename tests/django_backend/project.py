"""The tasks of the project in settings.py."""

import asyncio
import contextlib

from django.db import connections

from minikafka.django_backend.framework import base
from minikafka.django_backend.models import OutboxJob
from minikafka.tasks import Reject, Retry

calls = []


@base.task
def note(value):
    calls.append(value)
    return value


@base.task(takes_context=True, max_attempts=2, retry_backoff_s=3600)
def fail(context, text):
    calls.append((context.task_result.id, context.attempt))
    raise KeyError(text)


@base.task
def query(database):
    calls.append(OutboxJob.objects.using(database).count())
    calls.append(connections[database].connection)


@base.task
async def aquery(database):
    calls.append(await OutboxJob.objects.using(database).acount())


@base.task(timeout_s=0.01, max_attempts=1)
async def hang():
    await asyncio.Event().wait()


@base.task(max_attempts=2)
def wait():
    raise Retry(after_s=0)


@base.task
def reject():
    raise Reject("invalid")


@base.task
async def note_loop():
    await OutboxJob.objects.acount()
    calls.append(asyncio.get_running_loop())


@contextlib.asynccontextmanager
async def lifespan():
    calls.append(asyncio.get_running_loop())
    yield
    calls.append(asyncio.get_running_loop())


def plain():
    calls.append("plain")
