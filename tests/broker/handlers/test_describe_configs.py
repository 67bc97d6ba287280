"""DescribeConfigs: every option, its type, and the source of its value."""

from pathlib import Path
from typing import Any

import pytest

from minikafka.broker.config.broker import BrokerConfig, BrokerFacts, CoarseTimes
from minikafka.broker.config.options import option_rules, option_texts
from minikafka.broker.config.topic import TopicConfig
from minikafka.hosting.addresses import format_address
from minikafka.protocol.api.describe_configs import (
    ConfigResourceType,
    ConfigSource,
    ConfigType,
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
)
from minikafka.protocol.control_frame import CONTROL_LISTENER
from minikafka.protocol.errors import ErrorCode

from ...support.config_requests import described
from ..in_process import ServedNode, serving

TOPIC, BROKER = ConfigResourceType.TOPIC, ConfigResourceType.BROKER
DEFAULT = ConfigSource.DEFAULT_CONFIG


async def one(
    node: ServedNode, kind: int, name: str, key: str, **options: Any
) -> DescribeConfigsResourceResult:
    """Return the result for one option."""
    answer = await described(node, kind, name, key, **options)
    assert answer.error_code == ErrorCode.NONE, answer
    (config,) = answer.configs
    assert config.name == key
    return config


def synonyms_of(config: DescribeConfigsResourceResult) -> list[tuple[str, str | None, int]]:
    """Return name, value and source of each synonym."""
    return [(each.name, each.value, each.source) for each in config.synonyms]


@pytest.mark.parametrize("version", range(1, 5))
async def test_all_options_of_a_topic_are_returned(node: ServedNode, version: int) -> None:
    await node.create("orders", retention_ms="7")
    answer = await described(node, TOPIC, "orders", version=version)
    values = {each.name: each.value for each in answer.configs}
    assert values == option_texts(TopicConfig(retention_ms=7))
    assert not any(each.read_only or each.is_sensitive for each in answer.configs)


async def test_all_options_of_a_broker_are_returned_and_read_only_ones_marked(
    node: ServedNode,
) -> None:
    answer = await described(node, BROKER, "1")
    names = [each.name for each in answer.configs]
    facts = [*option_rules(BrokerFacts), *option_rules(CoarseTimes)]
    assert sorted(names) == sorted({*option_rules(BrokerConfig), *facts})
    read_only = {each.name: each.read_only for each in answer.configs}
    assert (read_only["flush"], read_only["log.segment.bytes"]) == (True, False)


async def test_broker_facts_have_kafkas_names(tmp_path: Path) -> None:
    async with serving(tmp_path, node_id=7, log_retention_ms=90 * 60_000) as node:
        answer = await described(node, BROKER, "7")
        address = f"PLAINTEXT://{format_address(*node.node.client_address)}"
        expected = {
            "advertised.listeners": address,
            "authorizer.class.name": "",
            "broker.id": "7",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT",
            "listeners": address,
            "log.dir": node.node.data_dir,
            "log.dirs": node.node.data_dir,
            "log.retention.hours": None,
            "log.retention.minutes": "90",
            "log.roll.hours": "168",
            "process.roles": "broker,controller",
        }
        values = {each.name: each.value for each in answer.configs if each.name in expected}
        assert values == expected
        assert all(each.read_only for each in answer.configs if each.name in expected)
        defaults = {each.name for each in answer.configs if each.config_source == DEFAULT}
        assert defaults & expected.keys() == {
            "authorizer.class.name",
            "listener.security.protocol.map",
            "log.retention.hours",
            "log.roll.hours",
        }


async def test_the_address_of_the_control_port_is_returned(node: ServedNode) -> None:
    config = await one(node, BROKER, "1", CONTROL_LISTENER, include_synonyms=True)
    assert config.value == format_address(*node.node.control_address)
    assert config.read_only
    assert config.config_source == ConfigSource.STATIC_BROKER_CONFIG
    assert [each.name for each in config.synonyms] == [CONTROL_LISTENER]


async def test_the_control_port_is_advertised_with_the_nodes_host(tmp_path: Path) -> None:
    async with serving(tmp_path, advertise="example.org:7", controller_listen="") as node:
        config = await one(node, BROKER, "1", CONTROL_LISTENER)
        assert config.value == f"example.org:{node.node.control_address[1]}"


@pytest.mark.parametrize("keys", [("retention.ms", "no.such.option"), ()])
async def test_only_the_requested_keys_are_returned(
    node: ServedNode, keys: tuple[str, ...]
) -> None:
    await node.create("orders")
    answer = await described(node, TOPIC, "orders", *keys)
    names = [each.name for each in answer.configs]
    assert names == (["retention.ms"] if keys else list(option_rules(TopicConfig)))


