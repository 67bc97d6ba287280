"""The ends of the replicas' logs in partitions without a leader, as the brokers report them. PURE.

If no replica is known to have every acknowledged record, the one with the longest log is the best
leader (KIP-966). As in Raft, logs compare by the leader epoch of their last record, then by their
end offset.

A log does not change while its partition has no leader. A report therefore holds until the
partition gets a leader, or the broker starts again. Reports are only in the memory of the active
controller; brokers repeat them.

The exception is a log with a tear (see `log.unloaded`). It counts up to the tear, and grows if the
other replicas can fill that.

A broker reports less than it has if a flipped bit has raised its last leader epoch, and then
possibly the offset -1 (see `node.leaderless`). It notices that only if the epoch has not begun yet.
So it also reports a *confirmed epoch*, which does not rely on the last batch alone, and the first
and last batches of its latest epochs.
"""

from collections.abc import Mapping
from typing import NamedTuple

from ...protocol.control import UNKNOWN_CRC, EpochEnd, EpochStart, LogDetails, ReportLogEnds
from ...protocol.primitives import NO_EPOCH
from ..metadata.image import Image, PartitionImage
from ..raft.messages import NO_NODE, EpochAndOffset
from .partitions import NO_LOG, UNKNOWN_END, all_partitions


class Report(NamedTuple):
    """What one broker has reported about its log of one partition."""

    broker_epoch: int
    leader_epoch: int
    end: EpochAndOffset
    is_torn: bool
    details: LogDetails

    def continues(self, other: Report) -> bool:
        """Return whether this log has all records of the other, even if a bit of an epoch flipped.

        It must reach the same offset, have the other's last epoch before its own last batch, and
        begin or end no epoch in a way that contradicts the other log.
        """
        details = self.details
        has_epoch = details.confirmed_epoch >= other.end.epoch
        begins_otherwise = any(map(other._contradicts_start, details.epoch_starts))
        ends_otherwise = any(map(other._contradicts_end, details.epoch_ends))
        return self.end.offset >= other.end.offset and (
            other.details.is_empty or (has_epoch and not begins_otherwise and not ends_otherwise)
        )

    def _contradicts_start(self, start: EpochStart) -> bool:
        """Return whether a log in which an epoch begins like this lacks a record of this log."""
        if self.details.may_have_later_epoch:
            return False
        # A later epoch is not enough. Its leader may have written other records at our last
        # offsets and failed, after which the next leader acknowledged ours (Raft, figure 8).
        if start.epoch > self.end.epoch:
            return start.offset < self.end.offset
        # One leader writes all records of an epoch. If it begins differently in two logs, a flipped
        # bit has given that epoch to one of the batches.
        own = next((each for each in self.details.epoch_starts if each.epoch == start.epoch), start)
        if own.offset == start.offset:
            return _are_different(own.crc, start.crc)
        later = own if own.offset > start.offset else start
        return not later.may_begin_earlier

    def _contradicts_end(self, last: EpochEnd) -> bool:
        """Return whether a log in which an epoch ends like this lacks a record of this log."""
        # A flipped bit can give the first batch of a later epoch our last epoch. That batch then
        # seems to end our epoch, and hides that the later one begins before our end.
        if last.epoch != self.end.epoch or last.offset >= self.end.offset:
            return False
        own = next((each for each in self.details.epoch_ends if each.epoch == last.epoch), last)
        return _are_different(own.crc, last.crc)


def _are_different(crc: int, other_crc: int) -> bool:
    # A batch that cannot be compared is no reason to give up the end of the longer log.
    return crc != other_crc and UNKNOWN_CRC not in (crc, other_crc)


def _is_superseded(
    broker_id: int, partition: PartitionImage, reports: Mapping[int, Report]
) -> bool:
    """Return whether a log must not win, because it lacks records of replicas in sync after it.

    Its last epoch may be higher than theirs: a leader can acknowledge records of earlier epochs
    without writing any (Raft, figure 8). It takes two such replicas, because one may be damaged.
    """
    report, left = reports[broker_id], dict(partition.last_isr_epochs)
    epoch = max(report.end.epoch, left.get(broker_id, NO_EPOCH))
    later = [
        other
        for each, other in reports.items()
        if left.get(each, NO_EPOCH) > epoch and other.end != UNKNOWN_END
    ]
    return (
        broker_id not in partition.elr and len(later) > 1 and not all(map(report.continues, later))
    )


class LogEnds:
    """The latest reports of all brokers."""

    def __init__(self) -> None:
        self._reports: dict[tuple[bytes, int, int], Report] = {}
        """By topic id, partition and broker id."""

    def add(self, report: ReportLogEnds) -> None:
        """Store the report of a broker."""
        for each, details in zip(report.log_ends, report.details, strict=False):
            self._reports[each.topic_id, each.partition, report.broker_id] = Report(
                report.broker_epoch,
                each.leader_epoch,
                EpochAndOffset(each.last_epoch, each.end_offset),
                report.are_torn,
                details,
            )

    def forget(self, topic_id: bytes) -> None:
        """Remove the reports about a deleted topic."""
        self._reports = {key: each for key, each in self._reports.items() if key[0] != topic_id}

    def awaits_repair(self, image: Image, topic_id: bytes, partition: PartitionImage) -> bool:
        """Return whether all replicas have reported, but one of the logs may still grow."""
        reports = self.valid_reports(image, topic_id, partition).values()
        known = [each for each in reports if each.end != UNKNOWN_END]
        return len(known) == len(partition.replicas) and any(each.is_torn for each in known)

    def expects_reports(self, image: Image) -> bool:
        """Return whether a broker is about to report the end of a log."""
        for topic, partition in all_partitions(image):
            if partition.leader == NO_NODE:
                missing = set(partition.replicas) - self.of(image, topic.topic_id, partition).keys()
                if any(map(image.can_lead, missing)):
                    return True
        return False

    def of(
        self, image: Image, topic_id: bytes, partition: PartitionImage
    ) -> dict[int, EpochAndOffset]:
        """Return the log end of each replica whose report still holds, by broker id."""
        reports = self.valid_reports(image, topic_id, partition)
        return {broker_id: each.end for broker_id, each in reports.items()}

    def valid_reports(
        self, image: Image, topic_id: bytes, partition: PartitionImage
    ) -> dict[int, Report]:
        """Return the reports of the replicas that still hold, by broker id.

        A log that `_is_superseded` counts as empty.
        """
        reports: dict[int, Report] = {}
        for broker_id in partition.replicas:
            found = self._reports.get((topic_id, partition.index, broker_id))
            if found is None or broker_id not in image.brokers:
                continue
            is_same_process = found.broker_epoch == image.brokers[broker_id].epoch
            if is_same_process and found.leader_epoch == partition.leader_epoch:
                reports[broker_id] = found
        return {
            each: report._replace(end=NO_LOG)
            if _is_superseded(each, partition, reports)
            else report
            for each, report in reports.items()
        }
