"""The closed segments of a log that stay open, because they were read recently.

An open segment has a file descriptor, and its indexes in memory, which can take megabytes. A
consumer that is behind reads the same segment many times, but most are never read again. The active
segment is always open, and is not among these.
"""

from .segment import Segment

MAX_WARM_SEGMENTS = 4
"""Maximum number of closed segments of one log that stay open."""


class WarmSegments:
    """The recently read closed segments of one log."""

    __slots__ = ("_segments", "_unread")

    def __init__(self) -> None:
        self._segments: list[Segment] = []
        """The least recently read comes first."""
        self._unread: list[Segment] = []
        """The segments that were warm at the last `rest_unread`, and were not read since."""

    def __contains__(self, segment: Segment) -> bool:
        return segment in self._segments

    def add(self, segment: Segment) -> None:
        """Keep a closed segment open after a read; close the least recently read of too many."""
        warm = self._segments
        if segment in self._unread:
            self._unread.remove(segment)
        if warm and warm[-1] is segment:
            return
        if segment in warm:
            warm.remove(segment)
        warm.append(segment)
        if len(warm) > MAX_WARM_SEGMENTS:
            warm.pop(0).rest()

    def discard(self, segment: Segment) -> None:
        """Forget a segment that is deleted or becomes the active one, without closing it."""
        if segment in self._segments:
            self._segments.remove(segment)

    def rest_unread(self) -> None:
        """Close the segments that were not read since the last call."""
        for segment in self._unread:
            if segment in self._segments:
                self._segments.remove(segment)
                segment.rest()
        self._unread = self._segments.copy()
