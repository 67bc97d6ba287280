"""The committed offsets of one group. PURE.

    change                                 readers see it
    commit, or deletion of an offset       when its record is replicated
    commit in a transaction (KIP-98)       when the commit marker is replicated; never if aborted

A consumer that takes over a partition must not start from an offset that an open transaction is
about to replace, or it would process the same records again. It asks for stable offsets, and gets
UNSTABLE_OFFSET_COMMIT for the `pending` partitions until the transaction has ended (KIP-447).

Expiration and deletion take account of changes that are still being written. Otherwise they might
delete an offset while a newer one is committed.

An offset belongs to the id of its topic. Readers stop seeing it as soon as that topic is deleted,
without waiting for its tombstone, so a new topic with the same name inherits nothing.
"""

from collections.abc import Container
from itertools import chain
from typing import NamedTuple

from ...protocol.primitives import ZERO_UUID
from ..coordinator.table import NO_PRODUCER_ID, Table
from ..log.topic_partition import TopicPartition


class CommittedOffset(NamedTuple):
    """The next offset to read, the leader epoch of the previous record, and the client's text."""

    offset: int
    leader_epoch: int
    metadata: str
    timestamp_ms: int
    topic_id: bytes = ZERO_UUID


class Change(NamedTuple):
    """A new committed offset, or None to delete it; `producer_id` if it is in a transaction."""

    partition: TopicPartition
    committed: CommittedOffset | None
    producer_id: int = NO_PRODUCER_ID


class Offsets:
    """The committed and the pending offsets of one group, by topic and partition.

    `topic_ids` has the ids of the topics that exist, and changes with the cluster's metadata.
    """

    def __init__(self, topic_ids: Container[bytes] = ()) -> None:
        self._topic_ids = topic_ids
        self._table: Table[TopicPartition, CommittedOffset] = Table()
        self._writing: list[Change] = []
        """The changes that are not replicated yet."""

    def begin(self, change: Change) -> None:
        """Note that a change is being written to the log."""
        self._writing.append(change)

    def end(self, change: Change, *, is_safe: bool) -> None:
        """Apply a change that `begin` has noted, or discard it unless it is safely in the log.

        Call this in the order of the log.
        """
        self._writing.remove(change)
        if is_safe:
            self.apply(change)

    def apply(self, change: Change) -> None:
        """Apply a change that is in the log; in a transaction, it stays pending."""
        self._table.add(*change)

    def end_transaction(self, producer_id: int, *, is_commit: bool) -> None:
        """Commit or discard the pending offsets of a producer: its marker is replicated."""
        self._table.end_transaction(producer_id, is_commit=is_commit)

    def find(self, topic: str, partition: int) -> CommittedOffset | None:
        """Return the committed offset of a partition, None if there is none."""
        committed = self._table.find((topic, partition))
        return committed if self._has_topic(committed) else None

    def by_topic(self) -> dict[str, list[int]]:
        """Return the topics and partitions with committed offsets, sorted."""
        topics: dict[str, list[int]] = {}
        for (topic, partition), committed in sorted(self._table.items()):
            if self._has_topic(committed):
                topics.setdefault(topic, []).append(partition)
        return topics

    def pending(self) -> set[TopicPartition]:
        """Return the partitions whose offsets an open transaction may still change."""
        writing = {each.partition for each in self._writing if each.producer_id != NO_PRODUCER_ID}
        return self._table.pending_keys() | writing

    def newest(self) -> dict[TopicPartition, CommittedOffset]:
        """Return the committed offsets as they will be if all unfinished writes succeed."""
        offsets = dict(self._table.items())
        for partition, committed, producer_id in self._writing:
            if producer_id != NO_PRODUCER_ID:
                continue
            if committed is None:
                offsets.pop(partition, None)
            else:
                offsets[partition] = committed
        return offsets

    def partitions(self) -> set[TopicPartition]:
        """Return the partitions with a committed or pending offset, also if it is being written."""
        return self.newest().keys() | self.pending()

    def of_deleted_topics(self) -> set[TopicPartition]:
        """Return the partitions whose offsets, committed or pending, are all of deleted topics.

        A tombstone names no topic id. It would also delete an offset of a new topic with the same
        name, even one that a transaction has not committed yet.
        """
        writing = ((each.partition, each.committed) for each in self._writing)
        offsets = chain(self.newest().items(), self._table.pending_items(), writing)
        return self.partitions() - {name for name, each in offsets if self._has_topic(each)}

    def expired(
        self, before_ms: int, empty_since_ms: int | None, subscribed: Container[str]
    ) -> list[TopicPartition]:
        """Return the partitions whose offsets have expired (KIP-211).

        An offset expires if it was committed before `before_ms` (wall time) and the group does not
        subscribe to its topic. A group without members keeps its offsets until it has been empty
        for the retention time as well. `empty_since_ms` is None while it has members. An offset
        that a transaction may replace does not expire.
        """
        if empty_since_ms is not None and empty_since_ms >= before_ms:
            return []
        old = [
            partition
            for partition, committed in self.newest().items()
            if committed.timestamp_ms < before_ms and partition[0] not in subscribed
        ]
        pending = self.pending() if old else set[TopicPartition]()
        return [partition for partition in old if partition not in pending]

    def _has_topic(self, committed: CommittedOffset | None) -> bool:
        return committed is not None and committed.topic_id in self._topic_ids
