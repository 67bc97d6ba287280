"""A registry without HTTP and without a cluster, and a client for real ones."""

from collections.abc import Iterator

import pytest

from minikafka.registry.parsers import Parsers
from minikafka.registry.server import RegistryServer
from minikafka.registry.settings import Settings
from minikafka.testing import Broker, Registry

from ..support.commands import minikafka as minikafka
from ..support.registries import Api, MemoryStore


@pytest.fixture
async def api() -> Api:
    """An empty registry in memory."""
    server = RegistryServer(Settings("127.0.0.1:1"))
    server.store, server.parsers = MemoryStore(), Parsers(in_process=True)
    return Api(server)


@pytest.fixture(scope="module")
def registry(shared_broker: Broker) -> Iterator[Registry]:
    """A real registry for the tests of one file."""
    with Registry(shared_broker) as running:
        yield running
