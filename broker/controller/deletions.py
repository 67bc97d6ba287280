"""The deletions of topics that a broker may not have applied yet. PURE.

Many requests name a topic without its id. A broker whose metadata is behind would take them for
requests about a deleted topic with that name: it would return that topic's committed offsets and
records, and accept records that are then deleted. So the active controller reuses a name only when
each broker has applied the deletion, or can no longer serve (`leases.py`). A fenced broker serves
again only after it has caught up. Kafka does not wait for this.
"""

from collections.abc import Iterable

from ..metadata.image import Image
from ..metadata.records import TopicCreated
from ..raft.records import MetadataRecord

MAX_NAMES = 1000
"""The number of deletions whose exact offsets are kept."""


class Deletions:
    """What the controller knows since it became active at this metadata offset."""

    def __init__(self, image: Image, offset: int) -> None:
        self._image = image
        self._offsets: dict[str, int] = {}
        """The metadata offset of the last deletion, by topic name."""
        self._earlier_offset = offset
        """All other deletions are at or before this offset."""

    def note_deletion(self, topic_id: bytes, offset: int) -> None:
        """Note a deletion that the image has applied."""
        if len(self._offsets) >= MAX_NAMES:
            self._offsets, self._earlier_offset = {}, offset
        if (name := self._image.deleted_topics.get(topic_id)) is not None:
            self._offsets[name] = offset

    def awaited_offset(self, records: Iterable[MetadataRecord]) -> int | None:
        """Return the offset of the last deletion whose name these records reuse, if any."""
        offsets = (
            self._offsets.get(each.name, self._earlier_offset)
            for each in records
            if isinstance(each, TopicCreated) and each.name in self._image.deleted_names
        )
        return max(offsets, default=None)
