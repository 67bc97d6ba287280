"""Database servers, and an application with an outbox on each of them."""

from contextlib import ExitStack

import pytest

from minikafka.tasks.outbox import courier, relay, sweeper
from minikafka.tasks.sending import close_senders

from ...django_backend import settings  # noqa: F401 - before anything imports a model
from ...django_backend.project import calls
from .applications import AlchemyApplication, DjangoApplication
from .servers import Servers
from .set_ups import CASES


@pytest.fixture(scope="module")
def servers():
    with ExitStack() as stack:
        yield Servers(stack)


@pytest.fixture
def route():
    """Return a function from the URL of a database to the one that the application uses."""
    return lambda url: url


@pytest.fixture(params=CASES)
def app(request, servers, route, tmp_path, shared_broker, monkeypatch):
    kind, driver, set_up, *_ = *request.param.split("-"), "plain"
    server, url = servers.find(driver, tmp_path)
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", shared_broker.bootstrap_servers)
    monkeypatch.setattr(courier, "IDLE_S", 0.2)
    monkeypatch.setattr(sweeper, "SWEEP_EVERY_S", 0.05)
    monkeypatch.setattr(relay, "HOLD_S", 3600)
    calls.clear()
    with ExitStack() as stack:
        if kind == "django":
            app = DjangoApplication(stack, server, route(url), set_up)
        else:
            app = AlchemyApplication(
                stack, server, route(url), set_up, has_session=kind == "session"
            )
        for topic in app.queue.names.topic, app.topic:
            shared_broker.create_topic(topic, 1, configs={"max.message.bytes": "50000"})
        yield app
        app.queue._relay.close()
        close_senders(app.queue._cluster)
        app.check_rollbacks()
