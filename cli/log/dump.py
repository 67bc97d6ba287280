"""`minikafka log dump`: prints the files of a data directory, decoded by the broker's own readers.

    00000000000000004711.log, .cut               batches and records; 4711 is the base offset
    00000000000000004711.index, .timeindex       index entries
    00000000000000004711.txnindex, .snapshot,
    checkpoints, partition.metadata,
    meta.properties                              their fields

segment_dump.py decodes segments and their indexes; this file has the command and the small files.

Files are opened for reading only, so the command works on a running node: it reads the active
segment up to its end at the start of the command. A .log file may have any size, since lines are
printed as they are decoded. Other files are read whole, up to a limit; one that cannot be decoded
gives one line with the reason.
"""

import json
import os
import re
import stat
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from typing import Any, Final, NamedTuple

import click

from ...broker.log.aborted import AbortedTransaction, decode_aborted
from ...broker.log.checkpoints import (
    CLEAN_SHUTDOWN,
    CLEANER,
    HIGH_WATERMARK,
    LEADER_EPOCHS,
    LOG_START,
    META_PROPERTIES,
    PARTITION_METADATA,
    RECOVERY_POINT,
    CorruptCheckpoint,
    ProducerEntry,
    decode_clean_shutdown,
    decode_leader_epochs,
    decode_meta_properties,
    decode_offsets,
    decode_partition_metadata,
    decode_snapshot,
    encode_uuid,
)
from ...broker.log.files import CorruptLog, File, StorageError
from ...broker.log.manifest import MANIFEST, decode_manifest
from ...broker.log.recovery import Confirmed
from ...hosting.system.files import open_to_read
from ...hosting.system.terminal import expand_wildcards
from ...protocol.topic_names import METADATA_TOPIC
from ..command import output_option
from ..failure import Failure
from .segment_dump import (
    Batch,
    DumpLine,
    Selection,
    damage,
    dump_offset_index,
    dump_segment,
    dump_time_index,
    heading,
    read_batches,
    row,
    shown_time,
    total,
)

MAX_SMALL_FILE_BYTES: Final = 64 << 20
"""The largest file that is read whole; Kafka makes no index larger than 10 MiB."""
_SEGMENT_FILE: Final = re.compile(
    r"(\d{20})(?:\.stale\d+)?\.(log|cut|index|timeindex|txnindex|snapshot)((?:\.\d+)?\.cut)*",
    re.ASCII,
)
"""Further .cut files of a segment have a number, or in old data a repeated suffix."""


class Name(NamedTuple):
    """The type of a file and its base offset: "log", "index", ..., or a name in SMALL_FILES."""

    kind: str
    base_offset: int = 0


@click.command()
@click.argument("paths", metavar="FILE...", nargs=-1, required=True)
@click.option("--records", is_flag=True, help="Also show the records of each batch.")
@click.option("--verify", is_flag=True, help="Show only damage, and a summary of each file.")
@click.option(
    "--offset", type=int, default=0, metavar="N", help="Start at the batch that contains offset N."
)
@click.option(
    "--max",
    "max_batches",
    metavar="N",
    type=click.IntRange(min=1),
    help="Show at most N batches of each log segment.",
)
@output_option
def dump(
    paths: tuple[str, ...],
    records: bool,
    verify: bool,
    offset: int,
    max_batches: int | None,
    output: str,
) -> None:
    """Decode the files of a data directory.

    FILE is a log segment, an index, a snapshot or a checkpoint. The command only reads, so the node
    may be running.

    The command verifies checksums and the order of offsets and epochs. --verify also compares an
    index with its .log file, and --records also decodes the records. Damage is reported where it is
    found; decoding continues after it, and the exit status is 1.

    \b
    Examples:
      minikafka log dump --records minikafka-data/node-1/orders-0/00000000000000000000.log
      minikafka log dump --verify minikafka-data/node-1/orders-0/*
    """
    paths = expand_wildcards(paths)
    names = [_name_of(path) for path in paths]
    selection = Selection(not verify, records, offset, max_batches)
    damaged: list[str] = []
    for path, name in zip(paths, names, strict=True):
        if output == "table" and len(paths) > 1 and not verify:
            click.echo(f"{path}:")
        for line in _lines(path, name, selection, verify):
            if line.kind == "damage" and path not in damaged:
                damaged.append(path)
            if not verify or line.kind in ("damage", "sum"):
                _write(path, line, output, verify)
    if damaged:
        raise Failure(f"damaged files: {', '.join(damaged)}")


def _name_of(path: str) -> Name:
    """Parse the name of a file; raises click.BadParameter if no node writes such a file."""
    name = os.path.basename(path)
    if match := _SEGMENT_FILE.fullmatch(name):
        return Name(match[2], int(match[1]))
    if name in SMALL_FILES:
        return Name(name)
    known = (
        "20 digits with .log, .cut, .index, .timeindex, .txnindex or .snapshot, "
        f"{', '.join(SMALL_FILES)}"
    )
    raise click.BadParameter(f"{path} is not a file of a data directory; known file names: {known}")


def _lines(path: str, name: Name, selection: Selection, verify: bool) -> Iterator[DumpLine]:
    """Decode one file; raises Failure if it cannot be read."""
    try:
        with closing(_open(path)) as file:
            if name.kind in ("log", "cut"):
                is_metadata = _directory(path) == f"{METADATA_TOPIC}-0"
                yield from dump_segment(file, name.base_offset, selection, is_metadata)
            elif name.kind in ("index", "timeindex"):
                dump_index = dump_offset_index if name.kind == "index" else dump_time_index
                batches = _batches_of_log(path, name.base_offset) if verify else None
                yield from dump_index(_read(file), name.base_offset, batches)
            else:
                form = SEGMENT_FILES.get(name.kind) or SMALL_FILES[name.kind]
                yield from _dump_small_file(_read(file), form)
    except (StorageError, CorruptLog) as error:
        raise Failure(str(error)) from error


