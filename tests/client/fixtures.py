"""Scripted brokers and groups, and an admin client of a real broker."""

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping

import pytest

from minikafka import AdminClient
from minikafka.testing.broker import Broker

from ..support.patient_loop import PatientLoop
from ..transport.scripted_broker import ScriptedBroker
from .cluster import Cluster
from .coordination import FIND_COORDINATOR, coordinated_by
from .scripted_group import ScriptedConsumerGroup, ScriptedGroup

BROKER_PROCESSES = {"broker", "shared_broker"}
"""The fixtures with brokers that do not stand still together with the client."""


def pytest_asyncio_loop_factories(
    item: pytest.Function,
) -> Mapping[str, Callable[[], asyncio.AbstractEventLoop]]:
    """Use a patient loop for tests with scripted brokers."""
    if item.get_closest_marker("broker_process") or BROKER_PROCESSES & {*item.fixturenames}:
        return {"asyncio": asyncio.new_event_loop}
    return {"patient": PatientLoop}


@pytest.fixture
async def cluster() -> AsyncIterator[Cluster]:
    """The metadata of a scripted broker, which coordinates every group."""
    async with ScriptedBroker({FIND_COORDINATOR: coordinated_by(1)}) as broker:
        yield Cluster(broker)


@pytest.fixture
def scripted(cluster: Cluster) -> ScriptedBroker:
    """A scripted broker that leads t-0."""
    return cluster.brokers[1]


@pytest.fixture
def group_protocol() -> str:
    """The protocol of the test's group; a module may run its tests with both."""
    return "classic"


@pytest.fixture
def group(scripted: ScriptedBroker, group_protocol: str) -> ScriptedGroup:
    """The group `g`; each partition of `t` has the records 0 to 9."""
    return (ScriptedGroup if group_protocol == "classic" else ScriptedConsumerGroup)(scripted)


@pytest.fixture
async def admin(shared_broker: Broker) -> AsyncIterator[AdminClient]:
    """An admin client of the shared broker."""
    async with AdminClient(bootstrap_servers=shared_broker.bootstrap_servers) as admin:
        yield admin
