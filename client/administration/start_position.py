"""Where to start reading a partition, and the offset that this stands for. PURE.

An offset outside a partition is replaced by the nearest valid one, because the partitions of a
topic differ in length.
"""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Beginning:
    """The position of the oldest record."""


@dataclass(frozen=True, slots=True)
class End:
    """The position after the newest record."""


@dataclass(frozen=True, slots=True)
class AtOffset:
    """The position at this offset, or at the nearest valid one."""

    offset: int


@dataclass(frozen=True, slots=True)
class LastOffsets:
    """The position from which `count` offsets remain until the end."""

    count: int


@dataclass(frozen=True, slots=True)
class AtTime:
    """The position of the first record with this timestamp (ms since 1970) or a later one."""

    time_ms: int


type StartPosition = Beginning | End | AtOffset | LastOffsets | AtTime


def start_offset(position: StartPosition, beginning: int, end: int, at_time: int | None) -> int:
    """Return the offset of a position in a partition with the offsets [beginning, end).

    `at_time` is the broker's result for AtTime; None if all records are older.
    """
    match position:
        case Beginning():
            return beginning
        case End():
            return end
        case AtOffset(offset):
            return min(max(offset, beginning), end)
        case LastOffsets(count):
            return max(end - count, beginning)
        case AtTime():
            return end if at_time is None else at_time
