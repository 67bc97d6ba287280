"""The records of `__consumer_offsets` in Kafka's format. PURE.

    key v1      offset commit: group, topic, partition       (v0 is read as well)
      value v4  offset, leader epoch, metadata, time of the commit, topic id
    key v2      group metadata: group
      value     see `classic/records.py`

Each key and value starts with its version. A null value is a tombstone: the offset or the group was
deleted. The topic is compacted by key, so only the newest record of each key counts.

Older and newer versions are read too. The topic id is a tagged field, which a reader that does not
know it skips (KIP-915).

The keys of consumer groups and share groups are here too; see `modern/records.py`. `decode_key`
returns None for other kinds of keys; the log keeps their records unchanged.
"""

from functools import lru_cache
from struct import Struct
from typing import NamedTuple

from ...protocol.codec import decode, encode, field, message
from ...protocol.consumer_protocol import decode_versioned, encode_versioned
from ...protocol.primitives import INT32, INT64, STRING, UUID, ZERO_UUID, ProtocolError
from .offsets import CommittedOffset

_VERSION = Struct(">h")
_PARTITION = Struct(">i")
_NO_KEY = -1
_OFFSET_KEYS = (0, 1)
_GROUP_KEY = 2
_VALUE_VERSION = 4
GROUP_TYPES = dict.fromkeys((3, 5, 6, 7, 8, 16), "consumer") | dict.fromkeys(range(10, 16), "share")
"""The kind of group to which each further record type belongs."""
_NAMED_KEYS = (5, 7, 8, 10, 13, 14, 16)


@message(key=_NO_KEY, versions="0-1", flexible="none")
class OffsetCommitKey:
    """The format of the key of a record with a committed offset."""

    group: str = field(STRING)
    topic: str = field(STRING)
    partition: int = field(INT32)


@message(key=_NO_KEY, versions="0-4", flexible="4+")
class OffsetCommitValue:
    """The format of a committed offset; `commit_timestamp` in ms since 1970."""

    offset: int = field(INT64)
    leader_epoch: int = field(INT32, "3+", default=-1, ignorable=True)
    metadata: str = field(STRING)
    commit_timestamp: int = field(INT64)
    expire_timestamp: int = field(INT64, "1", default=-1, ignorable=True)
    topic_id: bytes = field(UUID, "4+", tag=0, default=ZERO_UUID, ignorable=True)


@message(key=_NO_KEY, versions="2", flexible="none")
class GroupMetadataKey:
    """The format of the key of a record with a group's metadata."""

    group: str = field(STRING)


class ModernKey(NamedTuple):
    """The key of a record of a consumer group or share group."""

    record_type: int
    group: str
    name: str | None
    """A member id or a regular expression; None in a record about the whole group."""


@message(key=_NO_KEY, versions="0-1", flexible="none")
class _ModernKeyFields:
    """The fields of a `ModernKey` after the record type; version 1 stands for those with a name."""

    group: str = field(STRING)
    name: str = field(STRING, "1+", default="")


def modern_key(record_type: int, group_id: str, name: str | None = None) -> bytes:
    """Encode a `ModernKey`."""
    fields = _ModernKeyFields(group=group_id, name=name or "")
    return _VERSION.pack(record_type) + b"".join(encode(fields, int(name is not None)))


def offset_key(group_id: str, topic: str, partition: int) -> bytes:
    """Encode the key of a committed offset."""
    return _offset_key_start(group_id, topic) + _PARTITION.pack(partition)


@lru_cache(16)
def _offset_key_start(group_id: str, topic: str) -> bytes:
    """Encode a key without its last field; a commit often has many partitions of one topic."""
    key = OffsetCommitKey(group=group_id, topic=topic, partition=0)
    return encode_versioned(key, _OFFSET_KEYS[-1])[: -_PARTITION.size]


def group_key(group_id: str) -> bytes:
    """Encode the key of a group's metadata."""
    return encode_versioned(GroupMetadataKey(group=group_id), _GROUP_KEY)


def decode_key(data: bytes) -> OffsetCommitKey | GroupMetadataKey | ModernKey | None:
    """Decode the key of a record in `__consumer_offsets`; None for unsupported kinds.

    Raises ProtocolError.
    """
    if len(data) < _VERSION.size:
        raise ProtocolError("the key of a group record has no version", len(data))
    (version,) = _VERSION.unpack_from(data)
    if version in _OFFSET_KEYS:
        return decode(OffsetCommitKey, memoryview(data), version, _VERSION.size)[0]
    if version == _GROUP_KEY:
        return decode(GroupMetadataKey, memoryview(data), version, _VERSION.size)[0]
    if version in GROUP_TYPES:
        is_named = version in _NAMED_KEYS
        fields = decode(_ModernKeyFields, memoryview(data), int(is_named), _VERSION.size)[0]
        return ModernKey(version, fields.group, fields.name if is_named else None)
    return None


def encode_offset(committed: CommittedOffset) -> bytes:
    """Encode a committed offset as the value of a record."""
    value = OffsetCommitValue(
        offset=committed.offset,
        leader_epoch=committed.leader_epoch,
        metadata=committed.metadata,
        commit_timestamp=committed.timestamp_ms,
        topic_id=committed.topic_id,
    )
    return encode_versioned(value, _VALUE_VERSION)


def decode_offset(data: bytes) -> CommittedOffset:
    """Decode the committed offset in the value of a record; raises ProtocolError."""
    value = decode_versioned(OffsetCommitValue, data)
    return CommittedOffset(
        value.offset, value.leader_epoch, value.metadata, value.commit_timestamp, value.topic_id
    )
