"""Changes of the dynamic options of topics, brokers and groups. PURE.

`alter_configs` changes the options of one resource. If one option is invalid, none is changed. The
errors are Kafka's, except that an invalid value for a broker's option is INVALID_CONFIG, as for a
topic's. Kafka responds with INVALID_REQUEST, which it considers a mistake (KAFKA-13609).

As in Kafka, APPEND and SUBTRACT start from the resource's own value or the default, not from an
inherited value. DELETE of an option that is not set changes nothing, even if the option does not
exist.

A change of min.insync.replicas also empties the ELRs of the affected partitions. Their members left
an ISR that was too small to acknowledge records. If the same ISR is large enough now, it may
acknowledge records that they lack.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from ...protocol.api.describe_configs import ConfigResourceType
from ...protocol.api.incremental_alter_configs import AlterConfigOperation
from ...protocol.errors import ErrorCode
from ...protocol.lazy_dataclass import dataclass
from ...protocol.topic_names import refuse_topic_name
from ..config.broker import BrokerConfig, BrokerFacts, CoarseTimes
from ..config.group import GroupConfig
from ..config.options import (
    ConfigError,
    canonical_texts,
    option_name,
    option_rules,
    option_text,
    read_valid_options,
    rule_of,
    shown,
)
from ..config.topic import TopicConfig
from ..metadata.image import ALL_BROKERS, Image
from ..metadata.records import BrokerConfigsChanged, GroupConfigsChanged, TopicConfigsChanged
from ..raft.records import MetadataRecord
from .command import CommandResult
from .partitions import all_partitions, change_records
from .topics import MIN_INSYNC_REPLICAS

_OPERATIONS = frozenset(AlterConfigOperation)


@dataclass(frozen=True, slots=True)
class OptionChange:
    """A change of one option: its name, the operation (an AlterConfigOperation) and the value."""

    name: str
    operation: int
    value: str | None


@dataclass(frozen=True, slots=True)
class Alteration:
    """Changes of the options of one resource.

    With `replaces_all`, all options that are not in `changes` are reset.
    """

    resource_type: int
    resource_name: str
    changes: Sequence[OptionChange]
    replaces_all: bool = False


class _Resource(NamedTuple):
    """A topic, broker or group whose options change: their class and their texts."""

    config_class: type
    texts: Mapping[str, str]
    record: Callable[..., MetadataRecord]
    """Returns the record for the keyword argument `changes`."""


def alter_configs(image: Image, config: BrokerConfig, alteration: Alteration) -> CommandResult:
    """Change the options of a topic, a broker, all brokers, or a group.

    `config` has the options that topics and groups inherit, and the limits for groups. Pass the
    result for a group through `features.with_needed_format`.
    """
    message = _check_changes(alteration.changes)
    if message is not None:
        return CommandResult([], ErrorCode.INVALID_REQUEST, message)
    match alteration.resource_type:
        case ConfigResourceType.TOPIC:
            resource = _find_topic(image, alteration.resource_name)
        case ConfigResourceType.BROKER:
            resource = _find_broker(image, alteration)
        case ConfigResourceType.GROUP:
            resource = _find_group(image, alteration.resource_name)
        case other:
            message = f"config resource type {other} is not supported; use a topic, broker or group"
            return CommandResult([], ErrorCode.INVALID_REQUEST, message)
    if isinstance(resource, CommandResult):
        return resource
    try:
        changed = _changed_texts(resource, alteration)
        _check_together(resource, changed, config)
    except ConfigError as error:
        return CommandResult([], ErrorCode.INVALID_CONFIG, str(error))
    if not changed:
        return CommandResult([])
    records: list[MetadataRecord] = [resource.record(changes=changed)]
    if MIN_INSYNC_REPLICAS in changed:
        records += _clear_elrs(image, alteration)
    return CommandResult(records)


def _check_together(
    resource: _Resource, changed: Mapping[str, str | None], config: BrokerConfig
) -> None:
    """Raise ConfigError if the options after a change contradict each other, or the broker's."""
    after = {**resource.texts, **changed}
    texts = {name: text for name, text in after.items() if text is not None}
    own, _ = read_valid_options(resource.config_class, texts)
    if resource.config_class is TopicConfig:
        TopicConfig.over(config, own).refuse_contradiction()
    elif resource.config_class is GroupConfig:
        config.check_group_limits({f"group.{option_name(field)}": own[field] for field in own})


