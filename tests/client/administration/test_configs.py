"""Tests of config requests: their results, and the nodes to which they are sent."""

import pytest

from minikafka import ConfigChange, ConfigResource, KafkaError, NewTopic
from minikafka.client.administration.configs import (
    AlterConfigOperation,
    ConfigResourceType,
    ConfigSource,
    ConfigType,
)
from minikafka.protocol.api.incremental_alter_configs import (
    AlterConfigsResourceResponse,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from minikafka.protocol.errors import ErrorCode

from ...transport.scripted_broker import ScriptedBroker
from ..cluster import Cluster, admin_at

INCREMENTAL_ALTER_CONFIGS = 44


@pytest.fixture
async def topic(admin, request):
    """A topic of this test with a retention time of 5 ms."""
    await admin.create_topics([NewTopic(request.node.name, 1, 1, {"retention.ms": "5"})])
    return ConfigResource.topic(request.node.name)


async def configs_of(admin, resource):
    """Return the configs of one resource."""
    return (await admin.describe_configs([resource]))[resource]


async def test_configs_are_described_with_their_sources(admin, topic):
    broker = ConfigResource.broker(1)
    found = await admin.describe_configs(
        [topic, broker], include_synonyms=True, include_documentation=True
    )
    retention = found[topic]["retention.ms"]
    assert (retention.value, retention.type) == ("5", ConfigType.LONG)
    assert retention.source == ConfigSource.DYNAMIC_TOPIC_CONFIG
    assert not retention.is_default
    synonyms = [synonym.name for synonym in retention.synonyms]
    assert synonyms[:2] == ["retention.ms", "log.retention.ms"]
    assert retention.documentation
    assert found[topic]["segment.bytes"].is_default
    assert found[broker]["node.id"].is_read_only


async def test_single_configs_are_changed(admin, topic):
    changes = [
        ConfigChange("segment.bytes", "1000"),
        ConfigChange("retention.ms", operation=AlterConfigOperation.DELETE),
        ConfigChange("cleanup.policy", "compact", AlterConfigOperation.APPEND),
    ]
    await admin.incremental_alter_configs({topic: changes}, validate_only=True)
    assert (await configs_of(admin, topic))["segment.bytes"].is_default
    await admin.incremental_alter_configs({topic: changes})
    options = await configs_of(admin, topic)
    assert options["segment.bytes"].value == "1000"
    assert options["retention.ms"].is_default
    assert options["cleanup.policy"].value == "delete,compact"


async def test_all_configs_of_a_resource_are_replaced(admin, topic):
    await admin.alter_configs({topic: {"segment.bytes": "1000"}})
    options = await configs_of(admin, topic)
    assert options["segment.bytes"].value == "1000"
    assert options["retention.ms"].is_default


async def test_a_config_of_one_broker_is_changed(broker):
    async with admin_at(broker) as admin:
        this, every = ConfigResource.broker(1), ConfigResource.all_brokers()
        await admin.incremental_alter_configs({this: [ConfigChange("max.connections", "500")]})
        await admin.incremental_alter_configs({every: [ConfigChange("log.roll.ms", "700")]})
        options = await configs_of(admin, this)
    assert options["max.connections"].source == ConfigSource.DYNAMIC_BROKER_CONFIG
    assert options["log.roll.ms"].source == ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG


async def test_an_error_names_every_refused_resource(admin, topic):
    with pytest.raises(KafkaError, match=r"topic 'gone'"):
        await admin.describe_configs([topic, ConfigResource.topic("gone")])
    change = [ConfigChange("retention.ms", "soon")]
    with pytest.raises(KafkaError, match=rf"topic '{topic.name}': .*retention\.ms") as caught:
        await admin.incremental_alter_configs({topic: change})
    assert caught.value.code is ErrorCode.INVALID_CONFIG


async def test_resources_are_listed_by_type(admin, topic):
    topics = await admin.list_config_resources([ConfigResourceType.TOPIC])
    assert topic in topics
    assert {each.type for each in topics} == {ConfigResourceType.TOPIC}
    assert {topic, ConfigResource.broker(1)} <= set(await admin.list_config_resources())


async def test_requests_about_a_broker_go_to_that_broker():
    def alter(request: IncrementalAlterConfigsRequest) -> IncrementalAlterConfigsResponse:
        return IncrementalAlterConfigsResponse(
            responses=[
                AlterConfigsResourceResponse(
                    error_code=0,
                    error_message=None,
                    resource_type=each.resource_type,
                    resource_name=each.resource_name,
                )
                for each in request.resources
            ]
        )

    handlers = {INCREMENTAL_ALTER_CONFIGS: alter}
    async with ScriptedBroker(dict(handlers)) as first, ScriptedBroker(dict(handlers)) as second:
        Cluster(first, second)
        async with admin_at(first) as admin:
            changes = {ConfigResource.broker(number): [ConfigChange("x", "1")] for number in (1, 2)}
            await admin.incremental_alter_configs(changes)
        for number, broker in ((1, first), (2, second)):
            (request,) = broker.requests_of(INCREMENTAL_ALTER_CONFIGS)
            assert [each.resource_name for each in request.resources] == [str(number)]
