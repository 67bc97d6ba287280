"""The damage of an open log, until `broker/repair` has filled its holes.

`Log.report` notes damage, and makes its segment a *suspect*. A survey then finds the holes of that
segment (see `holes`). Reads stop at a hole, but get around damage in deleted records. A truncation
waits if it could leave a hole at the end of the log.
"""

from .holes import KnownHole
from .log import Log

MAX_DESCRIBED_HOLES = 3


def check_truncation(log: Log, offset: int) -> None:
    """Raise CorruptLog if a truncation to `offset` must wait for a repair."""
    segment = log.segment_of(offset)
    keeps_hole = any(hole.start_offset < offset for hole in segment.holes)
    if log.damage is not None and (log.suspects or log.is_being_rewritten or keeps_hole):
        raise KnownHole(log.damage.path, log.damage.position, log.damage.reason)
    if segment.base_offset < offset <= segment.next_offset:
        log.look_up(lambda: segment.check(offset - 1, segment.position_of(offset)))
    elif offset == segment.base_offset:  # The truncation must not fail halfway.
        log.look_up(lambda: segment.indexes)
    if log.damage is not None and log.suspects:  # The look-up has got around new damage.
        raise KnownHole(log.damage.path, log.damage.position, log.damage.reason)


def describe_holes(log: Log) -> str:
    """Return the first holes with their files, or the damage if no hole is known yet."""
    found = [f"{hole} in {each.path('log')}" for each in log.segments for hole in each.holes]
    more = " and more" if len(found) > MAX_DESCRIBED_HOLES else ""
    listed = ", ".join(found[:MAX_DESCRIBED_HOLES])
    return f"{listed}{more} are damaged or missing" if found else str(log.damage)
