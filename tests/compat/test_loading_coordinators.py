"""Clients with their default settings go on while their coordinators need seconds to load.

Each client has a transactional producer that commits all the time, and a consumer in a group.
"""

import itertools
import re
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial

import pytest

from minikafka import ElectionType
from minikafka.protocol.errors import PreferredLeaderNotAvailable, RequestTimedOut
from minikafka.sync import AdminClient
from minikafka.testing import Broker

from ..support.adapters.kafka_python_client import kafka
from ..support.adapters.transactions import missing, transactions_of
from ..support.agreement import Cluster
from ..support.waiting import block_until

CLIENTS = ("aiokafka", "confluent", "kafka-python", "kafkajs", "Java")
SLOW_LOAD = """
import asyncio
from minikafka.broker.coordinator.shard import Shard

async def wait_longer(shard, wait=Shard.wait_for_high_watermark):
    await asyncio.sleep(4)
    await wait(shard)

Shard.wait_for_high_watermark = wait_longer
"""
"""Makes a load longer than the heartbeat interval of all clients, however fast the machine is."""
PAUSE_S = 0.2
OPTIONS = (
    "-cbroker.session.timeout.ms=30000",
    "-ccontroller.quorum.fetch.timeout.ms=5000",
    "-coffsets.topic.num.partitions=3",
    "-ctransaction.state.log.num.partitions=3",
)
"""The nodes stop cleanly, so they need no short timeouts, which a busy machine would exceed."""
KAFKAJS_GIVES_UP = re.compile(
    "KafkaJSNumberOfRetriesExceeded|KafkaJSConnection|COORDINATOR|Failed to find group coordinator"
)
"""The producer of kafkajs retries few requests, and only five times. So it raises these errors with
Kafka too, and the application has to start it again. The last one follows a refused connection
during FindCoordinator, and reaches the application with a generic type."""


class Application:
    """The producer and the consumer of one client, with a topic that has the name of the client."""

    def __init__(self, name: str, bootstrap: str, stack: ExitStack) -> None:
        self.name = name
        self.committed: list[str] = []
        self._consumer = stack.enter_context(closing(transactions_of(name, bootstrap)))
        self._consumer.follow(name)
        self._stopped = threading.Event()
        self._producing = stack.enter_context(ThreadPoolExecutor(1)).submit(self._run, bootstrap)
        stack.callback(self._stopped.set)

    def check_progress(self) -> None:
        """Wait until two more transactions are committed, and all so far are read."""
        count = len(self.committed) + 2

        def has_read_them() -> bool:
            if self._producing.done():
                self._producing.result()
            read = set(self._consumer.followed())
            return len(self.committed) >= count and read.issuperset(self.committed[:count])

        block_until(has_read_them)

    def _run(self, bootstrap: str) -> None:
        name, is_started = self.name, False
        with closing(transactions_of(name, bootstrap)) as client:
            for value in map(str, itertools.count()):
                if self._stopped.wait(PAUSE_S):
                    return
                try:
                    if not is_started:
                        client.start("producer", name)
                    is_started = True
                    client.begin("producer")
                    client.send("producer", name, value.encode())
                    client.commit("producer")
                except client.error as error:
                    if name != "kafkajs" or not KAFKAJS_GIVES_UP.search(str(error)):
                        raise
                    is_started = False
                else:
                    self.committed.append(value)


@contextmanager
def running(names: Sequence[str], nodes: Broker | Cluster) -> Iterator[Callable[[], None]]:
    """Run the applications; yield a function that waits until all of them have made progress."""
    for name in names:
        if reason := missing(name):
            pytest.skip(reason)
        nodes.create_topic(name, 1)
    with ExitStack() as stack:
        applications = [Application(name, nodes.bootstrap_servers, stack) for name in names]

        def check_progress() -> None:
            for each in applications:
                each.check_progress()

        check_progress()
        yield check_progress


@pytest.fixture(autouse=True)
def keep_requests_of_kafka_python(monkeypatch):
    """Avoid a fault of its producer, which has nothing to do with the broker's responses.

    If the connection to its coordinator is refused, it drops the request and waits for ever.
    """
    client = kafka.net.compat.KafkaNetClient
    await_ready = client.await_ready

    def is_ready(*arguments, **options) -> bool:
        try:
            return await_ready(*arguments, **options)
        except kafka.errors.KafkaConnectionError:
            return False

    monkeypatch.setattr(client, "await_ready", is_ready)


@pytest.fixture
def slow_load(tmp_path) -> dict[str, str]:
    """The environment of a node whose coordinators load slowly."""
    (tmp_path / "sitecustomize.py").write_text(SLOW_LOAD)
    return {"PYTHONPATH": str(tmp_path)}


@pytest.mark.long_except("aiokafka")
@pytest.mark.parametrize("names", [("aiokafka",), CLIENTS], ids=["aiokafka", "all"])
def test_clients_go_on_after_a_restart(names, slow_load):
    with Broker() as node, running(names, node) as check_progress:
        assert node.stop() == 0
        node.environment = slow_load
        node.start()
        check_progress()


@pytest.mark.long
def test_clients_go_on_when_the_leaders_move(slow_load):
    """Each node hands over its partitions when it stops, and gets them back after its start."""
    cluster = Cluster(*OPTIONS, environment=slow_load)
    with cluster, running(CLIENTS, cluster) as check_progress:
        for node in cluster.brokers.values():
            assert node.stop() == 0
            node.start()
            check_progress()
            block_until(partial(elect_preferred_leaders, cluster))
            check_progress()


def elect_preferred_leaders(cluster: Cluster) -> bool:
    """Return False while a preferred replica is not in sync."""
    try:
        with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:
            admin.elect_leaders(ElectionType.PREFERRED)
    except PreferredLeaderNotAvailable, RequestTimedOut:
        return False
    return True
