"""Decides where a log starts if no manifest confirms it, as with the data of 0.3.0.

A flipped bit in the checkpoint, or a missing first segment, makes a log start too late. As the
leader, such a replica would make all others delete their records. So it opens all its segments, and
does not lead until it has compared its *claimed* start with theirs. If they do not answer in time,
it serves clients from its first segment, but no followers.
"""

from collections.abc import Sequence

from ...protocol.control import Batches
from .copies import LEADER

MAX_WAIT_S = 15.0
"""How long to wait for replicas that do not answer."""


def agreed_start(claimed: int, first_offset: int, answers: Sequence[Batches | None]) -> int | None:
    """Return the log start, given a response or None for each other replica; None to ask again.

    The start is the claimed one, but at most the highest start of the others: a lower one may be
    that of a replica which has missed a deletion. A log that is empty, or ends before our first
    segment at `first_offset`, says nothing about it.
    """
    known = [each for each in answers if each and each.log_end_offset >= max(first_offset, 1)]
    highest = max((each.log_start_offset for each in known), default=claimed)
    is_certain = any(each.standing == LEADER or each.log_start_offset >= claimed for each in known)
    return min(claimed, highest) if is_certain or None not in answers else None
