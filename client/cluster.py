"""A read-only view of a cluster: brokers, topics, partitions, segments and groups.

Cluster ─┬─ brokers ── Broker ── BrokerTopic ── Replica ──── Segment    what each broker stores
         └─ topics ───────────── Topic ──────── Partition ── Segment    each partition once

async with Cluster(bootstrap_servers="localhost:9092") as cluster:
    for broker in cluster.brokers: print(broker.id, broker.host, broker.is_controller)
    partition = cluster.topics["orders"].partitions[0]
    print(partition.leader, await partition.offsets())
    for segment in await partition.segments(): print(segment.base_offset, segment.size_bytes)
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable, Sequence
from dataclasses import dataclass, field
from random import Random
from typing import Final, NamedTuple, Unpack

from ..protocol.api.metadata import MetadataRequest, MetadataResponse
from ..protocol.control import (
    MAX_ELEMENTS,
    CheckLinks,
    CheckSecurity,
    CheckStorage,
    DescribeSegments,
    DescribeWindows,
    Event,
    Events,
    LinkReport,
    Movements,
    NodeEvents,
    ReadEvents,
    ReadNodeEvents,
    SecurityReport,
    Segment,
    Segments,
    ShareWindow,
    StorageReport,
    WatchPartition,
    Windows,
)
from ..protocol.errors import ErrorCode, KafkaError
from ..protocol.primitives import ProtocolError
from ..protocol.topic_partition import TopicPartition
from .administration.groups import GroupDescription, describe_group, list_groups
from .client import Client
from .errors import CannotConnect, UnsupportedByCluster
from .network import requests
from .network.control_plane import ControlPlane
from .network.metadata import NO_LEADER, BrokerAddress, PartitionInfo, TopicInfo, error_code_of
from .network.network import ANY_NODE, CONTROLLER, Network
from .network.outcome import raise_first
from .network.requests import EARLIEST, LATEST, list_offsets
from .options.config import suggest_keywords
from .options.security_options import SecurityOptions

__all__ = [
    "Broker",
    "BrokerTopic",
    "Cluster",
    "Event",
    "Partition",
    "PartitionOffsets",
    "Replica",
    "Segment",
    "Topic",
    "Topics",
]


class Running(NamedTuple):
    """The parts of a started Cluster."""

    network: Network
    control: ControlPlane
    timeout_ms: int

    async def close(self) -> None:
        """Close all connections."""
        self.control.close()
        await self.network.close()


type GetRunning = Callable[[], Running]
"""Returns the parts of the cluster view; raises ClientNotRunning if it is closed."""


class Cluster(Client[Running]):
    """A read-only view of a cluster.

    Properties return cached metadata, which is refreshed every `metadata_max_age_ms`, after a
    connection breaks, and by `refresh`. Methods ask the cluster at the time of the call. Only
    minikafka's brokers provide segments, movements, events and reports.
    """

    @suggest_keywords
    def __init__(
        self,
        *,
        bootstrap_servers: str | list[str] | None = None,
        client_id: str = "minikafka",
        request_timeout_ms: int = 30_000,
        retry_backoff_ms: int = 100,
        metadata_max_age_ms: int = 300_000,
        random: Random | None = None,
        **security: Unpack[SecurityOptions],
    ) -> None:
        """Check the options; raises ValueError or TypeError. `start` opens the connections."""
        self._timeout_ms = request_timeout_ms
        super().__init__(
            "Cluster object",
            bootstrap_servers=bootstrap_servers,
            client_id=client_id,
            request_timeout_ms=request_timeout_ms,
            retry_backoff_ms=retry_backoff_ms,
            metadata_max_age_ms=metadata_max_age_ms,
            allow_auto_create_topics=False,
            random=random,
            security=security,
        )

    async def _start(self) -> None:
        if self._running is None or self._running.network.changed.is_closed:
            network = self._new_network()
            network.track_all()
            await network.start()
            self._running = Running(network, ControlPlane(network), self._timeout_ms)

    async def close(self) -> None:
        """Close the connections; the objects for brokers and topics then stop working."""
        self._lifetime.check_loop()
        running, self._running = self._running, None
        self._lifetime.closed()
        if running is not None:
            await running.close()

    async def _end(self) -> None:
        """Keep the metadata: a program may read it after `asyncio.run` has returned."""
        if self._running is not None:
            await self._running.close()

    @property
    def id(self) -> str | None:
        """The cluster's id; None if the broker does not send it."""
        return self._require_running().network.metadata.cluster_id

    @property
    def brokers(self) -> tuple[Broker, ...]:
        """The live brokers, in order of id."""
        brokers = self._require_running().network.metadata.brokers
        return tuple(Broker(id, self._require_running) for id in sorted(brokers))

    @property
    def topics(self) -> Topics[Topic]:
        """All topics, including internal ones."""
        topics = self._require_running().network.metadata.topics
        return Topics((name, Topic(name, self._require_running)) for name in sorted(topics))

    async def refresh(self, broker: int | None = None) -> None:
        """Request new metadata now, from this broker or from any, and wait for it."""
        network = self._require_running().network
        request = MetadataRequest(topics=None, allow_auto_topic_creation=False)
        node_id = ANY_NODE if broker is None else broker
        response = await requests.query(
            network, request, MetadataResponse, self._timeout_ms, node_id
        )
        try:
            network.metadata.update(response, network.now_ms())
        except ProtocolError as error:
            raise CannotConnect(f"cannot read the cluster's metadata: {error}") from error

    async def offsets(
        self, partitions: Iterable[tuple[str, int]]
    ) -> dict[TopicPartition, PartitionOffsets]:
        """Return the offsets of many partitions, with two requests to each of their leaders.

        The field `end` is always None. Raises KafkaTimeout if one of the partitions has no leader.
        """
        names = [TopicPartition(*each) for each in partitions]
        return await _list_offsets(self._require_running(), names)

    async def groups(self) -> dict[str, GroupDescription]:
        """Return the classic, consumer and share groups with their members, in order of name."""
        network, _, timeout_ms = self._require_running()
        node_ids = [broker.id for broker in self.brokers]
        found: dict[str, GroupDescription] = {}
        for each in await list_groups(network, node_ids, (), (), timeout_ms):
            group, outcome = await describe_group(network, each.group_id, timeout_ms)
            if group is not None:
                found[each.group_id] = group
            elif error_code_of(outcome.error_code) is not ErrorCode.GROUP_ID_NOT_FOUND:
                raise_first([outcome])
        return found

    async def events(self, from_offset: int = 0) -> AsyncGenerator[Event]:
        """Yield the events in the cluster's metadata log, from an offset up to the present."""
        end_offset = from_offset + 1
        while from_offset < end_offset:
            network, control, timeout_ms = self._require_running()
            # If the controller has stopped, wait for its successor.
            await network.connection(CONTROLLER, timeout_ms)
            node_id = _controller_or_any(network)
            response = await control.ask(node_id, ReadEvents(from_offset), Events, timeout_ms)
            for event in response.events:
                yield event
            if not response.events:
                return
            from_offset, end_offset = response.events[-1].offset + 1, response.end_offset

    async def node_events(
        self,
        node_id: int,
        from_sequence: int = 0,
        *,
        is_detailed: bool = False,
        timeout_ms: int | None = None,
    ) -> NodeEvents:
        """Return recent events of one node: what it has decided and why, one sentence each.

        To get only newer events, pass the last result's `next_sequence` as `from_sequence`.
        `is_detailed` adds events of level "debug", which a node records only while they are
        requested.
        """
        running = self._require_running()
        request = ReadNodeEvents(from_sequence, is_detailed)
        return await running.control.ask(
            node_id, request, NodeEvents, timeout_ms or running.timeout_ms
        )

    async def share_windows(self, node_id: int, group_id: str) -> tuple[ShareWindow, ...]:
        """Return a share group's records in flight, in the partitions that a node leads."""
        _, control, timeout_ms = self._require_running()
        return (await control.ask(node_id, DescribeWindows(group_id), Windows, timeout_ms)).windows

    async def security_report(self, node_id: int) -> SecurityReport:
        """Return the security problems between one node and the other nodes."""
        _, control, timeout_ms = self._require_running()
        return await control.ask(node_id, CheckSecurity(), SecurityReport, timeout_ms)

    async def storage_report(self, node_id: int) -> StorageReport:
        """Return one node's storage problems: damaged files, repairs, and a full disk."""
        _, control, timeout_ms = self._require_running()
        return await control.ask(node_id, CheckStorage(), StorageReport, timeout_ms)

    async def link_report(self, node_id: int) -> LinkReport:
        """Return the running nodes that one node cannot reach within 5 s."""
        _, control, timeout_ms = self._require_running()
        return await control.ask(node_id, CheckLinks(), LinkReport, timeout_ms)


