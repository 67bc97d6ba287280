"""The events of an outbox, with Apache Kafka in place of our broker."""

import pytest

from minikafka.testing.external import ExternalKafka

from ..tasks.outbox.fixtures import app as app
from ..tasks.outbox.fixtures import route as route
from ..tasks.outbox.fixtures import servers as servers
from ..tasks.outbox.test_event_order import check_the_order
from ..tasks.outbox.test_events import check_refused_events, on_sqlite

pytestmark = [pytest.mark.long, on_sqlite]


@pytest.fixture
def shared_broker(empty_kafka):
    with ExternalKafka(empty_kafka.bootstrap_servers) as kafka:
        yield kafka


def test_events_keep_both_promises_through_kills_and_freezes(app, shared_broker):
    check_the_order(app, shared_broker, 20)


def test_a_refused_event_holds_back_only_its_key(app, shared_broker, caplog, monkeypatch):
    check_refused_events(app, shared_broker, caplog, monkeypatch)
