"""A leader is killed while a client with its default settings writes and reads.

Two settings are ours: acks=all, without which aiokafka waits for nobody but the leader, and the
idempotence that the client has by default; aiokafka has none, and may write a record twice.
"""

import threading
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from minikafka import NewTopic
from minikafka.protocol.records import Record

from ..chaos.producers import PARTITIONS, PRODUCERS, Sent, faults_of
from ..support.adapters.aiokafka_client import AiokafkaClient
from ..support.adapters.client import Client
from ..support.adapters.confluent_client import ConfluentClient
from ..support.adapters.kafka_python_client import KafkaPythonClient
from ..support.adapters.minikafka_client import MinikafkaClient
from ..support.agreement import Cluster, create_topics
from ..support.waiting import block_until

pytestmark = pytest.mark.heavy

CLIENTS = (ConfluentClient, KafkaPythonClient, AiokafkaClient, MinikafkaClient)
AT_ONCE = 200
MORE = 1000
"""So many records are acknowledged before the kill, and again after it."""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    """Three nodes; who is killed comes back."""
    with Cluster() as cluster:
        yield cluster


class Reader:
    """Reads one partition from its start, with one consumer after the other."""

    def __init__(self, client: Client, topic: str, partition: int) -> None:
        self.records: list[Record] = []
        self._read: Callable[[int], list[Record]] = lambda count: client.read(
            topic, count, partition, len(self.records)
        )

    def run(self, stop: threading.Event) -> None:
        """Until told to stop."""
        while not stop.is_set():
            self.records += self._read(AT_ONCE)

    def finish(self, end_offset: int) -> list[Record]:
        """All records."""
        self.records += self._read(end_offset - len(self.records))
        return self.records


@pytest.mark.long_except("confluent", "minikafka")
@pytest.mark.parametrize("client_class", CLIENTS, ids=lambda each: each.name)
def test_a_client_with_its_defaults_gets_over_the_death_of_a_leader(cluster, client_class):
    name = client_class.name
    topic, is_idempotent = f"failover-{name}", name != "aiokafka"
    nodes = deque(cluster.brokers)
    # Another node leads than in the previous test, whose leader has just restarted.
    nodes.rotate(CLIENTS.index(client_class))
    leader = nodes[0]  # A node that is asked for it may not know the new topic yet.
    replicas = {}
    for partition in range(PARTITIONS):
        replicas[partition] = tuple(nodes)
        nodes.rotate(1)
    create_topics(cluster.bootstrap_servers, NewTopic(topic, replica_assignments=replicas))
    client, ledger = client_class(cluster.bootstrap_servers), Sent(name)
    reader = Reader(client, topic, 0)
    stop_writing, stop_reading = threading.Event(), threading.Event()
    with ThreadPoolExecutor(2) as threads:
        writing = threads.submit(
            PRODUCERS[name], cluster.bootstrap_servers, topic, ledger, is_idempotent, stop_writing
        )
        reading = threads.submit(reader.run, stop_reading)
        try:
            block_until(lambda: ledger.acknowledged_count > MORE and len(reader.records) > AT_ONCE)
            cluster.brokers[leader].kill()
            acknowledged, read = ledger.acknowledged_count, len(reader.records)
            block_until(lambda: ledger.acknowledged_count > acknowledged + MORE)
            block_until(lambda: len(reader.records) > read + AT_ONCE)
        finally:
            stop_reading.set()
            reading.result()
            stop_writing.set()
            writing.result()
    # The node stays dead until everything is read, so that nothing comes from it.
    others = [client.read(topic, client.watermarks(topic, each)[1], each) for each in (1, 2)]
    partitions = [reader.finish(client.watermarks(topic)[1]), *others]
    cluster.brokers[leader].start()
    assert not faults_of({name: ledger}, partitions, is_idempotent)
