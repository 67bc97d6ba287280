"""Asks the other replicas whether the batches next to each hole are at their true offsets.

    this log     | 2 | zeros | zeros | 4? | zeros | 7 |
    another      | 2 |   3   |   4   | 5  |   6   | 7 |

No checksum covers a base offset, so the damage may have changed it too. But the batch may also be
the only copy. So it stays in the log unless another replica proves that it has moved.

The same batches can show that the other log has moved (`replica/last_batch.py`). It would put wrong
records into the hole, so the repair does not use it.
"""

from collections.abc import AsyncIterator

from ...protocol.batch import HEADER_BYTES, BatchHeader
from ...protocol.compression import CompressionType
from ...protocol.control import Batches
from ..log.files import CorruptLog
from ..log.scan import Guess
from ..log.segment import Segment
from .copies import LOADED
from .damaged_log import DamagedLog, Source, batches_in, is_same_batch


async def judge_guesses(damaged: DamagedLog) -> None:
    """Give each guess a verdict, and report the segments whose holes change with that."""
    log = damaged.log
    for header, guess in list(log.expected.guesses.items()):
        offset, was_believed = header.base_offset, bool(guess.verdict)
        if (
            damaged.judged.get(header) is guess
            or not log.segments[0].base_offset <= offset < log.written_offset
        ):
            continue
        damaged.judged[header] = guess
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
    if verdict and guess.hole_offset == own.base_offset and guess.hole_bytes >= HEADER_BYTES:
        verdict = None  # A hole without offsets needs no source, but its bytes may be a batch.
    follows_hole = guess.hole_offset < own.base_offset or guess.hole_bytes
    has_witness = False
    for source in damaged.sources:
        answer = await damaged.ask(source, own.base_offset, 1)
        found = batches_in(answer)
        if found and found[0][1] == own:
            has_witness = True  # The remaining replicas may still have to be dropped.
        elif answer and await _has_lost_a_batch(damaged, source, answer, own, guess):
            damaged.drop(source)
        elif found and _displaces(found[0][1], own):
            # It may be their batch that has moved, so a neighbour's word counts as much as theirs.
            if not guess.is_confirmed or await _is_elsewhere(damaged, source, own, guess):
                verdict = False
        elif follows_hole and await _has_moved(damaged, source, own, guess):
            verdict = False
    return True if has_witness or (verdict is None and not damaged.has_dropped_source) else verdict


async def _has_lost_a_batch(
    damaged: DamagedLog, source: Source, answer: Batches, own: BatchHeader, guess: Guess
) -> bool:
    """Return whether a follower's log looks valid, although its last batches have moved down."""
    is_recent = own.next_offset >= answer.high_watermark
    if guess.verdict is False or answer.standing != LOADED or not is_recent:
        return False
    found = batches_in(answer)
    if found and not _displaces(found[0][1], own):
        return False
    holes = damaged.log.segment_of(own.base_offset).holes
    if found and holes and holes[0].start_offset == own.next_offset < answer.log_end_offset:
        # Without an earlier hole, our batch can only have moved down, and would come later there.
        return not await _is_elsewhere(damaged, source, own, guess)
    rest_bytes = guess.hole_bytes
    async for theirs in _headers(damaged, source, guess.hole_offset):
        rest_bytes -= theirs.size_bytes
        if rest_bytes < 0 or theirs.base_offset >= own.base_offset:
            break
        if is_same_batch(theirs, own):
            return True  # It would fill the hole with the batch that follows the hole.
    return False


def _displaces(theirs: BatchHeader, own: BatchHeader) -> bool:
    """Return whether the leader that wrote our batch has written another one at its offset."""
    is_same_history = theirs.partition_leader_epoch == own.partition_leader_epoch
    is_comparable = min(theirs.record_count, own.record_count) > 0 and is_same_history
    if not is_comparable or theirs.base_offset > own.base_offset:
        return False
    return theirs.base_offset != own.base_offset or not _are_alike(theirs, own)


def _are_alike(theirs: BatchHeader, own: BatchHeader) -> bool:
    """Compare the fields that neither a move, compaction nor `log recompress` changes."""
    fields = ["last_offset_delta", "producer_id", "base_sequence"]
    if theirs.record_count == own.record_count > own.last_offset_delta:
        fields.append("max_timestamp")
    is_compacted = theirs.is_changed_by_compaction or own.is_changed_by_compaction
    if not is_compacted and own.compression != CompressionType.lz4:
        fields.append("crc")
    return all(getattr(theirs, each) == getattr(own, each) for each in fields)


async def _is_elsewhere(
    damaged: DamagedLog, source: Source, own: BatchHeader, guess: Guess
) -> bool:
    """Return whether a replica has our batch anywhere after our previous one."""
    async for theirs in _headers(damaged, source, guess.hole_offset):
        if _are_alike(theirs, own):
            return True
    return False


async def _has_moved(damaged: DamagedLog, source: Source, own: BatchHeader, guess: Guess) -> bool:
    """Return whether a replica has our batch at the same position, but with another offset.

    If the hole has lost bytes, their copy is at a later position, and still has a lower offset.
    """
    rest_bytes = guess.hole_bytes
    async for theirs in _headers(damaged, source, guess.hole_offset):
        if rest_bytes < 0 and theirs.base_offset >= own.base_offset:
            break
        if rest_bytes <= 0 and is_same_batch(theirs, own):
            return theirs != own
        rest_bytes -= theirs.size_bytes
    return False


async def _headers(damaged: DamagedLog, source: Source, offset: int) -> AsyncIterator[BatchHeader]:
    """Yield the headers of another replica from an offset up to its next hole."""
    while found := batches_in(await damaged.ask(source, offset)):
        for _, header in found:
            yield header
            offset = header.next_offset
