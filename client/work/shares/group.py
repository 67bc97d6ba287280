"""Configures a share group for a worker, so that the broker skips and drops no job.

    share.auto.offset.reset     Kafka's default, latest, skips the jobs from before the first fetch
    share.isolation.level       the broker filters aborted records, not the consumer
    errors.deadletterqueue.*    without a topic, a record is dropped at the limit of deliveries

The worker sets only those that the group does not have. It writes the dead letter of a record in
its last delivery itself. The broker must write one if the worker dies in that delivery (KIP-1191),
so the worker does not start on a cluster that cannot.
"""

import asyncio
import contextlib
import logging
import re
from asyncio.tasks import sleep
from collections.abc import Mapping
from typing import Final, NamedTuple

from ....protocol.api.describe_configs import ConfigSource, DescribeConfigsResponse
from ....protocol.dead_letters import TOPIC_ENABLED, TOPIC_PREFIX
from ....protocol.errors import ErrorCode, KafkaError
from ....transport.errors import UnsupportedByCluster
from ...admin import AdminClient
from ...administration import configs
from ...administration.configs import ConfigChange, ConfigEntry, ConfigResource
from ...administration.permissions import if_allowed, is_denial
from ...administration.side_topics import brokers_topic, ensure_topic, set_config
from ...feed import Feed
from ...network import requests
from ...network.network import Network

log = logging.getLogger("minikafka.client.worker")

RESET: Final = "share.auto.offset.reset"
ISOLATION: Final = "share.isolation.level"
LIMIT: Final = "share.delivery.count.limit"
WINDOW: Final = "share.partition.max.record.locks"
RENEWAL: Final = "share.renew.acknowledge.enable"
TOPIC: Final = "errors.deadletterqueue.topic.name"
COPY: Final = "errors.deadletterqueue.copy.record.enable"
PREFIX: Final = "errors.deadletterqueue.topic.name.prefix"
DEFAULT_LIMIT: Final = 5
DEFAULT_WINDOW: Final = 2000
DEAD_LETTER_VERSION: Final = 2
"""The level of share.version with KIP-1191."""
BROKER_WAIT_S: Final = 5.0
"""How long to wait for one broker to answer or to learn the group's configs.

A broker that is down is skipped: it gets the configs before it leads a partition.
"""

Configs = Mapping[str, ConfigEntry]


class GroupLimits(NamedTuple):
    """The limits of a share group that concern a worker."""

    last_delivery: int
    """The delivery count at which a record becomes a dead letter without another call."""
    window: int
    """How many offsets the broker delivers, from the oldest unfinished record on."""
    brokers_topic: str
    """Where the brokers write the dead letter of a record after its last delivery."""


def writes_dead_letters(network: Network) -> bool:
    """Return whether the brokers write dead letters for share groups; needs an open connection."""
    return (network.feature_level("share.version") or 0) >= DEAD_LETTER_VERSION


def default_dead_letter_topic(group_id: str) -> str:
    """Return the default dead-letter topic of a group, with the prefix that brokers require."""
    return TOPIC_PREFIX + re.sub(r"[^a-zA-Z0-9._-]", "-", group_id)[:200]


async def prepare_group(
    feed: Feed, group_id: str, dead_letter_topic: str, isolation_level: str | None
) -> GroupLimits:
    """Set the group's configs, and return its limits.

    Raises KafkaError, also if jobs could be lost for lack of a feature or a permission.
    """
    async with _Setup(feed, group_id) as setup:
        setup.require_dead_letters()
        found = await setup.describe_if_allowed(setup.group)
        if _value(found, RENEWAL) == "false":
            raise setup.conflict(RENEWAL, "false", "true")
        if isolation_level is not None:
            await setup.isolate(found, isolation_level)
        await setup.start_at_earliest(found)
        topic = await setup.keep_given_up_records(found, dead_letter_topic)
        await setup.wait_for_brokers(found)
        return GroupLimits(
            int(_value(found, LIMIT) or DEFAULT_LIMIT),
            int(_value(found, WINDOW) or DEFAULT_WINDOW),
            topic,
        )


