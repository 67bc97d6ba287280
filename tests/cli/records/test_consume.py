"""Writing records to stdout, from a stand-in for the consumer."""

import asyncio
import os
import threading
from collections.abc import Callable
from typing import Any

import pytest

from minikafka import ConsumerRecord, TopicPartition
from minikafka.cli.records.consume import Task, write_records
from minikafka.cli.records.record_format import parse_format

from ...support.waiting import DEADLINE_S

PARTITION = TopicPartition("t", 0)
RECORDS = 1000
LINE = b"x" * 99 + b"\n"
"""All lines together are larger than a pipe."""


class Source:
    """A consumer whose polls return 1000 records each."""

    has_acknowledged = False

    async def getmany(self, *_limits: int) -> dict[TopicPartition, list[ConsumerRecord]]:
        return {PARTITION: [_record(PARTITION)] * RECORDS}

    def acknowledge(self, _batches: object) -> None:
        self.has_acknowledged = True

    async def commit(self) -> None:
        pass


def _record(partition: TopicPartition) -> ConsumerRecord:
    return ConsumerRecord(*partition, 0, -1, 0, None, LINE, (), -1)


def _task(**options: Any) -> Task:
    values = {"group": "g", "start": None, "max_records": RECORDS, "exit_at_end": False}
    return Task(
        ("t",),
        isolation_level="read_uncommitted",
        formatter=parse_format("%v"),
        **(values | options),
    )


async def _write_to_pipe(
    source: Source, monkeypatch: pytest.MonkeyPatch, read: Callable[[int], Any]
) -> Any:
    """Write to a pipe that `read` reads in a thread; return its result."""
    reader, writer = os.pipe()
    reading = asyncio.get_running_loop().run_in_executor(None, read, reader)
    with open(writer, "w") as stdout:
        monkeypatch.setattr("sys.stdout", stdout)
        await write_records(source, _task())
    return await reading


async def test_a_slow_reader_of_the_pipe_does_not_delay_heartbeats(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    loop, heartbeat = asyncio.get_running_loop(), threading.Event()

    def read_after_a_heartbeat(reader: int) -> tuple[bool, int]:
        with open(reader, "rb", buffering=0) as pipe:
            size = len(pipe.read(1))
            loop.call_soon_threadsafe(heartbeat.set)
            has_arrived = heartbeat.wait(DEADLINE_S)
            return has_arrived, size + len(pipe.readall())

    result = await _write_to_pipe(Source(), monkeypatch, read_after_a_heartbeat)
    assert result == (True, RECORDS * len(LINE))


async def test_ctrl_c_does_not_commit_records_that_the_pipe_did_not_take(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    source, loop, task = Source(), asyncio.get_running_loop(), asyncio.current_task()
    assert task is not None
    is_cancelled = threading.Event()

    def cancel_and_close(reader: int) -> None:
        os.read(reader, 1)
        loop.call_soon_threadsafe(task.cancel)
        loop.call_soon_threadsafe(is_cancelled.set)
        is_cancelled.wait(DEADLINE_S)
        os.close(reader)

    with pytest.raises(BrokenPipeError):
        await _write_to_pipe(source, monkeypatch, cancel_and_close)
    assert not source.has_acknowledged


async def test_written_records_count_if_ctrl_c_comes_while_the_command_waits_for_the_end() -> None:
    class Interrupted(Source):
        has_returned = False

        async def getmany_before(self, *_limits: Any) -> dict[TopicPartition, list[ConsumerRecord]]:
            if self.has_returned:
                raise asyncio.CancelledError
            self.has_returned = True
            return await self.getmany()

    source = Interrupted()
    with pytest.raises(asyncio.CancelledError):
        await write_records(source, _task(exit_at_end=True, max_records=None))
    assert source.has_acknowledged