async def test_synonyms_are_in_order_of_precedence(
    tmp_path: Path,
) -> None:
    async with serving(tmp_path, log_retention_ms=4) as node:
        await node.create("orders", retention_ms="1")
        await node.configure("", log_retention_ms="3")
        expected = [
            ("retention.ms", "1", ConfigSource.DYNAMIC_TOPIC_CONFIG),
            ("log.retention.ms", "3", ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG),
            ("log.retention.ms", "4", ConfigSource.STATIC_BROKER_CONFIG),
            ("log.retention.ms", "604800000", ConfigSource.DEFAULT_CONFIG),
        ]
        config = await one(node, TOPIC, "orders", "retention.ms", include_synonyms=True)
        assert (config.value, config.config_source) == ("1", ConfigSource.DYNAMIC_TOPIC_CONFIG)
        assert synonyms_of(config) == expected
        await node.create("plain")
        config = await one(node, TOPIC, "plain", "retention.ms", include_synonyms=True)
        assert (config.value, config.config_source) == ("3", expected[1][2])
        assert synonyms_of(config) == expected[1:]


async def test_synonyms_and_documentation_are_returned_only_on_request(node: ServedNode) -> None:
    plain = await one(node, BROKER, "1", "flush")
    assert (plain.synonyms, plain.documentation) == ([], None)
    config = await one(
        node, BROKER, "1", "flush", include_synonyms=True, include_documentation=True
    )
    assert synonyms_of(config) == [("flush", "fsync", ConfigSource.DEFAULT_CONFIG)]
    assert "acks=all" in (config.documentation or "")


@pytest.mark.parametrize(
    ("kind", "name", "type_"),
    [
        (BROKER, "default.replication.factor", ConfigType.INT),
        (BROKER, "message.max.bytes", ConfigType.INT),
        (BROKER, "compression.zstd.level", ConfigType.INT),
        (BROKER, "log.retention.ms", ConfigType.LONG),
        (BROKER, "auto.create.topics.enable", ConfigType.BOOLEAN),
        (BROKER, "listen", ConfigType.STRING),
        (TOPIC, "cleanup.policy", ConfigType.LIST),
        (TOPIC, "min.cleanable.dirty.ratio", ConfigType.DOUBLE),
    ],
)
async def test_each_option_has_kafkas_type(
    node: ServedNode, kind: int, name: str, type_: ConfigType
) -> None:
    await node.create("1")
    assert (await one(node, kind, "1", name)).config_type == type_


async def test_the_default_resource_has_only_options_set_for_all_brokers(node: ServedNode) -> None:
    assert (await described(node, BROKER, "")).configs == []
    await node.configure("", max_connections="77")
    config = await one(node, BROKER, "", "max.connections", include_synonyms=True)
    source = ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG
    assert (config.value, config.config_source) == ("77", source)
    assert synonyms_of(config) == [("max.connections", "77", source)]
    assert (await one(node, BROKER, "1", "max.connections")).value == "77"


@pytest.mark.parametrize(
    ("kind", "name", "error_code"),
    [
        (TOPIC, "unknown", ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
        (TOPIC, "a/b", ErrorCode.INVALID_TOPIC_EXCEPTION),
        (BROKER, "2", ErrorCode.INVALID_REQUEST),
        (BROKER, "one", ErrorCode.INVALID_REQUEST),
        (ConfigResourceType.BROKER_LOGGER, "1", ErrorCode.INVALID_REQUEST),
        (ConfigResourceType.CLIENT_METRICS, "m", ErrorCode.NONE),
        (ConfigResourceType.GROUP, "", ErrorCode.INVALID_REQUEST),
        (0, "", ErrorCode.INVALID_REQUEST),
    ],
)
async def test_each_unknown_resource_has_its_own_error(
    node: ServedNode, kind: int, name: str, error_code: ErrorCode
) -> None:
    answer = await described(node, kind, name)
    assert (answer.error_code, answer.configs) == (error_code, [])


async def test_a_repeated_resource_is_returned_once(node: ServedNode) -> None:
    resource = DescribeConfigsResource(resource_type=BROKER, resource_name="1")
    answer = await node.call(DescribeConfigsRequest(resources=[resource] * 1000))
    assert len(answer.results) == 1


async def test_an_unknown_resource_does_not_affect_the_others(node: ServedNode) -> None:
    await node.create("orders")
    resources = [
        DescribeConfigsResource(resource_type=TOPIC, resource_name=name, configuration_keys=None)
        for name in ("unknown", "orders")
    ]
    answer = await node.call(DescribeConfigsRequest(resources=resources))
    codes = [each.error_code for each in answer.results]
    assert codes == [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.NONE]
