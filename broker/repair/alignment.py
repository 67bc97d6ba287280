"""Checks the offsets of another replica against the batches that this log has after a hole.

    this log    | 5: a | hole | hole | 8: d | 9: e |
    ALIGNED     | 5: a | 6: b | 7: c | 8: d |
    SHIFTED     | 5: a | 6: c | 7: d | 8: e |
    UNKNOWN     | 5: a | 6: c |

`replica/last_batch.py` explains how a shifted log can look valid. This check believes our own
offsets, so it comes after that of `guesses.py`.
"""

from contextlib import suppress
from enum import Enum, auto

from ..log.files import CorruptLog
from .damaged_log import DamagedLog, Source, is_same_batch

MAX_SHIFT = 10_000
"""The number of offsets after a hole that are compared."""


class Alignment(Enum):
    """What our batches after a hole show about the offsets of another log."""

    ALIGNED = auto()
    SHIFTED = auto()
    UNKNOWN = auto()


async def find_alignment(
    damaged: DamagedLog, source: Source, offset_after: int, their_end_offset: int
) -> Alignment:
    """Compare a replica with our batches from `offset_after` up to our next hole."""
    log = damaged.log
    if not log.log_start_offset <= offset_after < log.written_offset:
        return Alignment.UNKNOWN
    after = await damaged.ask_header(source, offset_after)
    within = await damaged.ask_header(source, min(offset_after, their_end_offset) - 1)
    with suppress(CorruptLog):
        async for _, own in damaged.own_batches(offset_after, log.written_offset):
            if own == after:
                return Alignment.ALIGNED
            if within is None or own.base_offset > offset_after + MAX_SHIFT:
                break
            if within != own and is_same_batch(within, own):
                return Alignment.SHIFTED
    return Alignment.UNKNOWN
