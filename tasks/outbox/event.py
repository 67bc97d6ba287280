"""An event: a record for any topic, which waits in the outbox.

Its envelope is an array of MessagePack, to which later releases may append members:

    [1, id, published_ms, topic, key, value, [[name, value], ...]]

An event has no hold. Instead, its `held_until_us` has its *lane*: a hash of the topic in the upper
half, and one of the key in the lower half. So a query can leave out a key or a whole topic.
"""

import os
import uuid
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple, cast
from zlib import crc32

import msgpack

from ...client.producer import Headers
from ...protocol.topic_names import refuse_topic_name
from ..cluster import now_s
from .held_back import KEY_BITS

EVENTS: Final = ".events"
"""The value of the column `queue` in an event's row. It cannot be the name of a queue."""
VERSION: Final = 1
ID_HEADER: Final = "id"
ID_END: Final = 40
"""The event's id lies within this many bytes from the start of its encoded form."""
MAX_EVENT_BYTES: Final = 1_000_000
"""The size limit of key, value and headers together, below Kafka's default limit."""
MAX_HEADERS: Final = 1000


class Event(NamedTuple):
    """A Kafka record that waits in the outbox table, with an id to recognize duplicates by."""

    id: str
    published_ms: int
    topic: str
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]

    @classmethod
    def create(
        cls, topic: str, value: bytes | None, key: bytes | None, headers: Headers | None
    ) -> Event:
        """Return an event with a new id; raises TypeError and ValueError."""
        event_id = uuid.UUID(bytes=os.urandom(16), version=4)  # Tests replace `uuid.uuid4`.
        return cls(str(event_id), int(now_s() * 1000), *_checked(topic, key, value, headers))

    @classmethod
    def parse(cls, envelope: bytes) -> Event:
        """Return the event in a row; raises ValueError."""
        try:
            version, event_id, published_ms, *record = cast("Any", msgpack).unpackb(envelope)
            if (version, type(event_id), type(published_ms)) != (VERSION, str, int):
                raise ValueError("it has an unknown version")
            return cls(event_id, published_ms, *_checked(*record[:4]))
        except (TypeError, ValueError) as error:
            raise ValueError(f"the row is not a valid event: {error}") from None

    def row(self) -> dict[str, Any]:
        """Return the column values of this event's row in the outbox table.

        `held_until_us` gets a hash of topic and key, by which queries leave out the events that
        must wait. Without a key, the id is hashed instead.
        """
        key = self.id.encode() if self.key is None else self.key
        lane = crc32(self.topic.encode()) >> 2 << KEY_BITS | crc32(key)  # The column is signed.
        envelope = cast("Any", msgpack).packb([VERSION, *self])
        return {"queue": EVENTS, "envelope": envelope, "held_until_us": lane}


def _checked(
    topic: object, key: object, value: object, headers: object
) -> tuple[str, bytes | None, bytes | None, list[tuple[str, bytes | None]]]:
    if not isinstance(topic, str):
        raise TypeError(f"the topic of an event must be a str, not {type(topic).__name__}")
    if reason := refuse_topic_name(topic):
        raise ValueError(reason)
    key, value = _bytes_of("key", key), _bytes_of("value", value)
    pairs = _pairs_of(headers) if headers else []
    size_bytes = len(key or b"") + len(value or b"")
    for name, each in pairs:
        size_bytes += len(name.encode()) + len(each or b"")
    if size_bytes > MAX_EVENT_BYTES:
        raise ValueError(
            f"an event for {topic} has {size_bytes} bytes, and may have {MAX_EVENT_BYTES}: store "
            "the data elsewhere, and publish its address"
        )
    return topic, key, value, pairs


def _pairs_of(headers: Any) -> list[tuple[str, bytes | None]]:
    pairs: list[tuple[str, bytes | None]] = []
    is_mapping = isinstance(cast("object", headers), Mapping)
    for pair in cast("Iterable[tuple[object, ...]]", headers.items() if is_mapping else headers):
        match pair:
            case (str(name), _) if name == ID_HEADER:
                raise ValueError(f"the outbox sets the header {ID_HEADER!r}: choose another name")
            case (str(name), value):
                pairs.append((name, _bytes_of(f"header {name!r}", value)))
            case _:
                raise TypeError(f"a header must be a pair of str and bytes, not {pair!r:.100}")
    if len(pairs) > MAX_HEADERS:
        raise ValueError(f"an event may have {MAX_HEADERS} headers, not {len(pairs)}")
    return pairs


def _bytes_of(part: str, given: object) -> bytes | None:
    if given is None or isinstance(given, bytes):
        return given
    if isinstance(given, bytearray | memoryview):
        return bytes(cast("bytes", given))
    raise TypeError(
        f"the {part} of an event must be bytes or None, not {type(given).__name__}: encode it"
    )
