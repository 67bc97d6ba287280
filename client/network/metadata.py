"""The client's metadata: brokers, topics, and the leaders of their partitions. PURE.

    Metadata ── brokers   node id -> host, port
             ── topics    name -> id, partitions[index] -> leader, leader epoch, replicas, ISR
             ── errors    name -> why the metadata lacks a topic that the client uses

`update` stores a response; `refresh_at_ms` says when to send the next request.

Invariants:

- Old responses do not replace newer data: a partition keeps the leader with the highest leader
  epoch seen, as long as the topic keeps its id (KIP-320). A topic that was deleted and created
  again has a new id, and its epochs start again. So do those of a restored backup; see
  `distrust_epochs`.
- A refresh is due at once when the client starts to use another topic. It is also due after
  `request_refresh`, after a response with errors or partitions without a leader, and when the
  metadata is older than `max_age_ms`. Those refreshes wait for `backoff_ms`, which doubles up to
  MAX_BACKOFF_MS while responses stay incomplete.
- Requests name only the topics that the client uses, since a cluster may have more topics than a
  client can store. After `track_all`, the table has exactly the topics of the last response.
- While a producer only waits for unknown topics, requests name only those. Otherwise each new
  topic would cost as much as all earlier ones.
- A topic that the client has not used for MAX_IDLE_MS is forgotten.
- A request may create only the topics that the client needs now: those that it reads, and unknown
  ones that it is about to use. Any other topic would come back after its deletion.
"""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from ...protocol.api.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponsePartition,
    MetadataResponseTopic,
)
from ...protocol.errors import ErrorCode
from ...protocol.primitives import NO_EPOCH, ZERO_UUID, ProtocolError
from ...protocol.topic_partition import TopicPartition
from .reactions import METADATA

NO_LEADER: Final = -1
FIRST_VERSION_OF_EPOCHS: Final = 9
"""The first version of Metadata with reliable leader epochs, as in Kafka's Java client."""
MAX_TRACKED_TOPICS: Final = 10_000
MAX_IDLE_MS: Final = 300_000
"""The default of `metadata.max.idle.ms` in Kafka's Java client."""
MAX_BACKOFF_MS: Final = 1000
SOON_MS: Final = 5000
_USABLE: Final = frozenset({ErrorCode.NONE, ErrorCode.REPLICA_NOT_AVAILABLE})
_GONE: Final = frozenset({ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_TOPIC_ID})


def by_topic(partitions: Iterable[TopicPartition]) -> dict[str, list[int]]:
    """Group partitions by topic, both in order, as most requests need them."""
    topics: dict[str, list[int]] = {}
    for name, index in sorted(set(partitions)):
        topics.setdefault(name, []).append(index)
    return topics


@dataclass(frozen=True, slots=True)
class BrokerAddress:
    """A broker and its advertised address."""

    id: int
    host: str
    port: int
    rack: str | None = None


@dataclass(frozen=True, slots=True)
class PartitionInfo:
    """The replicas of a partition; `leader` is -1 if it has none."""

    index: int
    leader: int
    leader_epoch: int
    replicas: tuple[int, ...]
    in_sync_replicas: tuple[int, ...]
    offline_replicas: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class TopicInfo:
    """A topic and its partitions in order; `id` is 16 zero bytes if the broker sends no id."""

    name: str
    id: bytes
    is_internal: bool
    partitions: tuple[PartitionInfo, ...]
    available: tuple[int, ...] = ()
    """The indexes of the partitions that have a leader."""

    @staticmethod
    def of(
        name: str, id: bytes, is_internal: bool, partitions: Sequence[PartitionInfo]
    ) -> TopicInfo:
        """Create a topic, and find its partitions that have a leader."""
        available = tuple(each.index for each in partitions if each.leader != NO_LEADER)
        return TopicInfo(name, id, is_internal, tuple(partitions), available)

    @property
    def has_id(self) -> bool:
        """Whether requests can name the topic by id (KIP-516)."""
        return self.id != ZERO_UUID


