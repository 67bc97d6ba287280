"""TxnOffsetCommit: store offsets of a group as part of a producer's transaction (KIP-98).

A program that reads records, processes them and writes the results uses it to handle each record
exactly once: its position takes effect if and only if the results do.

    producer               coordinator of the group                       coordinator of the
                                                                          transaction

    TxnOffsetCommit  ──>   asks if its partition of `__consumer_offsets`  ──>  adds or verifies
                           belongs to the transaction                     <──  the partition
                     <──   writes the offsets, which are pending
    EndTxn           ─────────────────────────────────────────────────────>    decides
                           applies or discards the offsets                <──  writes the marker

Up to version 4, the producer has added the partition itself, with AddOffsetsToTxn; from version 5
on, this request does (KIP-890).
"""

from collections.abc import Callable
from functools import partial

from ...protocol.api import ApiKey
from ...protocol.api.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
)
from ...protocol.errors import ErrorCode
from ..coordinator.errors import for_client
from ..group.kind import Identity
from ..replica.partition import Partition
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..transaction.markers import Results
from ..transaction.participation import Participation
from ..transaction.transaction import ProducerEpoch
from .shared.commits import RequestedCommits

FIRST_VERSION_THAT_ADDS = 5
"""The first version whose clients leave it to the broker to add the partition."""


def handle(exchange: Exchange, request: TxnOffsetCommitRequest, context: Context) -> None:
    """Write the valid offsets to the log, and respond when they are replicated."""
    requested = RequestedCommits(TxnOffsetCommitResponsePartition, context)
    topics: list[TxnOffsetCommitResponseTopic] = []
    for topic in filter(lambda each: each.partitions, request.topics):
        results = requested.add_topic(topic)
        topics.append(
            TxnOffsetCommitResponseTopic(
                name=topic.name, topic_id=topic.topic_id, partitions=results
            )
        )

    def done(error: int) -> None:
        requested.finish(for_client(error, ApiKey.TXN_OFFSET_COMMIT, exchange.version))
        exchange.answer(TxnOffsetCommitResponse(topics=topics))

    def admitted(error: int) -> None:
        if error:
            done(error)
            return
        identity = Identity(request.member_id, request.group_instance_id, request.generation_id)
        confirm = partial(groups.confirm_eviction, request.group_id, done)
        groups.offsets.commit_in_transaction(
            request.group_id, identity, producer, requested.commits, confirm
        )

    groups, producer = context.groups, ProducerEpoch(request.producer_id, request.producer_epoch)
    log = groups.log_of(request.group_id) if requested.commits else ErrorCode.NONE
    if isinstance(log, ErrorCode):
        done(log)
    else:
        is_adding = exchange.version >= FIRST_VERSION_THAT_ADDS
        _admit(log, request.transactional_id, producer, context, admitted, is_adding=is_adding)


def _admit(
    log: Partition,
    transactional_id: str,
    producer: ProducerEpoch,
    context: Context,
    done: Callable[[int], None],
    *,
    is_adding: bool,
) -> None:
    """Admit a producer to the log of a group if its transaction has, or now gets, this partition.

    `done` gets NONE or the coordinator's error.
    """
    known = log.producers.find(producer.producer_id)

    def answered(results: Results) -> None:
        error = results[log.log_name]
        if not error:
            log.producers.admit(producer, known, has_own_epoch=is_adding)
        done(error)

    Participation(context.coordinators.parts, context.coordinators.transactions.start).ensure(
        transactional_id, producer, [log.log_name], is_adding, answered
    )
