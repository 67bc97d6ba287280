"""Produce: append batches to partitions, and respond when they are acknowledged.

    acks   response
     0     none; after an error the connection is closed, so that the client looks for the leader
     1     after the write
    -1     when all in-sync replicas have the batch; with `--flush fsync` on disk

`handle` only checks and stages the batches. They are written together with those of other requests
that have arrived (`network/scheduler.py`). `ProduceWait` then responds, or waits for the next flush
and for followers. If the batches of one request take longer than a time slice, the remaining ones
follow in later turns, and the connection's next requests wait for them.

NOT_LEADER_OR_FOLLOWER means that another broker leads the partition; the response names it. If the
leader changes while a batch waits for acknowledgements, the batch may be stored or not. A leader
rules out a successor before it refuses or defers a batch that is out of order.
"""

import logging
from collections.abc import Iterable
from functools import partial
from typing import Any

from ...protocol.api.produce import (
    CurrentLeader,
    NodeEndpoint,
    ProduceRequest,
    ProduceRequestPartition,
    ProduceRequestTopic,
    ProduceResponse,
    ProduceResponsePartition,
    ProduceResponseTopic,
    RecordError,
)
from ...protocol.batch import CODEC_MASK, CRC_END, TRANSACTIONAL_BIT
from ...protocol.compression import CompressionType
from ...protocol.errors import ErrorCode
from ...protocol.primitives import Buffer
from ..config.options import shown
from ..coordinator.registry import INTERNAL_TOPICS
from ..replica.appending import OutOfOrder
from ..replica.partition import AppendResult, Partition
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.slicing import Sliced, run_in_slices
from .shared.produce_pauses import pauses_of
from .shared.topics import LeaderHints, find_replica, find_topic

ALL_REPLICAS = -1
LEADER_ONLY = 1
FIRST_VERSION_WITH_ZSTD = 7
ATTRIBUTES_LOW_BYTE = CRC_END + 1

_NOT_LEADER = int(ErrorCode.NOT_LEADER_OR_FOLLOWER)
_NOT_LOGGED = (
    ErrorCode.NOT_LEADER_OR_FOLLOWER,
    ErrorCode.KAFKA_STORAGE_ERROR,
    ErrorCode.CONCURRENT_TRANSACTIONS,
)
"""Errors for which no warning is logged. A change of the leader is normal, and so is the start of a
transaction while the previous one ends. The replica manager logs errors of the disk."""
_FENCED = (
    ErrorCode.INVALID_PRODUCER_EPOCH,
    ErrorCode.PRODUCER_FENCED,
    ErrorCode.INVALID_TXN_STATE,
    ErrorCode.INVALID_PRODUCER_ID_MAPPING,
)
"""The errors of a producer that another one replaces, or whose unused id has expired."""
_UNKNOWN = (ErrorCode.UNKNOWN_TOPIC_ID, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)

log = logging.getLogger("minikafka.produce")

type Result = tuple[int, Partition | None, AppendResult]
"""Index of the partition, the partition if the batch was staged there, and the result of the
append."""


def handle(
    exchange: Exchange,
    request: ProduceRequest,
    context: Context,
    wait: ProduceWait | None = None,
) -> None:
    """Pass each batch to its partition, and respond when all are acknowledged.

    Not every request comes here: one that differs from an earlier one only in its partition and
    batch takes `shared/produce_shortcut.py`. Both paths call `find_writable`, which checks the
    request, and `replica/batch_checks.py::refuse_batch`, which checks the records.

    `wait` already has results if the request continues after a request to the coordinator of its
    transaction, see `shared/produce_transaction.py`.
    """
    if wait is None:
        exchange.session.is_producer = True
        if request.transactional_id is not None and _begins_transaction(exchange, request, context):
            return
        wait = ProduceWait(exchange, request.acks, context)
    work = _append_batches(exchange, request, context, wait)
    run_in_slices(work, pauses_of(request, context), exchange, context.clock)


def _append_batches(
    exchange: Exchange, request: ProduceRequest, context: Context, wait: ProduceWait
) -> Sliced:
    """Check and stage the batches of a request, and let it wait for their write."""
    replicas = context.replicas
    for topic in request.topic_data:
        results = wait.add_topic(topic.name, topic.topic_id)
        for data in topic.partition_data:
            yield  # Other clients may run here.
            batch: Any = data.records
            found = find_writable(exchange.version, request, topic, data.index, batch, context)
            if isinstance(found, Partition):
                result = replicas.append(found, batch, context.clock.now_ms(), request.acks)
                results.append((data.index, found, result))
            else:
                note_rejected(topic, data, found.error_code, context)
                results.append((data.index, None, found))
    replicas.finish_after_write(wait, request.timeout_ms)
    exchange.unblock()


