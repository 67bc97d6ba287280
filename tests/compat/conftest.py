"""Fixtures that run a test once for each client that can do what the test asks for."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from confluent_kafka import Producer

from minikafka.testing.broker import Broker

from ..support.adapters.client import AdminClient, Client
from ..support.adapters.confluent_client import ConfluentClient
from ..support.adapters.kcat_client import PROGRAM
from ..support.waiting import DEADLINE_S
from .libraries import ADMIN_CLIENTS, CLIENTS


def pytest_itemcollected(item: pytest.Item) -> None:
    """These tests start real nodes, and some clients leave sockets to the garbage collector."""
    item.add_marker("slow")
    item.add_marker(pytest.mark.filterwarnings("ignore::ResourceWarning"))


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Skip what needs kcat where there is none."""
    if PROGRAM is None:
        without = pytest.mark.skip(reason="kcat is not installed (Debian: apt-get install kcat)")
        for item in items:
            if "kcat" in item.name:
                item.add_marker(without)


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Run a test once for each client, or for each pair of `writer` and `reader`.

    A test that asks for a `codec` as well gets those of its client; `admin` is a client that can
    change the cluster.
    """
    if "codec" in metafunc.fixturenames:
        pairs = [(each, codec) for each in CLIENTS for codec in each.codecs]
        names = [f"{each.name}-{codec}" for each, codec in pairs]
        metafunc.parametrize(("client", "codec"), pairs, ids=names, indirect=["client"])
        return
    for fixture in {"client", "stranger", "writer", "reader", "admin"} & set(metafunc.fixturenames):
        classes = ADMIN_CLIENTS if fixture == "admin" else CLIENTS
        metafunc.parametrize(fixture, classes, ids=lambda each: each.name, indirect=True)


def _new_client(request: pytest.FixtureRequest, shared_broker: Broker) -> Iterator[Client]:
    with closing(request.param(shared_broker.bootstrap_servers)) as client:
        yield client


client, writer, reader, admin = (
    pytest.fixture(name=name)(_new_client) for name in ("client", "writer", "reader", "admin")
)
"""Each client in turn; a `writer` is combined with each `reader`, an `admin` can create topics."""


@pytest.fixture
def anybody(shared_broker: Broker) -> Iterator[AdminClient]:
    """One client, for what a test needs done but is not about."""
    with closing(ConfluentClient(shared_broker.bootstrap_servers)) as client:
        yield client


@pytest.fixture
def topic(request: pytest.FixtureRequest) -> str:
    """The name of a topic that no other test uses; it is not created."""
    name = f"{request.path.stem}-{request.node.name}"
    return "".join(each if each.isalnum() else "-" for each in name)


@pytest.fixture
def stranger(request: pytest.FixtureRequest, strict_broker: Broker) -> Iterator[Client]:
    """Each client in turn, where topics are not created by asking for them."""
    with closing(request.param(strict_broker.bootstrap_servers)) as client:
        yield client


@pytest.fixture(scope="session")
def strict_broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broker]:
    """A node that creates topics only when it is told to."""
    data_dir: Path = tmp_path_factory.mktemp("strict") / "node-1"
    with Broker("-c", "auto.create.topics.enable=false", data_dir=data_dir) as node:
        yield node


@pytest.fixture(scope="module")
def mock_cluster() -> Iterator[str]:
    """The addresses of three brokers that live inside librdkafka, as long as their producer."""
    options = {"test.mock.num.brokers": 3, "bootstrap.servers": "replaced", "log_level": 0}
    owner = Producer(options)
    brokers = owner.list_topics(timeout=DEADLINE_S).brokers.values()
    yield ",".join(f"{each.host}:{each.port}" for each in brokers)
    owner.close()
