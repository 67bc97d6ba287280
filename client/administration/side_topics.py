"""Creates the side topics, which keep records outside of their own topics.

Delayed records and dead letters wait in side topics, and the resend log is one too. A side topic
may have the only copy of a record. So it never expires, and is as durable as the most durable of
its sources. No broker may create it on first use: it would get the default retention and replicas.
If a reader has caused that nevertheless, the first writer lifts the limits of the retention.
A topic without sources, such as that of a queue, is as durable as the cluster allows.

Hosted clusters refuse some configs, such as small segments. A topic does without those that are
only tuning.
"""

import logging
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial
from itertools import combinations
from typing import Final

from ...protocol.api.create_topics import (
    BROKER_DEFAULT,
    CreateTopicsRequest,
    CreateTopicsRequestTopic,
    CreateTopicsResponse,
)
from ...protocol.api.describe_configs import DescribeConfigsResponse
from ...protocol.api.incremental_alter_configs import IncrementalAlterConfigsResponse
from ...protocol.api.metadata import MetadataResponseTopic
from ...protocol.dead_letters import TOPIC_ENABLED
from ...protocol.errors import ErrorCode, KafkaError
from ..lifecycle.tasks import BackgroundTask
from ..network.metadata import TopicInfo
from ..network.network import CONTROLLER, Network
from ..network.outcome import raise_first, topic_outcome
from ..network.requests import query_topics, retry
from . import configs
from .configs import ConfigChange, ConfigEntry, ConfigResource, ConfigSource
from .topics import NewTopic, create_topics

log = logging.getLogger(__name__)

