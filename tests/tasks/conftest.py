"""A broker for the queues of one file, and a queue for each test."""

from collections.abc import Iterator

import pytest

from minikafka.tasks import Queue
from minikafka.testing import Broker, Queues

from ..support.queues import name as name
from ..support.queues import queue as queue


@pytest.fixture
def queues(shared_broker: Broker) -> Iterator[Queues]:
    with Queues(shared_broker) as redirected:
        yield redirected


@pytest.fixture(params=[True, False], ids=["share", "fallback"])
def any_queue(request: pytest.FixtureRequest, name: str, queues: Queues) -> Queue:
    return Queue(name, share=request.param)
