"""The lines of `minikafka log dump` for a segment: its .log file and its two indexes.

    dump_segment        batches and records
    dump_offset_index   entries, compared with the batches of the log
    dump_time_index     entries, compared with the batches of the log

The broker's own `scan` reads a .log file and stops at the first damaged batch. The dump then
searches for the next valid batch and continues there. Offsets and leader epochs may decrease at
such a place.

An entry of the offset index has the position of the batch that ends with the entry's offset, and an
entry of the time index has the largest timestamp up to its offset. Kafka fills the end of an index
that is in use with zeros; these are not entries.

The functions from `heading` on format lines and values, also for other files.
"""

import codecs
import json
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple, cast

import msgpack

from ...broker.log.checkpoints import encode_uuid
from ...broker.log.files import CorruptLog, File
from ...broker.log.index import NO_TIMESTAMP, OffsetIndex, TimeIndex, TimestampOffset
from ...broker.log.scan import find_batch, scan
from ...hosting.printable import shortened
from ...protocol.batch import HEADER_BYTES, MAGIC, BatchHeader, read_header
from ...protocol.compression import MAX_DECOMPRESSED_BYTES, CompressionType
from ...protocol.markers import read_marker
from ...protocol.primitives import ProtocolError
from ...protocol.records import Record, iterate
from ..records.record_format import json_value
from ..terminal.table import shown_time

COLUMNS: Final = (
    ("position", 10),
    ("offsets", 17),
    ("records", 7),
    ("bytes", 8),
    ("epoch", 5),
    ("codec", 6),
    ("max_timestamp", 24),
    ("producer", 0),
)
OFFSET_COLUMNS: Final = (("at", 10), ("last_offset", 12), ("position", 0))
TIME_COLUMNS: Final = (("at", 10), ("last_offset", 12), ("max_timestamp", 0))
MAX_SHOWN_BYTES: Final = 120
NOTHING: Final = "-"
_CREDENTIAL_TYPE: Final = b"\xa4type\xb5UserCredentialChanged"
"""The first key and value in the msgpack map of a record with a credential."""
_SECRET_FIELDS: Final = ("salt", "stored_key", "server_key")


class DumpLine(NamedTuple):
    """A line of the output: its type, its fields for JSON, and its text for the table."""

    kind: str
    fields: dict[str, Any]
    text: str


@dataclass(frozen=True, slots=True)
class Selection:
    """The lines to show; without `is_listed`, only damage and the summary."""

    is_listed: bool
    records: bool
    offset: int
    max_batches: int | None


class Batch(NamedTuple):
    """A valid batch and its position."""

    position: int
    header: BatchHeader


class Damage(NamedTuple):
    """The bytes from a damaged batch to the next valid one."""

    position: int
    size_bytes: int
    reason: str


def dump_segment(
    file: File, base_offset: int, selection: Selection, is_metadata: bool
) -> Iterator[DumpLine]:
    """Return the lines of a .log file; records of the metadata log are msgpack maps."""
    yield heading(COLUMNS)
    batches = records = damaged = 0
    for found in read_batches(file, base_offset):
        if isinstance(found, Damage):
            damaged += 1
            yield _damage_line(file, found)
            continue
        if found.header.last_offset < selection.offset:
            continue
        if batches == selection.max_batches:
            return  # No summary, because the rest was not read.
        batches += 1
        records += found.header.record_count
        if selection.is_listed:
            yield _batch_line(found, _marker(file, found))
        if selection.records:
            for line in _record_lines(file, found, selection.is_listed, is_metadata):
                damaged += line.kind == "damage"
                yield line
    yield total(damaged, batches=batches, records=records, bytes=file.size_bytes)


def read_batches(file: File, base_offset: int) -> Iterator[Batch | Damage]:
    """Read the whole file; `base_offset` is the lowest offset that it may contain."""
    position, offset, leader_epoch = 0, base_offset, -1
    while True:
        try:
            for found in scan(file, offset, leader_epoch, position):
                yield Batch(*found)
            return
        except CorruptLog as error:
            next_valid = find_batch(file, error.position, base_offset)
            end = file.size_bytes if next_valid is None else next_valid
            yield Damage(error.position, end - error.position, error.reason)
            if next_valid is None:
                return
            position, offset, leader_epoch = next_valid, base_offset, -1