def _batches_of_log(index_path: str, base_offset: int) -> Iterator[Batch] | None:
    """Return the valid batches of the log to which an index belongs; None without a log."""
    log_path = f"{os.path.splitext(index_path)[0]}.log"
    if not os.path.exists(log_path):
        return None
    return (each for each in read_batches(_open(log_path), base_offset) if isinstance(each, Batch))


def _open(path: str) -> File:
    """Open the file for reading only: no write permission is needed."""
    try:
        if not stat.S_ISREG(os.stat(path).st_mode):
            raise Failure(f"{path} is not a regular file")
        return File(path, open_to_read(path))
    except OSError as error:
        raise Failure(f"cannot read {path}: {error.strerror}") from error


def _read(file: File) -> bytes:
    if file.size_bytes > MAX_SMALL_FILE_BYTES:
        raise Failure(
            f"{file.path} is too large: {file.size_bytes} bytes, limit {MAX_SMALL_FILE_BYTES}"
        )
    return file.pread(file.size_bytes, 0)


def _directory(path: str) -> str:
    return os.path.basename(os.path.dirname(os.path.abspath(path)))


def _write(path: str, line: DumpLine, output: str, verify: bool) -> None:
    if output == "table":
        click.echo(f"{path}: {' '.join(line.text.split())}" if verify else line.text)
    elif line.kind != "heading":
        click.echo(json.dumps({"file": path, "kind": line.kind, **line.fields}))


type Rows = Iterable[tuple[Any, ...]]


class SmallFile(NamedTuple):
    """The format of a file that is read whole."""

    entries: str
    """What the file contains, in the plural, for the summary."""
    columns: tuple[tuple[str, int], ...]
    """Names and widths."""
    decode: Callable[[bytes], Rows]
    """Return the rows; raises CorruptCheckpoint."""


def _dump_small_file(data: bytes, form: SmallFile) -> Iterator[DumpLine]:
    """Return the heading, a line for each entry, and the summary."""
    names = [name for name, _ in form.columns]
    try:
        rows = list(form.decode(data))
    except CorruptCheckpoint as error:
        yield damage(0, str(error))
        yield total(1, **{form.entries: 0})
        return
    yield heading(form.columns)
    for values in rows:
        fields = dict(zip(names, values, strict=True))
        shown = [
            shown_time(value) if name == "timestamp" else value for name, value in fields.items()
        ]
        yield DumpLine("entry", fields, row(form.columns, shown))
    yield total(0, **{form.entries: len(rows)})


def _producers(data: bytes) -> Rows:
    entries = decode_snapshot(data)
    if entries is None:
        raise CorruptCheckpoint("not a producer snapshot of version 1, or the checksum is wrong")
    return entries


def _aborted(data: bytes) -> Rows:
    entries = decode_aborted(data)
    if entries is None:
        raise CorruptCheckpoint("not a transaction index of version 0")
    return entries


def _offsets(data: bytes) -> Rows:
    return [(*partition, offset) for partition, offset in decode_offsets(data).items()]


def _manifest(data: bytes) -> Rows:
    return [(*partition, *each.offsets) for partition, each in decode_manifest(data).items()]


def _topic_id(data: bytes) -> Rows:
    return [(encode_uuid(decode_partition_metadata(data)),)]


def _meta_properties(data: bytes) -> Rows:
    meta = decode_meta_properties(data)
    return [(meta.cluster_id, meta.node_id, encode_uuid(meta.directory_id))]


def _clean_shutdown(data: bytes) -> Rows:
    broker_epoch = decode_clean_shutdown(data)
    if broker_epoch is None:
        raise CorruptCheckpoint("the file has no broker epoch, so the shutdown counts as unclean")
    return [(broker_epoch,)]


_TIME_WIDTH: Final = 24
_PRODUCER_COLUMNS: Final = tuple(
    (name, _TIME_WIDTH if name == "timestamp" else len(name)) for name in ProducerEntry._fields
)
SEGMENT_FILES: Final[dict[str, SmallFile]] = {
    "snapshot": SmallFile("producers", _PRODUCER_COLUMNS, _producers),
    "txnindex": SmallFile(
        "transactions", tuple((name, len(name)) for name in AbortedTransaction._fields), _aborted
    ),
}
"""The format of each file that belongs to a segment and is read whole."""
_OFFSET_CHECKPOINT: Final = SmallFile(
    "partitions",
    (("topic", 24), ("partition", 9), ("offset", 0)),
    _offsets,
)
SMALL_FILES: Final[dict[str, SmallFile]] = {
    RECOVERY_POINT: _OFFSET_CHECKPOINT,
    HIGH_WATERMARK: _OFFSET_CHECKPOINT,
    LOG_START: _OFFSET_CHECKPOINT,
    CLEANER: _OFFSET_CHECKPOINT,
    MANIFEST: SmallFile(
        "partitions",
        (("topic", 24), ("partition", 9), *((name, len(name)) for name in Confirmed._fields[:4])),
        _manifest,
    ),
    LEADER_EPOCHS: SmallFile(
        "epochs",
        (("leader_epoch", 12), ("start_offset", 0)),
        decode_leader_epochs,
    ),
    PARTITION_METADATA: SmallFile("ids", (("topic_id", 22),), _topic_id),
    META_PROPERTIES: SmallFile(
        "owners",
        (("cluster_id", 22), ("node_id", 10), ("directory_id", 22)),
        _meta_properties,
    ),
    CLEAN_SHUTDOWN: SmallFile("markers", (("broker_epoch", 0),), _clean_shutdown),
}
"""The format of each file with a fixed name."""