class Topics[T](dict[str, T]):
    """Topics by name, in order of name; a missing one raises a KafkaError instead of KeyError."""

    def __missing__(self, name: str) -> T:
        """Raise UNKNOWN_TOPIC_OR_PARTITION."""
        raise _unknown_topic(name)


@dataclass(frozen=True, slots=True)
class Topic:
    """A topic and its partitions."""

    name: str
    running: GetRunning = field(repr=False)

    @property
    def id(self) -> bytes:
        """The topic's id: 16 bytes, zeros if unknown; a recreated topic has another id."""
        return self._info.id

    @property
    def is_internal(self) -> bool:
        """Whether the cluster itself uses this topic, such as __consumer_offsets."""
        return self._info.is_internal

    @property
    def partitions(self) -> tuple[Partition, ...]:
        """The partitions, in order of index."""
        return tuple(
            Partition(self.name, each.index, self.running) for each in self._info.partitions
        )

    @property
    def _info(self) -> TopicInfo:
        return _topic_info(self.running(), self.name)


MAX_PAGES: Final = 1000
"""The most responses for one partition; with a million segments, more than a directory can hold."""


class PartitionOffsets(NamedTuple):
    """The offsets of one replica of a partition.

    `start` is the offset of the first record. Consumers can read up to `high_watermark`. `end` is
    the offset that the next record will get; with Kafka, it is None.
    """

    start: int
    high_watermark: int
    end: int | None