def _marker(file: File, batch: Batch) -> str:
    """Return "commit" or "abort" for the marker that ends a transaction, otherwise ""."""
    position, header = batch
    if not header.is_control or header.size_bytes > MAX_DECOMPRESSED_BYTES:
        return ""
    marker = read_marker(file.pread(header.size_bytes, position), header)
    return marker.name if marker is not None else ""


def _batch_line(batch: Batch, marker: str) -> DumpLine:
    position, header = batch
    fields = {
        "position": position,
        "size_bytes": header.size_bytes,
        "base_offset": header.base_offset,
        "last_offset": header.last_offset,
        "record_count": header.record_count,
        "leader_epoch": header.partition_leader_epoch,
        "compression": _codec(header.compression),
        "timestamp_type": "LogAppendTime" if header.is_log_append_time else "CreateTime",
        "base_timestamp": header.base_timestamp,
        "max_timestamp": header.max_timestamp,
        "producer_id": header.producer_id,
        "producer_epoch": header.producer_epoch,
        "base_sequence": header.base_sequence,
        "is_transactional": header.is_transactional,
        "is_control": header.is_control,
        "crc": header.crc,
    }
    if marker:
        fields["marker"] = marker
    values = (
        position,
        _range(header.base_offset, header.last_offset),
        header.record_count,
        header.size_bytes,
        header.partition_leader_epoch,
        _codec(header.compression),
        shown_time(header.max_timestamp),
        _producer(header, marker),
    )
    return DumpLine("batch", fields, row(COLUMNS, values))


def _producer(header: BatchHeader, marker: str) -> str:
    """Return the producer's id, epoch and sequence numbers, and the attributes of the batch."""
    parts: list[str] = []
    if header.has_producer_id:
        sequences = _range(header.base_sequence, header.last_sequence)
        parts.append(f"{header.producer_id} epoch {header.producer_epoch} sequence {sequences}")
    parts += ["append time"] * header.is_log_append_time
    parts += ["transactional"] * header.is_transactional
    parts += [f"{marker} marker" if marker else "control"] * header.is_control
    return ", ".join(parts) or NOTHING


def _damage_line(file: File, found: Damage) -> DumpLine:
    """Return the line about damage, with the fields of the batch header if it is readable."""
    head = file.pread(HEADER_BYTES, found.position)
    more = f"; {found.size_bytes} bytes are not read"
    if len(head) == HEADER_BYTES and (header := read_header(head)).magic == MAGIC:
        offsets = _range(header.base_offset, header.last_offset)
        more += f" (the header says: offsets {offsets}, {header.size_bytes} bytes)"
    return damage(found.position, found.reason, more, size_bytes=found.size_bytes)


def _record_lines(
    file: File, batch: Batch, is_listed: bool, is_metadata: bool
) -> Iterator[DumpLine]:
    """Return a line for each record if `is_listed`, and a line if the records are damaged."""
    position, header = batch
    if header.size_bytes > MAX_DECOMPRESSED_BYTES:
        yield damage(position, f"a batch of {header.size_bytes} bytes is too large to be opened")
        return
    try:
        for record in iterate(file.pread(header.size_bytes, position), header):
            if is_listed:
                yield _record_line(record, is_metadata)
    except ProtocolError as error:
        yield damage(position, f"the checksum is correct, but the records are invalid: {error}")


def _record_line(record: Record, is_metadata: bool) -> DumpLine:
    # A copy of a metadata segment in another directory has credentials too.
    is_secret = (record.value or b"").startswith(_CREDENTIAL_TYPE, 1)
    decoded = _decode_metadata(record.value) if is_metadata or is_secret else None
    fields = {
        "offset": record.offset,
        "timestamp": record.timestamp,
        "key": json_value(record.key),
        "value": json_value(record.value) if decoded is None else decoded,
        "headers": [[name, json_value(value)] for name, value in record.headers],
    }
    if decoded is None:
        content = f"key {shown_bytes(record.key)}  value {shown_bytes(record.value)}"
    else:
        content = "  ".join(shown_field(name, value) for name, value in decoded.items())
    for name, value in record.headers:
        content += f"  header {shown_bytes(name.encode())} {shown_bytes(value)}"
    text = f"    offset {record.offset}  {shown_time(record.timestamp)}  {content}"
    return DumpLine("record", fields, text)


