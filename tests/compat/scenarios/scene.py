"""What a scenario gets: a cluster, a client, and one name for its group and its topic."""

from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import ExitStack, contextmanager
from itertools import combinations
from typing import Any
from uuid import uuid4

from minikafka import ConfigChange, ConfigResource, NewTopic, sync

from ...kafka.apache_kafka import GROUP_SETTINGS, ApacheKafka
from ...support.agreement import Cluster, create_topics
from ...support.waiting import block_until
from .members import OURS, Client, Config, Consumer, ShareConsumer, Subscription

HEARTBEAT_MS = 200
GROUP_CONFIGS = {
    "consumer_heartbeat_interval_ms": HEARTBEAT_MS,
    "consumer_assignment_interval_ms": 0,
    "share_heartbeat_interval_ms": HEARTBEAT_MS,
    "share_assignment_interval_ms": 0,
    "share_auto_offset_reset": "earliest",
    "share_record_lock_duration_ms": 600_000,
}
"""Groups settle quickly, and no lock expires unless a scenario asks for it."""


def our_cluster(node_count: int) -> Cluster:
    """Return a cluster in which all groups have the same coordinators."""
    settings = GROUP_SETTINGS | {
        "offsets.topic.num.partitions": "1",
        "share.coordinator.state.topic.num.partitions": "1",
    }
    options = (f"-c{name}={value}" for name, value in settings.items())
    return Cluster("--flush=os", *options, nodes=node_count)


class Scene(ExitStack):
    """Closes its members at the end. Names of configs have underscores for dots."""

    def __init__(
        self, nodes: Cluster | ApacheKafka, admin: sync.AdminClient, client: Client
    ) -> None:
        super().__init__()
        self.name = f"scene-{uuid4().hex}"
        self.admin, self.servers = admin, nodes.bootstrap_servers
        self._nodes, self._client = nodes, client

    def create(
        self, partition_count: int = 1, replicas: Sequence[int] = (), **group_configs: object
    ) -> None:
        """Configure the group and create the topic; a node that knows the topic knows both."""
        configs = _dotted(GROUP_CONFIGS | group_configs)
        changes = [ConfigChange(name, str(value)) for name, value in configs.items()]
        self.admin.incremental_alter_configs({ConfigResource.group(self.name): changes})
        placed = NewTopic(self.name, replica_assignments={0: replicas})
        create_topics(self.servers, placed if replicas else NewTopic(self.name, partition_count))

    def create_topic(self, name: str, partition_count: int = 1, **configs: str) -> None:
        create_topics(self.servers, NewTopic(name, partition_count, configs=_dotted(configs)))

    def producer(self, **options: Any) -> sync.Producer:
        return sync.Producer(
            bootstrap_servers=self.servers, value_serializer=lambda n: b"%d" % n, **options
        )

    def write(self, *batches: Iterable[int], partition: int = 0, topic: str = "") -> None:
        """Write each of the arguments as one batch."""
        with self.producer() as producer:
            for values in batches:
                for sent in producer.send_many(topic or self.name, values, partition=partition):
                    sent.result()

    def config(self, **config: object) -> Config:
        return _dotted({"bootstrap_servers": self.servers} | config)

    def consumer(self, subscription: Subscription = "", **config: object) -> Consumer:
        """Start a member with the consumer protocol; by default it subscribes to the topic."""
        defaults = {"group_protocol": "consumer", "auto_offset_reset": "earliest"}
        config = self._member_config(defaults | {"enable_auto_commit": False} | config)
        return self._until_the_end(self._client.consumer(config, subscription or [self.name]))

    def share_consumer(self, **config: object) -> ShareConsumer:
        """Start a member, by default with explicit acknowledgement."""
        config = self._member_config({"share_acknowledgement_mode": "explicit"} | config)
        return self._until_the_end(self._client.share_consumer(config, self.name))

    def bystander(self, topic: str = "") -> ShareConsumer:
        """Start a member of our client, which acquires records only during its polls.

        Java's sometimes fetches once more after a poll, and so takes the records of other members.
        """
        config = self._member_config({"share_acknowledgement_mode": "explicit"})
        return self._until_the_end(OURS.share_consumer(config, topic or self.name))

    def describe(self) -> Any:
        return self.admin.describe_groups([self.name])[self.name]

    def leader(self, topic: str, partition: int = 0) -> int:
        return self.admin.describe_topics([topic])[0].partitions[partition].leader

    @contextmanager
    def killed(self, node_id: int) -> Generator[None]:
        """Kill a node with SIGKILL, and start it again: a single one at once, else at the end."""
        if isinstance(self._nodes, ApacheKafka):
            self._nodes.stop()
        else:
            self._nodes.brokers[node_id].kill()
        if "," not in self.servers:
            self._nodes.start()
            yield
            return
        try:
            yield
        finally:
            self._nodes.start()
            block_until(self._is_in_sync)

    def _is_in_sync(self) -> bool:
        topics = self.admin.describe_topics(self.admin.list_topics(include_internal=True))
        partitions = (each for topic in topics for each in topic.partitions)
        return all(set(each.replicas) == set(each.in_sync_replicas) for each in partitions)

    def _member_config(self, config: Config) -> Config:
        return self.config(group_id=self.name, fetch_max_wait_ms=HEARTBEAT_MS, **config)

    def _until_the_end[Member: (Consumer, ShareConsumer)](self, member: Member) -> Member:
        self.callback(member.close)
        return member


def poll_until(condition: Callable[[], object], *members: Consumer) -> None:
    """Poll the members until a condition holds; no partition may have two owners meanwhile."""

    def poll() -> object:
        for each in members:
            each.poll()
            assert not any(one.owned & other.owned for one, other in combinations(members, 2))
        return condition()

    block_until(poll, lambda: [(each.owned, each.values) for each in members])


def _dotted(configs: Config) -> Config:
    return {name.replace("_", "."): value for name, value in configs.items()}