class Metadata:
    """The stored metadata, and the rules for its refresh; times are loop times in ms."""

    def __init__(self, max_age_ms: int, backoff_ms: int, allow_auto_create: bool) -> None:
        self.cluster_id: str | None = None
        self.controller_id = NO_LEADER
        self.brokers: dict[int, BrokerAddress] = {}
        self.topics: dict[str, TopicInfo] = {}
        self.errors: dict[str, ErrorCode] = {}
        self._max_age_ms = max_age_ms
        self._backoff_ms = backoff_ms
        self._allow_auto_create = allow_auto_create
        self._has_lost_broker = False
        self._distrusted: set[str] = set()
        self._never_created: set[str] = set()
        self._read: set[str] = set()
        self._watched: set[str] = set()
        self._awaited: set[str] = set()
        """The topics that were unknown when they were used, until they are known."""
        self._missing: set[str] = set()
        self._was_creating_turn = False
        self._tracked: dict[str, float] = {}
        """When to forget each topic in requests: MAX_IDLE_MS after its last use, or never."""
        self._tracks_all = False
        self._requested_all = False
        """Whether the last request was for all topics."""
        self._refresh_requested = False
        self._needs_known = True
        """Whether the next request has to name the known topics too."""
        self.is_partial = False
        """Whether the last request has left them out."""
        self._has_new_topics = False
        self._updated_ms: int | None = None
        self._tried_ms: int | None = None
        self.last_request = 0
        """The number of the last request, from 1."""
        self.last_answered = 0
        """The number of the last request that got a response."""
        self.as_of_ms = 0
        """When that request was sent."""
        self.has_all_topics = False
        """Whether it was for all topics."""
        self._incomplete_count = 0
        """How many refreshes in a row have failed or left something unknown."""

    def track(self, topics: Iterable[str]) -> None:
        """Request and store the topics that a consumer reads, instead of those that it read."""
        self._read = self._track(topics, math.inf)

    def watch(self, topics: Iterable[str]) -> None:
        """Like `track`, for those that a group's leader assigns; no request creates them."""
        self._watched = self._track(topics, math.inf)

    def use(self, topics: Iterable[str], now_ms: int) -> None:
        """Request and store these topics, until they have not been used for MAX_IDLE_MS."""
        names = self._track(topics, now_ms + MAX_IDLE_MS)
        self._awaited.update(names.difference(self.topics))

    def track_all(self) -> None:
        """Request and store every topic of the cluster from the next refresh on.

        The maximum size of a response then bounds the memory (see transport/connection).
        """
        self._tracks_all = self._has_new_topics = True

    def never_create(self, topic: str) -> None:
        """Let no request create this topic, because it needs other configs than the defaults."""
        self._never_created.add(topic)

    def distrust_epochs(self) -> None:
        """Let the next response about each topic replace it, as it would in a new client."""
        self._distrusted, self._needs_known = set(self.topics), True

    def request_refresh(self) -> None:
        """Make a refresh due soon, because the metadata turned out to be wrong."""
        self._refresh_requested = self._needs_known = True

    def request_unknown(self) -> None:
        """Make a refresh due soon that may name only the unknown topics."""
        self._refresh_requested = True

    def refresh_at_ms(self, now_ms: int) -> int:
        """Return when the next refresh is due; `now_ms` or earlier means now."""
        if self._tried_ms is None or self._has_new_topics:
            return now_ms
        backoff_ms = self._backoff_ms << min(self._incomplete_count, 10)
        not_before_ms = self._tried_ms + min(backoff_ms, MAX_BACKOFF_MS)
        if self._refresh_requested or self._updated_ms is None:
            return not_before_ms
        return max(not_before_ms, self._updated_ms + self._max_age_ms)

    def is_wrong_again(self, now_ms: int) -> bool:
        """Return whether the metadata turned out to be wrong soon after the last refresh."""
        was_refreshed = self._tried_ms is not None and now_ms - self._tried_ms < SOON_MS
        return self._refresh_requested and was_refreshed

    def request(self, now_ms: int) -> MetadataRequest:
        """Return the request for a refresh that is sent at `now_ms`."""
        self._tried_ms = now_ms
        self.last_request += 1
        self._refresh_requested = self._has_new_topics = False
        self.is_partial = self._may_leave_out_known(now_ms)
        if not self.is_partial:
            self._needs_known = False
            self._forget_idle(now_ms)
        self._requested_all = self._tracks_all
        names = set(self._awaited if self.is_partial else self._tracked)
        may_create = self._allow_auto_create
        creatable = names & (self._read | self._awaited) - self._never_created
        missing = set[str]()
        if may_create and names != creatable and not self._tracks_all:
            # One flag applies to all topics of a request, so the two kinds take turns.
            missing = set(filter(self._may_appear, creatable))
            may_create = bool(missing) and not self._was_creating_turn
            names = creatable if may_create else names - missing
            self._has_new_topics = not may_create and not missing <= self.errors.keys()
        self._needs_known |= may_create and bool(missing) and not self.is_partial
        self._was_creating_turn = may_create and bool(missing)
        self._missing, self._refresh_requested = missing, bool(missing)
        topics = [MetadataRequestTopic(name=name) for name in sorted(names)]
        return MetadataRequest(
            topics=None if self._tracks_all else topics, allow_auto_topic_creation=may_create
        )

    def failed(self) -> None:
        """Note that the refresh got no response: it is due again after a backoff."""
        self.request_refresh()
        self._incomplete_count += 1

    def update(self, response: MetadataResponse, now_ms: int) -> None:
        """Store a response; raises ProtocolError if a topic lacks some of its partitions."""
        if not self.is_partial:
            self._updated_ms = now_ms
        self.last_answered = self.last_request
        self.as_of_ms, self.has_all_topics = self._tried_ms or 0, self._requested_all
        self.cluster_id = response.cluster_id
        self.controller_id = response.controller_id
        before, self.brokers = self.brokers, brokers_of(response)
        if not before.items() <= self.brokers.items():
            self._has_lost_broker = True
            if self.is_partial:  # That broker may have led some of the other topics.
                self.request_refresh()
        if self._requested_all:
            self._keep_only({topic.name for topic in response.topics})
        incomplete = [topic.name for topic in response.topics if self._update_topic(topic)]
        is_incomplete = any(name in self._tracked or not self._requested_all for name in incomplete)
        is_incomplete |= any(map(self._may_appear, self._missing))
        self._incomplete_count = self._incomplete_count + 1 if is_incomplete else 0
        self._refresh_requested |= is_incomplete
        self._needs_known |= not self._awaited.issuperset(incomplete)

    def update_leader(self, topic: str, index: int, leader: int, leader_epoch: int) -> None:
        """Store the leader that a broker names in an error (KIP-951), unless it is old news."""
        partition = self.partition(topic, index)
        if partition is not None and leader >= 0 and leader_epoch > partition.leader_epoch:
            known = self.topics[topic]
            partitions = list(known.partitions)
            partitions[index] = replace(partition, leader=leader, leader_epoch=leader_epoch)
            self.topics[topic] = TopicInfo.of(topic, known.id, known.is_internal, partitions)

    def topic_id(self, topic: str) -> bytes:
        """Return the topic's id; 16 zero bytes if it is unknown."""
        known = self.topics.get(topic)
        return ZERO_UUID if known is None else known.id

    def is_missing(self, topic: str) -> bool:
        """Return whether the last response about a topic has said that it does not exist."""
        return self.errors.get(topic) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION

    def have_ids(self, topics: Iterable[str]) -> bool:
        """Return whether requests can name all these topics by id."""
        return all(self.topic_id(topic) != ZERO_UUID for topic in topics)

    def names_by_id(self) -> dict[bytes, str]:
        """Return the names of the topics that have an id."""
        return {topic.id: topic.name for topic in self.topics.values() if topic.has_id}

    def partition(self, topic: str, index: int) -> PartitionInfo | None:
        """Return the partition, or None if it is unknown."""
        known = self.topics.get(topic)
        if known is None or not 0 <= index < len(known.partitions):
            return None
        return known.partitions[index]

    def leader(self, topic: str, index: int) -> int | None:
        """Return the leader's node id, or None if no leader is known."""
        partition = self.partition(topic, index)
        if partition is None or partition.leader not in self.brokers:
            return None
        return partition.leader

    def leader_epoch(self, topic: str, index: int) -> int:
        """Return the partition's leader epoch, or NO_EPOCH if it is unknown."""
        partition = self.partition(topic, index)
        return NO_EPOCH if partition is None else partition.leader_epoch

    def is_replaced(self, address: str, partitions: Iterable[tuple[str, int]]) -> bool:
        """Return whether the broker at HOST:PORT has gone, or another leads one of the partitions.

        A bootstrap server may have an address that no broker lists. It counts as gone if any has.
        """
        nodes = [each.id for each in self.brokers.values() if f"{each.host}:{each.port}" == address]
        if not nodes:
            return self._has_lost_broker
        return any(self.leader(*each) not in (None, *nodes) for each in partitions)

    def _track(self, topics: Iterable[str], until_ms: float) -> set[str]:
        names = set(topics)
        new = names.difference(self._tracked)
        if len(self._tracked) + len(new) > MAX_TRACKED_TOPICS:
            raise ValueError(f"a client can use at most {MAX_TRACKED_TOPICS} topics")
        self._has_new_topics |= bool(new)
        for name in names:
            self._tracked[name] = max(until_ms, self._tracked.get(name, 0))
        return names

    def _may_leave_out_known(self, now_ms: int) -> bool:
        """Return whether only unknown topics are due; a consumer needs all as of one moment."""
        is_fresh = self._updated_ms is not None and now_ms < self._updated_ms + self._max_age_ms
        needs_all = self._needs_known or self._tracks_all or self._read or self._watched
        return is_fresh and bool(self._awaited) and not needs_all

    def _may_appear(self, name: str) -> bool:
        """Return whether a topic is unknown, and the cluster has not refused it for good."""
        error = self.errors.get(name)
        return name not in self.topics and (error is None or METADATA[error].asks_again)

    def _forget_idle(self, now_ms: int) -> None:
        for name, until_ms in list(self._tracked.items()):
            if until_ms == math.inf and name not in self._read and name not in self._watched:
                self._tracked[name] = now_ms + MAX_IDLE_MS  # Its last commits may need its id.
            elif until_ms <= now_ms:
                del self._tracked[name]
                self._awaited.discard(name)
                self.errors.pop(name, None)
                if not self._tracks_all:
                    self.topics.pop(name, None)

    def _keep_only(self, names: set[str | None]) -> None:
        """Remove all other topics, after a response that names every topic."""
        for name in set(self.topics) - names:
            del self.topics[name]  # In place, because the producer keeps a reference to the dict.
            self._tracked.pop(name, None)  # The next response has it if it is created again.
        for name in self._tracked.keys() - names:
            self.errors[name] = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION

    def _update_topic(self, topic: MetadataResponseTopic) -> bool:
        """Store one topic; return True if an error or a missing leader calls for a refresh."""
        if topic.name is None:
            return False
        if topic.error_code not in _USABLE:
            self.errors[topic.name] = error_code_of(topic.error_code)
            if topic.error_code in _GONE:
                self.topics.pop(topic.name, None)
                if not any(topic.name in e for e in (self._read, self._watched, self._awaited)):
                    return False
            return METADATA[topic.error_code].asks_again
        known = None if topic.name in self._distrusted else self.topics.get(topic.name)
        info = _newer(known, topic_of(topic))
        self._distrusted.discard(topic.name)
        self._awaited.discard(topic.name)
        self.errors.pop(topic.name, None)
        self.topics[topic.name] = info
        return any(partition.leader not in self.brokers for partition in info.partitions)