def find_writable(
    version: int,
    request: ProduceRequest,
    topic: ProduceRequestTopic,
    index: int,
    batch: Buffer | None,
    context: Context,
) -> Partition | AppendResult:
    """Return the partition for a batch, or an error if this request may not append it there.

    It changes nothing, so the shortcut can call it, and leave a refused request to `handle`.
    """
    if request.acks not in (-1, 0, 1):
        message = f"acks must be -1, 0 or 1, not {request.acks}"
        return AppendResult(ErrorCode.INVALID_REQUIRED_ACKS, message)
    found = find_topic(context.controller.image, topic.name, topic.topic_id)
    partition = find_replica(found, index, context.replicas)
    if not isinstance(partition, Partition):
        return AppendResult(partition.error_code, partition.message)
    if partition.topic in INTERNAL_TOPICS:
        message = f"clients cannot write to the internal topic {partition.topic!r}"
        return AppendResult(ErrorCode.INVALID_TOPIC_EXCEPTION, message)
    if not batch:
        message = "the request has no record batch for this partition"
        return AppendResult(ErrorCode.INVALID_RECORD, message)
    # The batch is not validated yet, so it may be too short.
    attributes = batch[ATTRIBUTES_LOW_BYTE] if len(batch) > ATTRIBUTES_LOW_BYTE else 0
    if attributes & TRANSACTIONAL_BIT and request.transactional_id is None:
        message = "a request with a transactional batch needs a transactional id"
        return AppendResult(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, message)
    if version < FIRST_VERSION_WITH_ZSTD and attributes & CODEC_MASK == CompressionType.zstd:
        message = "this client is too old for zstd: update it or choose another compression"
        return AppendResult(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE, message)
    return partition


def note_rejected(
    topic: ProduceRequestTopic, data: ProduceRequestPartition, error: ErrorCode, context: Context
) -> None:
    """Report a batch that is rejected before it reaches its partition; see `replica/gaps.py`."""
    replicas = context.replicas
    found = find_topic(context.controller.image, topic.name, topic.topic_id)
    partition = find_replica(found, data.index, replicas)
    topic_key = (topic.name or topic.topic_id) if isinstance(found, ErrorCode) else found.topic_id
    target = partition if isinstance(partition, Partition) else (topic_key, data.index)
    replicas.note_rejected(target, data.records or b"", error)


def _begins_transaction(exchange: Exchange, request: ProduceRequest, context: Context) -> bool:
    """Whether the request begins a transaction; it then continues when the coordinator answers."""
    from .shared.produce_transaction import (  # Imported late because few producers need it.
        RefusedPartition,
        begin,
    )

    def resume(refused: Iterable[RefusedPartition]) -> None:
        wait = ProduceWait(exchange, request.acks, context)
        for topic, index, result in refused:
            wait.add_topic(topic.name, topic.topic_id).append((index, None, result))
        handle(exchange, request, context, wait)

    return begin(exchange, request, context, resume)


def _level_of(code: ErrorCode, partition: Partition | None) -> int:
    """Return the log level for a rejected batch; `partition` is None unless it got that far."""
    # Fencing is how one producer takes over from another, as the schedulers of a queue do. Only
    # the fenced producer knows whether that is a problem.
    if code in _FENCED:
        return logging.INFO
    # A client can learn of a new topic or partition before its leader does, and then retries.
    if code in _UNKNOWN:
        return logging.INFO
    # Before the partition, this error means that the transaction's coordinator is moving.
    if code is ErrorCode.NOT_ENOUGH_REPLICAS and partition is None:
        return logging.INFO
    return logging.WARNING


