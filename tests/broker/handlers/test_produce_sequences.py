"""Produce by idempotent producers (KIP-98): duplicates, sequences, epochs, and restarts."""

from pathlib import Path

import pytest

from minikafka.broker.replica import deleting, following
from minikafka.protocol.api.delete_topics import DeleteTopicsRequest
from minikafka.protocol.batch import MAX_SEQUENCE
from minikafka.protocol.compression import CompressionType
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ..in_process import ServedNode, as_after_kill, batch_of, produce_request, serving
from ..replica.unreliable_files import FULL, UnreliableFiles

PRODUCER_ID = 4000
FOREVER_MS = 2**62
OUT_OF_ORDER = ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
DEFERRED = ErrorCode.NOT_ENOUGH_REPLICAS


async def sent(
    node: ServedNode, sequence: int, count: int = 1, epoch: int = 0
) -> tuple[ErrorCode, int]:
    """Produce `count` records from `sequence` on; return error and base offset."""
    batch = batch_of(*[b"v"] * count, producer=(PRODUCER_ID, epoch, sequence))
    answer = await node.produce("orders", batch)
    return ErrorCode(answer.error_code), answer.base_offset


def pass_checkpoints(node: ServedNode, count: int) -> None:
    for _ in range(count):
        node.partition("orders").producers.expire(0)


async def test_any_of_the_last_five_batches_is_a_duplicate_with_its_first_offset(
    node: ServedNode,
) -> None:
    await node.create("orders")
    offsets = [(await sent(node, 2 * number, count=2))[1] for number in range(7)]
    assert offsets == [0, 2, 4, 6, 8, 10, 12]
    for number in range(2, 7):
        assert await sent(node, 2 * number, count=2) == (ErrorCode.NONE, offsets[number])
    assert await sent(node, 2, count=2) == (ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, -1)
    assert len(await node.records("orders")) == 14


async def test_a_duplicate_is_recognized_by_both_its_ends(node: ServedNode) -> None:
    await node.create("orders")
    await sent(node, 0, count=3)
    for sequence, count in ((0, 2), (1, 2), (0, 4), (2, 1)):
        code, _ = await sent(node, sequence, count)
        assert code is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


@pytest.mark.parametrize("producer", ["new", "known", "new epoch"])
async def test_a_batch_behind_a_gap_is_deferred_eight_times_and_then_out_of_order(
    node: ServedNode, producer: str
) -> None:
    """The checkpoints between the attempts of a slow producer do not prolong the deferral."""
    await node.create("orders")
    epoch, missing = int(producer == "new epoch"), int(producer == "known")
    if producer != "new":
        await sent(node, 0)
    errors = []
    for _ in range(10):
        errors.append((await sent(node, missing + 1, epoch=epoch))[0])
        pass_checkpoints(node, 3)
    assert errors == [DEFERRED] * 8 + [OUT_OF_ORDER] * 2
    for sequence in missing, missing + 1:
        assert (await sent(node, sequence, epoch=epoch))[0] is ErrorCode.NONE


@pytest.mark.parametrize("count", [1, 2])
async def test_a_former_leader_reports_no_gap(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch, count: int
) -> None:
    """A request with one partition takes the shortcut when it is repeated."""
    await node.create("orders", partitions=count)
    confirmations = parts_of(node.node).server.context.confirmations
    monkeypatch.setattr(confirmations, "confirm", lambda _, done: done(False))
    batch = batch_of(producer=(PRODUCER_ID, 0, 5))
    request, *others = (produce_request("orders", batch, index=each) for each in range(count))
    for other in others:
        request.topic_data[0].partition_data += other.topic_data[0].partition_data
    for _ in range(10):  # During the deferral and after it.
        (topic,) = (await node.call(request, 9)).responses
        errors = [each.error_code for each in topic.partition_responses]
        assert errors == [ErrorCode.NOT_LEADER_OR_FOLLOWER] * count


