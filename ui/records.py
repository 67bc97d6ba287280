"""Reads the records of a topic for the web UI: page by page, or as they arrive.

Every answer has limits, so that neither a huge topic nor huge records can slow down the page:

    records   the page's `limit`, at most MAX_PAGE_RECORDS
    bytes     each record is cut as soon as it is decoded; no step begins after MAX_READ_BYTES
    time      the page has what was found within MAX_READ_S

A search of a whole topic is a series of such pages, which the browser requests and may stop.

A page shows the log up to its high watermark, and marks the records that a consumer with
`read_committed` does not get. A row is sent once, when its transaction may still be open, so new
records are shown only as such a consumer gets them.
"""

import asyncio
from collections import defaultdict
from collections.abc import AsyncGenerator, Iterator, Mapping, Sequence
from heapq import merge, nlargest
from math import inf
from typing import Any, Final, NamedTuple

from ..client.consume.arguments import IsolationLevel
from ..client.consumer import Consumer
from ..client.errors import KafkaError, KafkaTimeout
from ..client.record import ConsumerRecord
from ..protocol.batch import Buffer, iterate_batches, read_header
from ..protocol.envelope import id_in
from ..protocol.topic_partition import TopicPartition
from ..registry.decoding import Decoder
from ..tasks.admin.admin import QueueAdmin
from ..tasks.admin.job_states import Entry, JobStates
from ..tasks.formats.instructions import MAX_ID_CHARACTERS
from ..worker.dead_letters.letter import parse_letter
from . import content
from .reading import CLIENT_ID, REQUEST_TIMEOUT_MS, ClusterReader, Fields
from .span import Offsets, Span, Window, format_offsets, parse_offsets

type Decoded = Sequence[bytes | None]
"""The key and the value of a record as JSON, where a schema fits them."""

DEFAULT_PAGE_RECORDS: Final = 50
MAX_PAGE_RECORDS: Final = 500
MAX_PAGE_BYTES: Final = 2 << 20
"""For the keys, values and headers of a page, whose records share it evenly."""
MAX_READ_BYTES: Final = 32 << 20
MAX_DECOMPRESSED_BYTES: Final = 8 << 20
"""For one batch: decoded, a batch full of headers takes thirty times as much memory."""
MAX_POLL_BYTES: Final = 1 << 20
"""Decoding pauses after this much: a few bytes in the log may decompress to megabytes."""
HEADER_OVERHEAD_BYTES: Final = 64
"""The memory that even an empty header takes."""
MAX_POLL_RECORDS: Final = 500
MAX_READ_S: Final = 3.0
SEARCH_S: Final = 1.0
"""A page with a filter begins no step after this time, so that the browser shows its progress."""
FIRST_STEP: Final = 10
"""Offsets to read before the size of the records is known."""
STEP_GROWTH: Final = 5
"""Each step covers this many times as many offsets as the one before.

In a compacted topic, most offsets have no record.
"""
MAX_STEP: Final = 5000
POLL_MS: Final = 10
PARTITION_FETCH_BYTES: Final = 128 << 10
MAX_TAIL_RECORDS_PER_S: Final = 200
TAIL_WAIT_MS: Final = 500
TAIL_TEXT_BYTES: Final = 8 << 10
LETTER_CHARACTERS: Final = 250
MAX_DIGITS: Final = 18
"""Any number with so many digits fits into 64 bits, like Kafka's offsets and timestamps."""


class Query(NamedTuple):
    """The records for a page: from a position on, up to a position, or the newest ones."""

    partition: int | None = None
    begin: Offsets | None = None
    end: Offsets | None = None
    timestamp: int | None = None
    limit: int = DEFAULT_PAGE_RECORDS
    text: str = ""

    @property
    def is_backward(self) -> bool:
        """Whether the page has the newest records before a position, not the oldest after it."""
        return self.begin is None and self.timestamp is None


