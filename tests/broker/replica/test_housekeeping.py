"""Retention deletes old segments one by one, without disturbing readers."""

import asyncio
import os
from collections.abc import Sequence
from pathlib import Path

import pytest

from minikafka.broker.log.files import File, Files, StorageFailed
from minikafka.broker.replica.deleting import delete_records
from minikafka.broker.replica.partition import Partition
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ...support.waiting import until
from ..in_process import (
    ServedNode,
    SetClock,
    SteppedLoop,
    as_after_kill,
    batch_of,
    run_stepped,
    serving,
)
from .unreliable_files import FULL, UnreliableFiles

SMALL = {"segment_bytes": "150"}  # Two batches of one record.
NOW_MS = SetClock().now
DAY_MS = 86_400_000


async def fill(node: ServedNode, timestamps: list[int], **configs: str) -> None:
    """Create a topic with one record per timestamp, usually two per segment."""
    await node.create("orders", **SMALL, **configs)
    for number, timestamp in enumerate(timestamps):
        batch = batch_of(b"%d" % number, timestamps=(timestamp,))
        assert (await node.produce("orders", batch)).error_code == ErrorCode.NONE


def bases(node: ServedNode) -> list[int]:
    return [segment.base_offset for segment in node.partition("orders").log.segments]


async def test_old_segments_are_deleted(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path, clock=clock) as node:
        await fill(node, [NOW_MS - 10, NOW_MS, NOW_MS, NOW_MS + 50, NOW_MS], retention_ms="1000")
        clock.advance(1000)
        await parts_of(node.node).housekeeping.delete_old_segments()
        assert bases(node) == [0, 2, 4]
        clock.advance(1)
        await parts_of(node.node).housekeeping.delete_old_segments()
        assert bases(node) == [2, 4]
        assert [each.value for each in await node.records("orders", 2)] == [b"2", b"3", b"4"]
        below = await node.fetch("orders", 1)
        assert (below.error_code, below.log_start_offset) == (ErrorCode.OFFSET_OUT_OF_RANGE, 2)


@pytest.mark.parametrize(
    ("retention_ms", "reason"),
    [("1000", "retention deleted"), ("-1", "a client"), (str(DAY_MS), "expired or")],
)
async def test_the_log_says_why_a_segment_was_deleted(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, retention_ms: str, reason: str
) -> None:
    caplog.set_level("INFO", "minikafka")
    clock = SetClock()
    async with serving(tmp_path, clock=clock) as node:
        await fill(node, [NOW_MS] * 2, retention_ms=retention_ms)
        clock.advance(5000)
        if retention_ms != "1000":
            delete_records(node.partition("orders"), 2)
        await parts_of(node.node).housekeeping.delete_old_segments()
    assert caplog.text.count(reason) == 1


@pytest.mark.parametrize("flush", ["fsync", "os"])
async def test_a_log_with_only_old_records_is_emptied(tmp_path: Path, flush: str) -> None:
    clock = SetClock()
    async with serving(tmp_path / "node", clock=clock, flush=flush) as node:
        await fill(node, [NOW_MS] * 3, retention_ms="1000")
        clock.advance(5000)
        await parts_of(node.node).housekeeping.delete_old_segments()
        assert bases(node) == [3]
        assert list((tmp_path / "node" / "orders-0").glob("*.log")) == [
            tmp_path / "node" / "orders-0" / f"{3:020d}.log"
        ]
        killed = as_after_kill(tmp_path / "node")
        await parts_of(node.node).housekeeping.delete_old_segments()
        assert bases(node) == [3]
    for data_dir in (tmp_path / "node", killed):
        async with serving(data_dir) as node:
            assert node.partition("orders").log.log_start_offset == 3
            assert (await node.produce("orders", batch_of())).base_offset == 3


async def test_a_log_with_only_old_records_is_emptied_on_a_full_disk(tmp_path: Path) -> None:
    clock, files = SetClock(), UnreliableFiles()
    async with serving(tmp_path, clock=clock, files=files) as node:
        await fill(node, [NOW_MS], retention_ms="1000")
        clock.advance(5000)
        files.append_error = FULL
        await parts_of(node.node).housekeeping.delete_old_segments()
        assert bases(node) == [1]
        files.append_error = None
        assert (await node.produce("orders", batch_of())).base_offset == 1


