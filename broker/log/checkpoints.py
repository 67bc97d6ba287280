"""The files beside the segments: Kafka's checkpoints, the node's identity, and producer snapshots.

    in the data directory
        recovery-point-offset-checkpoint    the recovery point of each log: all below it is on disk
        replication-offset-checkpoint       the high watermark of each log
        log-start-offset-checkpoint         the start of each log that does not start at 0
        cleaner-offset-checkpoint           the end of the compacted part of each log
            0                               version
            2                               number of lines that follow
            orders 0 4711                   topic partition offset
            orders 1 0
        .kafka_cleanshutdown                {"version":0,"brokerEpoch":7}: the last stop was clean
        meta.properties                     version=1, cluster.id, node.id, directory.id
    in each partition's directory
        leader-epoch-checkpoint             0, number of lines, then lines "epoch start offset"
        partition.metadata                  version: 0, topic_id: changes if the topic is recreated
        <offset, 20 digits>.snapshot        the partition's producers when the log ended there

Ids are 16 bytes, and in text base64url without padding, as in Kafka.

The text files are replaced atomically, so after any crash a file has its old or its new content. A
file with invalid content raises CorruptCheckpoint. It does not count as empty, because its offsets
protect records from being lost. Encoders and decoders are pure functions on bytes.

A producer snapshot saves the next start from reading the log to find its producers. The format is
Kafka's, big-endian:

    0    int16   version, 1
    2    uint32  CRC-32C of all bytes after it
    6    int32   number of entries
    10           entries of 46 bytes
        0    int64   producer id
        8    int16   producer epoch
        10   int32   last sequence number of a batch
        14   int64   last offset of the batch
        22   int32   offset delta: last minus first sequence number
        26   int64   max timestamp of the batch
        34   int32   epoch of the transaction coordinator, -1: none
        38   int64   first offset of the open transaction, -1: none

Kafka writes the last batch of each producer. This broker writes up to five, oldest first. Kafka
uses the last of several entries for a producer, and this broker uses all to recognise batches that
are sent again after a restart. A damaged snapshot is not an error, because an older one, or the log
itself, has the same data.

Not supported: version 0 of meta.properties, which Kafka wrote before KRaft.
"""

import base64
import binascii
import json
import re
import struct
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import pairwise, starmap
from typing import NamedTuple, cast

from ...protocol.crc32c import crc32c
from .files import CorruptLog, Files
from .topic_partition import TopicPartition

RECOVERY_POINT = "recovery-point-offset-checkpoint"
HIGH_WATERMARK = "replication-offset-checkpoint"
LOG_START = "log-start-offset-checkpoint"
CLEANER = "cleaner-offset-checkpoint"
LEADER_EPOCHS = "leader-epoch-checkpoint"
PARTITION_METADATA = "partition.metadata"
META_PROPERTIES = "meta.properties"
CLEAN_SHUTDOWN = ".kafka_cleanshutdown"

type PartitionOffsets = Mapping[TopicPartition, int]
"""One offset for each partition, by (topic, index)."""

_OFFSET_LINE = re.compile(r"(\S+)\s+(\d{1,10})\s+(\d{1,19})", re.ASCII)  # topic partition offset
_EPOCH_LINE = re.compile(r"(\d{1,10})\s+(\d{1,19})", re.ASCII)  # epoch, start offset
_COUNT_LINE = re.compile(r"\d{1,10}", re.ASCII)
_PARTITION_METADATA = re.compile(r"version: 0\s+topic_id: ([\w-]{22})\s*", re.ASCII)
_UUID_BYTES = 16
_SNAPSHOT_HEAD = struct.Struct(">hI")  # version, CRC
_SNAPSHOT_COUNT = struct.Struct(">i")  # number of entries
_SNAPSHOT_ENTRY = struct.Struct(">qhiqiqiq")  # an entry, field by field
_SNAPSHOT_VERSION = 1


class CorruptCheckpoint(Exception):
    """A checkpoint or properties file has invalid content."""


class MetaProperties(NamedTuple):
    """The owner of a data directory. `directory_id` shows whether the disk was replaced."""

    cluster_id: str
    node_id: int
    directory_id: bytes


class ProducerEntry(NamedTuple):
    """An entry of a producer snapshot: one batch of one producer."""

    producer_id: int
    producer_epoch: int
    last_sequence: int
    last_offset: int
    offset_delta: int
    timestamp: int
    coordinator_epoch: int = -1
    current_transaction_first_offset: int = -1