def parse_query(fields: Mapping[str, str]) -> Query:
    """Read the query of a URL; raises ValueError.

        partition=N           only this partition
        offset=N              from this offset of the partition on
        timestamp=MS          from this time on
        from=0:120,1:80       from these offsets on, as in the `next` of another page
        before=0:120,1:80     the records before these offsets, as in `previous`
        limit=N, filter=TEXT

    Without a position, the page has the newest records.
    """
    partition, offset = _number(fields, "partition"), _number(fields, "offset")
    begin = parse_offsets(fields["from"]) if fields.get("from") else None
    if offset is not None:
        if partition is None:
            raise ValueError("an offset needs a partition: add partition=N")
        begin = {partition: offset}
    return Query(
        partition=partition,
        begin=begin,
        end=parse_offsets(fields["before"]) if fields.get("before") else None,
        timestamp=_number(fields, "timestamp"),
        limit=min(max(_number(fields, "limit") or DEFAULT_PAGE_RECORDS, 1), MAX_PAGE_RECORDS),
        text=fields.get("filter", "").lower(),
    )


def _number(fields: Mapping[str, str], name: str) -> int | None:
    value = fields.get(name)
    if not value:
        return None
    if not value.isdecimal() or len(value) > MAX_DIGITS:
        raise ValueError(
            f"{name} must be a whole number of at most {MAX_DIGITS} digits, not {value!r}"
        )
    return int(value)


class _Consumer(Consumer):
    has_seen_transaction = False

    def watch_transactions(self) -> None:
        """Set `has_seen_transaction` from now on; a decoded record does not show it."""

        def split(view: Buffer) -> Iterator[memoryview]:
            for batch in iterate_batches(view):
                self.has_seen_transaction |= read_header(batch).is_transactional
                yield batch

        self._require_running().fetcher.split_batches = split


