"""IncrementalAlterConfigs: options are in force with the response, and after a restart.

tests/broker/controller/test_alterations.py covers the controller's decisions, with each error.
"""

import logging
from pathlib import Path

import pytest

from minikafka.broker.controller.command import CommandResult
from minikafka.broker.metadata.records import TopicConfigsChanged
from minikafka.protocol.api.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsTopic,
)
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest
from minikafka.protocol.api.describe_configs import ConfigResourceType
from minikafka.protocol.api.incremental_alter_configs import (
    AlterConfigOperation,
    AlterConfigsResourceResponse,
)
from minikafka.protocol.api.metadata import MetadataRequest
from minikafka.protocol.errors import ErrorCode

from ...support.config_requests import altered, resource_of
from ...support.parts import parts_of
from ...support.waiting import DEADLINE_MS
from ..in_process import ServedNode, as_after_kill, batch_of, produce_request, serving
from .other_brokers import OTHER, change, register

TOPIC, BROKER = ConfigResourceType.TOPIC, ConfigResourceType.BROKER


@pytest.mark.parametrize("version", [0, 1])
async def test_a_changed_option_is_in_force_when_the_response_arrives(
    node: ServedNode, version: int
) -> None:
    await node.create("orders", partitions=2)
    change = resource_of(TOPIC, "orders", "max.message.bytes", "100")
    (answer,) = await altered(node, change, version=version)
    assert answer == AlterConfigsResourceResponse(
        error_code=0, error_message=None, resource_type=TOPIC, resource_name="orders"
    )
    for index in (0, 1):
        produced = await node.produce("orders", batch_of(b"x" * 100), index=index)
        assert produced.error_code == ErrorCode.MESSAGE_TOO_LARGE


async def test_the_produce_shortcut_sees_the_change(node: ServedNode) -> None:
    await node.create("orders")
    client = await node.connect()
    request = produce_request("orders", batch_of(b"x" * 100))
    codes: list[int] = []
    for limit in ("1000", "100", "1000"):
        await node.configure("orders", max_message_bytes=limit)
        for _ in range(2):
            answer = await client.call(request, 9)
            codes.append(answer.responses[0].partition_responses[0].error_code)
    too_large = ErrorCode.MESSAGE_TOO_LARGE
    assert codes == [0, 0, too_large, too_large, 0, 0]


async def test_the_timestamp_type_changes_with_the_next_batch(node: ServedNode) -> None:
    await node.create("orders")
    times: list[int] = []
    for kind in ("CreateTime", "LogAppendTime", "CreateTime"):
        await node.configure("orders", message_timestamp_type=kind)
        times.append((await node.produce("orders", batch_of())).log_append_time_ms)
    assert [each == -1 for each in times] == [True, False, True]


async def test_a_topic_that_becomes_compacted_requires_keys(node: ServedNode) -> None:
    await node.create("orders")
    assert (await node.produce("orders", batch_of(key=None))).error_code == ErrorCode.NONE
    change = resource_of(TOPIC, "orders", "cleanup.policy", "compact", AlterConfigOperation.APPEND)
    assert (await altered(node, change))[0].error_code == ErrorCode.NONE
    assert node.partition("orders").config.cleanup_policy == "delete,compact"
    refused = await node.produce("orders", batch_of(key=None))
    assert refused.error_code == ErrorCode.INVALID_RECORD


async def test_segments_roll_by_the_new_size(node: ServedNode) -> None:
    await node.create("orders")
    for _ in range(3):
        await node.produce("orders", batch_of(b"x" * 100))
    assert len(node.partition("orders").log.segments) == 1
    await node.configure("orders", segment_bytes="200")
    for _ in range(3):
        await node.produce("orders", batch_of(b"x" * 100))
    assert len(node.partition("orders").log.segments) == 4


async def test_changes_survive_a_kill(tmp_path: Path) -> None:
    data_dir = tmp_path / "data"
    async with serving(data_dir) as node:
        await node.create("orders", max_message_bytes="100")
        await node.configure("orders", max_message_bytes="1000", retention_ms="7")
        await node.configure("", max_connections="77")
        killed = as_after_kill(data_dir)
    async with serving(killed) as node:
        config = node.partition("orders").config
        assert (config.max_message_bytes, config.retention_ms) == (1000, 7)
        assert parts_of(node.node).live.config.max_connections == 77


async def test_later_partitions_have_the_changed_options(node: ServedNode) -> None:
    await node.create("orders")
    await node.configure("orders", segment_bytes="200")
    topic = CreatePartitionsTopic(name="orders", count=2, assignments=None)
    await node.call(CreatePartitionsRequest(topics=[topic], timeout_ms=1, validate_only=False))
    assert node.partition("orders", 1).config.segment_bytes == 200


async def test_a_topic_created_again_has_no_options(node: ServedNode) -> None:
    await node.create("orders")
    await node.configure("orders", max_message_bytes="100")
    await node.call(DeleteTopicsRequest(topic_names=["orders"], timeout_ms=DEADLINE_MS), 4)
    await node.create("orders")
    assert parts_of(node.node).controller.image.topics["orders"].configs == {}
    assert (await node.produce("orders", batch_of(b"x" * 100))).error_code == ErrorCode.NONE


