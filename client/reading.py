"""Reads a known range of offsets with a consumer that has no group."""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from dataclasses import dataclass
from typing import Any, Final, TypeVar

from ..protocol.errors import ErrorCode
from ..protocol.topic_partition import TopicPartition
from .administration.side_topics import look_up
from .consumer import Consumer
from .errors import KafkaTimeout
from .record import ConsumerRecord

T = TypeVar("T")

POLL_MS: Final = 20
POLL_RECORDS: Final = 500
TAIL_OFFSETS: Final = 8
MAX_PASSES: Final = 3


class Reader(Consumer):
    """A consumer of committed records, for the functions of this module."""

    def __init__(self, **options: Any) -> None:
        """`options` name the cluster and the client."""
        super().__init__(
            **options,
            isolation_level="read_committed",
            auto_offset_reset="earliest",
            allow_auto_create_topics=False,
            fetch_max_wait_ms=0,  # A request that waits at the end would delay the next one.
        )

    async def is_missing(self, topic: str, timeout_ms: int) -> bool:
        """Return whether a topic does not exist; a read would wait for it."""
        found = await look_up(self._require_running().network, [topic], timeout_ms)
        return found[topic].error_code == int(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


async def read_range(
    reader: Consumer,
    name: TopicPartition,
    offsets: range,
    timeout_ms: int,
    max_records: int = POLL_RECORDS,
) -> AsyncGenerator[list[ConsumerRecord]]:
    """Yield the records at these offsets; raises KafkaTimeout if the leader sends none."""
    loop = asyncio.get_running_loop()
    reader.assign([name])
    reader.seek(name, offsets.start)
    position, progress_s = offsets.start, loop.time()
    while position < offsets.stop:
        polled = (await reader.getmany(POLL_MS, max_records)).get(name, ())
        if records := [each for each in polled if each.offset in offsets]:
            yield records
        before, position = position, await reader.position(name)
        if position != before:
            progress_s = loop.time()
        elif loop.time() - progress_s > timeout_ms / 1000:
            raise KafkaTimeout(
                f"cannot read offset {position} of {name.topic}-{name.partition} within "
                f"{timeout_ms} ms"
            )
    reader.assign([])


async def read_last(
    reader: Consumer,
    name: TopicPartition,
    parse: Callable[[bytes], T | None],
    timeout_ms: int,
    end: int | None = None,
) -> T | None:
    """Return the newest value that `parse` accepts, or None; with `end`, below that offset."""
    start = (await reader.beginning_offsets([name]))[name]
    if end is None:
        end = (await reader.end_offsets([name]))[name]
    found, size = None, TAIL_OFFSETS
    while found is None and end > start:
        offsets = range(max(start, end - size), end)
        async for records in read_range(reader, name, offsets, timeout_ms):
            values = (parse(each.value) for each in reversed(records) if each.value)
            found = next((each for each in values if each is not None), found)
        end, size = offsets.start, 4 * size
    return found


@dataclass(slots=True)
class ScanProgress:
    """The offsets that a scan has read or skipped, and all that it knows of."""

    done: int = 0
    total: int = 0


class Scan:
    """Reads partitions one after the other, while records move between them.

    A record may move to a partition that was read already, and be deleted from its old one. So
    further passes read what has arrived in the meantime.
    """

    def __init__(
        self,
        reader: Consumer,
        starts: dict[TopicPartition, int],
        timeout_ms: int,
        wants: Callable[[TopicPartition], bool] = lambda _: True,
        progress: ScanProgress | None = None,
    ) -> None:
        """The scan skips the rest of a partition as soon as `wants` returns False for it."""
        self._reader = reader
        self._positions = starts
        self._timeout_ms = timeout_ms
        self._wants = wants
        self._progress = progress or ScanProgress()

    async def new_records(self) -> AsyncGenerator[list[ConsumerRecord]]:
        """Yield the records since the last call, in lists of one partition; raises KafkaError."""
        progress = self._progress
        for _ in range(MAX_PASSES):
            unread = await self._unread()
            progress.total += sum(map(len, unread.values()))
            for name, offsets in unread.items():
                before = progress.done
                batches = read_range(self._reader, name, offsets, self._timeout_ms)
                async with aclosing(batches):
                    while self._wants(name) and (records := await anext(batches, None)):
                        yield records
                        progress.done += len(records)
                        await asyncio.sleep(0)  # The consumer may have many more at hand.
                self._positions[name], progress.done = offsets.stop, before + len(offsets)

    async def _unread(self) -> dict[TopicPartition, range]:
        names = [*filter(self._wants, self._positions)]
        firsts = await self._reader.beginning_offsets(names)
        ends = await self._reader.end_offsets(names)
        unread = {e: range(max(firsts[e], self._positions[e]), ends[e]) for e in names}
        return {name: offsets for name, offsets in unread.items() if offsets}