async def with_deleted_records(node: ServedNode) -> None:
    """Create a topic that cannot know all its producers; the next offset is 1."""
    await node.create("orders")
    await node.produce("orders", batch_of())
    assert deleting.delete_records(node.partition("orders"), 1) is ErrorCode.NONE


async def test_a_new_producer_starts_at_sequence_0(node: ServedNode) -> None:
    await node.create("orders")
    await node.produce("orders", batch_of(producer=(PRODUCER_ID + 1, 0, 0)))
    assert (await sent(node, 1))[0] is DEFERRED
    assert await sent(node, 0) == (ErrorCode.NONE, 1)


async def test_a_producer_whose_state_may_be_lost_starts_at_any_sequence(node: ServedNode) -> None:
    await with_deleted_records(node)
    assert await sent(node, 17) == (ErrorCode.NONE, 1)
    assert (await sent(node, 17))[1] == 1
    assert (await sent(node, 19))[0] is DEFERRED


async def test_a_producer_that_expired_before_a_restart_continues(tmp_path: Path) -> None:
    async with serving(tmp_path) as node:
        await node.create("orders")
        await sent(node, 0)
        node.partition("orders").producers.expire(FOREVER_MS)
    async with serving(tmp_path) as node:
        assert await sent(node, 1) == (ErrorCode.NONE, 1)


async def test_a_producer_continues_in_a_new_topic_of_the_same_name(tmp_path: Path) -> None:
    async with serving(tmp_path) as node:
        await node.create("orders")
        await sent(node, 0)
        await node.call(DeleteTopicsRequest(topic_names=["orders"], timeout_ms=30_000), 5)
    async with serving(tmp_path) as node:
        await node.create("orders")
        assert await sent(node, 1) == (ErrorCode.NONE, 0)


async def test_an_expired_producer_continues_after_a_truncation(node: ServedNode) -> None:
    await node.create("orders", segment_bytes="100")
    await sent(node, 0)
    partition = node.partition("orders")
    partition.producers.expire(FOREVER_MS)
    await node.produce("orders", batch_of())
    following.truncate_to(partition, 1)
    assert await sent(node, 1) == (ErrorCode.NONE, 1)


@pytest.mark.parametrize("first", [0, 17, MAX_SEQUENCE])
@pytest.mark.parametrize("cause", ["no lease", "full disk", "checksum", "old version"])
async def test_no_batch_overtakes_a_rejected_first_one(
    tmp_path: Path, cause: str, first: int
) -> None:
    files = UnreliableFiles()
    async with serving(tmp_path, files=files) as node:
        await with_deleted_records(node)
        await node.produce("orders", batch_of())  # Equal requests take the shortcut from now on.
        batch = batch_of(producer=(PRODUCER_ID, 0, first), compression=CompressionType.zstd)
        batch[-1] ^= cause == "checksum"
        node.partition("orders").suspend(cause == "no lease")
        files.append_error = FULL if cause == "full disk" else None
        answer = await node.produce("orders", batch, version=6 if cause == "old version" else 9)
        assert answer.error_code
        files.append_error = None
        node.partition("orders").suspend(False)
        node.partition("orders").producers.expire(FOREVER_MS)
        second = (first + 1) & MAX_SEQUENCE
        assert (await sent(node, second))[0] is (
            OUT_OF_ORDER if cause == "old version" else DEFERRED
        )
        assert await sent(node, first) == (ErrorCode.NONE, 2)
        assert await sent(node, second) == (ErrorCode.NONE, 3)
        node.partition("orders").producers.expire(FOREVER_MS)
        assert await sent(node, second + 1) == (ErrorCode.NONE, 4)


