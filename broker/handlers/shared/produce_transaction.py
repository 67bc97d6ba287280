"""Produce requests that begin a transaction in a partition (KIP-890).

A partition accepts batches of a transaction only after the coordinator has confirmed that it
belongs to the transaction (`transaction/participation.py`). Otherwise a late batch could begin a
transaction that never ends, or become part of the next one.

    producer                 this broker, which leads the partition               coordinator

    Produce, first batch ─>  lets the later requests of the connection wait  ──>  adds or verifies
                             admits the producer, and appends the batch      <──  the partition
                             handles the waiting requests
    Produce, next batch ──>  appends the batch

The later requests must wait because their sequence numbers follow those of the first batch. All
requests of a producer to one broker use the same connection.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from ....protocol.api import ApiKey
from ....protocol.api.produce import ProduceRequest, ProduceRequestPartition, ProduceRequestTopic
from ....protocol.batch import HEADER_BYTES, read_header
from ....protocol.errors import ErrorCode
from ...coordinator.errors import for_client
from ...log.topic_partition import TopicPartition
from ...replica.partition import AppendResult, Partition
from ...replica.producers import Producer
from ...requests.context import Context
from ...requests.exchange import Exchange
from ...transaction.markers import Results
from ...transaction.participation import Participation
from ...transaction.transaction import ProducerEpoch
from .produce_pauses import copy_batches
from .topics import find_replica, find_topic

FIRST_VERSION_THAT_ADDS = 12
"""The first version whose clients leave it to the broker to add partitions."""

type RefusedPartition = tuple[ProduceRequestTopic, int, AppendResult]
"""A partition whose batch is refused: its topic and index, and the error."""
type Resume = Callable[[Iterable[RefusedPartition]], None]


class FirstBatch(NamedTuple):
    """A batch that begins a transaction in a partition."""

    topic: ProduceRequestTopic
    data: ProduceRequestPartition
    partition: Partition
    producer: ProducerEpoch
    sequence: int
    known: Producer | None
    """The state of the producer in the partition, before the question to the coordinator."""


def begin(exchange: Exchange, request: ProduceRequest, context: Context, resume: Resume) -> bool:
    """Ask the coordinator if the request begins a transaction in a partition, else return False.

    `resume` is called with the refused partitions when `request` contains only the others. It has
    to unblock the exchange.
    """
    first = {each.partition.log_name: each for each in _find_first_batches(request, context)}
    if first:
        BeginningRequest(exchange, request, context, resume, first).ask_coordinator()
    return bool(first)


def _find_first_batches(request: ProduceRequest, context: Context) -> Iterator[FirstBatch]:
    for topic in request.topic_data:
        found = find_topic(context.controller.image, topic.name, topic.topic_id)
        for data in topic.partition_data:
            partition = find_replica(found, data.index, context.replicas)
            if not isinstance(partition, Partition) or not partition.is_leader:
                continue
            if data.records is None or len(data.records) < HEADER_BYTES:
                continue
            header, producers = read_header(data.records), partition.producers
            if header.is_transactional and not producers.is_admitted(header):
                producer = ProducerEpoch(header.producer_id, header.producer_epoch)
                known = producers.find(header.producer_id)
                yield FirstBatch(topic, data, partition, producer, header.base_sequence, known)


class BeginningRequest:
    """A produce request that waits for the coordinator; `first` are the partitions to ask about."""

    def __init__(
        self,
        exchange: Exchange,
        request: ProduceRequest,
        context: Context,
        resume: Resume,
        first: dict[TopicPartition, FirstBatch],
    ) -> None:
        self._exchange = exchange
        self._request = request
        self._context = context
        self._resume = resume
        self._first = first
        self._is_adding = exchange.version >= FIRST_VERSION_THAT_ADDS
        self._is_waiting = True

    def ask_coordinator(self) -> None:
        """Ask about all partitions at once, and let the later requests wait for the answer."""
        producer, *others = {each.producer for each in self._first.values()}
        if others:
            self._continue(dict.fromkeys(self._first, ErrorCode.INVALID_PRODUCER_ID_MAPPING))
            return
        transactional_id = self._request.transactional_id or ""
        coordinators = self._context.coordinators
        Participation(coordinators.parts, coordinators.transactions.start).ensure(
            transactional_id, producer, self._first.keys(), self._is_adding, self._continue
        )
        if self._is_waiting:
            self._exchange.block()
            copy_batches(self._request)

    def _continue(self, results: Results) -> None:
        """Continue the request without the partitions that the coordinator has refused."""
        self._is_waiting = False
        refused = self._refuse_unasked()
        for name, batch in self._first.items():
            _, _, partition, producer, sequence, known = batch
            if known is None:  # With an epoch for each transaction, each begins with sequence 0.
                partition.producers.gaps.note_expected(producer, 0 if self._is_adding else sequence)
            if not results[name]:
                partition.producers.admit(producer, known, has_own_epoch=self._is_adding)
                continue
            error = for_client(results[name], ApiKey.PRODUCE, self._exchange.version)
            cause = ErrorCode(results[name]).message  # `error` may stand for other causes too.
            message = f"the transaction coordinator refused {partition}: {cause}"
            refused.append(self._take_out(batch, AppendResult(error, message)))
        self._context.replicas.settle_soon()
        self._resume(refused)

    def _refuse_unasked(self) -> list[RefusedPartition]:
        """Refuse the partitions that this broker has begun to lead during the wait.

        The question was not about them, even if it named a deleted topic's partition of that name.
        So an append would fail with INVALID_TXN_STATE, and end the transaction. They get the error
        that they would have got at once, which producers retry.
        """
        refused: list[RefusedPartition] = []
        for batch in list(_find_first_batches(self._request, self._context)):
            asked = self._first.get(batch.partition.log_name)
            if asked is None or asked.partition is not batch.partition:
                self._first.pop(batch.partition.log_name, None)
                result = AppendResult(ErrorCode.NOT_LEADER_OR_FOLLOWER)
                refused.append(self._take_out(batch, result))
        return refused

    def _take_out(self, batch: FirstBatch, result: AppendResult) -> RefusedPartition:
        """Remove a refused batch from its request, and tell its partition."""
        topic, data = batch.topic, batch.data
        self._context.replicas.note_rejected(
            batch.partition, data.records or b"", result.error_code
        )
        topic.partition_data = [each for each in topic.partition_data if each is not data]
        return topic, data.index, result
