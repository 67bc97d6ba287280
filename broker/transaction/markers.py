"""Transaction markers: from the coordinator to the logs of the partitions.

A marker is the last record of a transaction in each of its partitions, and says whether consumers
may read the earlier ones (`protocol/markers.py`).

    coordinator -> MarkerWriter ─┬──────────────────────────────────> append_markers   led here
                                 └─ WriteTxnMarkers ─> its handler ─> append_markers   led elsewhere

`append_markers` stages all markers of a transaction, so that they are written and flushed together,
and reports when they are replicated.

The outcome of a transaction is decided before its first marker, so `MarkerWriter` never gives up:
it sends each marker until its partition has it, also if that gets another leader. Two cases end
that early: the partition is deleted, or another coordinator has taken over and writes the markers.
"""

import asyncio
import logging
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from ...protocol.api.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from ...protocol.errors import ErrorCode
from ...protocol.markers import Marker
from ..log.topic_partition import TopicPartition
from ..peers.brokers import Brokers
from ..peers.leaders import leader_of
from ..replica import appending
from ..replica.manager import ReplicaManager
from ..replica.partition import AppendResult, Partition
from ..runtime.process import WallClock
from .transaction import ProducerEpoch, TransactionMetadata, indexes_by_topic

if TYPE_CHECKING:
    from ..metadata.image import Image

REPLICATION_TIMEOUT_MS = 25_000
"""Maximum time to replicate a marker; shorter than that for the response between brokers."""
RETRY_S = 0.1

type Results = dict[TopicPartition, int]
"""An error code for each partition."""

log = logging.getLogger("minikafka.transaction")


class TransactionEnd(NamedTuple):
    """The end of a producer's transaction, as its markers record it."""

    producer: ProducerEpoch
    marker: Marker
    version: int = 0
    """The version of the protocol with which the transaction ends."""


def append_markers(
    end: TransactionEnd,
    partitions: Iterable[TopicPartition],
    replicas: ReplicaManager,
    now_ms: int,
    done: Callable[[Results], None],
) -> None:
    """Write a marker to each of these partitions; `done` gets the results after replication."""
    wait = MarkerWait(end, done)
    for name in partitions:
        partition = replicas.look_up(*name)
        if isinstance(partition, Partition):
            replicas.will_append(partition)
            appended = appending.append_marker(
                partition, end.producer, end.marker, now_ms, end.version
            )
            wait.appended[name] = partition, appended
        else:
            wait.results[name] = partition.error_code
    replicas.finish_after_write(wait, REPLICATION_TIMEOUT_MS)
    replicas.settle_soon()


class MarkerWait:
    """Waits until the markers of a transaction are replicated; then calls `done`."""

    __slots__ = ("_done", "_end", "appended", "results")

    def __init__(self, end: TransactionEnd, done: Callable[[Results], None]) -> None:
        self._end = end
        self._done = done
        self.appended: dict[TopicPartition, tuple[Partition, AppendResult]] = {}
        self.results: Results = {}
        """The errors of partitions that are not led here; at the end, all results."""

    def partitions(self) -> list[Partition]:
        """Return the partitions whose changes may end the wait."""
        return [partition for partition, _ in self.appended.values()]

    def is_ready(self) -> bool:
        """Whether each marker is replicated or has failed."""
        return all(
            partition.acks_outcome(appended) is not None
            for partition, appended in self.appended.values()
        )

    def finish(self) -> None:
        """Report the results: REQUEST_TIMED_OUT for markers that are not replicated by now."""
        for name, (partition, appended) in self.appended.items():
            outcome = partition.acks_outcome(appended)
            if outcome is ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND:
                outcome = ErrorCode.NONE  # The marker is replicated, although the ISR has shrunk.
            if outcome is ErrorCode.NONE and partition.on_transaction_end is not None:
                producer_id = self._end.producer.producer_id
                partition.on_transaction_end(producer_id, self._end.marker.is_commit)
            self.results[name] = ErrorCode.REQUEST_TIMED_OUT if outcome is None else outcome
        self._done(self.results)

    def fail(self, error: Exception) -> None:
        """Log an error that was raised while the results were reported."""
        message = "cannot complete the transaction of producer id %d with epoch %d"
        log.error(message, *self._end.producer, exc_info=error)


@dataclass(slots=True)
class _Ending:
    """A transaction that is ending; `missing` are the partitions without a marker."""

    transactional_id: str
    end: TransactionEnd
    missing: set[TopicPartition]
    done: Callable[[], None]