class RecordReader:
    """Reads the records of topics; each call has connections of its own."""

    def __init__(self, cluster: ClusterReader, decoder: Decoder | None = None) -> None:
        """With a `decoder`, the records of Schema Registry serializers appear as JSON too."""
        self._cluster, self._decoder = cluster, decoder

    async def read_page(self, topic: str, query: Query) -> Fields:
        """Return a page of records, with the positions of the pages before and after it.

        The page leaves out records that cannot be decoded; `problem` is the error of the last one.
        It covers `searched` offsets of its `partitions`, and `unread` offsets remain in the
        direction of reading. `ends` has the high watermarks, by which a page sees its own age.
        """
        offsets = await self._cluster.topic_offsets(topic, query.partition)
        bounds = {index: (each.start, each.high_watermark) for index, each in offsets.items()}
        async with await self._consumer(POLL_MS, "read_uncommitted") as consumer:
            consumer.watch_transactions()
            begin = query.begin
            if query.timestamp is not None:
                begin = await _offsets_at(consumer, topic, query.timestamp, bounds)
            is_backward = query.is_backward
            span = Span(bounds, query.end if is_backward else begin, is_backward=is_backward)
            page = _Page(query)
            window: Window = {}
            loop = asyncio.get_running_loop()
            last_step_s = loop.time() + (SEARCH_S if query.text else inf)
            try:
                async with asyncio.timeout(MAX_READ_S):
                    while window := span.grow(page.next_step(span.unread)):
                        async for records, problem in _read(consumer, topic, window):
                            page.problem = problem or page.problem
                            for record, decoded in await _with_decoded(records, self._decoder):
                                page.add(record, decoded)
                        if loop.time() >= last_step_s:
                            break
            except TimeoutError:
                for index, (first, end) in window.items():
                    span.exclude(index, end - 1 if is_backward else first)
                if span.is_empty:
                    raise KafkaTimeout(
                        f"reading topic {topic!r} timed out after {MAX_READ_S} s"
                    ) from None
        rows = page.finish(span)
        problem = await self._mark_letters(topic, rows)
        if rows and consumer.has_seen_transaction:
            problem = await self._mark_uncommitted(topic, rows) or problem
        return {
            "messages": rows,
            "read": page.read_count,
            "partitions": sorted(bounds),
            "ends": {index: end for index, (_, end) in bounds.items()},
            "searched": span.count,
            "unread": span.unread_count,
            "problem": page.problem or problem,
            "previous": _link("before", span.previous, query.partition),
            "next": _link("from", span.next, query.partition),
        }

    async def tail(self, topic: str, begin: Offsets | None = None) -> AsyncGenerator[Fields]:
        """Yield new records as they arrive, at most MAX_TAIL_RECORDS_PER_S.

        `skipped` is the number of records left out before these. `next` is the `begin` with which
        another call continues after these; without it, a partition begins at its end. `problem` is
        the error of a record that cannot be decoded. Yields an empty list if nothing arrives for a
        second.
        """
        offsets = await self._cluster.topic_offsets(topic, None)
        ends = {index: each.high_watermark for index, each in offsets.items()}
        positions = ends | {index: each for index, each in (begin or {}).items() if index in ends}
        loop = asyncio.get_running_loop()
        async with await self._consumer(TAIL_WAIT_MS, "read_committed") as consumer:
            consumer.assign([(topic, index) for index in positions])
            for index, offset in positions.items():
                consumer.seek((topic, index), offset)
            # The browser now knows that it is connected.
            yield {"messages": [], "skipped": 0, "next": format_offsets(positions)}
            second_end_s, room, skipped = loop.time() + 1, MAX_TAIL_RECORDS_PER_S, 0
            while True:
                left_s = second_end_s - loop.time()
                if left_s <= 0:
                    second_end_s, room = loop.time() + 1, MAX_TAIL_RECORDS_PER_S
                elif room <= 0:
                    await asyncio.sleep(left_s)
                    skipped = await _skip_to_newest(consumer)
                    continue
                records, problem = await _next_records(consumer, 1000, room)
                room -= len(records)
                positions |= {record.partition: record.offset + 1 for record in records}
                rows = [
                    _row(record, TAIL_TEXT_BYTES, decoded)
                    for record, decoded in await _with_decoded(records, self._decoder)
                ]
                # A letter that has only just arrived cannot have been resent.
                earlier = [row for row in rows if row["offset"] < ends[row["partition"]]]
                problem = await self._mark_letters(topic, earlier) or problem
                yield {
                    "messages": rows,
                    "skipped": skipped,
                    "problem": problem,
                    "next": format_offsets(positions),
                }
                skipped = 0

    async def _mark_letters(self, topic: str, rows: list[Fields]) -> str | None:
        """Note in the rows of dead letters if they were resent or cancelled; return an error."""
        rows = [row for row in rows if row["dead_letter"]]
        if not rows:
            return None
        try:
            async with asyncio.timeout(MAX_READ_S):
                async with QueueAdmin(
                    bootstrap_servers=await self._cluster.find_server(),
                    connector=self._cluster.connector,
                    client_id=CLIENT_ID,
                    request_timeout_ms=REQUEST_TIMEOUT_MS,
                ) as admin:
                    letters = await admin.letters_of(topic)
                resent = await letters.topic.resent_offsets()
        except (KafkaError, TimeoutError, ValueError) as error:
            return f"cannot tell which dead letters were resent: {str(error) or 'timed out'}"
        states = JobStates(letters.cancelled, resent={topic: resent})
        for row in rows:
            letter = row["dead_letter"]
            state = states.of(Entry(topic, *_place(row), row["timestamp"], letter["job_id"]))
            letter |= {"is_resent": state is None, "is_cancelled": state == "cancelled"}
        return None

    async def _mark_uncommitted(self, topic: str, rows: list[Fields]) -> str | None:
        """Read these records again as a consumer of committed ones; return an error.

        A row that it does not get has the `transaction` "aborted", or "open" if it is in or behind
        a transaction that has not ended.
        """
        names = [*{TopicPartition(topic, row["partition"]) for row in rows}]
        try:
            async with (
                asyncio.timeout(MAX_READ_S),
                await self._consumer(POLL_MS, "read_committed") as consumer,
            ):
                stable = {n.partition: e for n, e in (await consumer.end_offsets(names)).items()}
                window: Window = {}
                for index, offset in sorted(map(_place, rows)):
                    if offset < stable[index]:
                        window[index] = window.get(index, (offset,))[0], offset + 1
                committed = {
                    (each.partition, each.offset)
                    async for records, _ in _read(consumer, topic, window)
                    for each in records
                }
                starts = await consumer.beginning_offsets(names)  # Retention may have been faster.
        except (KafkaError, TimeoutError) as error:
            return f"cannot tell which records were aborted: {str(error) or 'timed out'}"
        for row in rows:
            index, offset = place = _place(row)
            if offset >= stable[index]:
                row["transaction"] = "open"
            elif place not in committed and offset >= starts[TopicPartition(topic, index)]:
                row["transaction"] = "aborted"
        return None

    async def _consumer(self, fetch_max_wait_ms: int, isolation: IsolationLevel) -> _Consumer:
        """Return a new consumer; at the end of a log, each of its requests waits this long."""
        return _Consumer(
            fetch_max_wait_ms=fetch_max_wait_ms,
            bootstrap_servers=await self._cluster.find_server(),
            connector=self._cluster.connector,
            client_id=CLIENT_ID,
            auto_offset_reset="earliest",
            isolation_level=isolation,
            max_partition_fetch_bytes=PARTITION_FETCH_BYTES,
            max_decompressed_bytes=MAX_DECOMPRESSED_BYTES,
            request_timeout_ms=REQUEST_TIMEOUT_MS,
            default_api_timeout_ms=REQUEST_TIMEOUT_MS,
        )


