"""Reads a known range of offsets with a consumer that has no group."""

import asyncio
from asyncio.tasks import sleep
from collections.abc import AsyncGenerator, Callable, Iterator
from contextlib import aclosing
from dataclasses import dataclass
from functools import partial
from struct import Struct
from typing import Any, Final

from ..protocol.batch import (
    HEADER_BYTES,
    LENGTH_END,
    LOG_APPEND_TIME_BIT,
    BatchHeader,
    Buffer,
    iterate_batches,
    read_header,
)
from ..protocol.errors import ErrorCode
from ..protocol.topic_partition import TopicPartition
from .administration.side_topics import look_up
from .consumer import Consumer
from .errors import KafkaTimeout
from .finite_consumer import FiniteConsumer
from .record import ConsumerRecord

POLL_MS: Final = 20
POLL_RECORDS: Final = 50
"""Few, because a small batch may decompress to large records."""
TAIL_OFFSETS: Final = 8
MAX_PASSES: Final = 3

_LENGTH_AND_ATTRIBUTES: Final = Struct(">8xi9xh")


class Reader(FiniteConsumer):
    """A consumer of committed records, for the functions of this module."""

    def __init__(self, *, expects_deletions: bool = False, **options: Any) -> None:
        """`options` name the cluster and the client.

        Set `expects_deletions` to read while workers delete the records that they are done with.
        The reader then does not warn of records that were deleted before it reached them.
        """
        super().__init__(
            **options,
            isolation_level="read_committed",
            auto_offset_reset="earliest",
            allow_auto_create_topics=False,
            fetch_max_wait_ms=0,  # A request that waits at the end would delay the next one.
        )
        self._feed.expects_deletions = expects_deletions

    def skip_batches(self, may_be_wanted: Callable[[bytes], bool]) -> None:
        """Do not decode a batch if this function rules it out from the bytes of its records.

        Records that were sent one by one have a batch each, which is slow to open. Some batches
        come through without a check, so the caller still has to look at each record.
        """
        self._require_running().fetcher.split_batches = partial(_sift, may_be_wanted)

    def watch_batches(self, on_batch: Callable[[BatchHeader], None]) -> None:
        """Call this function with the header of each fetched batch, before it is decoded."""

        def split(view: Buffer) -> Iterator[memoryview]:
            for batch in iterate_batches(view):
                on_batch(read_header(batch))
                yield batch

        self._require_running().fetcher.split_batches = split

    async def is_missing(self, topic: str, timeout_ms: int) -> bool:
        """Return whether a topic does not exist; a read would wait for it."""
        found = await look_up(self._require_running().network, [topic], timeout_ms)
        return found[topic].error_code == int(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


def _sift(may_be_wanted: Callable[[bytes], bool], view: Buffer) -> Iterator[memoryview]:
    """Yield the wanted batches, and the last complete one, which moves the position."""
    data, start, last = bytes(view), 0, 0
    view, size, unpack = memoryview(data), len(data), _LENGTH_AND_ATTRIBUTES.unpack_from
    while start + HEADER_BYTES <= size:
        length, attributes = unpack(data, start)
        end = start + LENGTH_END + length
        if not start + HEADER_BYTES <= end <= size:
            break
        last = start
        # With any other attribute, a batch is compressed or belongs to a transaction.
        if attributes & ~LOG_APPEND_TIME_BIT or may_be_wanted(data[start + HEADER_BYTES : end]):
            yield view[start:end]
            last = end
        start = end
    yield from iterate_batches(view[last:])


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


async def read_last[T](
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
    found = None
    for offsets in parts_from_end(start, end):
        async for records in read_range(reader, name, offsets, timeout_ms):
            values = (parse(each.value) for each in reversed(records) if each.value)
            found = next((each for each in values if each is not None), found)
        if found is not None:
            break
    return found


def parts_from_end(start: int, end: int) -> Iterator[range]:
    """Split offsets into parts that grow, and begin with the newest."""
    size = TAIL_OFFSETS
    while end > start:
        yield range(max(start, end - size), end)
        end, size = end - size, 4 * size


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
                        progress.done = before + records[-1].offset + 1 - offsets.start
                        await sleep(0)  # The consumer may have many more at hand.
                self._positions[name], progress.done = offsets.stop, before + len(offsets)

    async def _unread(self) -> dict[TopicPartition, range]:
        names = [*filter(self._wants, self._positions)]
        firsts = await self._reader.beginning_offsets(names)
        ends = await self._reader.end_offsets(names)
        unread = {e: range(max(firsts[e], self._positions[e]), ends[e]) for e in names}
        return {name: offsets for name, offsets in unread.items() if offsets}
