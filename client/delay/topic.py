"""Finds, creates and repairs the topics in which delayed jobs wait (see steps).

A producer creates a delay topic for its first delayed job, with the replicas of the job's topic.
A broker may also create one on first use, for example if it is deleted while a client uses it. That
one has too few partitions, and its retention would delete waiting jobs. So producers and workers
repair each delay topic before they use it.
"""

import asyncio
from collections import defaultdict
from collections.abc import Iterable, Mapping
from functools import partial
from typing import Final, NamedTuple

from ...protocol.api.describe_configs import DescribeConfigsResponse
from ...protocol.api.incremental_alter_configs import IncrementalAlterConfigsResponse
from ...protocol.api.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponseTopic,
)
from ...protocol.errors import ErrorCode, KafkaError
from ..administration import configs
from ..administration.configs import ConfigChange, ConfigEntry, ConfigResource, ConfigSource
from ..administration.topics import NewTopic, create_partitions, create_topics
from ..errors import KafkaTimeout
from ..network.network import Network
from ..network.outcome import raise_first, topic_outcome
from ..network.requests import query, retry
from .steps import PARTITION_COUNT, delay_topic_of

KEEP_ALL: Final = {"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}
DURABILITY: Final = ("min.insync.replicas", "flush.messages", "flush.ms")
DEFAULT_MAX_MESSAGE_BYTES: Final = 1_048_588
SEGMENT_BYTES: Final = 16 << 20
"""Small, because deleted records free the disk only in whole segments."""
MAX_INT32: Final = 2**31 - 1


class DelayTopic(NamedTuple):
    """A delay topic that is ready for jobs; `max_job_bytes` is the limit of the jobs' topic."""

    name: str
    id: bytes
    max_job_bytes: int

    def check_size(self, topic: str, size_bytes: int) -> None:
        """Raise MESSAGE_TOO_LARGE for a job that `topic` would refuse when it is due."""
        if size_bytes > self.max_job_bytes:
            message = (
                f"a record of {size_bytes} bytes exceeds max.message.bytes={self.max_job_bytes} "
                f"of topic {topic}: raise that config, or send smaller records"
            )
            raise KafkaError.of(ErrorCode.MESSAGE_TOO_LARGE, message)


async def look_up(
    network: Network, names: Iterable[str], timeout_ms: int
) -> dict[str | None, MetadataResponseTopic]:
    """Return the present metadata of these topics, or their errors, without creating them."""
    topics = [MetadataRequestTopic(name=name) for name in names]
    request = MetadataRequest(topics=topics, allow_auto_topic_creation=False)
    response = await query(network, request, MetadataResponse, timeout_ms)
    return {topic.name: topic for topic in response.topics}


class DelayTopics:
    """The delay topics of one producer."""

    def __init__(self, network: Network) -> None:
        """Use a started network."""
        self._network = network
        self._ready: dict[str, DelayTopic] = {}
        self._locks = defaultdict[str, asyncio.Lock](asyncio.Lock)

    async def prepare(self, topic: str, timeout_ms: int) -> DelayTopic:
        """Return the delay topic of `topic`, ready for jobs; raises the errors of the cluster."""
        if (ready := self._find(topic)) is not None:
            return ready
        name = delay_topic_of(topic)
        try:
            async with asyncio.timeout(timeout_ms / 1000), self._locks[topic]:
                ready = self._find(topic) or await _prepare(self._network, topic, timeout_ms)
        except KafkaError as error:
            error.add_note(f"the delayed jobs of {topic!r} need the topic {name!r}")
            raise
        except TimeoutError:
            raise KafkaTimeout(f"topic {name!r} was not ready within {timeout_ms} ms") from None
        self._ready[topic] = ready
        return ready

    def _find(self, topic: str) -> DelayTopic | None:
        """Return the delay topic if it was prepared, and has not been replaced since."""
        ready = self._ready.get(topic)
        known = None if ready is None else self._network.metadata.topics.get(ready.name)
        return ready if ready and known and known.id == ready.id else None


async def _prepare(network: Network, topic: str, timeout_ms: int) -> DelayTopic:
    name = delay_topic_of(topic)
    replica_count = len((await network.topic(topic, timeout_ms)).partitions[0].replicas)
    of_topic = await _configs_of(network, topic, timeout_ms)
    limit = of_topic.get("max.message.bytes")
    max_job_bytes = int(limit.value) if limit and limit.value else DEFAULT_MAX_MESSAGE_BYTES
    wanted = NewTopic(name, PARTITION_COUNT, replica_count, _like(of_topic, max_job_bytes))
    await retry(network, partial(_create, network, wanted), timeout_ms)
    await repair(network, name, timeout_ms)
    known = await network.topic_with(name, PARTITION_COUNT - 1, timeout_ms)
    return DelayTopic(name, known.id, max_job_bytes if limit else MAX_INT32)


async def repair(network: Network, name: str, timeout_ms: int) -> bytes:
    """Give a delay topic unlimited retention and all its partitions; return its id."""

    async def attempt(left_ms: int) -> bytes:
        found = (await look_up(network, [name], left_ms))[name]
        raise_first([topic_outcome(name, found.error_code, None)])
        present = await _configs_of(network, name, left_ms)
        changes = [
            ConfigChange(key, value)
            for key, value in KEEP_ALL.items()
            if key in present and present[key].value != value
        ]
        if changes:
            request = configs.incremental_alter_request(
                {ConfigResource.topic(name): changes}, False
            )
            response = await network.request(request, IncrementalAlterConfigsResponse, left_ms)
            raise_first(configs.alter_outcomes(response))
        if len(found.partitions) < PARTITION_COUNT:
            outcomes = await create_partitions(network, {name: PARTITION_COUNT}, left_ms, False)
            # Another client may have added them just now.
            raise_first(e for e in outcomes if e.error_code != int(ErrorCode.INVALID_PARTITIONS))
        return found.topic_id

    return await retry(network, attempt, timeout_ms)


async def _create(network: Network, topic: NewTopic, timeout_ms: int) -> None:
    """Create a topic if it is missing; only then does this need the permission to do so."""
    if (await look_up(network, [topic.name], timeout_ms))[topic.name].error_code:
        outcomes = await create_topics(network, [topic], timeout_ms, False)
        raise_first(e for e in outcomes if e.error_code != int(ErrorCode.TOPIC_ALREADY_EXISTS))


def _like(of_topic: Mapping[str, ConfigEntry], max_job_bytes: int) -> dict[str, str | None]:
    """Return the configs of a delay topic: as durable as its topic, and with room for its jobs."""
    # A job that a worker moves has a ticket, and may be compressed less than by its producer.
    max_bytes = min(2 * max(max_job_bytes, DEFAULT_MAX_MESSAGE_BYTES), MAX_INT32)
    own = [each for each in of_topic.values() if each.source == ConfigSource.DYNAMIC_TOPIC_CONFIG]
    return {
        **{each.name: each.value for each in own if each.name in DURABILITY},
        **KEEP_ALL,
        "max.message.bytes": str(max_bytes),
        "segment.bytes": str(max(SEGMENT_BYTES, max_bytes)),
    }


async def _configs_of(network: Network, topic: str, timeout_ms: int) -> dict[str, ConfigEntry]:
    """Return the configs of a topic; none if this client may not read them."""
    resource = ConfigResource.topic(topic)
    request = configs.describe_request([resource], False, False)

    async def attempt(left_ms: int) -> dict[str, ConfigEntry]:
        response = await network.request(request, DescribeConfigsResponse, left_ms)
        found, outcomes = configs.describe_results(response)
        raise_first(
            e for e in outcomes if e.error_code != int(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
        )
        return found[resource]

    return await retry(network, attempt, timeout_ms)
