"""DeleteTopics: by name and by id; the data is removed, and waiting requests get a response."""

from pathlib import Path
from unittest.mock import Mock, call

import pytest

from minikafka.protocol.api.delete_topics import (
    DeleteTopicsRequest,
    DeleteTopicsRequestTopic,
    DeleteTopicsResponseTopic,
)
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.primitives import ZERO_UUID

from ...support.parts import parts_of
from ...support.waiting import DEADLINE_MS, until
from ..in_process import ServedNode, as_after_kill, batch_of, serving
from .group_member import GROUP, RawMember, committed
from .other_brokers import OTHER, change, register


async def deleted(
    node: ServedNode, *topics: str | bytes, version: int = 6
) -> list[DeleteTopicsResponseTopic]:
    """Delete topics by name or by id; return the results."""
    request = DeleteTopicsRequest(timeout_ms=DEADLINE_MS)
    for each in topics:
        if version < 6:
            assert isinstance(each, str)
            request.topic_names.append(each)
        elif isinstance(each, str):
            request.topics.append(DeleteTopicsRequestTopic(name=each))
        else:
            request.topics.append(DeleteTopicsRequestTopic(topic_id=each))
    return (await node.call(request, version)).responses


@pytest.mark.parametrize("version", range(1, 7))
async def test_a_topic_is_deleted_by_name_with_its_data(
    node: ServedNode, tmp_path: Path, version: int
) -> None:
    await node.create("orders", partitions=2)
    await node.produce("orders", batch_of(), index=1)
    (answer,) = await deleted(node, "orders", version=version)
    assert (answer.name, answer.error_code) == ("orders", ErrorCode.NONE)
    produced = await node.produce("orders", batch_of())
    assert produced.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    await until(lambda: not list((tmp_path / "node").glob("orders*")))


