"""The blocking view of a cluster, its brokers, topics and partitions; see `sync.py`."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Self

from .. import cluster
from ..cluster import StoredTopics, Topics
from ..options.config import options_of
from ..public_path import repr_in
from .background_loop import BackgroundLoop, background_loop
from .wrappers import blocking, finishing, iterating, same_options, starting


class Cluster:
    """A read-only view of a cluster."""

    __repr__ = repr_in("minikafka.sync")

    @same_options(cluster.Cluster)
    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self._asyncio_client = cluster.Cluster(*args, **kwargs)
        self._background = background_loop()

    @classmethod
    def from_config(cls, config: Mapping[str, object]) -> Self:
        """Create a cluster view from options with Java names, as strings or typed (see config).

        Raises ValueError for an option that is unknown or not supported.
        """
        return cls(**options_of(cls, config))

    start = starting(cluster.Cluster.start)
    __enter__ = starting(cluster.Cluster.__aenter__)
    close = finishing(cluster.Cluster.close)
    __exit__ = finishing(cluster.Cluster.__aexit__)

    @property
    def id(self) -> str | None:
        """The cluster's id; None if the broker does not send it."""
        return self._asyncio_client.id

    @property
    def brokers(self) -> tuple[Broker, ...]:
        """The live brokers, in order of id."""
        views = self._asyncio_client.brokers
        return tuple(Broker(each.id, each.running, self._background) for each in views)

    @property
    def topics(self) -> Topics[Topic]:
        """All topics, including internal ones."""
        topics = self._asyncio_client.topics.items()
        return Topics((name, Topic(view, self._background)) for name, view in topics)

    refresh = blocking(cluster.Cluster.refresh)
    offsets = blocking(cluster.Cluster.offsets)
    groups = blocking(cluster.Cluster.groups)
    node_events = blocking(cluster.Cluster.node_events)
    share_windows = blocking(cluster.Cluster.share_windows)
    security_report = blocking(cluster.Cluster.security_report)
    storage_report = blocking(cluster.Cluster.storage_report)
    link_report = blocking(cluster.Cluster.link_report)
    events = iterating(cluster.Cluster.events)


class Topic:
    """A topic and its partitions."""

    def __init__(self, view: cluster.Topic, background: BackgroundLoop) -> None:
        """Created by a Cluster."""
        self._view = view
        self._background = background

    def __repr__(self) -> str:
        return repr(self._view)

    @property
    def name(self) -> str:
        """The name of the topic."""
        return self._view.name

    @property
    def id(self) -> bytes:
        """The topic's id: 16 bytes, zeros if unknown; a recreated topic has another id."""
        return self._view.id

    @property
    def is_internal(self) -> bool:
        """Whether the cluster itself uses this topic, such as __consumer_offsets."""
        return self._view.is_internal

    @property
    def partitions(self) -> tuple[Partition, ...]:
        """The partitions, in order of index."""
        return tuple(Partition(each, self._background) for each in self._view.partitions)


class Partition:
    """A partition: its replicas, their offsets and their segments."""

    def __init__(self, view: cluster.Partition, background: BackgroundLoop) -> None:
        """Created by a Topic."""
        self._asyncio_client = view
        self._background = background

    def __repr__(self) -> str:
        return repr(self._asyncio_client)

    @property
    def topic(self) -> str:
        """The name of the topic."""
        return self._asyncio_client.topic

    @property
    def index(self) -> int:
        """The index of the partition in its topic."""
        return self._asyncio_client.index

    @property
    def leader(self) -> int | None:
        """The id of the leader; None if there is none."""
        return self._asyncio_client.leader

    @property
    def leader_epoch(self) -> int:
        """The number of leader changes so far; -1 if the broker does not send it."""
        return self._asyncio_client.leader_epoch

    @property
    def replicas(self) -> tuple[int, ...]:
        """The ids of the brokers with a replica, including those that still have to create it."""
        return self._asyncio_client.replicas

    @property
    def in_sync_replicas(self) -> tuple[int, ...]:
        """The ids of the brokers whose replicas have all acknowledged records."""
        return self._asyncio_client.in_sync_replicas

    offsets = blocking(cluster.Partition.offsets)
    segments = blocking(cluster.Partition.segments)
    movements = blocking(cluster.Partition.movements)


class Replica(Partition):
    """A partition as one broker stores it, with the offsets and segments of that broker's log."""

    def __init__(self, view: cluster.Replica, background: BackgroundLoop) -> None:
        """Created by a BrokerTopic."""
        super().__init__(view, background)
        self._replica = view

    @property
    def broker_id(self) -> int:
        """The id of the broker that stores this replica."""
        return self._replica.broker_id

    @property
    def is_leader(self) -> bool:
        """Whether this broker leads the partition."""
        return self._replica.is_leader

    @property
    def is_in_sync(self) -> bool:
        """Whether this replica is one of the in-sync replicas."""
        return self._replica.is_in_sync

    def offsets(self, replica: int | None = None) -> cluster.PartitionOffsets:
        """Return the offsets of this replica, or of the one on another broker."""
        return self._background.run(self._replica.offsets(replica))

    def segments(self, replica: int | None = None) -> tuple[cluster.Segment, ...]:
        """Return the segments of this replica, or of the one on another broker, in order."""
        return self._background.run(self._replica.segments(replica))


class BrokerTopic(Topic):
    """The part of a topic that one broker stores."""

    def __init__(self, view: cluster.BrokerTopic, background: BackgroundLoop) -> None:
        """Created by a Broker."""
        super().__init__(view, background)
        self._stored = view

    @property
    def broker_id(self) -> int:
        """The id of the broker."""
        return self._stored.broker_id

    @property
    def partitions(self) -> tuple[Replica, ...]:
        """The partitions with a replica on this broker, in order of index."""
        return tuple(Replica(each, self._background) for each in self._stored.partitions)


# A subclass, because programs compare these brokers, and use them as the asyncio client's.
@dataclass(frozen=True, slots=True)
class Broker(cluster.Broker):
    """A live broker, with its advertised address and its topics."""

    _background: BackgroundLoop = field(repr=False, compare=False)

    @property
    def topics(self) -> Topics[BrokerTopic]:  # pyright: ignore[reportIncompatibleMethodOverride]
        """The topics of which this broker stores a partition, including internal ones."""
        views = cluster.Broker(self.id, self.running).topics.items()
        return StoredTopics((name, BrokerTopic(view, self._background)) for name, view in views)
