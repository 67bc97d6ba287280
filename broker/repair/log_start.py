"""Decides where a log starts if no manifest confirms it, as with the data of 0.3.0.

A flipped bit in the checkpoint, or a missing first segment, makes a log start too late. As the
leader, such a replica would make all others delete their records. So it opens all its segments, and
does not lead until it has compared its *claimed* start with theirs. If no *witness* answers in
time, it serves clients from its first segment, but no followers.

Without its checkpoint, a log starts too early, and would serve deleted records again. So a node
that knows no log start at all also compares a start of 0.
"""

from collections.abc import Sequence
from dataclasses import replace

from ...protocol.control import Batches
from .copies import LEADER, LOADED

MAX_WAIT_S = 15.0
"""How long to wait for replicas that do not answer."""
MAX_WAIT_AT_ZERO_S = 3.0
"""The same for a claimed start of 0, which cannot cost a record."""
NO_CHECKPOINT = -1
"""The high watermark in the response of a replica whose start is only the name of a file."""


def with_claim(answer: Batches, claimed: int, *, had_checkpoint: bool) -> Batches:
    """Return the response of a replica that still doubts its start.

    It does not answer as the leader, because others delete what is below a leader's start.
    """
    return replace(
        answer,
        log_start_offset=max(answer.log_start_offset, claimed),
        high_watermark=answer.high_watermark if had_checkpoint else NO_CHECKPOINT,
        standing=LOADED,
    )


def of_old_follower(offsets: range) -> Batches:
    """Return the response that a follower of 0.4.0 or earlier refuses, but its fetches imply."""
    return Batches(b"", offsets.start, offsets.start, 0, offsets.start, offsets.stop, LOADED)


def has_witness(first_offset: int, answers: Sequence[Batches | None]) -> bool:
    """Return whether a response shows that the silent replicas need no records below its start."""
    return any(
        each.high_watermark != NO_CHECKPOINT or not each.log_start_offset
        for each in _reaching(first_offset, answers)
    )


def _reaching(first_offset: int, answers: Sequence[Batches | None]) -> list[Batches]:
    return [each for each in answers if each and each.log_end_offset >= max(first_offset, 1)]


def agreed_start(claimed: int, first_offset: int, answers: Sequence[Batches | None]) -> int | None:
    """Return the log start, given a response or None for each other replica; None to ask again.

    The start is the claimed one, but at most the highest start of the others: a lower one may be
    that of a replica which has missed a deletion. A log that is empty, or ends before our first
    segment at `first_offset`, says nothing about it. A replica with NO_CHECKPOINT may have lost
    its first segments too, so it counts only if all are such, and then the lowest start does.

    A claimed start of 0 rises to the leader's, or to one that two replicas have reached: a single
    follower may have a flipped bit.
    """
    known = _reaching(first_offset, answers)
    if not claimed:
        starts = sorted(each.log_start_offset for each in known)
        confirmed = starts[:-1] + [
            each.log_start_offset for each in known if each.standing == LEADER
        ]
        is_undecided = not confirmed and 0 not in starts and None in answers
        return None if is_undecided else max(confirmed, default=0)
    saved = [each for each in known if each.high_watermark != NO_CHECKPOINT]
    lowest = min((each.log_start_offset for each in known), default=claimed)
    highest = max((each.log_start_offset for each in saved), default=lowest)
    is_certain = any(each.standing == LEADER or each.log_start_offset >= claimed for each in saved)
    return min(claimed, highest) if is_certain or None not in answers else None