KEEP_ALL: Final = {"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}
MAX_BYTES: Final = "max.message.bytes"
DEFAULT_MAX_MESSAGE_BYTES: Final = 1_048_588
MAX_INT32: Final = 2**31 - 1
USUAL_REPLICAS: Final = 3
"""For a topic whose sources do not exist yet, if the cluster has so many brokers."""

_INHERITED: Final = {
    "min.insync.replicas": max,
    "flush.messages": min,
    "flush.ms": min,
    MAX_BYTES: max,
}
"""The configs that a side topic takes from its sources, and which value of several."""
CONFIG_REFUSED: Final = frozenset(
    {ErrorCode.POLICY_VIOLATION, ErrorCode.INVALID_CONFIG, ErrorCode.INVALID_REQUEST}
)

type Configs = Mapping[str, ConfigEntry]


@dataclass(frozen=True, slots=True)
class SideTopic:
    """A topic for the records of the topics `sources`; it needs `configs`, but not `tuning`."""

    name: str
    sources: Collection[str]
    partition_count: int = BROKER_DEFAULT
    configs: Mapping[str, str] = field(default_factory=dict[str, str])
    tuning: Mapping[str, str] = field(default_factory=dict[str, str])


def brokers_topic(name: str, sources: Collection[str]) -> SideTopic:
    """Return the topic to which the brokers write the dead letters of a share group."""
    return SideTopic(name, sources, configs={TOPIC_ENABLED: "true"})


async def ensure_topic(network: Network, topic: SideTopic, timeout_ms: int) -> bytes | None:
    """Create a topic if it is missing; only then does this need the permission to do so.

    Returns the id of an existing topic, which stays as it is. Raises KafkaError.
    """

    async def attempt(left_ms: int) -> bytes | None:
        found = (await look_up(network, [topic.name], left_ms))[topic.name]
        if found.error_code == int(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION):
            return await _create(network, topic, left_ms)
        raise_first([topic_outcome(topic.name, found.error_code, None)])
        return found.topic_id

    network.metadata.never_create(topic.name)
    return await retry(network, attempt, timeout_ms)


async def lift_inherited_limits(network: Network, topic: SideTopic, timeout_ms: int) -> bool:
    """Keep the cluster's default retention from deleting the records of an existing topic.

    A limit that was set on the topic stays. Logs a warning if the cluster refuses the change, and
    returns False if this client may not read the topic's configs. Raises KafkaError.
    """
    [present] = await configs_of(network, [topic.name], timeout_ms)
    for name, value in KEEP_ALL.items():
        if (entry := present.get(name)) is None or name in topic.configs:
            continue
        if entry.value == value or entry.source == ConfigSource.DYNAMIC_TOPIC_CONFIG:
            continue
        try:
            await set_config(network, ConfigResource.topic(topic.name), name, value, timeout_ms)
        except KafkaError as error:
            if error.code not in CONFIG_REFUSED | {ErrorCode.TOPIC_AUTHORIZATION_FAILED}:
                raise
            log.warning(
                "topic %r will lose records, because it has the cluster's %s=%s: "
                "set %s=%s on it, which this client may not do (%s)",
                *(topic.name, name, entry.value, name, value, error),
            )
    return bool(present)


class SideTopics:
    """The side topics of one producer. One that is deleted comes back if records wait for it."""

    def __init__(self, network: Network, has_records_for: Callable[[str], bool]) -> None:
        """Use the producer's network, which is started."""
        self._network = network
        self._has_records_for = has_records_for
        self._topics: dict[str, SideTopic] = {}
        self._kept_ids: dict[str, bytes | None] = {}
        """The ids of the topics whose limits are lifted; None until that of a new one is known."""
        self._awaited: list[str] = []
        self._restoring: BackgroundTask | None = None

    async def ensure(self, topic: SideTopic, timeout_ms: int) -> None:
        """Create a topic or lift its inherited limits, now and whenever it has been deleted."""
        if not self._topics:
            self._network.on_change.append(self._network_changed)
        self._topics[topic.name] = topic
        await self._prepare(topic, timeout_ms)

    async def wait_for(self, name: str, timeout_ms: int) -> TopicInfo:
        """Call `Network.topic` for a record that is not in the producer's buffer yet."""
        self._awaited.append(name)
        try:
            return await self._network.topic(name, timeout_ms)
        finally:
            self._awaited.remove(name)

    async def _prepare(self, topic: SideTopic, timeout_ms: int) -> None:
        topic_id = await ensure_topic(self._network, topic, timeout_ms)
        # A topic that was missing is checked too, because a reader may have created it first.
        if topic_id is None or topic_id != self._kept_ids.get(topic.name):
            await lift_inherited_limits(self._network, topic, timeout_ms)
            self._kept_ids[topic.name] = topic_id

    def _replaced(self) -> list[SideTopic]:
        """Return the topics that have been deleted and created again since they were prepared."""
        known = self._network.metadata.topics
        ids = {name: known[name].id for name in self._kept_ids if name in known}
        self._kept_ids |= {name: ids[name] for name in ids if self._kept_ids[name] is None}
        return [self._topics[name] for name in ids if ids[name] != self._kept_ids[name]]

    def _network_changed(self) -> None:
        if self._restoring is not None and self._restoring.is_running:
            return
        missing = [
            self._topics[name]
            for name, error in self._network.metadata.errors.items()
            if error is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            and name in self._topics
            and (name in self._awaited or self._has_records_for(name))
        ]
        if (topics := missing + self._replaced()) and not self._network.changed.is_closed:
            self._restoring = self._network.start_task(partial(self._restore, topics))

    async def _restore(self, topics: list[SideTopic]) -> None:
        """After a failure, the next refresh of the metadata leads here again."""
        network = self._network
        for topic in topics:
            try:
                await self._prepare(topic, network.settings.request_timeout_ms)
            except KafkaError as error:
                network.retry_log.note("CreateTopics", f"topic {topic.name!r}", error)


async def look_up(
    network: Network, names: Iterable[str], timeout_ms: int, *, with_operations: bool = False
) -> dict[str | None, MetadataResponseTopic]:
    """Return the present metadata of these topics, or their errors, without creating them."""
    topics = await query_topics(network, names, timeout_ms, with_operations=with_operations)
    return {topic.name: topic for topic in topics}


async def configs_of(network: Network, topics: Iterable[str], timeout_ms: int) -> list[Configs]:
    """Return the configs of each topic; none of a topic if this client may not read them."""
    resources = [ConfigResource.topic(topic) for topic in topics]
    request = configs.describe_request(resources, False, False)

    async def attempt(left_ms: int) -> list[Configs]:
        response = await network.request(request, DescribeConfigsResponse, left_ms)
        found, outcomes = configs.describe_results(response)
        raise_first(
            e for e in outcomes if e.error_code != int(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
        )
        return [found[each] for each in resources]

    return await retry(network, attempt, timeout_ms) if resources else []


async def set_config(
    network: Network, resource: ConfigResource, name: str, value: str, timeout_ms: int
) -> None:
    """Set one config, and repeat that if the outcome is unknown; raises KafkaError."""
    request = configs.incremental_alter_request({resource: [ConfigChange(name, value)]}, False)

    async def attempt(left_ms: int) -> None:
        response = await network.request(request, IncrementalAlterConfigsResponse, left_ms)
        raise_first(configs.alter_outcomes(response))

    await retry(network, attempt, timeout_ms)


def room_for(max_record_bytes: int) -> int:
    """Return the size limit for copies of records: they have more headers, and another codec."""
    return min(2 * max(max_record_bytes, DEFAULT_MAX_MESSAGE_BYTES), MAX_INT32)


def durable_configs(replica_count: int, defaults: Mapping[str, str | None]) -> dict[str, str]:
    """Return the configs that a topic needs beyond `defaults`, so that no failure loses a record.

    Apache Kafka's defaults acknowledge a record that only one broker has, in its page cache.
    """
    wanted: dict[str, str] = {}
    if replica_count >= USUAL_REPLICAS and int(defaults.get("min.insync.replicas") or 1) < 2:
        wanted["min.insync.replicas"] = "2"
    if defaults.get("flush.messages") != "1":
        wanted["flush.messages"] = "1"
    if defaults.get("unclean.leader.election.enable") == "true":
        wanted["unclean.leader.election.enable"] = "false"
    return wanted


async def default_configs(
    network: Network, name: str, replica_count: int, timeout_ms: int
) -> dict[str, str | None] | None:
    """Return the configs that a new topic would get, from a dry run (KIP-525).

    Returns None if the cluster would refuse the topic. Raises KafkaError if a retry may help.
    """
    new = CreateTopicsRequestTopic(
        name=name, num_partitions=1, replication_factor=replica_count, assignments=[], configs=[]
    )
    request = CreateTopicsRequest(topics=[new], timeout_ms=timeout_ms, validate_only=True)
    [result] = (await network.request(request, CreateTopicsResponse, timeout_ms, CONTROLLER)).topics
    if not result.error_code:
        return {each.name: each.value for each in result.configs or ()}
    if (error := KafkaError.of(result.error_code, result.error_message)).retriable:
        raise error
    return None


async def _most_durable(network: Network, name: str, timeout_ms: int) -> tuple[int, dict[str, str]]:
    """Return the replicas and the `durable_configs` of a new topic.

    Metadata lacks the brokers that are down, although they can get replicas.
    """
    running_count = min(USUAL_REPLICAS, len(network.metadata.brokers))
    for count in range(USUAL_REPLICAS, max(running_count - 1, 1), -1):
        if (defaults := await default_configs(network, name, count, timeout_ms)) is not None:
            return count, durable_configs(count, defaults)
    return running_count, durable_configs(running_count, {})


async def _create(network: Network, topic: SideTopic, timeout_ms: int) -> None:
    """Create a topic with as much of its tuning as the cluster accepts."""
    found = await look_up(network, topic.sources, timeout_ms) if topic.sources else {}
    sources = {name: each for name, each in found.items() if name and each.partitions}
    if sources:
        replica_count = max(len(each.partitions[0].replica_nodes) for each in sources.values())
        durable = {}
    else:
        replica_count, durable = await _most_durable(network, topic.name, timeout_ms)
    inherited = _strictest(await configs_of(network, sources, timeout_ms))
    own = (each for each in inherited.values() if each.source == ConfigSource.DYNAMIC_TOPIC_CONFIG)
    needed = {each.name: each.value for each in own} | KEEP_ALL | dict(topic.configs)
    max_record_bytes = _number(inherited[MAX_BYTES]) if MAX_BYTES in inherited else 0
    tuning = {**durable, MAX_BYTES: str(room_for(max_record_bytes)), **topic.tuning}

    async def create(values: Mapping[str, str | None]) -> None:
        new = NewTopic(topic.name, topic.partition_count, replica_count, values)
        outcomes = await create_topics(network, [new], timeout_ms, False)
        raise_first(e for e in outcomes if e.error_code != int(ErrorCode.TOPIC_ALREADY_EXISTS))

    for count in range(len(tuning), -1, -1):
        for chosen in combinations(tuning.items(), count):
            try:
                return await create(needed | dict(chosen))
            except KafkaError as error:
                if error.code not in CONFIG_REFUSED:
                    raise
                if not chosen:
                    values = " ".join(f"{name}={value}" for name, value in needed.items())
                    text = f"{error}; allow the configs {values}, or create the topic yourself"
                    raise KafkaError.of(error.code, text) from error


def _strictest(sources: list[Configs]) -> Configs:
    """Return the inherited configs, each from the source that asks for the most."""
    return {
        name: choose(entries, key=_number)
        for name, choose in _INHERITED.items()
        if (entries := [each[name] for each in sources if name in each])
    }


def _number(entry: ConfigEntry) -> int:
    return int(entry.value or 0)