async def test_topics_follow_a_changed_option_of_the_broker(node: ServedNode) -> None:
    await node.create("follows")
    await node.create("own", segment_bytes="300")

    def sizes() -> tuple[int, int]:
        topics = [node.partition(name) for name in ("follows", "own")]
        assert all(each.log.options.segment_bytes == each.config.segment_bytes for each in topics)
        return topics[0].config.segment_bytes, topics[1].config.segment_bytes

    await altered(node, resource_of(BROKER, "", "log.segment.bytes", "100"))
    assert sizes() == (100, 300)
    await altered(node, resource_of(BROKER, "1", "log.segment.bytes", "200"))
    assert sizes() == (200, 300)
    await node.create("new")
    assert node.partition("new").config.segment_bytes == 200
    for name in ("1", ""):
        change = resource_of(BROKER, name, "log.segment.bytes", None, AlterConfigOperation.DELETE)
        await altered(node, change)
    assert sizes() == (1 << 30, 300)


async def test_the_number_of_connections_changes_at_once(node: ServedNode) -> None:
    await node.create("orders")
    await altered(node, resource_of(BROKER, "1", "max.connections", "1"))
    refused = await node.connect()
    assert await refused.closed_by_peer() == b""
    await altered(node, resource_of(BROKER, "1", "max.connections", "2"))
    welcome = await node.connect()
    assert (await welcome.call(MetadataRequest(topics=[]))).topics == []


async def test_a_change_that_empties_elrs_gets_a_response(node: ServedNode) -> None:
    await node.create("orders")
    register(node)
    change(node, "orders", replicas=[1, OTHER], isr=[1], elr=[OTHER])
    alteration = resource_of(TOPIC, "orders", "min.insync.replicas", "1")
    assert (await altered(node, alteration))[0].error_code == ErrorCode.NONE
    assert parts_of(node.node).controller.image.topics["orders"].partitions[0].elr == ()


async def test_validate_only_reports_errors_and_changes_nothing(node: ServedNode) -> None:
    await node.create("orders")
    before = parts_of(node.node).controller.end_offset
    answers = await altered(
        node,
        resource_of(TOPIC, "orders", "segment.bytes", "100"),
        resource_of(BROKER, "1", "log.segment.bytes", "1"),
        validate_only=True,
    )
    assert [each.error_code for each in answers] == [0, ErrorCode.INVALID_CONFIG]
    assert parts_of(node.node).controller.end_offset == before
    assert node.partition("orders").config.segment_bytes == 1 << 30


async def test_resources_succeed_or_fail_independently(node: ServedNode) -> None:
    await node.create("a")
    await node.create("b")
    answers = await altered(
        node,
        resource_of(TOPIC, "a", "segment.bytes", "100"),
        resource_of(TOPIC, "b", "segment.bytes", "tiny"),
        resource_of(TOPIC, "c", "segment.bytes", "100"),
        resource_of(BROKER, "1", "node.id", "2"),
    )
    assert [each.error_code for each in answers] == [
        ErrorCode.NONE,
        ErrorCode.INVALID_CONFIG,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.INVALID_REQUEST,
    ]
    message = answers[1].error_message or ""
    assert "'segment.bytes' must be an integer from 14 to 2147483647, not 'tiny'" in message
    assert node.partition("a").config.segment_bytes == 100


async def test_a_resource_named_twice_is_refused_each_time(node: ServedNode) -> None:
    await node.create("orders")
    change = resource_of(TOPIC, "orders", "segment.bytes", "100")
    answers = await altered(node, change, change)
    assert [each.error_code for each in answers] == [ErrorCode.INVALID_REQUEST] * 2
    assert node.partition("orders").config.segment_bytes == 1 << 30


async def test_an_option_without_an_effect_is_logged(
    node: ServedNode, caplog: pytest.LogCaptureFixture
) -> None:
    await node.create("orders")
    with caplog.at_level(logging.WARNING):
        await node.configure("orders", preallocate="true")
    assert "preallocate" in caplog.text


async def test_an_option_that_this_version_refuses_does_not_stop_the_start(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async with serving(tmp_path) as node:
        await node.create("orders", retention_ms="7")
        topic_id = parts_of(node.node).controller.image.topics["orders"].topic_id
        changes = {"segment.bytes": "1", "colour": "red"}
        newer = TopicConfigsChanged(topic_id=topic_id, changes=changes)
        await parts_of(node.node).controller.submit(lambda image: CommandResult([newer]))
    with caplog.at_level(logging.WARNING):
        async with serving(tmp_path) as node:
            config = node.partition("orders").config
            assert (config.retention_ms, config.segment_bytes) == (7, 1 << 30)
    assert "segment.bytes" in caplog.text
    assert "colour" in caplog.text


@pytest.mark.parametrize(
    ("flush", "count", "warnings"), [("fsync", "1", 0), ("fsync", "9", 2), ("os", "1", 2)]
)
async def test_flush_messages_warns_unless_the_node_does_what_it_asks(
    tmp_path, caplog, flush, count, warnings
):
    async with serving(tmp_path, flush=flush) as node:
        await node.create("new", **{"flush.messages": count})
        await node.create("old")
        await altered(node, resource_of(TOPIC, "old", "flush.messages", count))
    logged = [text for _, level, text in caplog.record_tuples if level == logging.WARNING]
    assert sum("flush.messages" in text for text in logged) == warnings