@pytest.mark.parametrize("is_new", [False, True])
@pytest.mark.parametrize("cause", ["no lease", "full disk", "checksum"])
async def test_the_batches_behind_a_temporary_rejection_get_a_temporary_one(
    tmp_path: Path, cause: str, is_new: bool
) -> None:
    """After OUT_OF_ORDER_SEQUENCE_NUMBER, librdkafka renumbers the batches of all partitions."""
    files, first = UnreliableFiles(), 0 if is_new else 1
    async with serving(tmp_path, files=files) as node:
        await node.create("orders")
        if not is_new:
            await sent(node, 0)
        batch = batch_of(producer=(PRODUCER_ID, 0, first))
        batch[-1] ^= cause == "checksum"
        for _ in range(3):
            node.partition("orders").suspend(cause == "no lease")
            files.append_error = FULL if cause == "full disk" else None
            assert ErrorCode((await node.produce("orders", batch)).error_code).retriable
            files.append_error = None
            node.partition("orders").suspend(False)
            for sequence in range(first + 1, first + 5):
                assert await sent(node, sequence) == (DEFERRED, -1)
        for sequence in range(first, first + 5):
            assert await sent(node, sequence) == (ErrorCode.NONE, sequence)


async def test_a_producer_that_gives_up_a_rejected_batch_learns_of_the_gap(
    node: ServedNode,
) -> None:
    await node.create("orders")
    node.partition("orders").suspend(True)
    assert (await sent(node, 0))[0] is ErrorCode.NOT_LEADER_OR_FOLLOWER
    node.partition("orders").suspend(False)
    errors = [(await sent(node, 1))[0] for _ in range(10)]
    assert errors == [DEFERRED] * 8 + [OUT_OF_ORDER] * 2


async def lose_first_batches(node: ServedNode, how: str) -> None:
    """Append the sequences 0 and 1 of a new producer, and remove them as a follower would."""
    await with_deleted_records(node)
    await sent(node, 0)
    await sent(node, 1)
    partition = node.partition("orders")
    partition.high_watermark = 1
    if how == "truncation":
        following.truncate_to(partition, 1)
    else:
        following.restart_at(partition, 20)


@pytest.mark.parametrize("checkpoints", [0, 50])
@pytest.mark.parametrize("how", ["truncation", "restart"])
async def test_no_batch_overtakes_a_truncated_one(
    node: ServedNode, how: str, checkpoints: int
) -> None:
    await lose_first_batches(node, how)
    pass_checkpoints(node, checkpoints)
    assert [(await sent(node, each))[0] for each in (1, 2, 3, 4)] == [DEFERRED] * 4
    assert [(await sent(node, each))[0] for each in range(5)] == [ErrorCode.NONE] * 5


@pytest.mark.parametrize("how", ["truncation", "restart"])
async def test_a_producer_that_does_not_repeat_its_truncated_batches_continues_in_order(
    node: ServedNode, how: str
) -> None:
    """Another leader may have acknowledged them. librdkafka would stop at OUT_OF_ORDER."""
    await lose_first_batches(node, how)
    errors = [(await sent(node, each))[0] for _ in range(4) for each in (2, 3, 4)]
    assert errors == [DEFERRED] * 9 + [ErrorCode.NONE] * 3


async def test_a_truncation_keeps_the_gap_of_a_rejected_batch(node: ServedNode) -> None:
    await with_deleted_records(node)
    await node.produce("orders", batch_of())
    node.partition("orders").suspend(True)
    await sent(node, 0)
    following.truncate_to(node.partition("orders"), 1)
    node.partition("orders").suspend(False)
    assert (await sent(node, 1))[0] is DEFERRED


async def test_no_batch_overtakes_one_that_came_before_its_topic(node: ServedNode) -> None:
    assert (await sent(node, 17))[0] is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    await with_deleted_records(node)
    assert (await sent(node, 18))[0] is DEFERRED
    assert await sent(node, 17) == (ErrorCode.NONE, 1)


async def test_a_producer_that_expires_after_a_rejection_repeats_that_batch(
    node: ServedNode,
) -> None:
    await node.create("orders", max_message_bytes="200")
    await sent(node, 0)
    await node.produce("orders", batch_of(b"x" * 200, producer=(PRODUCER_ID, 0, 1)))
    node.partition("orders").producers.expire(FOREVER_MS)
    assert (await sent(node, 2))[0] is OUT_OF_ORDER
    assert await sent(node, 1) == (ErrorCode.NONE, 1)