async def test_a_new_segment_is_durable_before_old_ones_are_removed(tmp_path: Path) -> None:
    events: list[str] = []

    class Recording(Files):
        """Records the changes of the directory."""

        def open(self, path: str, *, create: bool = False) -> File:
            if create and path.endswith(f"{3:020d}.log"):
                events.append("created")
            return super().open(path, create=create)

        async def flush(self, files: Sequence[File | str], *, has_records: bool = False) -> None:
            await super().flush(files, has_records=has_records)
            if any(isinstance(each, str) and each.endswith("orders-0") for each in files):
                events.append("flushed")

        def rename(self, source: str, target: str) -> None:
            if target.endswith(".deleted"):
                events.append("deleted")
            super().rename(source, target)

    clock = SetClock()
    async with serving(tmp_path, clock=clock, files=Recording()) as node:
        await fill(node, [NOW_MS] * 3, retention_ms="1000")
        await until(lambda: not node.partition("orders").log.needs_flush)
        events.clear()
        clock.advance(5000)
        await parts_of(node.node).housekeeping.delete_old_segments()
        assert events == ["deleted", "created", "flushed", "deleted"]


async def test_retention_ignores_a_jump_of_the_clock(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path, clock=clock) as node:
        await fill(node, [NOW_MS] * 3)
        clock.now += 8 * DAY_MS
        await parts_of(node.node).housekeeping.delete_old_segments()
        assert bases(node) == [0, 2]
        clock.advance(7 * DAY_MS + 1)
        await parts_of(node.node).housekeeping.delete_old_segments()
        assert bases(node) == [3]


def test_records_stay_that_were_stamped_while_the_clock_was_behind(tmp_path: Path) -> None:
    async def test(loop: SteppedLoop) -> None:
        clock = SetClock()
        async with serving(tmp_path, clock=clock) as node:
            clock.now -= 8 * DAY_MS
            loop.advance(2)  # Much less than the time to the next check.
            await fill(node, [NOW_MS] * 3, message_timestamp_type="LogAppendTime")
            clock.now += 8 * DAY_MS
            await parts_of(node.node).housekeeping.delete_old_segments()
            assert bases(node) == [0, 2]

    run_stepped(test)


async def test_the_files_time_replaces_missing_timestamps(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path, clock=clock) as node:
        await fill(node, [-1] * 3, retention_ms="1000")
        for path in (tmp_path / "orders-0").glob("*.log"):
            os.utime(path, (NOW_MS / 1000, NOW_MS / 1000))
        await parts_of(node.node).housekeeping.delete_old_segments()
        assert bases(node) == [0, 2]
        clock.advance(1001)
        await parts_of(node.node).housekeeping.delete_old_segments()
        assert bases(node) == [3]