@dataclass(frozen=True, slots=True)
class Partition:
    """A partition: its replicas, their offsets and their segments.

    Without a `replica`, its methods ask the broker that was the leader at the last refresh. After
    an election, call `Cluster.refresh` first.
    """

    topic: str
    index: int
    running: GetRunning = field(repr=False)

    @property
    def leader(self) -> int | None:
        """The id of the leader; None if there is none."""
        leader = self._info.leader
        return None if leader == NO_LEADER else leader

    @property
    def leader_epoch(self) -> int:
        """The number of leader changes so far; -1 if the broker does not send it."""
        return self._info.leader_epoch

    @property
    def replicas(self) -> tuple[int, ...]:
        """The ids of the brokers with a replica, including those that still have to create it."""
        return self._info.replicas

    @property
    def in_sync_replicas(self) -> tuple[int, ...]:
        """The ids of the brokers whose replicas keep up with the leader."""
        return self._info.in_sync_replicas

    async def offsets(self, replica: int | None = None) -> PartitionOffsets:
        """Return the offsets of the leader, or of the replica on the broker with the id `replica`.

        A follower's offsets need minikafka's control plane. Without the control plane, the leader's
        offsets are read one by one, so they may be from different moments.
        """
        try:
            log = await self._describe(0, 0, replica)
        except UnsupportedByCluster, CannotConnect:
            if replica is not None:
                raise
            return await self._list_offsets()
        return PartitionOffsets(log.log_start_offset, log.high_watermark, log.log_end_offset)

    async def segments(self, replica: int | None = None) -> tuple[Segment, ...]:
        """Return the segments of the leader's log, or of the replica on the broker `replica`."""
        found: list[Segment] = []
        from_offset = 0
        for _ in range(MAX_PAGES):
            page = await self._describe(from_offset, MAX_ELEMENTS, replica)
            found += page.segments
            if not page.has_more or not page.segments:
                break
            from_offset = page.segments[-1].base_offset + 1
        return tuple(found)

    async def movements(self, from_sequence: int = 0) -> Movements:
        """Return how the offsets of the leader and its followers have changed recently.

        The leader records these changes from the first call until 5 s after the last one. To get
        only newer changes, pass the last result's `next_sequence` as `from_sequence`.
        """
        request = WatchPartition(self.topic, self.index, from_sequence)
        return await self._ask(request, Movements)

    @property
    def _info(self) -> PartitionInfo:
        partitions = _topic_info(self.running(), self.topic).partitions
        if not 0 <= self.index < len(partitions):
            raise _unknown(f"topic {self.topic!r} has no partition {self.index}")
        return partitions[self.index]

    def _require_leader(self) -> int:
        """Return the id of the leader; raises LEADER_NOT_AVAILABLE if there is none."""
        leader = self.leader
        if leader is None:
            message = f"{self.topic}-{self.index} has no leader at present"
            raise KafkaError.of(ErrorCode.LEADER_NOT_AVAILABLE, message)
        return leader

    async def _describe(self, from_offset: int, max_segments: int, replica: int | None) -> Segments:
        request = DescribeSegments(self.topic, self.index, from_offset, max_segments)
        return await self._ask(request, Segments, replica)

    async def _ask[T](
        self, request: object, response_class: type[T], replica: int | None = None
    ) -> T:
        """Return the response of the control plane of the leader, or of another replica."""
        network, control, timeout_ms = self.running()
        node_id = self._require_leader() if replica is None else replica
        try:
            return await control.ask(node_id, request, response_class, timeout_ms)
        except KafkaError as error:
            if replica is not None or error.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                raise
        # The partition has moved to other brokers.
        await network.refresh(timeout_ms)
        return await control.ask(self._require_leader(), request, response_class, timeout_ms)

    async def _list_offsets(self) -> PartitionOffsets:
        name = TopicPartition(self.topic, self.index)
        return (await _list_offsets(self.running(), [name]))[name]


