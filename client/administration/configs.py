"""Configs of topics, brokers and groups: the AdminClient's types, requests and responses. PURE.

ConfigResource   a topic, broker or group; the broker "" stands for the defaults of all brokers
ConfigEntry      one config of a resource: its value and the source of this value
ConfigChange     a change of one config: SET, DELETE, APPEND or SUBTRACT
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from ...protocol.api import alter_configs, incremental_alter_configs
from ...protocol.api.alter_configs import AlterConfigsRequest, AlterConfigsResponse
from ...protocol.api.describe_configs import (
    ConfigResourceType,
    ConfigSource,
    ConfigType,
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
)
from ...protocol.api.incremental_alter_configs import (
    AlterConfigOperation,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from ..network.outcome import Outcome

__all__ = [
    "AlterConfigOperation",
    "ConfigChange",
    "ConfigEntry",
    "ConfigResource",
    "ConfigResourceType",
    "ConfigSource",
    "ConfigSynonym",
    "ConfigType",
]

_SERVED_BY_ITS_BROKER: Final = (ConfigResourceType.BROKER, ConfigResourceType.BROKER_LOGGER)


class ConfigResource(NamedTuple):
    """Something with configs, such as a topic; `type` is a ConfigResourceType or another int."""

    type: int
    name: str

    @staticmethod
    def topic(name: str) -> ConfigResource:
        """Return the resource for a topic."""
        return ConfigResource(ConfigResourceType.TOPIC, name)

    @staticmethod
    def group(group_id: str) -> ConfigResource:
        """Return the resource for a consumer group or share group, which need not exist yet."""
        return ConfigResource(ConfigResourceType.GROUP, group_id)

    @staticmethod
    def broker(node_id: int) -> ConfigResource:
        """Return the resource for one broker."""
        return ConfigResource(ConfigResourceType.BROKER, str(node_id))

    @staticmethod
    def all_brokers() -> ConfigResource:
        """Return the resource for the defaults of all brokers."""
        return ConfigResource(ConfigResourceType.BROKER, "")

    @property
    def node_id(self) -> int | None:
        """The only node that can describe and change this resource; None if every node can."""
        is_broker = self.type in _SERVED_BY_ITS_BROKER and self.name.isdecimal()
        return int(self.name) if is_broker else None

    def __str__(self) -> str:
        """Return the name for error messages, such as "topic 'orders'"."""
        return f"{resource_type_name(self.type)} {self.name!r}"


class ConfigSynonym(NamedTuple):
    """One of the sources that can set a config, by priority."""

    name: str
    value: str | None
    source: int


@dataclass(frozen=True, slots=True)
class ConfigEntry:
    """One config of a resource; `value` is None for a sensitive config.

    `source` is a ConfigSource and `type` a ConfigType. Values that these enums lack are plain ints.
    """

    name: str
    value: str | None
    source: int
    type: int
    is_read_only: bool
    is_sensitive: bool
    synonyms: tuple[ConfigSynonym, ...] = ()
    documentation: str | None = None

    @property
    def is_default(self) -> bool:
        """Whether the value is Kafka's default, which no configuration overrides."""
        return self.source == ConfigSource.DEFAULT_CONFIG


class ConfigChange(NamedTuple):
    """A change of one config; DELETE restores the default and needs no value."""

    name: str
    value: str | None = None
    operation: AlterConfigOperation = AlterConfigOperation.SET


def resource_type_name(number: int) -> str:
    """Return the name of a resource type in lower case, such as "topic"."""
    try:
        return ConfigResourceType(number).name.lower().replace("_", " ")
    except ValueError:
        return f"resource of type {number}"


def by_node(resources: Iterable[ConfigResource]) -> dict[int | None, list[ConfigResource]]:
    """Group the resources by the node that serves them; None stands for any node."""
    nodes: dict[int | None, list[ConfigResource]] = {}
    for resource in resources:
        if not isinstance(resource, ConfigResource):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(f"expected a ConfigResource, not {resource!r}")
        nodes.setdefault(resource.node_id, []).append(resource)
    return nodes


def describe_request(
    resources: Sequence[ConfigResource], include_synonyms: bool, include_documentation: bool
) -> DescribeConfigsRequest:
    """Return the request for all configs of these resources."""
    return DescribeConfigsRequest(
        resources=[
            DescribeConfigsResource(
                resource_type=each.type, resource_name=each.name, configuration_keys=None
            )
            for each in resources
        ],
        include_synonyms=include_synonyms,
        include_documentation=include_documentation,
    )


def describe_results(
    response: DescribeConfigsResponse,
) -> tuple[dict[ConfigResource, dict[str, ConfigEntry]], list[Outcome]]:
    """Return the configs of each resource by name, and the outcome for each resource."""
    found: dict[ConfigResource, dict[str, ConfigEntry]] = {}
    outcomes: list[Outcome] = []
    for result in response.results:
        resource = ConfigResource(result.resource_type, result.resource_name)
        outcomes.append(Outcome(str(resource), result.error_code, result.error_message))
        found[resource] = {each.name: _entry(each) for each in result.configs}
    return found, outcomes


def alter_request(
    configs: Mapping[ConfigResource, Mapping[str, str | None]], validate_only: bool
) -> AlterConfigsRequest:
    """Return the request that replaces all configs of these resources."""
    return AlterConfigsRequest(
        resources=[
            alter_configs.AlterConfigsResource(
                resource_type=resource.type,
                resource_name=resource.name,
                configs=[
                    alter_configs.AlterableConfig(name=name, value=value)
                    for name, value in values.items()
                ],
            )
            for resource, values in configs.items()
        ],
        validate_only=validate_only,
    )


def incremental_alter_request(
    changes: Mapping[ConfigResource, Sequence[ConfigChange]], validate_only: bool
) -> IncrementalAlterConfigsRequest:
    """Return the request that changes single configs of these resources."""
    return IncrementalAlterConfigsRequest(
        resources=[
            incremental_alter_configs.AlterConfigsResource(
                resource_type=resource.type,
                resource_name=resource.name,
                configs=[
                    incremental_alter_configs.AlterableConfig(
                        name=name, config_operation=operation, value=value
                    )
                    for name, value, operation in each
                ],
            )
            for resource, each in changes.items()
        ],
        validate_only=validate_only,
    )


def alter_outcomes(
    response: AlterConfigsResponse | IncrementalAlterConfigsResponse,
) -> list[Outcome]:
    """Return the outcome for each resource."""
    return [
        Outcome(
            str(ConfigResource(each.resource_type, each.resource_name)),
            each.error_code,
            each.error_message,
        )
        for each in response.responses
    ]


def _entry(config: DescribeConfigsResourceResult) -> ConfigEntry:
    return ConfigEntry(
        name=config.name,
        value=config.value,
        source=config.config_source,
        type=config.config_type,
        is_read_only=config.read_only,
        is_sensitive=config.is_sensitive,
        synonyms=tuple(
            ConfigSynonym(each.name, each.value, each.source) for each in config.synonyms
        ),
        documentation=config.documentation or None,
    )


def own_values(configs: Mapping[str, ConfigEntry]) -> dict[str, str]:
    """Return the values that a topic or a group sets itself, and does not inherit from brokers."""
    own = ConfigSource.DYNAMIC_TOPIC_CONFIG, ConfigSource.DYNAMIC_GROUP_CONFIG
    return {name: each.value or "" for name, each in configs.items() if each.source in own}
