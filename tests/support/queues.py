"""A task queue for each test, and the configs of its topics."""

import uuid

import pytest

from minikafka import ConfigResource
from minikafka.sync import AdminClient
from minikafka.tasks import Queue
from minikafka.testing import Broker, Queues


@pytest.fixture
def name() -> str:
    return uuid.uuid4().hex


@pytest.fixture
def queue(name: str, queues: Queues) -> Queue:
    return Queue(name)


def configs(broker: Broker, resource: ConfigResource) -> dict[str, str | None]:
    with AdminClient(**broker.client_options) as admin:
        return {name: e.value for name, e in admin.describe_configs([resource])[resource].items()}
