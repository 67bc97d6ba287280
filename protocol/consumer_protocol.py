"""Subscriptions and assignments of consumer groups, in Kafka's format.

JoinGroup and SyncGroup carry them as bytes, which the broker forwards. The message follows its
version, an int16. New versions only add fields at the end, so a reader decodes a newer version as
the latest one that it knows.

    v0  topics or assigned partitions, and user data
    v1  `owned_partitions`, for cooperative assignors (KIP-429)
    v2  `generation_id` of the owned partitions (KIP-792)
    v3  `rack_id` (KIP-881)

Sticky assignors store their previous assignment in the user data. It has no version number, so
readers try the latest version first.

The broker reads only the topics of a subscription, to refuse the deletion of their offsets.
"""

from struct import Struct
from typing import Any

from .codec import array, decode, encode, field, message, struct
from .primitives import BYTES, INT32, STRING, ProtocolError
from .schema import ZERO, schema_of

CONSUMER_PROTOCOL_TYPE = "consumer"
_VERSION = Struct(">h")
_NO_KEY = -1


@struct
class OwnedTopicPartitions:
    """Partitions of one topic."""

    topic: str = field(STRING)
    partitions: list[int] = field(array(INT32))


@message(key=_NO_KEY, versions="0-3", flexible="none")
class ConsumerProtocolSubscription:
    """The topics that a member subscribes to, and the partitions that it owns."""

    topics: list[str] = field(array(STRING))
    user_data: bytes | None = field(BYTES, nullable="0+", default=None)
    owned_partitions: list[OwnedTopicPartitions] = field(
        array(OwnedTopicPartitions), "1+", default=ZERO, ignorable=True
    )
    generation_id: int = field(INT32, "2+", default=-1, ignorable=True)
    rack_id: str | None = field(STRING, "3+", nullable="3+", default=None, ignorable=True)


@message(key=_NO_KEY, versions="0-3", flexible="none")
class ConsumerProtocolAssignment:
    """The partitions assigned to a member."""

    assigned_partitions: list[OwnedTopicPartitions] = field(array(OwnedTopicPartitions))
    user_data: bytes | None = field(BYTES, nullable="0+", default=None)


@message(key=_NO_KEY, versions="0-1", flexible="none")
class StickyAssignorUserData:
    """The previous assignment of a member, and its generation (KIP-54, KIP-341)."""

    previous_assignment: list[OwnedTopicPartitions] = field(array(OwnedTopicPartitions))
    generation: int = field(INT32, "1+", default=-1, ignorable=True)


def encode_versioned(content: Any, version: int) -> bytes:
    """Return the version, followed by the encoded message."""
    return _VERSION.pack(version) + b"".join(encode(content, version))


def decode_versioned[T](cls: type[T], data: bytes) -> T:
    """Decode a message after its version, newer ones as the latest known; raises ProtocolError."""
    if len(data) < _VERSION.size:
        raise ProtocolError(f"{cls.__name__} has no version", len(data))
    (version,) = _VERSION.unpack_from(data)
    if version < 0:
        raise ProtocolError(f"{cls.__name__} has the unsupported version {version}", 0)
    last = schema_of(cls).versions.last
    content, _ = decode(cls, memoryview(data), min(version, last), _VERSION.size)
    return content
