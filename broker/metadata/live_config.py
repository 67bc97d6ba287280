"""The options of a node, its topics and its groups that are in force. PURE.

`LiveConfig` combines the dynamic options, which `alterations` changes, with those from the
configuration file and the command line.
"""

import dataclasses
from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import TYPE_CHECKING, Any, NamedTuple

from ..config.broker import MAX_INT32, MEBIBYTE, BrokerConfig, default_texts
from ..config.options import option_name, option_text, read_valid_options
from ..config.topic import TopicConfig
from .image import ALL_BROKERS, Image, TopicImage

if TYPE_CHECKING:
    from ..config.group import GroupConfig

_CACHED_GROUP_CONFIGS = 1024
_MAX_BATCH = "max.message.bytes"
REQUEST_OVERHEAD_BYTES = MEBIBYTE
"""Space in a produce request besides its largest batch: names, and small batches of other
partitions."""


class ConfigLayers(NamedTuple):
    """A node's options from each source, by Kafka's names; the first source takes precedence."""

    this_broker: Mapping[str, str]
    all_brokers: Mapping[str, str]
    static: Mapping[str, str]
    default: Mapping[str, str]


class LiveConfig:
    """The current options of this node, and of all topics and groups.

    Call `reload` after each BrokerConfigsChanged.
    """

    def __init__(self, static: BrokerConfig, image: Image) -> None:
        self.config = static
        """The current options of this node."""
        self._static = static
        self._image = image
        self.reload()

    @property
    def layers(self) -> ConfigLayers:
        """Return all options of this node, grouped by their source."""
        static = self._static.texts_set()
        own, of_all = self._dynamic()
        return ConfigLayers(_as_texts(own), _as_texts(of_all), static, default_texts())

    def reload(self) -> None:
        """Apply the dynamic options in the cluster's metadata again, after they have changed."""
        own, of_all = self._dynamic()
        self.config = dataclasses.replace(self._static, **of_all | own)
        self._inherited = TopicConfig.over(self.config, {})
        self._of_group = lru_cache(_CACHED_GROUP_CONFIGS)(self._read_group)

    def of_topic(self, topic: TopicImage) -> TopicConfig:
        """Return the current options of a topic.

        All topics without options of their own share one object.
        """
        return (
            TopicConfig.over(self.config, _topic_options(topic))
            if topic.configs
            else self._inherited
        )

    def of_group(self, group_id: str) -> GroupConfig:
        """Return the current options of a group, which need not exist.

        Groups with the same options share one object, so this is cheap enough for each request.
        """
        texts = self._image.group_configs.get(group_id)
        return self._of_group(tuple(texts.items()) if texts else ())

    def max_request_bytes(self) -> int:
        """Return the maximum size of a request, which allows for the largest batch of any topic.

        This checks all topics, so call it only for large requests.
        """
        own = [topic for topic in self._image.topics.values() if _MAX_BATCH in topic.configs]
        largest = [self.of_topic(topic).max_message_bytes for topic in own]
        needed = max([self.config.message_max_bytes, *largest]) + REQUEST_OVERHEAD_BYTES
        return min(max(self.config.socket_request_max_bytes, needed), MAX_INT32)

    def texts_of_topic(self, topic: TopicImage) -> dict[str, str]:
        """Return the options that are set for this topic itself, as texts by name."""
        return _as_texts(_topic_options(topic))

    def invalid_options(self) -> Iterator[str]:
        """Yield an error message for each option in the metadata that is ignored as invalid."""
        for broker, texts in self._image.broker_configs.items():
            for error in read_valid_options(BrokerConfig, texts)[1]:
                yield f"{f'broker {broker}' if broker else 'all brokers'}: {error}"
        for name, topic in self._image.topics.items():
            for error in read_valid_options(TopicConfig, topic.configs)[1]:
                yield f"topic {name}: {error}"
        for group_id, texts in self._image.group_configs.items():
            for error in read_valid_options(type(self.of_group(group_id)), texts)[1]:
                yield f"group {group_id}: {error}"

    def _read_group(self, texts: tuple[tuple[str, str], ...]) -> GroupConfig:
        from ..config.group import GroupConfig  # Imported on use, for a fast start.

        return GroupConfig.over(self.config, read_valid_options(GroupConfig, dict(texts))[0])

    def _dynamic(self) -> tuple[dict[str, Any], dict[str, Any]]:
        """Return the dynamic options of this broker, and those of all brokers, by field name."""
        dynamic = self._image.broker_configs
        own, _ = read_valid_options(BrokerConfig, dynamic.get(str(self._static.node_id), {}))
        of_all, _ = read_valid_options(BrokerConfig, dynamic.get(ALL_BROKERS, {}))
        return own, of_all


def _topic_options(topic: TopicImage) -> dict[str, Any]:
    """Return the options that are set for this topic itself, by field name."""
    return read_valid_options(TopicConfig, topic.configs)[0]


def _as_texts(arguments: Mapping[str, Any]) -> dict[str, str]:
    return {option_name(field): option_text(value) for field, value in arguments.items()}
