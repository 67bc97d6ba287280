"""Decides the start offset of a log when no checksum confirms it, as in data without a manifest.

A flipped bit in the checkpoint, or a missing first segment, makes a log start too late. As the
leader, such a replica would make all others delete their records. So it opens all its segments, and
does not lead until it has compared its *claimed* start, the one that its files show, with the
starts of the other replicas. If no replica with a reliable start answers in time, it serves clients
from its first segment, but does not serve followers.

Without its checkpoint, a log starts too early, and would serve deleted records again. So a node
that has no saved log start at all also compares a start of 0.
"""

from collections.abc import Sequence
from dataclasses import replace

from ...protocol.control import Batches
from .copies import LEADER, LOADED

MAX_WAIT_S = 15.0
"""How long the comparison of log start offsets waits for replicas that do not answer."""
MAX_WAIT_AT_ZERO_S = 3.0
"""The shorter wait if our log seems to start at 0, which cannot make any replica delete records."""
NO_CHECKPOINT = -1
"""A replica sends this as its high watermark to say that it had no checkpoint. It knows its log
start only from the file name of its first segment, so that start is unreliable."""


def with_claim(answer: Batches, claimed: int, *, had_checkpoint: bool) -> Batches:
    """Adjust the answer to a repair request for a replica whose own log start is unconfirmed.

    The answer reports `claimed`, the start that the replica's files show, and is marked if no
    checkpoint had that start. It never says that the replica is the leader, because other replicas
    delete their records below a leader's start.
    """
    return replace(
        answer,
        log_start_offset=max(answer.log_start_offset, claimed),
        high_watermark=answer.high_watermark if had_checkpoint else NO_CHECKPOINT,
        standing=LOADED,
    )


def has_witness(first_offset: int, answers: Sequence[Batches | None]) -> bool:
    """Return whether some replica has reported a reliable log start.

    A start is reliable if it comes from a checkpoint or is 0, and that replica's log reaches our
    first segment at `first_offset`. Replicas that have not answered (None) then need no records
    below that start, so there is no need to wait for them.
    """
    return any(
        each.high_watermark != NO_CHECKPOINT or not each.log_start_offset
        for each in _reaching(first_offset, answers)
    )


def _reaching(first_offset: int, answers: Sequence[Batches | None]) -> list[Batches]:
    return [each for each in answers if each and each.log_end_offset >= max(first_offset, 1)]


def agreed_start(claimed: int, first_offset: int, answers: Sequence[Batches | None]) -> int | None:
    """Decide our log start by comparing it with those of the others; None means "ask again".

    `claimed` is the unconfirmed start that our files show. `answers` has a response for each other
    replica, or None if it has not answered. A replica is ignored if its log is empty, or ends
    before our first segment at `first_offset`.

    The result is `claimed`, lowered to the highest start of the others. The highest counts because
    a replica with a lower start may have missed a deletion. A replica without a checkpoint
    (NO_CHECKPOINT) may have lost its first segments too. Such replicas count only if there are no
    others, and then the lowest of their starts is used.

    If `claimed` is 0, it is raised to the leader's start, or to one that two replicas have reached.
    One follower is not enough, because its start may be corrupted.
    """
    known = _reaching(first_offset, answers)
    if not claimed:
        starts = sorted(each.log_start_offset for each in known)
        of_leader = [each.log_start_offset for each in known if each.standing == LEADER]
        confirmed = starts[:-1] + of_leader
        is_undecided = not confirmed and 0 not in starts and None in answers
        return None if is_undecided else max(confirmed, default=0)
    saved = [each for each in known if each.high_watermark != NO_CHECKPOINT]
    lowest = min((each.log_start_offset for each in known), default=claimed)
    highest = max((each.log_start_offset for each in saved), default=lowest)
    is_certain = any(each.standing == LEADER or each.log_start_offset >= claimed for each in saved)
    return min(claimed, highest) if is_certain or None not in answers else None