def error_code_of(code: int) -> ErrorCode:
    """Return the ErrorCode, or UNKNOWN_SERVER_ERROR for a code of a later Kafka version."""
    try:
        return ErrorCode(code)
    except ValueError:
        return ErrorCode.UNKNOWN_SERVER_ERROR


def brokers_of(response: MetadataResponse) -> dict[int, BrokerAddress]:
    """Return the brokers in a response, by node id."""
    return {
        broker.node_id: BrokerAddress(broker.node_id, broker.host, broker.port, broker.rack)
        for broker in response.brokers
    }


def topic_of(topic: MetadataResponseTopic) -> TopicInfo:
    """Convert a topic of a response; raises ProtocolError if a partition is missing."""
    partitions = sorted(topic.partitions, key=lambda partition: partition.partition_index)
    if [partition.partition_index for partition in partitions] != list(range(len(partitions))):
        raise ProtocolError(f"some partitions are missing in the metadata of topic {topic.name}")
    infos = [_partition_of(partition) for partition in partitions]
    return TopicInfo.of(topic.name or "", topic.topic_id, topic.is_internal, infos)


def without_epochs(response: MetadataResponse) -> MetadataResponse:
    """Remove the leader epochs, which brokers before Kafka 2.4 may report incorrectly."""
    for topic in response.topics:
        for partition in topic.partitions:
            partition.leader_epoch = -1
    return response


def _partition_of(partition: MetadataResponsePartition) -> PartitionInfo:
    return PartitionInfo(
        index=partition.partition_index,
        leader=partition.leader_id,
        leader_epoch=partition.leader_epoch,
        replicas=tuple(partition.replica_nodes),
        in_sync_replicas=tuple(partition.isr_nodes),
        offline_replicas=tuple(partition.offline_replicas),
    )


def _newer(known: TopicInfo | None, received: TopicInfo) -> TopicInfo:
    """Return the received topic, but keep known partitions that have a higher leader epoch."""
    if known is None or known.id != received.id:
        return received
    partitions = list(received.partitions)
    for each in known.partitions[: len(partitions)]:
        if each.leader_epoch > partitions[each.index].leader_epoch >= 0:
            partitions[each.index] = each
    return TopicInfo.of(received.name, received.id, received.is_internal, partitions)
