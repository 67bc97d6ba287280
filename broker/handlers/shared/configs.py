"""Describes options, for DescribeConfigs and CreateTopics.

A `ConfigEntry` is an option as responses contain it. Its synonyms are all values that exist for the
option, the one in force first:

    source                          synonyms of retention.ms
    DYNAMIC_TOPIC_CONFIG            retention.ms        set for the topic
    DYNAMIC_BROKER_CONFIG           log.retention.ms    set for this broker
    DYNAMIC_DEFAULT_BROKER_CONFIG   log.retention.ms    set for all brokers
    STATIC_BROKER_CONFIG            log.retention.ms    from the command line, environment or file
    DEFAULT_CONFIG                  log.retention.ms    the default

Options of groups have DYNAMIC_GROUP_CONFIG in the first place. A topic option without a broker
option has at most its own value as a synonym; that of a group also its default. Some entries of a
broker are not options of this program: BrokerFacts, and times in hours and minutes (CoarseTimes).
The value of a Secret is sensitive: responses contain none, not even in synonyms.
"""

from collections.abc import Mapping
from typing import NamedTuple

from ....protocol.api.describe_configs import (
    ConfigSource,
    ConfigType,
    DescribeConfigsSynonym,
)
from ...config import broker as config
from ...config.broker import BrokerConfig
from ...config.group import GroupConfig
from ...config.options import OptionRule, Secret, option_rules, option_text, option_texts
from ...config.topic import TopicConfig
from ...metadata.image import TopicImage
from ...metadata.live_config import ConfigLayers, LiveConfig


class ConfigEntry(NamedTuple):
    """An option of a topic, broker or group, with its value, as responses contain it."""

    name: str
    value: str | None
    rule: OptionRule
    is_read_only: bool
    synonyms: list[DescribeConfigsSynonym]

    @property
    def source(self) -> int:
        """The source of the current value, a ConfigSource."""
        return self.synonyms[0].source if self.synonyms else ConfigSource.DEFAULT_CONFIG

    @property
    def is_sensitive(self) -> bool:
        """Whether the value is a secret."""
        return isinstance(self.rule.default, Secret)

    @property
    def type(self) -> ConfigType:
        """The data type of the value."""
        if self.rule.is_list:
            return ConfigType.LIST
        match self.rule.default:
            case bool():
                return ConfigType.BOOLEAN
            case int():
                return self._integer_type()
            case float():
                return ConfigType.DOUBLE
            case Secret():
                return ConfigType.PASSWORD
            case _:
                return ConfigType.STRING

    def _integer_type(self) -> ConfigType:
        maximum = self.rule.maximum
        is_int = maximum is not None and maximum <= config.MAX_INT32
        return ConfigType.INT if is_int else ConfigType.LONG


def topic_entries(live: LiveConfig, topic: TopicImage) -> list[ConfigEntry]:
    """Return every option of a topic, with its value."""
    own, layers = live.texts_of_topic(topic), live.layers
    in_force = option_texts(live.of_topic(topic))
    entries: list[ConfigEntry] = []
    for name, rule in option_rules(TopicConfig).items():
        synonyms = _synonyms(name, {ConfigSource.DYNAMIC_TOPIC_CONFIG: own})
        if rule.inherits:
            synonyms += _synonyms(rule.inherits, _by_source(layers))
        entries.append(ConfigEntry(name, in_force[name], rule, False, synonyms))
    return entries


def group_entries(live: LiveConfig, group_id: str, own: Mapping[str, str]) -> list[ConfigEntry]:
    """Return every option of a group that has these options of its own, with its value."""
    in_force, of_broker = option_texts(live.of_group(group_id)), _by_source(live.layers)
    entries: list[ConfigEntry] = []
    for name, rule in option_rules(GroupConfig).items():
        synonyms = _synonyms(name, {ConfigSource.DYNAMIC_GROUP_CONFIG: own})
        default = {ConfigSource.DEFAULT_CONFIG: {name: option_text(rule.default)}}
        synonyms += _synonyms(rule.inherits or name, of_broker if rule.inherits else default)
        entries.append(ConfigEntry(name, in_force[name], rule, False, synonyms))
    return entries


def broker_entries(live: LiveConfig, facts: config.BrokerFacts) -> list[ConfigEntry]:
    """Return every option of this broker with its value, followed by its read-only facts."""
    by_source, in_force = _by_source(live.layers), option_texts(live.config)
    facts_by_name = option_texts(facts) | config.coarse_times(live.config)
    options = [
        ConfigEntry(name, in_force[name], rule, not rule.is_dynamic, _synonyms(name, by_source))
        for name, rule in option_rules(config.BrokerConfig).items()
        if name not in facts_by_name
    ]
    options += [
        _read_only(each.full_name, option_text(each.value), option_rules(BrokerConfig)[each.name])
        for each in live.config.listener_options
    ]
    rules = {**option_rules(config.BrokerFacts), **option_rules(config.CoarseTimes)}
    options += [_read_only(name, text, rules[name]) for name, text in facts_by_name.items()]
    return [_without_values(each) if each.is_sensitive else each for each in options]


def _without_values(entry: ConfigEntry) -> ConfigEntry:
    synonyms = [
        DescribeConfigsSynonym(name=each.name, value=None, source=each.source)
        for each in entry.synonyms
    ]
    return entry._replace(value=None, synonyms=synonyms)


def _read_only(name: str, text: str | None, rule: OptionRule) -> ConfigEntry:
    texts = {} if text is None else {name: text}
    is_default = text == option_text(rule.default)
    source = ConfigSource.DEFAULT_CONFIG if is_default else ConfigSource.STATIC_BROKER_CONFIG
    synonyms = _synonyms(name, {source: texts})
    return ConfigEntry(name, text, rule, True, synonyms)


def all_brokers_entries(live: LiveConfig) -> list[ConfigEntry]:
    """Return the dynamic options that are set for all brokers together."""
    texts, rules = live.layers.all_brokers, option_rules(config.BrokerConfig)
    by_source = {ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG: texts}
    return [
        ConfigEntry(name, text, rules[name], False, _synonyms(name, by_source))
        for name, text in texts.items()
    ]


def _by_source(layers: ConfigLayers) -> dict[ConfigSource, Mapping[str, str]]:
    return {
        ConfigSource.DYNAMIC_BROKER_CONFIG: layers.this_broker,
        ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG: layers.all_brokers,
        ConfigSource.STATIC_BROKER_CONFIG: layers.static,
        ConfigSource.DEFAULT_CONFIG: layers.default,
    }


def _synonyms(
    name: str, by_source: Mapping[ConfigSource, Mapping[str, str]]
) -> list[DescribeConfigsSynonym]:
    return [
        DescribeConfigsSynonym(name=name, value=texts[name], source=source)
        for source, texts in by_source.items()
        if name in texts
    ]
