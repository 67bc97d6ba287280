"""A topic that is deleted and created again, and whose groups must then read every record.

The members of the groups are closed before each deletion. One that keeps running may keep its
position, which no broker can prevent.

Each new topic gets more records than the one before. An offset of the deleted topic is thus within
the log, and a group that inherits it skips records instead of resetting its position.
"""

from contextlib import suppress
from functools import partial

from minikafka import NewTopic
from minikafka.broker.peers.leaders import partition_of
from minikafka.protocol.errors import UnknownTopicOrPartition
from minikafka.sync import AdminClient, Producer
from minikafka.testing.ledger import Ledger

from ..support.agreement import Cluster
from ..support.waiting import carry_out
from .producers import PARTITIONS
from .readers import READERS, Reader, catch_up

RECREATED = "recreated"
MORE_RECORDS = 5 * PARTITIONS


class RecreatedTopic:
    """The topic, and for each library one group at each preferred coordinator."""

    def __init__(self, cluster: Cluster) -> None:
        """Create the topic; the cluster must have its topic of offsets already."""
        self._cluster = cluster
        self._readers = [
            Reader(client, RECREATED, group, "earliest")
            for client in READERS
            for group in self._find_groups(f"{RECREATED}-{client}")
        ]
        self.deletions = 0
        cluster.create_topic(RECREATED, PARTITIONS, replicas=len(cluster.brokers))

    def replace(self, admin: AdminClient) -> None:
        """Delete the topic, and create it again at once, even if a node is down."""
        nodes = list(self._cluster.brokers)
        replicas = {each: nodes[each:] + nodes[:each] for each in range(PARTITIONS)}
        topic = NewTopic(RECREATED, replica_assignments=replicas)
        with suppress(UnknownTopicOrPartition):  # An attempt that timed out has deleted it.
            carry_out(partial(admin.delete_topics, [RECREATED]))
        carry_out(partial(admin.create_topics, [topic]))
        self.deletions += 1

    def write_and_read(self) -> list[str]:
        """Fill the empty topic, let each group read it and commit, and return the faults."""
        bootstrap = self._cluster.bootstrap_servers
        ledger = self._new_ledger()
        values = [ledger.value(number) for number in range(ledger.sent_count)]
        with Producer(bootstrap_servers=bootstrap) as producer:
            for number, value in enumerate(values):
                producer.send(RECREATED, value, partition=number % PARTITIONS)
        written = [values[each::PARTITIONS] for each in range(PARTITIONS)]
        catch_up(bootstrap, self._readers, written)
        return [fault for each in self._readers for fault in self._take_faults(each)]

    def _take_faults(self, reader: Reader) -> list[str]:
        ledger = self._new_ledger()
        for partition, values in enumerate(reader.contents):
            ledger.read(partition, values)
        reader.forget()
        return [f"{reader.name}: {each}" for each in ledger.faults()]

    def _new_ledger(self) -> Ledger:
        """Return the records of the present topic, all acknowledged and none read."""
        ledger = Ledger(f"topic-{self.deletions}")
        for _ in range(MORE_RECORDS * (self.deletions + 1)):
            ledger.acknowledge(ledger.add())
        return ledger

    def _find_groups(self, prefix: str) -> list[str]:
        """Return a group id for each node, which is the preferred coordinator of that group."""
        with AdminClient(bootstrap_servers=self._cluster.bootstrap_servers) as admin:
            (offsets,) = admin.describe_topics(["__consumer_offsets"])
        nodes = {each.index: each.replicas[0] for each in offsets.partitions}
        groups = (f"{prefix}-{number}" for number in range(100))
        return list({nodes[partition_of(each, len(nodes))]: each for each in groups}.values())