async def test_the_largest_sequence_is_followed_by_0(node: ServedNode) -> None:
    await with_deleted_records(node)
    assert await sent(node, MAX_SEQUENCE - 1, count=2) == (ErrorCode.NONE, 1)
    assert await sent(node, 0) == (ErrorCode.NONE, 3)
    assert await sent(node, MAX_SEQUENCE - 1, count=2) == (ErrorCode.NONE, 1)


async def test_a_batch_may_contain_the_wrap_of_the_sequence(node: ServedNode) -> None:
    await with_deleted_records(node)
    assert await sent(node, MAX_SEQUENCE, count=3) == (ErrorCode.NONE, 1)
    assert await sent(node, MAX_SEQUENCE, count=3) == (ErrorCode.NONE, 1)
    assert await sent(node, 2) == (ErrorCode.NONE, 4)


async def test_a_new_epoch_begins_at_0_and_fences_the_old_one(node: ServedNode) -> None:
    await node.create("orders")
    await sent(node, 0)
    assert (await sent(node, 1, epoch=1))[0] is DEFERRED
    assert await sent(node, 0, epoch=1) == (ErrorCode.NONE, 1)
    assert (await sent(node, 1, epoch=0))[0] is ErrorCode.INVALID_PRODUCER_EPOCH
    assert (await sent(node, 0, epoch=0))[0] is ErrorCode.INVALID_PRODUCER_EPOCH


async def test_each_partition_has_its_own_sequences(node: ServedNode) -> None:
    await node.create("orders", partitions=2)
    await sent(node, 0)
    batch = batch_of(producer=(PRODUCER_ID, 0, 0))
    assert (await node.produce("orders", batch, index=1)).base_offset == 0


async def test_a_refused_batch_changes_no_sequence(node: ServedNode) -> None:
    await node.create("orders", max_message_bytes="200")
    await sent(node, 0)
    large = batch_of(b"x" * 200, producer=(PRODUCER_ID, 0, 1))
    assert (await node.produce("orders", large)).error_code == ErrorCode.MESSAGE_TOO_LARGE
    assert await sent(node, 1) == (ErrorCode.NONE, 1)


@pytest.mark.parametrize("end", ["clean stop", "kill"])
@pytest.mark.parametrize("segment_bytes", ["1073741824", "300"])
async def test_the_window_of_five_survives_a_restart(
    tmp_path: Path, end: str, segment_bytes: str
) -> None:
    data_dir = tmp_path / "node"
    async with serving(data_dir) as node:
        await node.create("orders", segment_bytes=segment_bytes)
        for sequence in range(8):
            await sent(node, sequence)
        if end == "kill":
            data_dir = as_after_kill(data_dir)
    async with serving(data_dir) as node:
        for sequence in range(3, 8):
            assert await sent(node, sequence) == (ErrorCode.NONE, sequence)
        assert (await sent(node, 2))[0] is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
        assert (await sent(node, 9))[0] is DEFERRED
        assert await sent(node, 8) == (ErrorCode.NONE, 8)
        assert len(await node.records("orders")) == 9


@pytest.mark.parametrize("end", ["clean stop", "kill"])
async def test_the_epoch_survives_a_restart(tmp_path: Path, end: str) -> None:
    data_dir = tmp_path / "node"
    async with serving(data_dir) as node:
        await node.create("orders")
        await sent(node, 0)
        await sent(node, 0, epoch=3)
        if end == "kill":
            data_dir = as_after_kill(data_dir)
    async with serving(data_dir) as node:
        assert (await sent(node, 1, epoch=2))[0] is ErrorCode.INVALID_PRODUCER_EPOCH
        assert await sent(node, 0, epoch=3) == (ErrorCode.NONE, 1)
        assert await sent(node, 1, epoch=3) == (ErrorCode.NONE, 2)