def _clear_elrs(image: Image, alteration: Alteration) -> list[MetadataRecord]:
    """Return records that empty the ELRs after a change of `min.insync.replicas`, as in Kafka.

    With a lower value, a smaller ISR can acknowledge records, which the replicas in the ELR then
    lack. The ELR of a partition without in-sync replicas stays: nothing is acknowledged there
    before an election, which updates the ELR.
    """
    is_topic = alteration.resource_type == ConfigResourceType.TOPIC
    return [
        record
        for topic, partition in all_partitions(image)
        if partition.elr and partition.isr
        if topic.name == alteration.resource_name or not is_topic
        for record in change_records(
            topic,
            partition,
            replace(partition, elr=(), partition_epoch=partition.partition_epoch + 1),
        )
    ]


def _check_changes(changes: Sequence[OptionChange]) -> str | None:
    if len({change.name for change in changes}) < len(changes):
        return "an option appears more than once in the request"
    for change in changes:
        if change.operation not in _OPERATIONS:
            return f"unknown config operation {change.operation}"
        if change.value is None and change.operation != AlterConfigOperation.DELETE:
            return f"option {shown(change.name)} has no value"
    return None


def _find_topic(image: Image, name: str) -> _Resource | CommandResult:
    if not name:
        message = (
            "the topic name is empty; to change the default for all topics, set the option "
            "for all brokers"
        )
        return CommandResult([], ErrorCode.INVALID_REQUEST, message)
    topic = image.topics.get(name)
    if topic is not None:
        record = partial(TopicConfigsChanged, topic_id=topic.topic_id)
        return _Resource(TopicConfig, topic.configs, record)
    reason = refuse_topic_name(name)
    if reason is not None:
        return CommandResult([], ErrorCode.INVALID_TOPIC_EXCEPTION, reason)
    return CommandResult([], ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


def _find_broker(image: Image, alteration: Alteration) -> _Resource | CommandResult:
    name, message = alteration.resource_name, None
    rules = option_rules(BrokerConfig)
    fixed = {*option_rules(BrokerFacts), *option_rules(CoarseTimes)}
    if name not in (ALL_BROKERS, *map(str, image.brokers)):
        known = ", ".join(map(str, sorted(image.brokers)))
        message = f"unknown broker {shown(name)}; known brokers: {known}, or '' for all brokers"
    for change in alteration.changes:
        rule = rules.get(change.name)
        is_fixed = change.name in fixed if rule is None else not rule.is_dynamic
        is_fixed |= change.name.startswith("listener.name.")
        if is_fixed and change.operation != AlterConfigOperation.DELETE:
            message = f"option {change.name!r} cannot be changed while the broker runs"
    if message is not None:
        return CommandResult([], ErrorCode.INVALID_REQUEST, message)
    record = partial(BrokerConfigsChanged, broker=name)
    return _Resource(BrokerConfig, image.broker_configs.get(name, {}), record)


def _find_group(image: Image, group_id: str) -> _Resource | CommandResult:
    if not group_id:
        message = "the group id is empty; the defaults for all groups are options of the brokers"
        return CommandResult([], ErrorCode.INVALID_REQUEST, message)
    record = partial(GroupConfigsChanged, group_id=group_id)
    return _Resource(GroupConfig, image.group_configs.get(group_id, {}), record)


def _changed_texts(resource: _Resource, alteration: Alteration) -> dict[str, str | None]:
    """Return the new text of each changed option, None for the default; raises ConfigError."""
    after = {change.name: _new_text(resource, change) for change in alteration.changes}
    if alteration.replaces_all:
        after = dict.fromkeys(resource.texts) | after
    return {name: text for name, text in after.items() if text != resource.texts.get(name)}


def _new_text(resource: _Resource, change: OptionChange) -> str | None:
    match change.operation:
        case AlterConfigOperation.DELETE:
            return None
        case AlterConfigOperation.APPEND | AlterConfigOperation.SUBTRACT:
            text = _changed_list(resource, change)
        case _:
            text = change.value
    return canonical_texts(resource.config_class, {change.name: text})[change.name]


def _changed_list(resource: _Resource, change: OptionChange) -> str:
    rule = rule_of(resource.config_class, change.name)
    if not rule.is_list:
        raise ConfigError(f"option {change.name!r} is not a list: use SET, not APPEND or SUBTRACT")
    before = _elements(resource.texts.get(change.name, option_text(rule.default)))
    given = _elements(change.value or "")
    if change.operation == AlterConfigOperation.APPEND:
        return ",".join([*before, *(each for each in given if each not in before)])
    return ",".join(each for each in before if each not in given)


def _elements(text: str) -> list[str]:
    return [element.strip() for element in text.split(",")] if text else []
