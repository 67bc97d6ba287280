"""The options in force, and the precedence of their sources."""

from pathlib import Path

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.metadata.image import Image, TopicImage
from minikafka.broker.metadata.live_config import REQUEST_OVERHEAD_BYTES, LiveConfig
from minikafka.protocol.api.describe_configs import ConfigResourceType
from minikafka.protocol.api.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigOperation,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)

from ...support.parts import parts_of
from ..clusters import Cluster

STATIC = BrokerConfig(node_id=1, log_segment_bytes=1000)


def live_of(**dynamic: dict[str, str]) -> LiveConfig:
    """The node's options with those of "all" brokers and of "_1" over them."""
    image = Image()
    image.broker_configs = {"": dynamic.get("all", {}), "1": dynamic.get("_1", {})}
    return LiveConfig(STATIC, image)


def topic_of(**configs: str) -> TopicImage:
    """A topic with options of its own."""
    own = {name.replace("_", "."): text for name, text in configs.items()}
    return TopicImage("orders", b"\x01" * 16, own)


def test_the_narrower_layer_wins() -> None:
    assert live_of().config == STATIC
    assert live_of(all={"log.segment.bytes": "2000"}).config.log_segment_bytes == 2000
    both = live_of(all={"log.segment.bytes": "2000"}, _1={"log.segment.bytes": "3000"})
    assert both.config.log_segment_bytes == 3000


def test_a_topic_inherits_the_current_options_of_the_node() -> None:
    live = live_of(all={"log.segment.bytes": "2000"})
    assert live.of_topic(topic_of()).segment_bytes == 2000
    assert live.of_topic(topic_of(segment_bytes="9")).segment_bytes == 2000  # below its minimum
    assert live.of_topic(topic_of(segment_bytes="99")).segment_bytes == 99


def test_a_change_takes_effect_after_a_reload() -> None:
    image = Image()
    live = LiveConfig(STATIC, image)
    image.broker_configs["1"] = {"max.connections": "5"}
    live.reload()
    assert live.config.max_connections == 5
    image.broker_configs["1"] = {}
    live.reload()
    assert live.config == STATIC


def test_other_brokers_options_do_not_count() -> None:
    image = Image()
    image.broker_configs["2"] = {"max.connections": "5"}
    assert LiveConfig(STATIC, image).config == STATIC


def test_invalid_options_are_ignored_and_reported() -> None:
    image = Image()
    image.broker_configs = {"": {"max.connections": "none"}, "1": {"colour": "red"}}
    image.topics["orders"] = topic_of(segment_bytes="huge", retention_ms="7")
    live = LiveConfig(STATIC, image)
    assert live.config == STATIC
    assert live.layers.this_broker == live.layers.all_brokers == {}
    topic = live.of_topic(image.topics["orders"])
    assert (topic.segment_bytes, topic.retention_ms) == (1000, 7)
    assert live.texts_of_topic(image.topics["orders"]) == {"retention.ms": "7"}
    told = list(live.invalid_options())
    assert [each.partition(":")[0] for each in told] == [
        "all brokers",
        "broker 1",
        "topic orders",
    ]
    assert "segment.bytes" in told[2]


def test_the_layers_hold_texts_and_the_static_one_what_differs_from_the_default() -> None:
    layers = live_of(all={"max.connections": " 7 "}).layers
    assert layers.all_brokers == {"max.connections": "7"}
    assert layers.static == {"log.segment.bytes": "1000"}
    assert layers.default["log.segment.bytes"] == str(1 << 30)


def test_a_request_may_be_as_large_as_the_largest_batch_that_a_topic_allows() -> None:
    image = Image()
    live = LiveConfig(STATIC, image)
    assert live.max_request_bytes() == STATIC.socket_request_max_bytes
    image.topics["orders"] = topic_of(max_message_bytes="30000000")
    image.topics["others"] = topic_of(max_message_bytes="20000000")
    assert live.max_request_bytes() == 30_000_000 + REQUEST_OVERHEAD_BYTES
    image.broker_configs[""] = {"message.max.bytes": "40000000"}
    live.reload()
    assert live.max_request_bytes() == 40_000_000 + REQUEST_OVERHEAD_BYTES
    image.topics["orders"] = topic_of(max_message_bytes=str(2**31 - 1))
    assert live.max_request_bytes() == 2**31 - 1


async def test_a_node_applies_the_options_that_changed_while_it_was_away(tmp_path: Path) -> None:
    nodes = Cluster(tmp_path)
    await nodes.start(1, 2, 3)
    leader = await nodes.leader()
    here, away = (each for each in (1, 2, 3) if nodes.nodes[each] is not leader)
    await nodes.stop(away)
    change = AlterableConfig(
        name="log.retention.ms", config_operation=AlterConfigOperation.SET, value="-1"
    )
    resource = AlterConfigsResource(
        resource_type=ConfigResourceType.BROKER, resource_name="", configs=[change]
    )
    answer = await nodes.call(
        here, IncrementalAlterConfigsRequest(resources=[resource], validate_only=False)
    )
    assert answer.responses[0].error_code == 0
    await nodes.start(away)
    await nodes.start(4, join=nodes.control(here))
    for node_id in (away, 4):
        assert parts_of(nodes.nodes[node_id]).live.config.log_retention_ms == -1
    await nodes.stop()