def load[Content](files: Files, path: str, decode: Callable[[bytes], Content]) -> Content | None:
    """Return the decoded content of the file at `path`; None if it does not exist.

    Raises CorruptCheckpoint, with the path, if the content is invalid or unreadable.
    """
    try:
        return decode(files.read_bytes(path))
    except FileNotFoundError:
        return None
    except CorruptCheckpoint as error:
        raise CorruptCheckpoint(f"cannot use {path}: {error}") from None
    except CorruptLog as error:
        raise CorruptCheckpoint(f"cannot use {path}: {error.reason}") from None


def restore(files: Files, path: str, content: bytes) -> bool:
    """Replace the file at `path` unless it has this content; return whether it was replaced."""
    with suppress(CorruptCheckpoint):
        if load(files, path, bytes) == content:
            return False
    files.write_atomically(path, content)
    return True


def read_clean_shutdown(files: Files, directory: str) -> int | None:
    """Return the broker epoch in the marker of a clean shutdown; None without a readable one."""
    try:
        return load(files, f"{directory}/{CLEAN_SHUTDOWN}", decode_clean_shutdown)
    except CorruptCheckpoint:
        return None


def take_clean_shutdown(files: Files, directory: str) -> int | None:
    """Remove the marker of a clean shutdown and return its broker epoch; None without a marker.

    Call this before any log is loaded. Otherwise a crash while loading would count as a clean
    shutdown (KAFKA-10471).
    """
    path = f"{directory}/{CLEAN_SHUTDOWN}"
    broker_epoch = read_clean_shutdown(files, directory)
    if files.exists(path):
        files.unlink(path)
        files.fsync_directory(directory)
    return broker_epoch


def encode_clean_shutdown(broker_epoch: int) -> bytes:
    """Return the content of the file that marks a clean shutdown, with the broker's epoch."""
    return json.dumps({"version": 0, "brokerEpoch": broker_epoch}, separators=(",", ":")).encode()


def decode_clean_shutdown(data: bytes) -> int | None:
    """Return the broker epoch in the marker of a clean shutdown; None if it is unreadable.

    The shutdown then counts as unclean.
    """
    try:
        content = cast("object", json.loads(data))
    except ValueError, RecursionError:
        return None
    fields = cast("dict[str, object]", content) if isinstance(content, dict) else {}
    broker_epoch = fields.get("brokerEpoch")
    return broker_epoch if isinstance(broker_epoch, int) else None


def encode_offsets(offsets: PartitionOffsets) -> bytes:
    """Return the content of an offset checkpoint, with sorted lines."""
    rows = sorted(offsets.items())
    return _encode_lines([f"{topic} {partition} {offset}" for (topic, partition), offset in rows])


def decode_offsets(data: bytes) -> dict[TopicPartition, int]:
    """Return the offsets in an offset checkpoint, by (topic, partition)."""
    rows = _decode_lines(data, _OFFSET_LINE)
    return {(row[1], int(row[2])): int(row[3]) for row in rows}


def encode_leader_epochs(epochs: Sequence[tuple[int, int]]) -> bytes:
    """Return the content of a leader epoch checkpoint for (epoch, start offset) pairs."""
    return _encode_lines([f"{epoch} {start_offset}" for epoch, start_offset in epochs])


def decode_leader_epochs(data: bytes) -> list[tuple[int, int]]:
    """Return the (epoch, start offset) pairs in a leader epoch checkpoint.

    Both numbers must ascend.
    """
    entries = [(int(row[1]), int(row[2])) for row in _decode_lines(data, _EPOCH_LINE)]
    for before, entry in pairwise(entries):
        if entry[0] <= before[0] or entry[1] <= before[1]:
            raise CorruptCheckpoint(
                f"leader epoch {entry[0]} at offset {entry[1]} comes after leader epoch "
                f"{before[0]} at offset {before[1]}, but both numbers must increase"
            )
    return entries


def encode_partition_metadata(topic_id: bytes) -> bytes:
    """Return the content of `partition.metadata`, which stores the topic's id (KIP-516)."""
    return f"version: 0\ntopic_id: {encode_uuid(topic_id)}".encode()


def decode_partition_metadata(data: bytes) -> bytes:
    """Return the topic id in the content of `partition.metadata`."""
    match = _PARTITION_METADATA.fullmatch(_text(data))
    if match is None:
        raise CorruptCheckpoint("the line 'version: 0' or 'topic_id: ID' is missing")
    return decode_uuid(match[1])