@dataclass(frozen=True, slots=True)
class Replica(Partition):
    """A partition as one broker stores it, as leader or follower.

    It has all members of `Partition`, but its offsets and segments are those of this broker's log.
    """

    broker_id: int

    @property
    def is_leader(self) -> bool:
        """Whether this broker leads the partition."""
        return self.broker_id == self.leader

    @property
    def is_in_sync(self) -> bool:
        """Whether this replica is one of the in-sync replicas."""
        return self.broker_id in self.in_sync_replicas

    async def offsets(self, replica: int | None = None) -> PartitionOffsets:
        """Return the offsets of this replica, or of the one on another broker.

        A follower's offsets need its control plane: raises UnsupportedByCluster or CannotConnect.
        """
        try:
            return await Partition.offsets(self, self.broker_id if replica is None else replica)
        except UnsupportedByCluster, CannotConnect:
            if replica is not None or not self.is_leader:
                raise
            return await self._list_offsets()

    async def segments(self, replica: int | None = None) -> tuple[Segment, ...]:
        """Return the segments of this replica, or of the one on another broker, in order.

        Raises UnsupportedByCluster on Apache Kafka, whose protocol does not describe segments.
        """
        return await Partition.segments(self, self.broker_id if replica is None else replica)


@dataclass(frozen=True, slots=True)
class BrokerTopic(Topic):
    """The part of a topic that one broker stores. It has all members of `Topic`."""

    broker_id: int

    @property
    def partitions(self) -> tuple[Replica, ...]:
        """The partitions with a replica on this broker, in order of index.

        The others are left out, so a partition's position in the tuple may differ from its `index`.
        """
        return tuple(
            Replica(self.name, each.index, self.running, self.broker_id)
            for each in self._info.partitions
            if self.broker_id in each.replicas
        )


class StoredTopics[T](Topics[T]):
    """The topics of one broker. A missing one may exist on other brokers."""

    def __missing__(self, name: str) -> T:
        """Raise UNKNOWN_TOPIC_OR_PARTITION."""
        raise _unknown(f"this broker stores no partition of {name!r}: see Cluster.topics for all")


@dataclass(frozen=True, slots=True)
class Broker:
    """A live broker, with its advertised address and its topics."""

    id: int
    running: GetRunning = field(repr=False)

    @property
    def host(self) -> str:
        """The advertised host name or IP address."""
        return self._address.host

    @property
    def port(self) -> int:
        """The advertised port."""
        return self._address.port

    @property
    def rack(self) -> str | None:
        """The rack, if the broker has this setting."""
        return self._address.rack

    @property
    def is_controller(self) -> bool:
        """Whether the metadata names this broker as controller; Kafka names a random broker."""
        return self.running().network.metadata.controller_id == self.id

    @property
    def topics(self) -> Topics[BrokerTopic]:
        """The topics of which this broker stores a partition, including internal ones."""
        names = sorted(self.running().network.metadata.topics)
        topics = (BrokerTopic(name, self.running, self.id) for name in names)
        return StoredTopics((topic.name, topic) for topic in topics if topic.partitions)

    @property
    def _address(self) -> BrokerAddress:
        address = self.running().network.metadata.brokers.get(self.id)
        if address is None:
            message = f"the cluster has no broker {self.id} any more"
            raise KafkaError.of(ErrorCode.BROKER_NOT_AVAILABLE, message)
        return address


async def _list_offsets(
    running: Running, names: Sequence[TopicPartition]
) -> dict[TopicPartition, PartitionOffsets]:
    network, _, timeout_ms = running
    starts, ends = await asyncio.gather(
        *(
            list_offsets(network, dict.fromkeys(names, time), timeout_ms)
            for time in (EARLIEST, LATEST)
        )
    )
    return {name: PartitionOffsets(starts[name].offset, ends[name].offset, None) for name in names}


def _controller_or_any(network: Network) -> int:
    """Return the id of the controller, or of any broker if the metadata does not name one."""
    metadata = network.metadata
    if metadata.controller_id in metadata.brokers:
        return metadata.controller_id
    return min(metadata.brokers, default=metadata.controller_id)


def _topic_info(running: Running, name: str) -> TopicInfo:
    info = running.network.metadata.topics.get(name)
    if info is None:
        raise _unknown_topic(name)
    return info


def _unknown_topic(name: str) -> KafkaError:
    """Return the error for a missing topic."""
    return _unknown(f"the cluster has no topic {name!r}: create it, or refresh() if it is new")


def _unknown(message: str) -> KafkaError:
    return KafkaError.of(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, message)
