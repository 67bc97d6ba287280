"""Configures a share group, so that the brokers skip and drop no record.

    share.auto.offset.reset     Kafka's default, latest, skips the records before the first fetch
    share.isolation.level       Kafka's default delivers the records of aborted transactions
    errors.deadletterqueue.*    without a topic, a record is dropped at the limit of deliveries

A config that the group has stays as it is. A share consumer sets up only a group that has not
begun, and does not start if the cluster refuses that. A worker demands more (worker/shares/group).
"""

import asyncio
import contextlib
import logging
import re
from asyncio.tasks import sleep
from collections.abc import Collection, Mapping
from typing import Final

from ...protocol.acl_command import grant
from ...protocol.api.describe_configs import ConfigSource, DescribeConfigsResponse
from ...protocol.api.metadata import MetadataRequest, MetadataResponse
from ...protocol.dead_letters import TOPIC_ENABLED, TOPIC_PREFIX
from ...protocol.errors import ErrorCode, KafkaError
from ...transport.errors import UnsupportedByCluster
from ..administration import configs, share_offsets
from ..administration.configs import ConfigEntry, ConfigResource
from ..administration.groups import describe_group
from ..administration.permissions import if_allowed, is_denial
from ..administration.remedy import Remedy, add_remedy
from ..administration.side_topics import brokers_topic, ensure_topic, set_config
from ..group.coordinator import Coordinator
from ..network import requests
from ..network.network import ANY_NODE, Network
from ..network.outcome import raise_first

log = logging.getLogger(__name__)

RESET: Final = "share.auto.offset.reset"
ISOLATION: Final = "share.isolation.level"
TOPIC: Final = "errors.deadletterqueue.topic.name"
COPY: Final = "errors.deadletterqueue.copy.record.enable"
PREFIX: Final = "errors.deadletterqueue.topic.name.prefix"
LIMIT: Final = "share.delivery.count.limit"
WINDOW: Final = "share.partition.max.record.locks"
RENEWAL: Final = "share.renew.acknowledge.enable"
DEFAULT_LIMIT: Final = 5
DEFAULT_WINDOW: Final = 2000
DEAD_LETTER_VERSION: Final = 2
"""The level of share.version with KIP-1191."""
FIRST_EPOCH: Final = 1
"""The assignment epoch of a group until its first member joins; a reset does not raise it."""
BROKER_WAIT_S: Final = 5.0
"""How long to wait for one broker to answer or to learn the group's configs.

A broker that is down is skipped: it gets the configs before it leads a partition.
"""

type Configs = Mapping[str, ConfigEntry]


def writes_dead_letters(network: Network) -> bool:
    """Return whether the brokers write dead letters for share groups; needs an open connection."""
    return (network.feature_level("share.version") or 0) >= DEAD_LETTER_VERSION


def default_dead_letter_topic(group_id: str) -> str:
    """Return the default dead-letter topic of a group, with the prefix that brokers require."""
    return TOPIC_PREFIX + re.sub(r"[^a-zA-Z0-9._-]", "-", group_id)[:200]


async def prepare_new_group(
    network: Network, group_id: str, topics: Collection[str], timeout_ms: int
) -> None:
    """Set up the group of a share consumer of `topics`, unless it has begun; raises KafkaError."""
    setup = GroupSetup(network, group_id, timeout_ms)
    await setup.read_configs()
    letters = default_dead_letter_topic(group_id)
    wanted = {RESET: "earliest", ISOLATION: "read_committed", TOPIC: letters}
    if not all(map(setup.is_set, wanted)):
        if await setup.has_begun():
            return
        try:
            await setup.start_at_earliest()
            if not setup.is_set(ISOLATION):
                await setup.isolate(wanted[ISOLATION])
            if not setup.is_set(TOPIC):
                setup.require_dead_letters()
                await setup.keep_given_up_records(letters, topics)
        except UnsupportedByCluster as error:
            log.warning("%s", error)  # No permission and no config would help.
        except KafkaError as error:
            if not error.retriable:
                _explain(error, wanted | {COPY: "true"})
                role = grant("consumer", "share", topic=topics, group=group_id) if topics else ()
                add_remedy(error, Remedy(network.settings.connector, role))
            raise
    await setup.wait_for_brokers()


