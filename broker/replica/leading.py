"""The leader's side of replication: what it tells followers, and what it learns from their fetches.

    diverging_end       does the follower have records that this log lacks? Then it must truncate
    follower_fetched    otherwise its fetch offset confirms all records below it
    read_for            the records that it gets next
    purged_offset_for   tells it where compaction may have removed tombstones or markers
    shrink_isr          followers that stop fetching leave the in-sync replicas
    isr_answered        the controller has the last word on each change of the in-sync replicas

The rules for the in-sync replicas are in `in_sync.py`, and the follower's side in `following.py`.
"""

from ...protocol.errors import ErrorCode
from ...protocol.primitives import NO_EPOCH
from ..log.log import OffsetOutOfRange
from ..log.segment import FileSlice
from .in_sync import IsrProposal
from .partition import Partition


def diverging_end(
    partition: Partition, last_fetched_epoch: int, fetch_offset: int
) -> tuple[int, int] | None:
    """Return (epoch, end offset) where a reader's log diverges from ours; None if it does not.

    `last_fetched_epoch` is the leader epoch of the reader's last record before `fetch_offset`,
    -1 if it has none. Raises OffsetOutOfRange if the epoch is unknown.
    """
    if last_fetched_epoch == NO_EPOCH:
        return None
    log = partition.log
    epoch, end_offset = partition.epochs.end_offset_for(last_fetched_epoch, log.written_offset)
    if epoch == NO_EPOCH:
        raise OffsetOutOfRange(fetch_offset, log.log_start_offset, log.log_end_offset)
    # One leader writes all records of an epoch. So two logs that have the same epoch at the same
    # offset are equal up to there, and it is enough to look up the reader's last record (KIP-101;
    # chapter 10). We lack that record if we never had its epoch (KIP-279), or if the epoch ends
    # earlier here. Comparing lengths would miss both cases once our log has grown.
    is_diverging = epoch < last_fetched_epoch or end_offset < fetch_offset
    return (epoch, end_offset) if is_diverging else None


def follower_fetched(
    partition: Partition, replica_id: int, broker_epoch: int, fetch_offset: int, now_ms: int
) -> ErrorCode:
    """Record that a follower has flushed all records below `fetch_offset`, or return an error.

    `now_ms` is monotonic. Call this after `Partition.refuse_as_leader` and `diverging_end` have
    found no problem. The high watermark and the ISR may change: see
    `Partition.advance_high_watermark` and `Partition.isr_proposal`.
    """
    in_sync, end_offset = partition.role.in_sync, partition.log.written_offset
    if in_sync is None or not partition.is_leader:
        return ErrorCode.NOT_LEADER_OR_FOLLOWER
    error = in_sync.fetched(replica_id, broker_epoch, fetch_offset, end_offset, now_ms)
    if not error:
        # The follower lacks acknowledged records, for example because its disk has lost them. In
        # the ISR it could be elected, and the other replicas would delete their copies.
        if fetch_offset < partition.high_watermark:
            in_sync.propose_removal(replica_id)
        else:
            in_sync.propose_expansion(replica_id, partition.high_watermark)
    return error


def read_for(
    partition: Partition, replica_id: int, offset: int, max_bytes: int, at_least_one: bool
) -> FileSlice | None:
    """Return batches from `offset` on for a follower, or None; raises what `Log.read` raises.

    Normally the leader leaves the checksums to the follower. It verifies them itself in two cases.
    A follower outside the ISR could mistake lost batches for a gap from compaction. And one that
    asks for the same offset again may have rejected the batches as damaged.
    """
    log, in_sync = partition.log, partition.role.in_sync
    follower = in_sync.followers.get(replica_id) if in_sync else None
    if in_sync is None or follower is None:
        return None
    verify = offset == follower.sent_offset or replica_id not in in_sync.isr
    records = log.read(offset, max_bytes, log.written_offset, at_least_one, verify)
    if records is not None:
        follower.sent_offset = offset
    return records


def purged_offset_for(partition: Partition, replica_id: int, *, is_empty: bool) -> int:
    """Return the offset below which compaction may have removed tombstones that a follower needs.

    The same goes for transaction markers. If the follower finds a gap below this offset, it has to
    copy the partition again.

    `is_empty` says that the follower's log is empty now. Removals up to that moment do not count
    for it, because it will never get the records that those tombstones and markers applied to.
    """
    in_sync = partition.role.in_sync
    follower = in_sync.followers.get(replica_id) if in_sync else None
    if follower is None:
        return partition.purged_offset
    if is_empty:
        follower.purged_offset = 0
    return partition.purged_offset if follower.purged_offset is None else follower.purged_offset


def shrink_isr(partition: Partition, now_ms: int) -> None:
    """Propose an ISR without the followers that have fallen behind (`Partition.isr_proposal`)."""
    if (in_sync := partition.role.in_sync) is not None and partition.is_leader:
        in_sync.propose_shrink(partition.log.written_offset, now_ms)


def isr_answered(partition: Partition, proposal: IsrProposal, error: ErrorCode) -> bool:
    """Apply the controller's response to a proposed ISR; True if it must be sent again."""
    return (in_sync := partition.role.in_sync) is not None and in_sync.answered(proposal, error)
