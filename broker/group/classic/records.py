"""The value of a classic group's record in `__consumer_offsets`, in Kafka's format. PURE.

    value v3  protocol, generation, leader, members with subscriptions and assignments

This module writes the version that Kafka 2.1 to 4.0 write, and reads older and newer ones.
`group/records.py` has the key.
"""

from dataclasses import replace

from ....protocol.codec import array, field, message, struct
from ....protocol.consumer_protocol import decode_versioned, encode_versioned
from ....protocol.primitives import BYTES, INT32, INT64, STRING

_NO_KEY = -1
_VALUE_VERSION = 3


@struct
class MemberMetadata:
    """The format of one member in the metadata of a group."""

    member_id: str = field(STRING)
    group_instance_id: str | None = field(STRING, "3+", nullable="3+", default=None, ignorable=True)
    client_id: str = field(STRING)
    client_host: str = field(STRING)
    rebalance_timeout: int = field(INT32, "1+", default=-1, ignorable=True)
    session_timeout: int = field(INT32)
    subscription: bytes = field(BYTES)
    assignment: bytes = field(BYTES)


@message(key=_NO_KEY, versions="0-4", flexible="4+")
class GroupMetadataValue:
    """The format of a group's metadata; `current_state_timestamp` in ms since 1970.

    That is the start of the generation.
    """

    protocol_type: str = field(STRING)
    generation: int = field(INT32)
    protocol: str | None = field(STRING, nullable="0+")
    leader: str | None = field(STRING, nullable="0+")
    current_state_timestamp: int = field(INT64, "2+", default=-1, ignorable=True)
    members: list[MemberMetadata] = field(array(MemberMetadata))


def encode_group(group: GroupMetadataValue, timestamp_ms: int) -> bytes:
    """Encode a group's metadata as the value of a record; `timestamp_ms` is wall time."""
    return encode_versioned(replace(group, current_state_timestamp=timestamp_ms), _VALUE_VERSION)


def decode_group(data: bytes) -> GroupMetadataValue:
    """Decode the metadata of a group in the value of a record; raises ProtocolError."""
    return decode_versioned(GroupMetadataValue, data)