def encode_meta_properties(meta: MetaProperties) -> bytes:
    """Return the content of `meta.properties`, version 1 (KIP-858)."""
    directory_id = encode_uuid(meta.directory_id)
    lines = f"version=1\ncluster.id={meta.cluster_id}\nnode.id={meta.node_id}\n"
    return f"{lines}directory.id={directory_id}\n".encode()


def decode_meta_properties(data: bytes) -> MetaProperties:
    """Return the ids in the content of `meta.properties`; lines that begin with # are comments."""
    lines = [line.partition("=") for line in _text(data).splitlines() if line[:1] != "#"]
    values = {name.strip(): value.strip() for name, _, value in lines}
    if values.get("version") != "1":
        raise CorruptCheckpoint(_unsupported_version(values.get("version"), "1"))
    try:
        cluster_id, node_id = values["cluster.id"], int(values["node.id"])
        return MetaProperties(cluster_id, node_id, decode_uuid(values["directory.id"]))
    except KeyError as error:
        raise CorruptCheckpoint(f"the property {error} is missing") from None
    except ValueError:
        node_id = values["node.id"]
        raise CorruptCheckpoint(f"node.id must be an integer, not {node_id!r}") from None


def snapshot_name(offset: int) -> str:
    """Return the file name of the producer snapshot taken when the log ended at `offset`."""
    return f"{offset:020d}.snapshot"


def encode_snapshot(entries: Iterable[tuple[int, ...]]) -> bytes:
    """Return the content of a producer snapshot, with each `ProducerEntry` in this order."""
    packed = list(starmap(_SNAPSHOT_ENTRY.pack, entries))
    body = _SNAPSHOT_COUNT.pack(len(packed)) + b"".join(packed)
    return _SNAPSHOT_HEAD.pack(_SNAPSHOT_VERSION, crc32c(body)) + body


def decode_snapshot(data: bytes) -> list[ProducerEntry] | None:
    """Return the entries in the content of a producer snapshot; None if it is damaged."""
    body = memoryview(data)[_SNAPSHOT_HEAD.size :]
    if len(body) < _SNAPSHOT_COUNT.size or _SNAPSHOT_HEAD.unpack_from(data) != (
        _SNAPSHOT_VERSION,
        crc32c(body),
    ):
        return None
    (count,) = _SNAPSHOT_COUNT.unpack_from(body)
    entries = body[_SNAPSHOT_COUNT.size :]
    if len(entries) != count * _SNAPSHOT_ENTRY.size:
        return None
    return list(map(ProducerEntry._make, _SNAPSHOT_ENTRY.iter_unpack(entries)))


def encode_uuid(uuid: bytes) -> str:
    """Return an id of 16 bytes as text, like Kafka: base64url without padding (22 characters)."""
    return base64.urlsafe_b64encode(uuid).decode().rstrip("=")


def decode_uuid(text: str) -> bytes:
    """Return the 16 bytes of an id that `encode_uuid` has written; raises CorruptCheckpoint."""
    try:
        uuid = base64.b64decode(text + "==", altchars=b"-_", validate=True)
    except binascii.Error, ValueError:
        uuid = b""
    if len(uuid) != _UUID_BYTES:
        raise CorruptCheckpoint(f"invalid UUID {text!r}")
    return uuid


def _encode_lines(lines: Sequence[str]) -> bytes:
    """Return the content of a checkpoint file of version 0 with these lines."""
    return "".join(f"{line}\n" for line in ("0", str(len(lines)), *lines)).encode()


def _decode_lines(data: bytes, pattern: re.Pattern[str]) -> list[re.Match[str]]:
    """Return each line of a checkpoint file as a match of `pattern`; an empty file has none."""
    lines = _text(data).splitlines()
    if not lines:
        return []
    if lines[0] != "0":
        raise CorruptCheckpoint(_unsupported_version(lines[0], "0"))
    count, rows = "".join(lines[1:2]), lines[2:]
    if not _COUNT_LINE.fullmatch(count) or int(count) != len(rows):
        raise CorruptCheckpoint(f"line 2 announces {count!r} entries, but the file has {len(rows)}")
    matches = [match for row in rows if (match := pattern.fullmatch(row))]
    if len(matches) != len(rows):
        raise CorruptCheckpoint("a line has the wrong format")
    return matches


def _unsupported_version(version: str | None, ours: str) -> str:
    """Return the reason for refusing a file of another program or a newer release."""
    return f"unsupported version {version!r}, this release reads version {ours}"


def _text(data: bytes) -> str:
    """Decode the content of a text file; raises CorruptCheckpoint."""
    try:
        return data.decode()
    except UnicodeDecodeError:
        raise CorruptCheckpoint("the file is not text") from None
