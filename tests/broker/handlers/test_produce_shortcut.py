"""The Produce shortcut returns the same bytes as the normal path, and applies only when it fits."""

from itertools import product
from pathlib import Path
from unittest.mock import patch

import pytest

from minikafka.broker.handlers.shared.produce_shortcut import MAX_LENGTHS, MAX_REMEMBERED, Shortcuts
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest
from minikafka.protocol.api.produce import ProduceRequest
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ...support.waiting import DEADLINE_MS
from ..in_process import RawClient, ServedNode, SetClock, batch_of, produce_request, serving

BATCHES = [
    batch_of(b"a"),
    batch_of(b"b" * 300, b"c"),
    batch_of(b"x" * 20_000),
    batch_of(b"d", producer=(7, 0, 0)),
    batch_of(b"e", producer=(7, 0, 5)),  # Out of order.
    batch_of(b"f")[:-1],  # Truncated.
    batch_of(b"d", producer=(7, 0, 0)),  # A duplicate.
    batch_of(b"g") + batch_of(b"h"),
    b"short",
    b"",
    None,
    batch_of(b"i"),
]


async def answers_to(
    data_dir: Path, version: int, acks: int, options: dict[str, str]
) -> list[bytes]:
    """Send the batches one after another; return the bytes of every response."""
    async with serving(data_dir, clock=SetClock()) as node:
        await node.create("orders", 2, **options)
        client = await node.connect()
        topic_id = parts_of(node.node).controller.image.topics["orders"].topic_id
        answers: list[bytes] = []
        for batch, index in product(BATCHES, (0, 1, 2)):  # The last partition does not exist.
            request = produce_request("orders", batch, index=index, acks=acks, topic_id=topic_id)
            if version < 13:
                request.topic_data[0].topic_id = bytes(16)
            client.send(request, version)
            answers.append((await client.receive_frame()).replace(topic_id, b"-" * 16))
        await node.produce("orders", batch_of(b"the end"))
        stored = [each.value for each in await node.records("orders")]
        return [*answers, repr(stored).encode()]


@pytest.mark.long_except("7-*", "9-*", "13-*")
@pytest.mark.parametrize("acks", [1, -1])
@pytest.mark.parametrize("version", range(7, 14))
async def test_the_shortcut_returns_the_same_bytes(tmp_path: Path, version: int, acks: int) -> None:
    for options in ({}, {"message_timestamp_type": "LogAppendTime"}):
        name = "-".join(options) or "plain"
        short = await answers_to(tmp_path / f"{name}-short", version, acks, options)
        with patch.object(Shortcuts, "find", lambda self, frame: None):
            long = await answers_to(tmp_path / f"{name}-long", version, acks, options)
        assert short == long


async def test_the_shortcut_applies_from_the_second_request_on(node: ServedNode) -> None:
    await node.create("orders")
    client = await node.connect()
    await produced(client, "orders", b"a")
    shortcuts = shortcuts_of(node)
    frame = memoryview(client.frame(produce_request("orders", batch_of(b"other")), 9))[4:]
    found = shortcuts.find(frame)
    assert found is not None
    assert bytes(found.data.records) == bytes(batch_of(b"other"))


async def test_one_shortcut_serves_all_partitions_of_a_topic_at_once(node: ServedNode) -> None:
    await node.create("orders", partitions=3)
    client = await node.connect()
    await produced(client, "orders", b"a")
    frames = [client.frame(produce_request("orders", batch_of(), index=i), 9) for i in range(3)]
    assert all(shortcuts_of(node).find(memoryview(frame)[4:]) for frame in frames)
    client.send_bytes(b"".join(frames))
    for expected in ((0, 1), (1, 0), (2, 0)):
        (result,) = (await client.receive(ProduceRequest, 9)).responses[0].partition_responses
        assert (result.index, result.base_offset) == expected


@pytest.mark.parametrize(
    "other",
    [
        produce_request("orders", batch_of(), index=2),
        produce_request("other", batch_of()),
        produce_request("orders", batch_of(), acks=1),
        produce_request("orders", batch_of(), acks=0),
        produce_request("orders", None),
        produce_request("orders", b""),
        ProduceRequest(acks=-1, timeout_ms=1, topic_data=[]),
    ],
)
async def test_a_different_request_takes_the_normal_path(
    node: ServedNode, other: ProduceRequest
) -> None:
    await node.create("orders", partitions=2)
    client = await node.connect()
    await produced(client, "orders", b"a")
    assert shortcuts_of(node).find(memoryview(client.frame(other, 9))[4:]) is None
    again = produce_request("orders", batch_of())
    assert shortcuts_of(node).find(memoryview(client.frame(again, 10))[4:]) is None


@pytest.mark.parametrize("version", [7, 9])
async def test_a_request_or_a_batch_that_is_cut_short_is_refused(
    node: ServedNode, version: int
) -> None:
    await node.create("orders")
    client, batch = await node.connect(), bytes(batch_of())
    await client.call(produce_request("orders", batch), version)
    frame = memoryview(client.frame(produce_request("orders", batch), version))[4:]
    assert not any(shortcuts_of(node).find(frame[:end]) for end in range(len(frame)))
    for end in range(len(batch)):
        await client.call(produce_request("orders", batch), version)
        response = await client.call(produce_request("orders", batch[:end]), version)
        assert response.responses[0].partition_responses[0].error_code
    assert len(await node.records("orders")) == 1 + len(batch)


