"""Asks the other replicas whether the batch after each hole is at its true offset.

    this log     | 2 | zeros | zeros | 4? | zeros | 7 |
    another      | 2 |   3   |   4   | 5  |   6   | 7 |

No checksum covers a base offset, so the damage may have changed it too. But the batch may also be
the only copy. So it stays in the log unless another replica proves that it has moved.
"""

from ...protocol.batch import BatchHeader
from ..log.files import CorruptLog
from ..log.scan import Guess
from ..log.segment import Segment
from .damaged_log import DamagedLog, Source, batches_in


async def judge_guesses(damaged: DamagedLog) -> None:
    """Give each guess a verdict, and report the segments whose holes change with that."""
    log = damaged.log
    for header, guess in list(log.expected.guesses.items()):
        offset, was_believed = header.base_offset, bool(guess.verdict)
        if (
            header in damaged.judged
            or not log.segments[0].base_offset <= offset < log.written_offset
        ):
            continue
        damaged.judged.add(header)
        path = log.segment_of(offset).path("log")
        guess.verdict = await _verdict(damaged, header, guess)
        if bool(guess.verdict) != was_believed:
            log.report(CorruptLog(path, 0, f"there is damage around offset {offset}"))


def awaits_verdict(segment: Segment) -> bool:
    """Return whether a segment has a guess without a verdict, which a rewrite would drop."""
    return any(
        guess.verdict is None and segment.base_offset <= header.base_offset < segment.next_offset
        for header, guess in segment.expected.guesses.items()
    )


async def _verdict(damaged: DamagedLog, own: BatchHeader, guess: Guess) -> bool | None:
    """Return whether to believe a batch, or None to wait for replicas that have not answered."""
    verdict = guess.verdict
    for source in damaged.sources:
        found = batches_in(await damaged.ask(source, own.base_offset, 1))
        if found and found[0][1] == own:
            return True
        if (found and _displaces(found[0][1], own)) or await _has_moved(
            damaged, source, own, guess
        ):
            verdict = False
    return True if verdict is None and not damaged.has_silent_source else verdict


def _displaces(theirs: BatchHeader, own: BatchHeader) -> bool:
    """Return whether the leader that wrote our batch has written another one at its offset."""
    is_same_history = theirs.partition_leader_epoch == own.partition_leader_epoch
    is_comparable = min(theirs.record_count, own.record_count) > 0 and is_same_history
    if not is_comparable or theirs.base_offset > own.base_offset:
        return False
    # Compaction and `log recompress` change the checksum of a batch, but not these fields.
    fields = ["base_offset", "last_offset_delta", "producer_id", "base_sequence"]
    if theirs.record_count == own.record_count > own.last_offset_delta:
        fields.append("max_timestamp")
    return any(getattr(theirs, each) != getattr(own, each) for each in fields)


async def _has_moved(damaged: DamagedLog, source: Source, own: BatchHeader, guess: Guess) -> bool:
    """Return whether a replica has our batch at the same position, but with another offset."""
    offset, rest_bytes = guess.hole_offset, guess.hole_bytes
    while found := batches_in(await damaged.ask(source, offset)):
        for _, theirs in found:
            if rest_bytes <= 0:
                is_same_batch = theirs._replace(base_offset=own.base_offset) == own
                return not rest_bytes and is_same_batch and theirs.base_offset != own.base_offset
            offset, rest_bytes = theirs.next_offset, rest_bytes - theirs.size_bytes
    return False
