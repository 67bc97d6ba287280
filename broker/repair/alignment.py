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

from ...protocol.batch import BatchHeader
from ..log.files import CorruptLog
from .damaged_log import DamagedLog, Source, batches_in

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
    after = await _header_at(damaged, source, offset_after)
    within = await _header_at(damaged, source, min(offset_after, their_end_offset) - 1)
    with suppress(CorruptLog):
        async for _, own in damaged.own_batches(offset_after, log.written_offset):
            if own == after:
                return Alignment.ALIGNED
            if within is None or own.base_offset > offset_after + MAX_SHIFT:
                break
            if within != own and within._replace(base_offset=own.base_offset) == own:
                return Alignment.SHIFTED
    return Alignment.UNKNOWN


async def _header_at(damaged: DamagedLog, source: Source, offset: int) -> BatchHeader | None:
    found = batches_in(await damaged.ask(source, offset, 1))
    return found[0][1] if found else None