async def test_a_topic_created_again_is_looked_up_again(node: ServedNode) -> None:
    await node.create("orders")
    client = await node.connect()
    for _ in range(3):
        await produced(client, "orders", b"old")
    await node.call(DeleteTopicsRequest(topic_names=["orders"], timeout_ms=DEADLINE_MS), 4)
    gone = await client.call(produce_request("orders", batch_of(b"lost")), 9)
    code = gone.responses[0].partition_responses[0].error_code
    assert code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    await node.create("orders")
    assert [await produced(client, "orders", b"new") for _ in range(2)] == [0, 1]
    assert [each.value for each in await node.records("orders")] == [b"new", b"new"]


async def test_a_deleted_topic_takes_no_batch_while_its_partitions_are_being_removed(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A heartbeat may have reported the deletion, so the batch may be meant for a new topic."""
    await node.create("orders")
    client, controller = await node.connect(), parts_of(node.node).controller
    await produced(client, "orders", b"old")
    prepare, codes = controller.prepare, []

    async def produce_and_prepare(records) -> None:
        response = await client.call(produce_request("orders", batch_of(b"lost")), 9)
        codes.append(response.responses[0].partition_responses[0].error_code)
        await prepare(records)

    monkeypatch.setattr(controller, "prepare", produce_and_prepare)
    await node.call(DeleteTopicsRequest(topic_names=["orders"], timeout_ms=DEADLINE_MS), 4)
    assert codes == [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]


async def test_the_id_of_a_deleted_topic_does_not_reach_its_successor(node: ServedNode) -> None:
    request = produce_request("orders", batch_of(), topic_id=await node.create("orders"))
    client = await node.connect()
    await client.call(request, 13)
    await node.call(DeleteTopicsRequest(topic_names=["orders"], timeout_ms=DEADLINE_MS), 4)
    await node.create("orders")
    (result,) = (await client.call(request, 13)).responses[0].partition_responses
    assert result.error_code == ErrorCode.UNKNOWN_TOPIC_ID


async def test_the_errors_of_pipelined_requests_name_their_own_partitions(node: ServedNode) -> None:
    await node.create("orders", partitions=2)
    client = await node.connect()
    await produced(client, "orders", b"a")
    truncated = [produce_request("orders", batch_of()[:-1], index=index) for index in range(2)]
    client.send_bytes(b"".join(client.frame(each, 9) for each in truncated))
    for index in range(2):
        (result,) = (await client.receive(ProduceRequest, 9)).responses[0].partition_responses
        assert result.error_code
        assert result.index == index


async def test_the_number_of_shortcuts_is_limited(node: ServedNode) -> None:
    names = [f"{'x' * (number % 9)}-{number:03}" for number in range(MAX_REMEMBERED + 30)]
    for name in names:
        await node.create(name)
    client = await node.connect()
    for _ in range(2):
        for name in names:
            await produced(client, name, b"a")
    shortcuts = shortcuts_of(node)
    assert len(shortcuts._by_start) <= MAX_REMEMBERED
    assert len(shortcuts._lengths) <= MAX_LENGTHS
    for name in names:
        assert len(await node.records(name)) == 2


@pytest.mark.parametrize("version", [7, 9])
@pytest.mark.parametrize("garbage", [b"\0", b"\xff" * 5, bytes(100), bytes(batch_of(b"more"))])
async def test_trailing_bytes_take_the_normal_path(
    node: ServedNode, version: int, garbage: bytes
) -> None:
    await node.create("orders")
    client = await node.connect()
    for number in range(4):
        frame = bytearray(
            client.frame(produce_request("orders", batch_of(b"%d" % number)), version)
        )
        frame += garbage
        frame[:4] = (len(frame) - 4).to_bytes(4, "big")
        client.send_bytes(frame)
        answer = await client.receive(ProduceRequest, version)
        assert answer.responses[0].partition_responses[0].base_offset == number
    values = [each.value for each in await node.records("orders")]
    assert values == [b"0", b"1", b"2", b"3"]


@pytest.mark.parametrize("length", [b"\xff" * 6, b"\x80" * 10, b"\xff\xff\xff\xff\x0f"])
async def test_a_wrong_length_takes_the_normal_path(
    node: ServedNode, length: bytes, caplog: pytest.LogCaptureFixture
) -> None:
    await node.create("orders")
    client = await node.connect()
    await produced(client, "orders", b"a" * 100)
    frame = bytearray(client.frame(produce_request("orders", batch_of(b"a" * 100)), 9))
    position = len(frame) - 3 - len(batch_of(b"a" * 100)) - 2
    frame[position : position + len(length)] = length
    client.send_bytes(frame)
    assert await client.closed_by_peer() == b""
    assert [record.levelname for record in caplog.records] == ["WARNING"]
    assert "Produce v9" in caplog.text


async def produced(client: RawClient, topic: str, value: bytes) -> int:
    """Produce one record; return its offset."""
    answer = await client.call(produce_request(topic, batch_of(value)), 9)
    partition = answer.responses[0].partition_responses[0]
    assert partition.error_code == ErrorCode.NONE
    return partition.base_offset


def shortcuts_of(node: ServedNode) -> Shortcuts:
    """Return the shortcuts of the only connection that has any."""
    found = [each._shortcuts for each in parts_of(node.node).server._connections]
    (shortcuts,) = [each for each in found if each is not None]
    return shortcuts