def _decode_metadata(value: bytes | None) -> dict[str, Any] | None:
    """Decode a record of the metadata log; None if it is not a msgpack map."""
    try:
        decoded: Any = cast(Any, msgpack).unpackb(value or b"")
    except ValueError, msgpack.UnpackException:
        return None
    if not isinstance(decoded, dict):
        return None
    fields: dict[str, Any] = _json_ready(decoded)
    return fields | dict.fromkeys(fields.keys() & _SECRET_FIELDS, "hidden")


def _json_ready(value: Any) -> Any:
    """Convert a msgpack value for JSON; UUIDs become text as in Kafka."""
    match value:
        case bytes():
            return encode_uuid(value)
        case list():
            return [_json_ready(each) for each in cast(list[Any], value)]
        case dict():
            items = cast(dict[Any, Any], value).items()
            return {str(name): _json_ready(each) for name, each in items}
        case int() | float() | str() | None:
            return value
        case other:
            return repr(other)


def _codec(number: int) -> str:
    try:
        return CompressionType(number).name
    except ValueError:
        return f"codec {number}"


def _range(first: int, last: int) -> str:
    return str(first) if first == last else f"{first}-{last}"


def dump_offset_index(
    data: bytes, base_offset: int, batches: Iterator[Batch] | None
) -> Iterator[DumpLine]:
    """Return the lines of an offset index; `batches` are those of its log, if there is one."""
    size_bytes = OffsetIndex.ENTRY_BYTES
    index = OffsetIndex(base_offset, _without_padding(data, size_bytes))
    yield from _dump_index(data, size_bytes, OFFSET_COLUMNS, index, offset_problems(index, batches))


def dump_time_index(
    data: bytes, base_offset: int, batches: Iterator[Batch] | None
) -> Iterator[DumpLine]:
    """Return the lines of a time index; `batches` are those of its log, if there is one."""
    size_bytes = TimeIndex.ENTRY_BYTES
    index = TimeIndex(base_offset, _without_padding(data, size_bytes))
    entries = ((offset, timestamp) for timestamp, offset in index)
    yield from _dump_index(data, size_bytes, TIME_COLUMNS, entries, time_problems(index, batches))


def offset_problems(
    entries: Iterable[tuple[int, int]], batches: Iterator[Batch] | None
) -> Iterator[str | None]:
    """Yield the error of each entry (last offset, position), or None if the entry is correct."""
    last_offset = last_position = -1
    batch = None if batches is None else next(batches, None)
    for offset, position in entries:
        is_higher = offset > last_offset and position > last_position
        last_offset, last_position = max(offset, last_offset), max(position, last_position)
        while batches and batch and batch.position < position:
            batch = next(batches, None)
        if not is_higher:
            yield "the entry is not higher than the previous one"
        elif batches is None:
            yield None
        elif batch is None or batch.position != position:
            yield f"no valid batch of the log begins at position {position}"
        elif batch.header.last_offset != offset:
            ends = batch.header.last_offset
            yield f"the batch at position {position} ends with offset {ends}, not {offset}"
        else:
            yield None


def time_problems(
    entries: Iterable[TimestampOffset], batches: Iterator[Batch] | None
) -> Iterator[str | None]:
    """Yield the error of each entry of a time index, or None if the entry is correct."""
    last, largest = TimestampOffset(NO_TIMESTAMP, -1), NO_TIMESTAMP
    batch = None if batches is None else next(batches, None)
    for timestamp, offset in entries:
        is_higher = timestamp > last.timestamp and offset >= last.offset
        last = TimestampOffset(max(timestamp, last.timestamp), max(offset, last.offset))
        while batches and batch and batch.header.last_offset < offset:
            largest = max(largest, batch.header.max_timestamp)
            batch = next(batches, None)
        if not is_higher:
            yield "the entry is not higher than the previous one"
        elif batches is None:
            yield None
        elif batch is None:
            yield f"offset {offset} is after the last valid batch of the log"
        elif batch.header.max_timestamp != timestamp:
            found = shown_time(batch.header.max_timestamp)
            yield f"the batch with offset {offset} has the max timestamp {found}"
        elif largest > timestamp:
            yield f"a batch before offset {offset} has the later time {shown_time(largest)}"
        else:
            yield None