class _Setup(AdminClient):
    """An admin client for the configs of one share group."""

    def __init__(self, feed: Feed, group_id: str) -> None:
        super().__init__(bootstrap_servers=feed.known_servers(), connector=feed.consumer.connector)
        self.group = ConfigResource.group(group_id)
        self._feed = feed
        self._expected: set[str] = set()
        """The configs that the group has, and that a broker must know before the first fetch."""

    def require_dead_letters(self) -> None:
        """Raise UnsupportedByCluster if the brokers would drop a record at the delivery limit."""
        if not writes_dead_letters(self._require_running()):
            raise UnsupportedByCluster(
                f"{self.group} could lose jobs, because the brokers write no dead letters: upgrade "
                f"the feature share.version to {DEAD_LETTER_VERSION}, or use a consumer group"
            )

    async def describe_if_allowed(self, resource: ConfigResource) -> Configs:
        """Return the configs of a resource, or an empty dict if this client may not read them."""
        found = await if_allowed(self.describe_configs([resource]))
        return {} if found is None else found[resource]

    async def isolate(self, found: Configs, level: str) -> None:
        """Set the group's isolation level; raises KafkaError if the user has set the other one."""
        if _value(found, ISOLATION) == level:
            return
        if _is_set(found, ISOLATION):
            raise self.conflict(ISOLATION, _value(found, ISOLATION), level)
        if not await self._set_if_allowed(ISOLATION, level):
            raise self._denied(f"cannot read with isolation level {level}", ISOLATION, level)

    async def start_at_earliest(self, found: Configs) -> None:
        """Set the group's offset reset to "earliest", unless the user has set it."""
        if not _is_set(found, RESET) and not await self._set_if_allowed(RESET, "earliest"):
            raise self._denied("may skip the first records", RESET, "earliest")

    async def keep_given_up_records(self, found: Configs, worker_topic: str) -> str:
        """Configure the brokers to write the group's dead letters, and return the topic for them.

        Unless the group has such a topic, it is `worker_topic` with the prefix that the brokers
        require.
        """
        prefix = await self._prefix()
        name = _value(found, TOPIC) or prefix + worker_topic.removeprefix(prefix)
        if not name.startswith(prefix):
            raise self.conflict(TOPIC, name, prefix + name)
        if not found:
            raise self._denied("may drop records", TOPIC, name)
        topic = brokers_topic(name, self._feed.topics())
        await ensure_topic(self._require_running(), topic, self._timeout_ms)
        await self._enable(ConfigResource.topic(name))
        values = {TOPIC: name, COPY: "true"}
        for key, value in values.items():
            if not _is_set(found, key) and not await self._set_if_allowed(key, value):
                raise self._denied("may drop records", key, value)
        if name != worker_topic:
            log.info("if no worker can write the dead letter of a record, it goes to %s", name)
        return name

    async def wait_for_brokers(self, found: Configs) -> None:
        """Wait until all brokers have the configs: a leader reads them once, at the first fetch."""
        self._expected |= {name for name in (RESET, ISOLATION) if _is_set(found, name)}
        if self._expected:
            brokers = (await self.describe_cluster()).brokers
            await asyncio.gather(*(self._wait_for(each.id) for each in brokers))

    def conflict(self, name: str, value: str | None, needed: str) -> KafkaError:
        """Return the error for a config of the group that the worker cannot work with."""
        text = f"{self.group} has {name}={value}, but the worker needs {needed}: change the config"
        return KafkaError.of(ErrorCode.INVALID_CONFIG, text)

    def _denied(self, problem: str, name: str, value: str) -> KafkaError:
        return KafkaError.of(
            ErrorCode.GROUP_AUTHORIZATION_FAILED,
            f"{self.group} {problem}: allow this worker AlterConfigs on the group, or set its "
            f"config {name}={value} and allow DescribeConfigs",
        )

    async def _prefix(self) -> str:
        """Return the prefix that the brokers require in the name of their dead-letter topics."""
        broker = ConfigResource.broker((await self.describe_cluster()).brokers[0].id)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(BROKER_WAIT_S):
                if (prefix := _value(await self.describe_if_allowed(broker), PREFIX)) is not None:
                    return prefix
        return TOPIC_PREFIX

    async def _enable(self, topic: ConfigResource) -> None:
        try:
            if _value(await self.describe_if_allowed(topic), TOPIC_ENABLED) == "true":
                return
        except KafkaError as error:
            if error.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                raise
        try:
            await self.incremental_alter_configs({topic: [ConfigChange(TOPIC_ENABLED, "true")]})
        except KafkaError as error:
            if error.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                raise
            text = f"{topic} does not exist, and cannot be created"
            raise KafkaError.of(ErrorCode.INVALID_CONFIG, text) from error

    async def _set_if_allowed(self, name: str, value: str) -> bool:
        try:
            await set_config(self._require_running(), self.group, name, value, self._timeout_ms)
        except KafkaError as error:
            if not is_denial(error):
                raise
            return False
        self._expected.add(name)
        return True

    async def _wait_for(self, node_id: int) -> None:
        network = self._require_running()
        request = configs.describe_request([self.group], False, False)
        with contextlib.suppress(TimeoutError, KafkaError):
            async with asyncio.timeout(BROKER_WAIT_S):
                while True:
                    response = await requests.query(
                        network, request, DescribeConfigsResponse, self._timeout_ms, node_id
                    )
                    found = configs.describe_results(response)[0][self.group]
                    if all(_is_set(found, name) for name in self._expected):
                        return
                    await sleep(network.settings.retry_backoff_ms / 1000)


def _value(found: Configs, name: str) -> str | None:
    return found[name].value if name in found else None


def _is_set(found: Configs, name: str) -> bool:
    return name in found and found[name].source == ConfigSource.DYNAMIC_GROUP_CONFIG