class _Page:
    """The records found so far."""

    def __init__(self, query: Query) -> None:
        self.read_count = 0
        self.problem: str | None = None
        self._query = query
        self._step = FIRST_STEP
        self._read_bytes = 0
        self._records: defaultdict[int, dict[int, Fields]] = defaultdict(dict)
        """The rows of the records that pass the filter, by partition and offset."""
        self._times: list[int] = []
        """The timestamps of these records, negative if the page has the oldest records."""
        self._reached: dict[int, int] = {}
        """How far each partition was read: the lowest timestamp of all its records, with this sign.

        This includes records that do not pass the filter.
        """

    def next_step(self, unread: list[int]) -> dict[int, int]:
        """Return how many offsets to read next of each of these partitions; empty at the end.

        Once the page is full, this leaves out partitions without further records of its time.
        """
        limit = self._query.limit
        shown = nlargest(limit, self._times)
        if len(shown) == limit:
            unread = [each for each in unread if self._reached.get(each, inf) > shown[-1]]
        left_bytes = MAX_READ_BYTES - self._read_bytes
        if not unread or left_bytes <= 0:
            return {}
        average_bytes = self._read_bytes / max(self.read_count, 1)
        count = min(self._step, int(left_bytes / (average_bytes + 1)))
        self._step = min(self._step * STEP_GROWTH, MAX_STEP)
        return dict.fromkeys(unread, max(count // len(unread), 1))

    def add(self, record: ConsumerRecord, decoded: Decoded) -> None:
        """Note a record, which appears on the page if it passes the filter."""
        self.read_count += 1
        self._read_bytes += _memory_bytes(record)
        time = record.timestamp if self._query.is_backward else -record.timestamp
        self._reached[record.partition] = min(time, self._reached.get(record.partition, time))
        if _matches(record, decoded, self._query.text):
            self._times.append(time)
            self._keep(record, decoded)

    def _keep(self, record: ConsumerRecord, decoded: Decoded) -> None:
        """Keep the rows of a partition that may be shown, and one more: the next page's first."""
        rows, limit = self._records[record.partition], self._query.limit
        rows[record.offset] = _row(record, MAX_PAGE_BYTES // limit, decoded)
        if len(rows) > limit + 1:
            del rows[min(rows) if self._query.is_backward else max(rows)]

    def finish(self, span: Span) -> list[Fields]:
        """Return the rows in order of time; exclude from the span those that are too many."""
        parts = (
            [row for offset, row in sorted(part.items()) if span.covers(index, offset)]
            for index, part in self._records.items()
        )
        found = list(merge(*parts, key=lambda row: row["timestamp"] or 0))
        count = min(len(found), self._query.limit)
        first = len(found) - count if self._query.is_backward else 0
        for row in found[:first] + found[first + count :]:
            span.exclude(row["partition"], row["offset"])
        return found[first : first + count]


async def _read(
    consumer: Consumer, topic: str, window: Window
) -> AsyncGenerator[tuple[list[ConsumerRecord], str | None]]:
    """Yield the results of `_next_records` for exactly the offsets of a window.

    Removes each partition from the window when it has been read.
    """
    names = [(topic, index) for index in window]
    consumer.assign(names)
    consumer.resume(*names)
    for index, (begin, _) in window.items():
        consumer.seek((topic, index), begin)
    while window:
        records, problem = await _next_records(consumer, POLL_MS)
        yield [e for e in records if e.offset < window.get(e.partition, (0, 0))[1]], problem
        for index, (_, end) in list(window.items()):
            if await consumer.position((topic, index)) >= end:
                consumer.pause((topic, index))
                del window[index]


async def _with_decoded(
    records: list[ConsumerRecord], decoder: Decoder | None
) -> list[tuple[ConsumerRecord, Decoded]]:
    if decoder is None:
        return [(each, ()) for each in records]
    await decoder.try_to_prepare(records)
    return [(each, [decoder.decode(each, is_key=k) for k in (True, False)]) for each in records]


async def _next_records(
    consumer: Consumer, timeout_ms: int, max_records: int = MAX_POLL_RECORDS
) -> tuple[list[ConsumerRecord], str | None]:
    """Return the next records; skip a batch that cannot be decoded, and return its error too."""
    await asyncio.sleep(0)  # Buffered records arrive without a pause for timeouts and other pages.
    records: list[ConsumerRecord] = []
    room_bytes = MAX_POLL_BYTES
    try:
        while len(records) < max_records and room_bytes > 0:
            found = await consumer.getmany(0 if records else timeout_ms, 1)
            if not found:
                break
            ((record,),) = found.values()
            records.append(record)
            room_bytes -= _memory_bytes(record)
    except KafkaError as error:
        if error.seek_to is None:
            raise
        consumer.seek(*error.seek_to)
        # Without the advice for programs: to raise an option, and to seek.
        return records, str(error).rpartition(";")[0].partition(", raise ")[0]
    return records, None


async def _offsets_at(consumer: Consumer, topic: str, time_ms: int, bounds: Window) -> Offsets:
    """Return the first offsets at or after a time."""
    names = [TopicPartition(topic, index) for index in bounds]
    found = await consumer.offsets_for_times(dict.fromkeys(names, time_ms))
    return {
        index: bounds[index][1] if each is None else each.offset
        for (_, index), each in found.items()
    }


async def _skip_to_newest(consumer: Consumer) -> int:
    """Continue with the newest records, as many as fit; return the number of those before them."""
    names = sorted(consumer.assignment())
    room = max(MAX_TAIL_RECORDS_PER_S // len(names), 1)
    skipped = 0
    for name, end in (await consumer.end_offsets(names)).items():
        count = end - room - await consumer.position(name)
        if count > 0:
            consumer.seek(name, end - room)
            skipped += count
    return skipped


def _link(name: str, offsets: Offsets | None, partition: int | None) -> Fields | None:
    """Return the parameters of the query for another page."""
    if offsets is None:
        return None
    link = {name: format_offsets(offsets)}
    return link if partition is None else link | {"partition": partition}


def _matches(record: ConsumerRecord, decoded: Decoded, text: str) -> bool:
    if not text:
        return True
    parts: list[Any] = [record.value, record.key, *decoded]
    parts += (part for name, value in record.headers for part in (name.encode(), value))
    return any(content.contains(part, text) for part in parts)


def _row(record: ConsumerRecord, max_text_bytes: int, decoded: Decoded) -> Fields:
    return {
        "partition": record.partition,
        "offset": record.offset,
        "timestamp": None if record.timestamp < 0 else record.timestamp,
        **content.describe_record(
            record.key, record.value, record.headers, max_text_bytes, decoded
        ),
        "size_bytes": _size(record),
        "dead_letter": _letter_row(record),
    }


def _place(row: Fields) -> tuple[int, int]:
    return row["partition"], row["offset"]


def _letter_row(record: ConsumerRecord) -> Fields | None:
    """Return the original topic and the start of the error; None for other records."""
    letter = parse_letter(record)
    if letter is None:
        return None
    return {
        "topic": letter.original_topic[:LETTER_CHARACTERS],
        "error": letter.error[:LETTER_CHARACTERS],
        "job_id": (id_in(record.value) or "")[:MAX_ID_CHARACTERS] or None,
        "is_resent": None,
        "is_cancelled": None,
    }


def _memory_bytes(record: ConsumerRecord) -> int:
    return _size(record) + HEADER_OVERHEAD_BYTES * len(record.headers)


def _size(record: ConsumerRecord) -> int:
    """Return the bytes of key, value and headers."""
    headers = sum(len(name) + len(value or b"") for name, value in record.headers)
    return len(record.key or b"") + len(record.value or b"") + headers
