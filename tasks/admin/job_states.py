"""Decides the state of a job, for all counts, searches, purges and copies of a queue.

A record stays in its topic after its job has finished, so the group's state has to tell:

    offset     10    11    12    13
              done   run  done  wait
                      └─ the group's position

Below the position, all jobs are finished. A worker of a consumer group lists the later finished
ones in its commit. For a share group, the share coordinator lists them, but only to a user with the
permission ClusterAction. Other users learn only their number, so a job is "waiting or finished".

A transaction marker or an aborted record has an offset, but no reader gets it. So it has no state.
"""

from collections.abc import Callable, Container, Mapping
from typing import Final, Literal, NamedTuple

from ...client.administration.positions import Position
from ...client.delay.steps import PARKED
from ...client.record import ConsumerRecord, OffsetAndMetadata
from ...protocol.envelope import id_in
from ...protocol.topic_partition import TopicPartition
from ...worker import decode_finished
from ..formats.attempts import is_retry
from ..formats.names import is_delay_name

JobState = Literal[
    "retrying", "dead", "parked", "waiting", "waiting or finished", "delayed", "cancelled", "done"
]
WAITING_OR_FINISHED: Final = "waiting or finished"


class Entry(NamedTuple):
    """What the state of a job depends on, among all that its record has."""

    topic: str
    partition: int
    offset: int
    timestamp: int
    job_id: str | None
    leader_epoch: int = -1
    is_retry: bool = False

    @classmethod
    def of(cls, record: ConsumerRecord) -> Entry:
        """Return the entry of a record."""
        has_failed = bool(record.headers) and is_retry(record)
        return cls(*record[:4], id_in(record.value), record.leader_epoch, has_failed)


class GroupProgress(NamedTuple):
    """How far a group has come in one partition."""

    offsets: range
    """The stored offsets from the group's position on."""
    max_unfinished: int
    is_finished: Callable[[Entry], bool | None] = lambda _: False
    """Tells whether a job in `offsets` is finished; None if the group's state does not say."""
    has_exact_lag: bool = False
    """Whether exactly `max_unfinished` of the offsets are unfinished."""

    def below(self, end: int) -> GroupProgress:
        """Return the progress in the offsets below `end`."""
        if end >= self.offsets.stop:
            return self
        offsets = range(self.offsets.start, end)
        return GroupProgress(offsets, min(self.max_unfinished, len(offsets)), self.is_finished)


class JobStates(NamedTuple):
    """What is known about a queue at one moment, apart from its records."""

    cancelled: Container[str | None] = ()
    progress: Mapping[TopicPartition, GroupProgress] = {}
    resent: Mapping[str, Container[tuple[int, int]]] = {}
    """For each dead letter topic, the partitions and offsets of the letters that were resent."""

    def of(self, entry: Entry) -> JobState | None:
        """Return the state of the job in a record; None if it is finished there, or was resent."""
        state: JobState
        if entry.topic in self.resent:
            if (entry.partition, entry.offset) in self.resent[entry.topic]:
                return None
            state = "dead"
        elif is_delay_name(entry.topic):
            is_parked = entry.partition == PARKED
            state = "parked" if is_parked else "retrying" if entry.is_retry else "delayed"
        else:
            progress = self.progress.get(TopicPartition(entry.topic, entry.partition))
            is_finished = False
            if progress is not None and entry.offset in progress.offsets:
                is_finished = progress.is_finished(entry)
            if is_finished:
                return None
            state = WAITING_OR_FINISHED if is_finished is None else "waiting"
        return "cancelled" if entry.job_id in self.cancelled else state


def unfinished(kept: range, position: Position | None) -> range:
    """Return the offsets in `kept`, the range of a log, that are at or after a group's position."""
    offset = None if position is None else position.offset
    return range(max(kept.start, offset or 0), kept.stop)


def unknown_progress(kept: range) -> GroupProgress:
    """Return the progress of a group that this user may not describe."""

    def is_finished(_: Entry) -> None:
        return None

    return GroupProgress(kept, len(kept), is_finished)


def commit_progress(
    kept: range, position: Position, group_id: str, partition: int, topic_id: bytes
) -> GroupProgress:
    """Return the progress of a consumer group, or of a group that has not started."""
    offsets = unfinished(kept, position)
    commit = OffsetAndMetadata(position.offset or 0, position.metadata)
    done = decode_finished(commit, group_id, partition)
    if done is None or done.topic_id != topic_id:
        return GroupProgress(offsets, len(offsets))
    left = frozenset(done.unfinished)

    def is_finished(job: Entry) -> bool:
        was_read = done.epoch_at(job.offset) == job.leader_epoch and job.timestamp <= done.newest_ms
        return was_read and job.offset not in left

    # After a deletion of records, the commit also counts some that are gone.
    count = done.size if position.offset == offsets.start else 0
    return GroupProgress(offsets, max(len(offsets) - count, 0), is_finished)


def may_hide_finished(kept: range, position: Position) -> bool:
    """Return whether a share group may have both finished and unfinished jobs from its start on."""
    if position.offset is None or position.share_lag == 0 or not unfinished(kept, position):
        return False
    return position.share_lag is None or position.share_lag < kept.stop - position.offset


def share_progress(
    kept: range, position: Position, finished: Container[int] | None
) -> GroupProgress:
    """Return the progress of a share group; `finished` are offsets, or None if they are unknown."""
    offsets, lag = unfinished(kept, position), position.share_lag
    if lag == 0:  # Kafka moves the start offset only later.
        return GroupProgress(range(kept.stop, kept.stop), 0)
    most = len(offsets) if lag is None else min(len(offsets), lag)
    if not may_hide_finished(kept, position):
        return GroupProgress(offsets, most)

    def is_finished(job: Entry) -> bool | None:
        return None if finished is None else job.offset in finished

    is_exact = lag is not None and position.offset == offsets.start
    return GroupProgress(offsets, most, is_finished, is_exact)