class ProduceWait:
    """A produce request that waits for its write and its acknowledgements."""

    __slots__ = ("_acks", "_context", "_exchange", "_topics")

    def __init__(self, exchange: Exchange, acks: int, context: Context) -> None:
        self._exchange = exchange
        self._acks = acks
        self._context = context
        self._topics: dict[tuple[str, bytes], list[Result]] = {}

    def add_topic(self, name: str, topic_id: bytes) -> list[Result]:
        """Return the list to which the results of a topic's partitions are added.

        A request may name a topic several times; it gets the same list each time.
        """
        return self._topics.setdefault((name, topic_id), [])

    def partitions(self) -> list[Partition]:
        """Return the partitions whose changes may end the wait."""
        return [
            partition
            for results in self._topics.values()
            for _, partition, _ in results
            if partition is not None
        ]

    def is_ready(self) -> bool:
        """Whether every batch is acknowledged or has failed."""
        if self._acks != ALL_REPLICAS:
            return True
        for results in self._topics.values():
            for _, partition, result in results:
                if partition is not None and partition.acks_outcome(result) is None:
                    return False
        return True

    def finish(self) -> None:
        """Send the response; batches that are not acknowledged by now have timed out."""
        gaps: list[tuple[Partition, AppendResult]] = []
        for results in self._topics.values():
            for _, partition, result in results:
                if partition is None:
                    continue
                if isinstance(result, OutOfOrder):
                    gaps.append((partition, result))
                elif self._acks == ALL_REPLICAS:
                    _fail_unacknowledged(partition, result)
        # A former leader lacks the batches that its successor has stored, so it sees a gap before
        # the next one. If it said so, librdkafka would renumber batches that may be stored, and
        # aiokafka would fail all further records of the partition. After a deferral, clients would
        # not look for the new leader.
        if gaps:
            partitions = {partition for partition, _ in gaps}
            self._context.confirmations.confirm(partitions, partial(self._confirmed, gaps))
        else:
            self._respond()

    def _confirmed(self, gaps: list[tuple[Partition, AppendResult]], leads: bool) -> None:
        if not leads:
            for partition, result in gaps:
                result.fail(ErrorCode.NOT_LEADER_OR_FOLLOWER, f"{partition} may have a new leader")
        self._respond()

    def _respond(self) -> None:
        if self._acks:
            self._exchange.answer(self._response())
        elif failed := self._first_failure():
            reason = failed.error_message or failed.error_code.message
            name = failed.error_code.name
            self._exchange.close(f"a produce request with acks=0 failed: {name}, {reason}")
        else:
            self._exchange.answer_nothing()

    def fail(self, error: Exception) -> None:
        """Close the connection because the response could not be created."""
        self._exchange.fail(error)

    def _response(self) -> ProduceResponse:
        response = ProduceResponse(
            responses=[
                ProduceResponseTopic(
                    name=name,
                    topic_id=topic_id,
                    partition_responses=[_partition_response(*result) for result in results],
                )
                for (name, topic_id), results in self._topics.items()
                if results
            ]
        )
        if self._first_failure() is not None:
            self._log_failures()
            self._add_leaders(response)
        return response

    def _first_failure(self) -> AppendResult | None:
        all_results = (result for results in self._topics.values() for _, _, result in results)
        return next((result for result in all_results if result.error_code), None)

    def _log_failures(self) -> None:
        client, host = self._exchange.client_id, self._exchange.client_host
        names = self._context.controller.image.topic_names
        for (name, topic_id), results in self._topics.items():
            topic = name or names.get(topic_id) or topic_id.hex()
            for index, partition, result in results:
                code = result.error_code
                if code and partition is not None:
                    partition.counters.refused_batches += 1
                if code and code not in _NOT_LOGGED:
                    level = _level_of(code, partition)
                    self._context.refusals.warn(
                        log,
                        (topic, code, client, level),
                        "rejected batch for partition %d of topic %s from client %s at %s: %s, %s",
                        index,
                        shown(topic),
                        shown(client),
                        host,
                        code.name,
                        result.error_message or code.message,
                        level=level,
                    )

    def _add_leaders(self, response: ProduceResponse) -> None:
        """Add to the response the leaders of partitions that this node does not lead (KIP-951)."""
        hints = LeaderHints(self._exchange, self._context)
        for topic in response.responses:
            for partition in topic.partition_responses:
                if partition.error_code == _NOT_LEADER:
                    leader_id, epoch = hints.leader_of(topic.name, topic.topic_id, partition.index)
                    partition.current_leader = CurrentLeader(
                        leader_id=leader_id, leader_epoch=epoch
                    )
        response.node_endpoints = [
            NodeEndpoint(node_id=each.node_id, host=each.host, port=each.port)
            for each in hints.endpoints()
        ]


def _fail_unacknowledged(partition: Partition, result: AppendResult) -> None:
    """Set an error in the result of a batch that not all in-sync replicas have acknowledged."""
    if result.error_code:
        return
    outcome = partition.acks_outcome(result)
    if outcome is None:
        message = "the batch was written, but not acknowledged in time"
        result.fail(ErrorCode.REQUEST_TIMED_OUT, message)
    elif outcome:
        result.fail(outcome, outcome.message)


def _partition_response(
    index: int, partition: Partition | None, result: AppendResult
) -> ProduceResponsePartition:
    response = ProduceResponsePartition(
        index=index,
        error_code=result.error_code,
        base_offset=result.base_offset,
        log_append_time_ms=result.log_append_time_ms,
        log_start_offset=-1 if partition is None else partition.log.log_start_offset,
    )
    if result.error_code:
        response.error_message = result.error_message
        response.record_errors = [
            RecordError(batch_index=index, batch_index_error_message=result.error_message)
            for index in result.record_errors
        ]
    return response
