"""Rebuilds the lost transaction indexes of a log; `aborted` has their format.

Only the state of the producers shows which transactions were aborted. So if an index is lost, the
log notes from which offset on `aborted` is incomplete (`Log.unindexed_offset`). The partition then
replays the batches from there, and calls `index_aborted`. Until then, `check_aborted` keeps readers
of committed records away.
"""

from contextlib import suppress

from .aborted import AbortedTransactions
from .files import DiskFull
from .holes import KnownHole
from .log import Log
from .scan import MAX_OFFSET


def forget_aborted(log: Log) -> None:
    """Distrust all transaction indexes: the caller completes `aborted` from the start."""
    log.aborted.truncate_to_end(0)
    log.unindexed_offset = log.segments[0].base_offset
    for segment in log.segments[-2:]:
        segment.remove_savepoints()
    log.count_as_unsaved()


def mark_unindexed(log: Log) -> None:
    """Let an empty transaction index tell the next start that `aborted` is incomplete.

    So far, the only sign may be a missing offset index, which the first read rebuilds.
    """
    if log.unindexed_offset is not None and log.unindexed_offset < log.scanned_offset:
        segment = log.segment_of(log.unindexed_offset)
        with suppress(DiskFull):  # Then the offset index stays missing too.
            log.files.flush_now([*segment.save_aborted(b""), log.directory])


def check_aborted(log: Log) -> None:
    """Raise CorruptLog while a repair has left `aborted` incomplete."""
    if log.unindexed_offset is not None:
        raise KnownHole(log.directory, 0, "its aborted transactions are being repaired")


def index_aborted(log: Log, found: AbortedTransactions) -> None:
    """Save the transaction indexes; `found` has the written ones from `unindexed_offset` on."""
    if log.unindexed_offset is None:
        return
    log.aborted.replace(log.unindexed_offset, log.written_offset, found.encode(0, MAX_OFFSET))
    paths: list[str] = []
    first, *later = log.segments_from(log.unindexed_offset)
    for segment in later:
        paths += segment.save_transaction_index(log.aborted)
    if paths:  # Until they are durable, the first one must show that they are incomplete.
        log.files.flush_now([*paths, log.directory])
    log.files.flush_now([*first.save_transaction_index(log.aborted), log.directory])
    log.unindexed_offset = None
