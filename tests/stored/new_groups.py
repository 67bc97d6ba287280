"""A classic group that reads during a rolling upgrade, and the new kinds of group after it."""

import threading

import pytest

from minikafka import KafkaError, TopicPartition
from minikafka.sync import AdminClient, Consumer, ShareConsumer
from minikafka.transport.connection import UnsupportedByCluster

from ..chaos.cluster_trial import ClusterTrial
from ..chaos.progress import Progress
from ..history.workload import PARTITIONS, TOPIC
from ..support.waiting import DEADLINE_S

GROUP, SHARE_GROUP = "migrating", "sharing"
POLL_MS = 200
DEADLINE_MS = int(DEADLINE_S * 1000)


class Migration(Progress):
    """A group whose members fail if they skip a record, or get a committed one again."""

    def __init__(self, trial: ClusterTrial) -> None:
        """Start the classic member; the trial waits for its commits after each fault."""
        super().__init__(GROUP)
        self._trial = trial
        self._bootstrap = trial.cluster.bootstrap_servers
        self._read = dict.fromkeys(PARTITIONS, 0)
        self._committed = dict.fromkeys(PARTITIONS, 0)
        self._committers: dict[int, str] = {}
        """The protocol of the member that has last committed each partition."""
        self._classic_ends = threading.Event()
        trial.load.begin(_read, self, "classic")

    def check_refusals(self) -> None:
        """Check that members of the new kinds get an error instead of a timeout."""
        options = {"bootstrap_servers": self._bootstrap}
        consumer = Consumer(TOPIC, group_id=GROUP, group_protocol="consumer", **options)
        for member in (consumer, ShareConsumer(TOPIC, group_id=SHARE_GROUP, **options)):
            with pytest.raises(UnsupportedByCluster), member:
                member.getone(DEADLINE_MS)

    def migrate(self) -> None:
        """Add a member with the consumer protocol, and then let the classic one leave."""
        load = self._trial.load
        load.wait(self._works_as_share_group)
        load.begin(_read, self, "consumer")
        load.wait(lambda: set(self._committers.values()) == {"classic", "consumer"})
        self._classic_ends.set()
        load.wait(lambda: set(self._committers.values()) == {"consumer"})
        with AdminClient(bootstrap_servers=self._bootstrap) as admin:
            types = {each.group_id: each.type for each in admin.list_groups()}
        assert (types[GROUP], types[SHARE_GROUP]) == ("consumer", "share")

    def _works_as_share_group(self) -> bool:
        """Accept a record; return False while a broker does not know of the last upgrade."""
        member = ShareConsumer(TOPIC, group_id=SHARE_GROUP, bootstrap_servers=self._bootstrap)
        try:
            with member:
                member.getone(DEADLINE_MS)
                return not member.commit()
        except UnsupportedByCluster:
            return False

    def has_ended(self, protocol: str) -> bool:
        """Whether the member with this protocol has to leave."""
        return protocol == "classic" and self._classic_ends.is_set()

    def poll(self, consumer: Consumer, protocol: str) -> None:
        """Check the next records, and commit them."""
        committed, offsets = dict(self._committed), dict[TopicPartition, int]()
        for name, records in consumer.getmany(POLL_MS).items():
            index, end = name.partition, records[-1].offset + 1
            assert committed[index] <= records[0].offset <= self._read[index], name
            self._read[index], offsets[name] = max(self._read[index], end), end
        if offsets:
            try:
                consumer.commit(offsets)
            except KafkaError:
                return  # A later commit includes them, or they are read again.
            self._committed |= {name.partition: end for name, end in offsets.items()}
            self._committers |= {name.partition: protocol for name in offsets}
            self.acknowledged_count += 1


def _read(bootstrap: str, group: Migration, protocol: str, stop: threading.Event) -> None:
    with Consumer(
        TOPIC,
        bootstrap_servers=bootstrap,
        group_id=GROUP,
        group_protocol=protocol,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    ) as consumer:
        while not (stop.is_set() or group.has_ended(protocol)):
            group.poll(consumer, protocol)
