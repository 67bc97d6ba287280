"""Checks the leader epochs and the start offset of a damaged log against other replicas.

This is for an *unloaded* log: one that the node could not open at its start because of the damage.

The checksum of a batch does not cover its leader epoch. If another replica has the same batch with
another epoch, there are two explanations. Either a bit has flipped, and the epoch must be
corrected. Or a producer has sent the batch again to a new leader. Then the logs may already differ
before that batch, and a correction would hide the difference.
"""

from collections.abc import AsyncIterator, Sequence

from ...protocol.batch import BatchHeader
from ...protocol.control import Batches
from ...protocol.primitives import NO_EPOCH
from ..log.files import CorruptLog
from ..log.unloaded import UnloadedLog
from .copies import LEADER, LOADED, UNLOADED
from .damaged_log import DamagedLog, Source, batches_in


async def compare(damaged: DamagedLog, unloaded: UnloadedLog) -> int:
    """Compare the leader epochs of a log that could not be opened with those of other replicas.

    A batch whose epoch is corrupted is reported as damage. If the leader has other records,
    `damaged.diverging_offset` is set. If the leader's log starts later, our log start moves up.

    A batch with a wrong epoch cannot be fetched again if the other replicas have compacted it away.
    Our log must then be replaced by a copy of theirs, up to and including that batch. Returns the
    offset that this copy must reach, or 0 if no copy is needed.
    """
    log, compacted_offset = damaged.log, 0
    edges = [each async for each in _edges_of_epochs(damaged)]
    for source in damaged.sources:
        answer = await damaged.ask(source, log.log_start_offset, 1)
        if answer and answer.standing == LEADER and answer.log_start_offset > log.log_start_offset:
            log.advance_start(min(answer.log_start_offset, log.written_offset))
        if answer and answer.standing != UNLOADED:
            compacted_offset = max(compacted_offset, answer.compacted_offset)
        for index, own in enumerate(edges):
            if answer := await damaged.ask(source, own.base_offset, 1):
                around = edges[max(index - 1, 0) : index + 2]
                await _compare_batch(damaged, unloaded, source, answer, own, around)
    return _end_of_disorder(unloaded, edges, compacted_offset)


def _end_of_disorder(
    unloaded: UnloadedLog, edges: Sequence[BatchHeader], compacted_offset: int
) -> int:
    """Return the end offset of the last batch whose leader epoch is out of order, or 0.

    Epochs never decrease in a healthy log. A decrease counts here only if the batch before it is
    below `compacted_offset`, where other replicas may no longer have the batches to compare with.
    `edges` are the first and the last batch of each epoch.
    """
    end_offset, offset_before = 0, edges[0].base_offset - 1 if edges else 0
    for header in edges:
        if max(offset_before, 0) >= compacted_offset:
            break
        epoch = unloaded.epoch_of_record(header.last_offset)
        if epoch != NO_EPOCH and epoch < unloaded.epoch_of_record(offset_before):
            end_offset = header.next_offset
        offset_before = header.last_offset
    return end_offset


async def _compare_batch(
    damaged: DamagedLog,
    unloaded: UnloadedLog,
    source: Source,
    answer: Batches,
    own: BatchHeader,
    around: Sequence[BatchHeader],
) -> None:
    """Compare our batch `own` with the batch that another replica has at the same offset.

    If our leader epoch is corrupted, note the right one and report the batch as damage. Otherwise,
    if that replica is the leader and has a different batch or none, note that the logs diverge
    here. `around` has `own` and the nearest batches at which epochs begin or end.
    """
    theirs, offset = next((each for _, each in batches_in(answer)), own), own.base_offset
    epoch = theirs.partition_leader_epoch
    has_other_epoch = epoch != own.partition_leader_epoch and theirs.base_offset <= offset
    has_same_records = (theirs.base_offset, theirs.crc) == (offset, own.crc)
    if (
        has_other_epoch
        and has_same_records
        and await _is_flipped(damaged, source, answer, theirs, around)
    ):
        unloaded.corrected_epochs[own.last_offset] = epoch
        path = damaged.log.segment_of(offset).path("log")
        damaged.log.report(CorruptLog(path, 0, f"offset {offset} has a wrong epoch"))
    elif answer.standing == LEADER and (
        has_other_epoch
        or answer.log_end_offset <= offset
        or _is_other_batch(damaged, answer, own, theirs)
    ):
        damaged.diverges_at(offset)


def _is_other_batch(
    damaged: DamagedLog, answer: Batches, own: BatchHeader, theirs: BatchHeader
) -> bool:
    """Return whether another replica's batch at the same offset has other records than ours.

    This compares checksums, because a flipped bit can make the leader epochs of two different
    batches equal. Returns False if either batch may have been rewritten, as by compaction.
    """
    # Compaction and commands such as `log recompress` change committed batches of a partition.
    saved_offset = damaged.unloaded.confirmed.high_watermark if damaged.unloaded else 0
    changed_offset = max(saved_offset, damaged.compacted_offset, answer.compacted_offset)
    may_be_rewritten = own.base_offset < changed_offset or not (
        own.record_count and theirs.record_count
    )
    is_comparable = not (damaged.is_partition and may_be_rewritten)
    return is_comparable and theirs.base_offset <= own.base_offset and theirs.crc != own.crc


async def _is_flipped(
    damaged: DamagedLog,
    source: Source,
    answer: Batches,
    theirs: BatchHeader,
    around: Sequence[BatchHeader],
) -> bool:
    """Return whether our leader epoch is the corrupted one, when two copies of a batch differ.

    `theirs` has the same records as our batch, but another epoch. Their epoch is trusted if it puts
    our neighbouring batches (`around`) in order, or if their replica is reliable, as the leader is.
    """
    offset, epochs = theirs.base_offset, [each.partition_leader_epoch for each in around]
    # Epochs never decrease in a log, so ours is wrong if theirs puts its neighbours in order.
    is_between = epochs[0] <= theirs.partition_leader_epoch <= epochs[-1]
    restores_order = is_between and epochs != sorted(epochs)
    if not damaged.is_partition:  # No controller writes the same batch twice.
        return restores_order or answer.standing != UNLOADED
    is_committed = answer.standing == LOADED and offset < answer.high_watermark
    is_theirs_right = restores_order or is_committed or answer.standing == LEADER
    # If a producer has sent the batch to two leaders, the logs may already differ before it.
    return is_theirs_right and await damaged.agrees_before(
        source, offset, damaged.own_epoch(offset - 1)
    )


async def _edges_of_epochs(damaged: DamagedLog) -> AsyncIterator[BatchHeader]:
    """Yield the first and the last batch of each run of intact batches with one leader epoch.

    No checksum covers the epoch, and a batch with a corrupted epoch is always among these. The part
    of the log that the saved leader epoch checkpoint covers is skipped.
    """
    log, offset = damaged.log, damaged.log.log_start_offset
    if damaged.unloaded is not None and damaged.unloaded.saved_epoch_at(offset) != NO_EPOCH:
        offset = max(offset, damaged.unloaded.confirmed.recovery_point)
    for stop_offset, resume_offset, *_ in (*log.holes, (log.written_offset, 0)):
        first = last = None
        async for _, header in damaged.own_batches(offset, stop_offset):
            if last is None or last.partition_leader_epoch != header.partition_leader_epoch:
                if last is not None and last is not first:
                    yield last
                yield (first := header)
            last = header
        if last is not None and last is not first:
            yield last
        offset = max(offset, resume_offset)
