"""The configs of a topic, a node or a group, as values for JSON."""

from ..client.admin import ConfigEntry, ConfigResource
from ..client.administration.permissions import if_allowed
from ..protocol.api.describe_configs import ConfigResourceType, ConfigSource
from .reading import ClusterReader, Fields


async def describe_configs(reader: ClusterReader, resource: ConfigResource) -> list[Fields] | None:
    """Return the configs of a topic, a broker or a group by name; None if that is denied."""
    _, admin = await reader.connect()
    if resource.type == ConfigResourceType.BROKER:
        await reader.require_node(int(resource.name))  # A request to it would only time out.
    found = await if_allowed(admin.describe_configs([resource], include_documentation=True))
    if found is None:
        return None
    return [_config_row(each) for _, each in sorted(found[resource].items())]


def _config_row(entry: ConfigEntry) -> Fields:
    return {
        "name": entry.name,
        "value": entry.value,
        "source": _source_name(entry.source),
        "is_default": entry.is_default,
        "is_read_only": entry.is_read_only,
        "is_sensitive": entry.is_sensitive,
        "documentation": entry.documentation,
    }


def _source_name(number: int) -> str:
    """Return the source of a config in lower case, such as "dynamic topic config"."""
    try:
        return ConfigSource(number).name.lower().replace("_", " ")
    except ValueError:
        return f"source {number}"