def _dump_index(
    data: bytes,
    entry_bytes: int,
    columns: Sequence[tuple[str, int]],
    entries: Iterable[tuple[int, int]],
    problems: Iterable[str | None],
) -> Iterator[DumpLine]:
    """Return the heading, each entry followed by its error, and the summary."""
    names = [name for name, _ in columns]
    yield heading(columns)
    count = damaged = 0
    for (offset, other), problem in zip(entries, problems, strict=True):
        fields = dict(zip(names, (count * entry_bytes, offset, other), strict=True))
        shown = shown_time(other) if "max_timestamp" in fields else other
        text = row(columns, (count * entry_bytes, offset, shown))
        yield DumpLine("entry", fields, text)
        if problem is not None:
            damaged += 1
            yield damage(count * entry_bytes, problem)
        count += 1
    if rest_bytes := len(data) % entry_bytes:
        damaged += 1
        reason = f"the file ends with {rest_bytes} of the {entry_bytes} bytes of an entry"
        yield damage(len(data) - rest_bytes, reason)
    yield total(damaged, entries=count)


def _without_padding(data: bytes, entry_bytes: int) -> bytes:
    """Remove the zeros that are reserved for further entries."""
    used = -(-len(data.rstrip(b"\0")) // entry_bytes)
    return data[: used * entry_bytes]


def heading(columns: Sequence[tuple[str, int]]) -> DumpLine:
    """Return the line with the names of the columns; `columns` are names and widths."""
    names = [name.upper().replace("_", " ") for name, _ in columns]
    return DumpLine("heading", {}, row(columns, names))


def row(columns: Sequence[tuple[str, int]], values: Sequence[Any]) -> str:
    """Align the values with their heading; widths are fixed, as lines are printed one by one."""
    cells = (f"{value!s:<{width}}" for (_, width), value in zip(columns, values, strict=True))
    return "  ".join(cells).rstrip()


def damage(position: int, reason: str, more: str = "", **fields: Any) -> DumpLine:
    """Return the line about damage at a position; `more` is shown only in the table."""
    text = f"{position:<12}DAMAGED: {reason}{more}"
    return DumpLine("damage", {"position": position, "reason": reason, **fields}, text)


def total(damaged: int, **counts: int) -> DumpLine:
    """Return the last line: counts such as `batches=12`, and the number of damaged places."""
    amount = ", ".join(f"{count} {_plural(name, count)}" for name, count in counts.items())
    places = f"{damaged} {_plural('places', damaged)}"
    verdict = f"DAMAGED in {places}" if damaged else "no damage"
    fields = counts | {"damaged": damaged}
    return DumpLine("sum", fields, f"{amount}: {verdict}")


def shown_bytes(data: bytes | None) -> str:
    r"""Return bytes as 'text', or as b'\x00' if they are not UTF-8; long ones are shortened."""
    if data is None:
        return "null"
    head = data[:MAX_SHOWN_BYTES]
    try:
        # An incremental decoder accepts a character that was cut in half at the end.
        text = repr(codecs.getincrementaldecoder("utf-8")().decode(head, len(head) == len(data)))
    except UnicodeDecodeError:
        text = repr(head)
    return text if len(head) == len(data) else f"{text}... ({len(data)} bytes)"


def shown_field(name: str, value: Any) -> str:
    """Return a name and its value in JSON; long ones are shortened."""
    return f"{name} {shortened(json.dumps(value), MAX_SHOWN_BYTES)}"


def _plural(name: str, count: int) -> str:
    return name if count != 1 else name.removesuffix("es" if name.endswith("ches") else "s")
