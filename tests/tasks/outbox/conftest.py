"""An application for each case of set_ups.py, with a real database and a real broker."""

import pytest

from minikafka.tasks import Job

from .fixtures import app as app
from .fixtures import route as route
from .fixtures import servers as servers


@pytest.fixture
def sent(app, shared_broker):
    """Return a function for the argument of each record in a queue, with repeats."""
    return lambda queue=app.queue: sorted(
        Job.parse(each.value).args[0] for each in shared_broker.records(queue.names.topic)
    )