async def test_the_topics_of_a_request_are_deleted_together(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    names = [f"topic-{number}" for number in range(40)]
    for name in (*names, "kept"):
        await node.create(name)
    controller, batches = parts_of(node.node).controller, []
    prepare = controller.prepare
    monkeypatch.setattr(controller, "prepare", lambda each: batches.append(each) or prepare(each))
    answers = await deleted(node, *names[:20], "unknown", *names[20:])
    assert [each.name for each in answers if not each.error_code] == names
    assert answers[20].error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert [len(each) for each in batches] == [40]
    assert list(parts_of(node.node).replicas.partitions) == [("kept", 0)]


async def test_a_deletion_visits_no_other_partition_and_writes_no_checkpoint(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("orders", "kept"):
        await node.create(name)
    parts = parts_of(node.node)
    await parts.checkpointer.stop()
    await parts.checkpointer.save()
    is_placed_here = Mock(wraps=parts.replica_host._is_placed_here)
    monkeypatch.setattr(parts.replica_host, "_is_placed_here", is_placed_here)
    await deleted(node, "orders")
    assert is_placed_here.mock_calls == [call(("orders", 0))]
    assert parts.store.checkpoints.is_forgotten(("orders", 0))


async def test_the_topic_for_groups_cannot_be_deleted(node: ServedNode) -> None:
    await node.call(FindCoordinatorRequest(coordinator_keys=["billing"]))
    answer = await node.call(DeleteTopicsRequest(topic_names=["__consumer_offsets"]), 5)
    assert answer.responses[0].error_code == ErrorCode.INVALID_TOPIC_EXCEPTION
    assert "groups" in answer.responses[0].error_message


async def test_a_topic_is_deleted_by_id(node: ServedNode) -> None:
    topic_id = await node.create("orders")
    (answer,) = await deleted(node, topic_id)
    assert (answer.name, answer.topic_id, answer.error_code) == ("orders", topic_id, 0)
    assert parts_of(node.node).controller.image.topics == {}


async def test_an_unknown_topic_cannot_be_deleted(node: ServedNode) -> None:
    by_name, by_id = await deleted(node, "orders", b"\x01" * 16)
    assert (by_name.name, by_name.error_code) == ("orders", ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    assert (by_id.name, by_id.error_code) == (None, ErrorCode.UNKNOWN_TOPIC_ID)
    assert by_name.error_message == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION.message


async def test_a_topic_cannot_be_given_by_both_name_and_id(node: ServedNode) -> None:
    topic_id = await node.create("orders")
    request = DeleteTopicsRequest(
        timeout_ms=DEADLINE_MS, topics=[DeleteTopicsRequestTopic(name="orders", topic_id=topic_id)]
    )
    (answer,) = (await node.call(request, 6)).responses
    assert answer.error_code == ErrorCode.INVALID_REQUEST
    assert "orders" in parts_of(node.node).controller.image.topics


async def test_a_topic_that_is_named_twice_is_not_deleted(node: ServedNode) -> None:
    topic_id = await node.create("orders")
    await node.create("bills")
    for twice in (("orders", "orders"), ("orders", topic_id), (topic_id, topic_id)):
        (answer,) = await deleted(node, *twice)
        assert answer.error_code == ErrorCode.INVALID_REQUEST
        assert answer.name == ("orders" if "orders" in twice else None)
        assert answer.topic_id == (topic_id if topic_id in twice else ZERO_UUID)
    answers = await deleted(node, "orders", "bills", "orders")
    assert [each.error_code for each in answers] == [ErrorCode.INVALID_REQUEST, ErrorCode.NONE]
    assert [*parts_of(node.node).controller.image.topics] == ["orders"]


async def test_a_topic_needs_a_name_or_an_id(node: ServedNode) -> None:
    request = DeleteTopicsRequest(timeout_ms=DEADLINE_MS, topics=[DeleteTopicsRequestTopic()])
    (answer,) = (await node.call(request, 6)).responses
    assert answer.error_code == ErrorCode.INVALID_REQUEST


async def test_a_topic_created_again_is_empty_and_has_a_new_id(node: ServedNode) -> None:
    first_id = await node.create("orders")
    await node.produce("orders", batch_of(producer=(1, 0, 0)))
    await deleted(node, "orders")
    assert await node.create("orders") != first_id
    assert await node.records("orders") == []
    answer = await node.produce("orders", batch_of(producer=(1, 0, 7)))
    assert (answer.error_code, answer.base_offset) == (ErrorCode.NONE, 0)


@pytest.mark.parametrize("end", ["clean stop", "kill"])
async def test_a_topic_created_again_survives_a_restart(tmp_path: Path, end: str) -> None:
    data_dir = tmp_path / "node"
    async with serving(data_dir) as node:
        await node.create("orders")
        for _ in range(10):
            await node.produce("orders", batch_of())
    async with serving(data_dir) as node:  # The checkpoints now confirm ten records.
        await deleted(node, "orders")
        await node.create("orders")
        await node.produce("orders", batch_of(b"only"))
        if end == "kill":
            data_dir = as_after_kill(data_dir)
    async with serving(data_dir) as node:
        assert [each.value for each in await node.records("orders")] == [b"only"]


async def test_offsets_are_deleted_with_a_topic_that_has_no_replica_on_their_coordinator(
    node: ServedNode,
) -> None:
    await node.create("orders")
    member = await RawMember.of(node)
    assert await member.commit(5) == ErrorCode.NONE
    register(node)
    change(node, "orders", replicas=[OTHER], isr=[OTHER], leader=OTHER)
    await deleted(node, "orders")
    groups = parts_of(node.node).server.context.groups
    await until(lambda: not groups.find(GROUP).writes)
    assert await committed(node) == -1


async def test_a_topic_with_the_longest_name_can_be_deleted(node: ServedNode) -> None:
    name = "x" * 249
    await node.create(name)
    (answer,) = await deleted(node, name)
    assert answer.error_code == ErrorCode.NONE
    await node.create(name)


@pytest.mark.parametrize(
    ("version", "error_code"),
    [(2, ErrorCode.INVALID_REQUEST), (3, ErrorCode.TOPIC_DELETION_DISABLED)],
)
async def test_delete_topic_enable_can_forbid_deletion(
    tmp_path: Path, version: int, error_code: ErrorCode
) -> None:
    async with serving(tmp_path, delete_topic_enable=False) as node:
        await node.create("orders")
        (answer,) = await deleted(node, "orders", version=version)
        assert (answer.name, answer.error_code) == ("orders", error_code)
        assert "orders" in parts_of(node.node).controller.image.topics
