"""Publishes events in Django's transactions; docs/outbox.md#events describes them.

with transaction.atomic():
    order.save()
    outbox.publish("orders", b'{"id": 17}', key=b"alice")
"""

from asgiref.sync import sync_to_async
from django.core.exceptions import ImproperlyConfigured

from ..client.producer import Headers
from .backend import KafkaBackend
from .framework import task_backends

__all__ = ["apublish", "publish"]


def publish(
    topic: str,
    value: bytes | None,
    key: bytes | None = None,
    headers: Headers | None = None,
    *,
    backend: str = "default",
) -> str:
    """Insert an event in the current transaction, and return its id, which is a UUID.

    The record reaches its topic if and only if the transaction commits, at least once. `backend`
    is the alias in the setting TASKS whose database, cluster and workers it uses.

    Raises TypeError unless key, value and the values of headers are bytes or None; ValueError for
    an invalid topic name, a header `id`, or more than 1 MB; TransactionManagementError during a
    transaction of another database; and ImproperlyConfigured, as for SQLite without the option
    `transaction_mode` IMMEDIATE or EXCLUSIVE.
    """
    if not isinstance(found := task_backends[backend], KafkaBackend):
        raise ImproperlyConfigured(
            f"events need a KafkaBackend, and TASKS[{backend!r}] is none: name one with backend="
        )
    service = found.outbox_service()
    service.database.require_fit_for_events()
    event = service.new_event(topic, value, key, headers)
    service.database.add(event.row())
    return event.id


async def apublish(
    topic: str,
    value: bytes | None,
    key: bytes | None = None,
    headers: Headers | None = None,
    *,
    backend: str = "default",
) -> str:
    """Do the same as `publish` in async code."""
    return await sync_to_async(publish)(topic, value, key, headers, backend=backend)