def _explain(error: KafkaError, wanted: Mapping[str, str]) -> None:
    """Add to the refusal of a step what the set-up is for, and how to do without it."""
    values = ", ".join(f"{name}={value}" for name, value in wanted.items())
    error.args = (
        f"{error}. A share consumer gives a new group the configs {values}. To use the group as "
        "it is, pass configure_group=False, or --no-configure-group to `minikafka consume`",
    )


class GroupSetup:
    """The steps that set up one share group. Each raises KafkaError; `read_configs` comes first."""

    def __init__(self, network: Network, group_id: str, timeout_ms: int) -> None:
        """Use a started network; `timeout_ms` limits each request."""
        self._network = network
        self._group = ConfigResource.group(group_id)
        self._timeout_ms = timeout_ms
        self._found: Configs = {}
        """The group's configs before the set-up; empty if this client may not read them."""
        self._expected: set[str] = set()
        """The configs that the group has, and that a broker must know before the first fetch."""

    async def read_configs(self) -> None:
        """Read the configs of the group, if this client may do so."""
        self._found = await self._describe_if_allowed(self._group)
        self._expected = set(filter(self.is_set, (RESET, ISOLATION, TOPIC)))

    def value(self, name: str) -> str | None:
        """Return the value that a config of the group had before the set-up, or its default."""
        return _value(self._found, name)

    def is_set(self, name: str) -> bool:
        """Return whether the group had a value of its own for a config before the set-up."""
        return _is_set(self._found, name)

    async def has_begun(self) -> bool:
        """Return whether the group has had a member, and has a start offset in any partition.

        Neither alone shows that it has read records: a member may leave before it fetches, and a
        reset gives offsets to a new group. So ask this before joining the group.
        """
        network, group_id = self._network, self._group.name
        coordinator = Coordinator(network, group_id)
        try:
            offsets = await share_offsets.list_offsets(coordinator, None, self._timeout_ms)
            if all(each.start_offset is None for each in offsets.values()):
                return False
            group, outcome = await describe_group(network, group_id, self._timeout_ms)
            raise_first([outcome])
        except KafkaError as error:
            if error.code is not ErrorCode.GROUP_ID_NOT_FOUND:
                raise
            return False
        return group is not None and (group.assignment_epoch or 0) > FIRST_EPOCH

    def require_dead_letters(self) -> None:
        """Raise UnsupportedByCluster if the brokers would drop a record at the delivery limit."""
        if not writes_dead_letters(self._network):
            raise UnsupportedByCluster(
                f"{self._group} may drop records, because the brokers write no dead letters: "
                f"upgrade the feature share.version to {DEAD_LETTER_VERSION}, or use a consumer "
                "group"
            )

    async def isolate(self, level: str) -> None:
        """Set the group's isolation level; it is an error if the user has set the other one."""
        if self.value(ISOLATION) == level:
            return
        if self.is_set(ISOLATION):
            raise self.conflict(ISOLATION, level)
        await self._set(ISOLATION, level, f"cannot read with isolation level {level}")

    async def start_at_earliest(self) -> None:
        """Set the group's offset reset to "earliest", unless the user has set it."""
        await self._set(RESET, "earliest", "may skip the first records")

    async def keep_given_up_records(self, wanted_topic: str, sources: Collection[str]) -> str:
        """Configure the brokers to write the group's dead letters, and return the topic for them.

        Unless the group has such a topic, it is `wanted_topic` with the prefix that the brokers
        require.
        """
        prefix = await self._prefix()
        name = self.value(TOPIC) or prefix + wanted_topic.removeprefix(prefix)
        if not name.startswith(prefix):
            raise self.conflict(TOPIC, prefix + name)
        if not self._found:
            raise self._denied("may drop records", TOPIC, name)
        await ensure_topic(self._network, brokers_topic(name, sources), self._timeout_ms)
        await self._enable(ConfigResource.topic(name))
        # The name comes last, because other members conclude from it that this step is complete.
        for key, value in {COPY: "true", TOPIC: name}.items():
            await self._set(key, value, "may drop records")
        return name

    async def wait_for_brokers(self) -> None:
        """Wait until all brokers have the configs: a leader reads them once, at the first fetch."""
        if self._expected:
            await asyncio.gather(*map(self._wait_for, await self._broker_ids()))

    def conflict(self, name: str, needed: str) -> KafkaError:
        """Return the error for a config of the group that a worker cannot work with."""
        text = f"{self._group} has {name}={self.value(name)}, but the worker needs {needed}"
        return KafkaError.of(ErrorCode.INVALID_CONFIG, f"{text}: change the config")

    def _denied(self, problem: str, name: str, value: str) -> KafkaError:
        return KafkaError.of(
            ErrorCode.GROUP_AUTHORIZATION_FAILED,
            f"{self._group} {problem}: allow this client AlterConfigs on the group, or set its "
            f"config {name}={value} and allow DescribeConfigs",
        )

    async def _set(self, name: str, value: str, problem: str) -> None:
        """Set a config of the group, unless it has one; `problem` is what a denial leads to."""
        if self.is_set(name):
            return
        try:
            await set_config(self._network, self._group, name, value, self._timeout_ms)
        except KafkaError as error:
            if is_denial(error):
                raise self._denied(problem, name, value) from None
            raise
        self._expected.add(name)

    async def _prefix(self) -> str:
        """Return the prefix that the brokers require in the name of their dead-letter topics."""
        node_id = min(await self._broker_ids())
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(BROKER_WAIT_S):
                found = await self._describe_if_allowed(ConfigResource.broker(node_id), node_id)
                if (prefix := _value(found, PREFIX)) is not None:
                    return prefix
        return TOPIC_PREFIX

    async def _enable(self, topic: ConfigResource) -> None:
        try:
            if _value(await self._describe_if_allowed(topic), TOPIC_ENABLED) == "true":
                return
        except KafkaError as error:
            if error.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                raise
        try:
            await set_config(self._network, topic, TOPIC_ENABLED, "true", self._timeout_ms)
        except KafkaError as error:
            if error.code is not ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                raise
            text = f"{topic} does not exist, and cannot be created"
            raise KafkaError.of(ErrorCode.INVALID_CONFIG, text) from error

    async def _wait_for(self, node_id: int) -> None:
        with contextlib.suppress(TimeoutError, KafkaError):
            async with asyncio.timeout(BROKER_WAIT_S):
                while True:
                    found = await self._describe(self._group, node_id)
                    if all(_is_set(found, name) for name in self._expected):
                        return
                    await sleep(self._network.settings.retry_backoff_ms / 1000)

    async def _broker_ids(self) -> list[int]:
        request = MetadataRequest(topics=[], allow_auto_topic_creation=False)
        response = await requests.query(self._network, request, MetadataResponse, self._timeout_ms)
        return [each.node_id for each in response.brokers]

    async def _describe_if_allowed(
        self, resource: ConfigResource, node_id: int = ANY_NODE
    ) -> Configs:
        return await if_allowed(self._describe(resource, node_id)) or {}

    async def _describe(self, resource: ConfigResource, node_id: int) -> Configs:
        request = configs.describe_request([resource], False, False)
        response = await requests.query(
            self._network, request, DescribeConfigsResponse, self._timeout_ms, node_id
        )
        found, outcomes = configs.describe_results(response)
        raise_first(outcomes)
        return found[resource]


def _value(found: Configs, name: str) -> str | None:
    return found[name].value if name in found else None


def _is_set(found: Configs, name: str) -> bool:
    return name in found and found[name].source == ConfigSource.DYNAMIC_GROUP_CONFIG