async def test_records_from_the_future_are_reported_once_a_day(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    clock = SetClock()

    async def warnings_after(days: int) -> int:
        clock.advance(days * DAY_MS)
        caplog.clear()
        await parts_of(node.node).housekeeping.delete_old_segments()
        return caplog.text.count("orders-0: retention.ms cannot delete")

    async with serving(tmp_path, clock=clock) as node:
        await fill(node, [NOW_MS + 3_600_000])
        assert await warnings_after(0) == 0
        clock.now += 365 * DAY_MS
        await node.produce("orders", batch_of(timestamps=(clock.now,)))
        clock.now -= 365 * DAY_MS
        await node.produce("orders", batch_of(timestamps=(clock.now,)))
        assert await warnings_after(8) == 1
        assert await warnings_after(0) == 0
        assert await warnings_after(1) == 1
        assert bases(node)[0] == 1
        await node.configure("orders", retention_ms="-1")
        assert await warnings_after(1) == 0


async def test_the_indexes_of_segments_without_readers_leave_memory(node: ServedNode) -> None:
    await fill(node, [NOW_MS] * 9, retention_ms="-1")
    housekeeping, segments = parts_of(node.node).housekeeping, node.partition("orders").log.segments

    def open_segments() -> list[int]:
        return [segment.base_offset for segment in segments if segment.is_open]

    assert open_segments() == [0, 2, 4, 6, 8]
    await housekeeping.delete_old_segments()
    assert (await node.fetch("orders", 4)).error_code == ErrorCode.NONE
    await housekeeping.delete_old_segments()
    assert open_segments() == [4, 8]
    await housekeeping.delete_old_segments()
    assert open_segments() == [8]
    assert [each.value for each in await node.records("orders", 7)] == [b"7", b"8"]


async def test_a_log_shrinks_to_its_maximum_size(node: ServedNode) -> None:
    await fill(node, [NOW_MS] * 9, retention_bytes="300", retention_ms="-1")
    before = node.partition("orders").log.size_bytes
    await parts_of(node.node).housekeeping.delete_old_segments()
    assert bases(node) == [4, 6, 8]
    assert before > node.partition("orders").log.size_bytes >= 300


async def test_segments_below_the_log_start_are_deleted(node: ServedNode) -> None:
    await fill(node, [NOW_MS] * 6)
    partition = node.partition("orders")
    await parts_of(node.node).housekeeping.delete_records([(partition, 5)])
    assert bases(node) == [0, 2, 4]
    await parts_of(node.node).housekeeping.delete_old_segments()
    assert (bases(node), partition.log.log_start_offset) == ([4], 5)


async def test_one_check_after_a_restart_deletes_all_segments_below_the_log_start(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async with serving(tmp_path) as node:
        await fill(node, [NOW_MS] * 9, retention_ms="-1")
    async with serving(tmp_path) as node:
        await parts_of(node.node).housekeeping.delete_records([(node.partition("orders"), 8)])
        await parts_of(node.node).housekeeping.delete_old_segments()
        assert bases(node) == [8]
    assert "retention cannot" not in caplog.text


async def test_a_topic_that_is_only_compacted_keeps_old_records(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path, clock=clock) as node:
        await fill(node, [NOW_MS] * 3, cleanup_policy="compact", retention_ms="1000")
        clock.advance(5000)
        await parts_of(node.node).housekeeping.delete_old_segments()
        assert bases(node) == [0, 2]


async def test_an_error_in_one_partition_does_not_stop_retention(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    clock = SetClock()
    async with serving(tmp_path, clock=clock) as node:
        await fill(node, [NOW_MS] * 3, retention_ms="1000")
        await node.create("zebras", retention_ms="1000")
        await node.produce("zebras", batch_of(timestamps=(NOW_MS,)))
        damaged = node.partition("orders").log.segments[0]
        damaged.rest()
        damaged._largest = None
        Path(damaged.path("index")).unlink()
        Path(damaged.path("log")).write_bytes(b"x" * 140)
        clock.advance(5000)
        await parts_of(node.node).housekeeping.delete_old_segments()
        assert node.partition("zebras").log.log_start_offset == 1
        assert Path(damaged.path("log")).exists()
        assert damaged.path("log") in caplog.text


async def test_a_deleted_topic_is_skipped(tmp_path: Path) -> None:
    clock = SetClock()
    async with serving(tmp_path, clock=clock) as node:
        await fill(node, [NOW_MS] * 3, retention_ms="1000")
        partition = node.partition("orders")
        clock.advance(5000)
        partition.leave()
        await parts_of(node.node).housekeeping.delete_old_segments()
        assert bases(node) == [0, 2]


async def test_a_topic_can_be_created_while_retention_frees_space(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    parts = parts_of(node.node)
    flush = parts.replicas.flush

    async def create_and_flush(partition: Partition) -> None:
        monkeypatch.setattr(parts.replicas, "flush", flush)
        await node.create("zebras")
        await flush(partition)

    await fill(node, [NOW_MS] * 3)
    await parts.housekeeping.delete_records([(node.partition("orders"), 2)])
    monkeypatch.setattr(parts.replicas, "flush", create_and_flush)
    await parts.housekeeping.delete_old_segments()
    assert bases(node) == [2]
    assert node.partition("zebras").log.log_end_offset == 0


def test_old_records_are_deleted_regularly(tmp_path: Path) -> None:
    async def test(loop: SteppedLoop) -> None:
        clock = SetClock()
        async with serving(tmp_path, clock=clock, log_retention_check_interval_ms=60_000) as node:
            await fill(node, [NOW_MS] * 3, retention_ms="1000")
            clock.advance(5000)
            loop.advance(31)
            await until(lambda: bases(node) == [3])
            await node.produce("orders", batch_of(timestamps=(NOW_MS,)))
            loop.advance(61)
            await until(lambda: bases(node) == [4])

    run_stepped(test)


async def test_a_broken_disk_stops_the_node(tmp_path: Path) -> None:
    class Broken(Files):
        """Files that cannot be removed."""

        def rename(self, source: str, target: str) -> None:
            if source.endswith(".log"):
                raise StorageFailed(source)
            super().rename(source, target)

    clock = SetClock()
    async with serving(tmp_path, clock=clock, files=Broken()) as node:
        await fill(node, [NOW_MS] * 3, retention_ms="1000")
        failures: list[StorageFailed] = []
        parts_of(node.node).replicas.on_failure = failures.append
        clock.advance(5000)
        await parts_of(node.node).housekeeping.delete_old_segments()
        assert len(failures) == 1


def test_retention_starts_again_after_an_internal_error(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def test(loop: SteppedLoop) -> None:
        async with serving(tmp_path) as node:
            await fill(node, [NOW_MS] * 3, retention_ms="1000")
            with monkeypatch.context() as patch:
                patch.setattr("minikafka.broker.replica.housekeeping.expired_segments", None)
                loop.advance(31)
                await until(lambda: any(each.exc_info for each in caplog.records))
            partition = node.partition("orders")
            assert partition.log.log_start_offset == 0
            for _ in range(5):  # The pause ends, and then the wait for the first check.
                loop.advance(31)
                await asyncio.sleep(0)
            await until(lambda: partition.log.log_start_offset)

    run_stepped(test)
