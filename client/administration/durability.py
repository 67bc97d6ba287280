"""Repairs the configs of an existing topic that has the only copy of its records (see side_topics).

A repair changes only what is wrong, so only then does it need the permission AlterConfigs.
"""

import logging
from collections.abc import Iterable

from ...protocol.errors import KafkaError
from ..network.network import Network
from .configs import ConfigResource, ConfigSource
from .side_topics import CONFIG_REFUSED, KEEP_ALL, configs_of, durable_configs, look_up, set_config

log = logging.getLogger(__name__)


async def keep_all(network: Network, topic: str, timeout_ms: int, least_ms: int = 0) -> bool:
    """Give a topic unlimited retention; return False if this client may not read its configs.

    If the cluster refuses, a retention of `least_ms` or more causes a warning. Raises KafkaError.
    """
    [present] = await configs_of(network, [topic], timeout_ms)
    for name, value in KEEP_ALL.items():
        if name not in present or present[name].value == value:
            continue
        try:
            await set_config(network, ConfigResource.topic(topic), name, value, timeout_ms)
        except KafkaError as error:
            if error.code not in CONFIG_REFUSED or not name.startswith("retention."):
                raise
            if name == "retention.ms" and int(present[name].value or 0) < least_ms:
                raise
            text = "topic %r keeps %s=%s, so records that wait beyond this limit are lost: %s"
            log.warning(text, topic, name, present[name].value, error)
    return bool(present)


async def may_expire(network: Network, topic: str, timeout_ms: int) -> bool:
    """Return whether retention may delete a topic's records; True if its configs are not readable.

    Raises KafkaError.
    """
    [present] = await configs_of(network, [topic], timeout_ms)
    values = {name: each.value for name, each in present.items()}
    return not KEEP_ALL.items() <= values.items()


async def make_durable(network: Network, topics: Iterable[str], timeout_ms: int) -> None:
    """Set `durable_configs` in the topics that exist, unless a topic has a value of its own."""
    for topic, found in (await look_up(network, topics, timeout_ms)).items():
        if topic is None or not found.partitions:
            continue
        [present] = await configs_of(network, [topic], timeout_ms)
        replica_count = min(len(each.replica_nodes) for each in found.partitions)
        values = {name: each.value for name, each in present.items()}
        for name, value in durable_configs(replica_count, values).items():
            if name not in present or present[name].source == ConfigSource.DYNAMIC_TOPIC_CONFIG:
                continue
            try:
                await set_config(network, ConfigResource.topic(topic), name, value, timeout_ms)
            except KafkaError as error:
                log.warning("topic %r would be safer with %s=%s: %s", topic, name, value, error)
