"""The records that a page shows: a range of offsets in each partition. PURE.

    partition 0   start ........ [low ......... high) ............ end
    partition 1   start .. [low .... high) ....................... end

A span begins empty at some position, and grows to one side until the page is full: forwards from an
offset or a time, or backwards from the end. `previous` and `next` are the positions where the pages
before and after this one begin.
"""

from collections.abc import Mapping

type Offsets = dict[int, int]
"""An offset for each partition."""
type Window = dict[int, tuple[int, int]]
"""For each partition the offsets to read, without the second one."""


class Span:
    """The ranges of one page."""

    def __init__(
        self, bounds: Window, position: Mapping[int, int] | None, *, is_backward: bool
    ) -> None:
        """Begin at `position`, by default at the end (backwards) or the start of `bounds`."""
        self._bounds = bounds
        self._is_backward = is_backward
        side = 1 if is_backward else 0
        begin = {
            index: min(max((position or {}).get(index, bound[side]), bound[0]), bound[1])
            for index, bound in bounds.items()
        }
        self.low, self.high = dict(begin), dict(begin)

    @property
    def previous(self) -> Offsets | None:
        """Where the span begins; None if there are no records before it."""
        return self.low if self._before() else None

    @property
    def next(self) -> Offsets | None:
        """Where the span ends; None if there are no records after it."""
        return self.high if self._after() else None

    @property
    def unread(self) -> list[int]:
        """The partitions that have more records on the side to which the span grows."""
        return self._before() if self._is_backward else self._after()

    @property
    def count(self) -> int:
        """The number of offsets in the span."""
        return sum(self.high[index] - low for index, low in self.low.items())

    @property
    def unread_count(self) -> int:
        """The number of offsets on the side to which the span grows."""
        if self._is_backward:
            return sum(self.low[index] - start for index, (start, _) in self._bounds.items())
        return sum(end - self.high[index] for index, (_, end) in self._bounds.items())

    @property
    def is_empty(self) -> bool:
        """Whether the span contains no offset."""
        return self.low == self.high

    def covers(self, partition: int, offset: int) -> bool:
        """Return whether the span contains this offset."""
        return self.low[partition] <= offset < self.high[partition]

    def grow(self, counts: Mapping[int, int]) -> Window:
        """Add up to this many offsets of each partition, and return them."""
        window: Window = {}
        for index, count in counts.items():
            start, end = self._bounds[index]
            if self._is_backward:
                window[index] = (max(self.low[index] - count, start), self.low[index])
                self.low[index] = window[index][0]
            else:
                window[index] = (self.high[index], min(self.high[index] + count, end))
                self.high[index] = window[index][1]
        return window

    def exclude(self, partition: int, offset: int) -> None:
        """Shrink the span, so that another page shows this record and those beyond it."""
        if self._is_backward:
            self.low[partition] = max(self.low[partition], offset + 1)
        else:
            self.high[partition] = min(self.high[partition], offset)

    def _before(self) -> list[int]:
        return [index for index, (start, _) in self._bounds.items() if self.low[index] > start]

    def _after(self) -> list[int]:
        return [index for index, (_, end) in self._bounds.items() if self.high[index] < end]


def parse_offsets(text: str) -> Offsets:
    """Read PARTITION:OFFSET,…; raises ValueError."""
    offsets: Offsets = {}
    for part in text.split(","):
        partition, _, offset = part.partition(":")
        if not partition.isdecimal() or not offset.isdecimal():
            raise ValueError(f"offsets must be PARTITION:OFFSET,…, not {text!r}")
        offsets[int(partition)] = int(offset)
    return offsets


def format_offsets(offsets: Mapping[int, int]) -> str:
    """Return the text that `parse_offsets` reads."""
    return ",".join(f"{partition}:{offset}" for partition, offset in offsets.items())