class MarkerWriter:
    """Writes the markers of ending transactions, for their coordinator on this node."""

    def __init__(
        self,
        node_id: int,
        image: Image,
        replicas: ReplicaManager,
        clock: WallClock,
        brokers: Brokers,
        loop: asyncio.AbstractEventLoop,
    ) -> None:
        self._node_id = node_id
        self._image = image
        self._replicas = replicas
        self._clock = clock
        self._brokers = brokers
        self._loop = loop
        self._endings: dict[str, _Ending] = {}
        """The ending transactions, by transactional id."""

    def write(
        self, transaction: TransactionMetadata, coordinator_epoch: int, done: Callable[[], None]
    ) -> None:
        """Write a marker to each partition of an ending transaction; call `done` when all have it.

        `coordinator_epoch` is the leader epoch in which this node coordinates the transaction.
        """
        marker = Marker(transaction.is_commit, coordinator_epoch)
        end = TransactionEnd(transaction.producer, marker, transaction.version)
        name = transaction.transactional_id
        ending = _Ending(name, end, set(transaction.partitions), done)
        self._endings[name] = ending
        self._write(ending, transaction.partitions)

    def cancel(self, transactional_ids: Iterable[str]) -> None:
        """Stop writing the markers of these ids, because this node does not coordinate them now."""
        for each in transactional_ids:
            self._endings.pop(each, None)

    def _write(self, ending: _Ending, partitions: Collection[TopicPartition]) -> None:
        """Write the marker to some partitions, through their current leaders."""
        if not self._is_current(ending):
            return
        by_leader: dict[int, list[TopicPartition]] = {}
        for each in partitions:
            leader = leader_of(self._image, *each)
            if leader is None:  # The partition was deleted.
                ending.missing.discard(each)
            else:
                by_leader.setdefault(leader, []).append(each)
        for leader, led in by_leader.items():
            if leader == self._node_id:
                now_ms = self._clock.now_ms()
                written = partial(self._written, ending)
                append_markers(ending.end, led, self._replicas, now_ms, written)
            else:
                request = _request(ending.end, led)
                answered = partial(self._answered, ending, led)
                is_leader = partial(self._is_leader, leader, led)
                self._brokers.send(leader, request, WriteTxnMarkersResponse, answered, is_leader)
        self._finish_if_complete(ending)

    def _is_leader(self, broker_id: int, partitions: Collection[TopicPartition]) -> bool:
        """Whether a broker leads all of these partitions."""
        return all(leader_of(self._image, *each) == broker_id for each in partitions)

    def _answered(
        self,
        ending: _Ending,
        partitions: Collection[TopicPartition],
        response: WriteTxnMarkersResponse | None,
    ) -> None:
        results: Results = dict.fromkeys(partitions, ErrorCode.NETWORK_EXCEPTION)
        for marker in response.markers if response is not None else ():
            for topic in marker.topics:
                for each in topic.partitions:
                    results[topic.name, each.partition_index] = each.error_code
        self._written(ending, results)

    def _written(self, ending: _Ending, results: Results) -> None:
        if not self._is_current(ending):
            return
        if ErrorCode.TRANSACTION_COORDINATOR_FENCED in results.values():
            self.cancel([ending.transactional_id])
            return
        # A partition that knows a newer epoch of the producer has no open transaction of this one.
        written = (ErrorCode.NONE, ErrorCode.INVALID_PRODUCER_EPOCH)
        failed = [partition for partition, error in results.items() if error not in written]
        ending.missing.difference_update(results.keys() - failed)
        if failed:
            self._loop.call_later(RETRY_S, self._write, ending, failed)
        self._finish_if_complete(ending)

    def _is_current(self, ending: _Ending) -> bool:
        """Whether the markers are still to be written, and not cancelled or replaced."""
        return self._endings.get(ending.transactional_id) is ending

    def _finish_if_complete(self, ending: _Ending) -> None:
        if not ending.missing:
            del self._endings[ending.transactional_id]
            ending.done()


def _request(end: TransactionEnd, partitions: Iterable[TopicPartition]) -> WriteTxnMarkersRequest:
    marker = WritableTxnMarker(
        producer_id=end.producer.producer_id,
        producer_epoch=end.producer.epoch,
        transaction_result=end.marker.is_commit,
        topics=[
            WritableTxnMarkerTopic(name=name, partition_indexes=indexes)
            for name, indexes in indexes_by_topic(partitions).items()
        ],
        coordinator_epoch=end.marker.coordinator_epoch,
        transaction_version=end.version,
    )
    return WriteTxnMarkersRequest(markers=[marker])
