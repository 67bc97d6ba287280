"""The share session of a member with one broker, and the locks that it holds there. PURE.

    ShareFetch, epoch 0 ──> ShareFetch or ShareAcknowledge, epochs 1, 2, ... ──> epoch -1 closes

    acquired ──> locked ──acknowledge──> unsent ──request──> confirmed, or failed
                  │  ↑________renew________│
                  └──> expired

The broker remembers the session's partitions, so a fetch names only the changes. If the session
ends in any way, the broker releases its locks. So an acknowledgement is never sent again.

A broker applies all acknowledgements of a partition in a request, or none. So those for expired
locks are not sent, and renewals, which a group may forbid, have a request of their own.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import takewhile
from operator import attrgetter
from typing import Any, Final, NamedTuple

from ...protocol.api.share_acknowledge import (
    RENEW,
    ShareAcknowledgeRequest,
    ShareAcknowledgeRequestBatch,
    ShareAcknowledgeRequestPartition,
    ShareAcknowledgeRequestTopic,
)
from ...protocol.api.share_fetch import (
    CLOSE_EPOCH,
    OPEN_EPOCH,
    ShareFetchRequest,
    ShareFetchRequestForgottenTopic,
    ShareFetchRequestPartition,
    ShareFetchRequestTopic,
    ShareFetchResponse,
)
from ...protocol.errors import KafkaError
from ..record import ShareRecord
from .acquired import Acquired

MAX_EPOCH: Final = 2**31 - 1

type OnResult = Callable[[KafkaError | None], None]


class SharePartition(NamedTuple):
    """A partition; requests name its topic by id."""

    topic_id: bytes
    topic: str
    partition: int


class _Lock(NamedTuple):
    partition: SharePartition
    delivery: object
    expires_ms: int


_delivery_of: Final = attrgetter("delivery_count", "topic_id", "leader_epoch")
"""Tells apart the deliveries of an offset: it may even have another record by now."""


def _is_current(lock: _Lock | None, record: ShareRecord, now_ms: int) -> bool:
    return lock is not None and lock.delivery == _delivery_of(record) and now_ms < lock.expires_ms


@dataclass(slots=True)
class Acknowledgements:
    """The acknowledgements of one partition for one request."""

    ranges: dict[int, tuple[int, int]] = field(default_factory=dict[int, tuple[int, int]])
    """The last offset and the type, by first offset."""
    on_result: list[OnResult] = field(default_factory=list[OnResult])

    def batches(self) -> list[ShareAcknowledgeRequestBatch]:
        """Return the ranges in ascending order; neighbours of the same type are merged."""
        batches: list[ShareAcknowledgeRequestBatch] = []
        continuation: tuple[int, int] | None = None
        for first, (last, kind) in sorted(self.ranges.items()):
            if (first, kind) == continuation:
                batches[-1].last_offset = last
            else:
                batches.append(
                    ShareAcknowledgeRequestBatch(
                        first_offset=first, last_offset=last, acknowledge_types=[kind]
                    )
                )
            continuation = last + 1, kind
        return batches


type ByPartition = dict[SharePartition, Acknowledgements]


class ShareSession:
    """One session; after an error, a new object takes its place. Times are loop times in ms."""

    def __init__(self, group_id: str, member_id: str) -> None:
        """The first fetch opens the session."""
        self._member: dict[str, Any] = {"group_id": group_id, "member_id": member_id}
        self._epoch = OPEN_EPOCH
        self.partitions: set[SharePartition] = set()
        self._topics: dict[bytes, str] = {}
        self._locks: dict[tuple[str, int, int], _Lock] = {}
        """By topic, partition and offset; the oldest first."""
        self._revoked: dict[tuple[str, int, int], _Lock] = {}
        """The locks that have ended early, with an earlier session or with a change of leader."""
        self._renewals: ByPartition = {}
        self._unsent: ByPartition = {}

    def fetch(self, partitions: set[SharePartition], **limits: Any) -> ShareFetchRequest:
        """Return the next request, for exactly these partitions; `limits` are its other fields."""
        added = _by_topic({each: each.partition for each in partitions - self.partitions})
        removed = _by_topic({each: each.partition for each in self.partitions - partitions})
        self.partitions = partitions
        self._topics |= {each.topic_id: each.topic for each in partitions}
        return ShareFetchRequest(
            **self._member,
            **limits,
            share_session_epoch=self._next_epoch(),
            topics=[
                ShareFetchRequestTopic(
                    topic_id=topic_id,
                    partitions=[ShareFetchRequestPartition(partition_index=i) for i in indexes],
                )
                for topic_id, indexes in added
            ],
            forgotten_topics_data=[
                ShareFetchRequestForgottenTopic(topic_id=topic_id, partitions=indexes)
                for topic_id, indexes in removed
            ],
        )

    def results(self, response: Any) -> Iterator[tuple[SharePartition, Any]]:
        """Yield the partitions of a response of either API, with their results."""
        for topic in response.responses:
            if (name := self._topics.get(topic.topic_id)) is not None:
                for each in topic.partitions:
                    yield SharePartition(topic.topic_id, name, each.partition_index), each

    def is_replaced(self, response: ShareFetchResponse) -> bool:
        """Return whether the last fetch has failed for a partition that this session lacks.

        A broker has one session per member. If the address of another broker leads to it too, the
        session for that one replaces this one, and their epochs may match by chance.
        """
        failed = {
            (topic.topic_id, each.partition_index)
            for topic in response.responses
            for each in topic.partitions
            if each.error_code
        }
        return bool(failed and failed - {(e.topic_id, e.partition) for e in self.partitions})

    def lock(self, partition: SharePartition, acquired: Acquired, expires_ms: int) -> None:
        """Note the locks of fetched records, and acknowledge the offsets without a record."""
        for record in acquired.records:
            self._locks.pop(key := record[:3], None)
            self._locks[key] = _Lock(partition, _delivery_of(record), expires_ms)
        for first, last, kind in acquired.others:
            self._unsent.setdefault(partition, Acknowledgements()).ranges[first] = last, kind

    def holds(self, record: ShareRecord, now_ms: int) -> bool:
        """Return whether this delivery of the record is locked and not acknowledged."""
        return _is_current(self._locks.get(record[:3]), record, now_ms)

    def would_hold(self, record: ShareRecord, now_ms: int) -> bool:
        """Return what `holds` would, had the connection and the partition's leader stayed."""
        revoked = self._revoked.get(record[:3])
        return self.holds(record, now_ms) or _is_current(revoked, record, now_ms)

    def succeed(self, earlier: ShareSession, now_ms: int) -> None:
        """Remember the locks of the session that this one replaces, for `would_hold`."""
        self._revoke(earlier._revoked | earlier._locks, now_ms)

    def holds_any(self, now_ms: int) -> bool:
        """Forget the expired locks, and return whether others are left."""
        locks = self._locks
        for key in list(takewhile(lambda key: locks[key].expires_ms <= now_ms, locks)):
            del locks[key]
        return bool(locks)

    def acknowledge(self, record: ShareRecord, kind: int, on_result: OnResult | None) -> None:
        """Add an acknowledgement for a record that this session `holds`."""
        lock = self._locks[record[:3]] if kind == RENEW else self._locks.pop(record[:3])
        queue = self._renewals if kind == RENEW else self._unsent
        if lock.partition not in queue:
            queue[lock.partition] = Acknowledgements()
        queue[lock.partition].ranges[record.offset] = record.offset, kind
        if on_result is not None:
            queue[lock.partition].on_result.append(on_result)

    @property
    def has_unsent(self) -> bool:
        """Whether `take_requests` would return any."""
        return bool(self._renewals or self._unsent)

    def take_requests(self) -> list[tuple[ShareAcknowledgeRequest, ByPartition]]:
        """Return the requests for all unsent acknowledgements, to be sent in this order."""
        queues = (self._renewals, True), (self._unsent, False)
        self._renewals, self._unsent = {}, {}
        return [(self._request(queue, renews), queue) for queue, renews in queues if queue]

    def renewed(self, partition: SharePartition, offsets: Iterable[int], expires_ms: int) -> None:
        """Extend the locks whose renewal the broker has confirmed."""
        for offset in offsets:
            key = partition.topic, partition.partition, offset
            if (lock := self._locks.get(key)) is not None and lock.partition == partition:
                del self._locks[key]  # It is the newest now.
                self._locks[key] = lock._replace(expires_ms=expires_ms)

    def unlock(self, partition: SharePartition, now_ms: int) -> None:
        """End the locks of a partition that the broker no longer leads."""
        keys = [key for key, each in self._locks.items() if each.partition == partition]
        self._revoke({key: self._locks.pop(key) for key in keys}, now_ms)

    def _revoke(self, locks: dict[tuple[str, int, int], _Lock], now_ms: int) -> None:
        both = self._revoked | locks
        self._revoked = {key: each for key, each in both.items() if now_ms < each.expires_ms}

    def interrupt(self) -> ShareAcknowledgeRequest:
        """Return a request without acknowledgements, which ends a queue's waiting fetch."""
        return self._request({}, renews=False)

    def close(self) -> ShareAcknowledgeRequest:
        """Return the request that closes the session, and so releases its records."""
        return ShareAcknowledgeRequest(**self._member, share_session_epoch=CLOSE_EPOCH, topics=[])

    def _request(self, queue: ByPartition, renews: bool) -> ShareAcknowledgeRequest:
        partitions = {
            name: ShareAcknowledgeRequestPartition(
                partition_index=name.partition, acknowledgement_batches=each.batches()
            )
            for name, each in queue.items()
        }
        return ShareAcknowledgeRequest(
            **self._member,
            share_session_epoch=self._next_epoch(),
            is_renew_ack=renews,
            topics=[
                ShareAcknowledgeRequestTopic(topic_id=topic_id, partitions=values)
                for topic_id, values in _by_topic(partitions)
            ],
        )

    def _next_epoch(self) -> int:
        epoch, self._epoch = self._epoch, self._epoch % MAX_EPOCH + 1
        return epoch


def _by_topic[T](values: Mapping[SharePartition, T]) -> Iterable[tuple[bytes, list[T]]]:
    """Group the values by topic id, in the order of their partitions."""
    topics: dict[bytes, list[T]] = {}
    for name in sorted(values):
        topics.setdefault(name.topic_id, []).append(values[name])
    return topics.items()
