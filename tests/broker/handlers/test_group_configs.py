"""The options of groups, through the four APIs for configs."""

from pathlib import Path

from minikafka.protocol.api import alter_configs
from minikafka.protocol.api.describe_configs import ConfigResourceType, ConfigSource
from minikafka.protocol.api.incremental_alter_configs import AlterConfigOperation
from minikafka.protocol.api.list_config_resources import ListConfigResourcesRequest
from minikafka.protocol.errors import ErrorCode

from ...support.config_requests import altered, described, resource_of
from ...support.parts import parts_of
from ..in_process import ServedNode, serving

GROUP = ConfigResourceType.GROUP
LIMIT, RESET = "share.delivery.count.limit", "share.auto.offset.reset"
OWN, DEFAULT = ConfigSource.DYNAMIC_GROUP_CONFIG, ConfigSource.DEFAULT_CONFIG


async def error_of(node: ServedNode, *change, validate_only: bool = False) -> int:
    (result,) = await altered(node, resource_of(GROUP, "g", *change), validate_only=validate_only)
    return result.error_code


async def own_options(node: ServedNode) -> dict[str, str | None]:
    entries = (await described(node, GROUP, "g")).configs
    return {each.name: each.value for each in entries if each.config_source == OWN}


async def listed(node: ServedNode) -> list[str]:
    response = await node.call(ListConfigResourcesRequest(resource_types=[GROUP]))
    return [each.resource_name for each in response.config_resources]


async def test_options_of_a_group_last_until_they_are_deleted(tmp_path: Path) -> None:
    async with serving(tmp_path) as node:
        assert await error_of(node, LIMIT, "3") == ErrorCode.NONE
    async with serving(tmp_path) as node:
        assert (await own_options(node), await listed(node)) == ({LIMIT: "3"}, ["g"])
        assert await error_of(node, LIMIT, None, AlterConfigOperation.DELETE) == ErrorCode.NONE
        assert (await own_options(node), await listed(node)) == ({}, [])


async def test_alter_configs_replaces_all_options_and_synonyms_show_defaults(node) -> None:
    await error_of(node, RESET, "earliest")
    configs = [alter_configs.AlterableConfig(name=LIMIT, value="3")]
    resource = alter_configs.AlterConfigsResource(
        resource_type=GROUP, resource_name="g", configs=configs
    )
    await node.call(alter_configs.AlterConfigsRequest(resources=[resource]))
    synonyms = {
        entry.name: [(each.name, each.value, each.source) for each in entry.synonyms]
        for entry in (await described(node, GROUP, "g", include_synonyms=True)).configs
    }
    assert synonyms[LIMIT] == [(LIMIT, "3", OWN), (f"group.{LIMIT}", "5", DEFAULT)]
    assert synonyms[RESET] == [(RESET, "latest", DEFAULT)]


async def test_only_a_stored_option_enters_storage_format_4(node: ServedNode) -> None:
    image = parts_of(node.node).controller.image
    invalid = [(LIMIT, "11"), (RESET, "none"), ("errors.deadletterqueue.topic.name", "__a")]
    for change in [*invalid, ("retention.ms", "1"), ("streams.session.timeout.ms", "1")]:
        assert await error_of(node, *change) == ErrorCode.INVALID_CONFIG
    assert await error_of(node, LIMIT, "3", validate_only=True) == ErrorCode.NONE
    assert await error_of(node, LIMIT, None, AlterConfigOperation.DELETE) == ErrorCode.NONE
    assert (image.format, await own_options(node)) == (1, {})
    await error_of(node, LIMIT, "3")
    assert image.format == 4
