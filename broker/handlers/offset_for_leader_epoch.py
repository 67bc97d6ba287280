"""OffsetForLeaderEpoch: the offset where a leader epoch ends in this broker's log (KIP-320).

Consumers send this request after a change of the leader. Followers get the same information with
their fetches.

A consumer takes an unknown epoch for a truncation. But a former leader does not know the epoch of
its successor either, so a leader first confirms that it has none.
"""

from collections.abc import Collection
from functools import partial

from ...protocol.api.offset_for_leader_epoch import (
    EpochEndOffset,
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochRequestPartition,
    OffsetForLeaderEpochResponse,
    OffsetForLeaderEpochResponseTopic,
)
from ...protocol.errors import ErrorCode
from ..replica.manager import Unserved
from ..replica.partition import Partition
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..runtime.outcome import outcome
from .shared.topics import look_up


async def handle(
    exchange: Exchange, request: OffsetForLeaderEpochRequest, context: Context
) -> OffsetForLeaderEpochResponse:
    """Return where the requested epoch ends, for each partition; (-1, -1) for an unknown epoch."""
    del exchange
    behind = {
        partition
        for topic in request.topics
        for wanted in topic.partitions
        if isinstance(partition := look_up(topic.topic, wanted.partition, context), Partition)
        if partition.is_leader and wanted.leader_epoch > partition.leader_epoch
    }
    leads = await outcome(partial(context.confirmations.confirm, behind))
    unconfirmed = () if leads else behind
    return OffsetForLeaderEpochResponse(
        topics=[
            OffsetForLeaderEpochResponseTopic(
                topic=topic.topic,
                partitions=[
                    _answer(look_up(topic.topic, wanted.partition, context), wanted, unconfirmed)
                    for wanted in topic.partitions
                ],
            )
            for topic in request.topics
        ]
    )


def _answer(
    partition: Partition | Unserved,
    wanted: OffsetForLeaderEpochRequestPartition,
    unconfirmed: Collection[Partition],
) -> EpochEndOffset:
    answer = EpochEndOffset(error_code=0, partition=wanted.partition)
    if isinstance(partition, Unserved):
        answer.error_code = partition.error_code
        return answer
    answer.error_code = partition.refuse_as_leader(wanted.current_leader_epoch)
    if partition in unconfirmed:
        answer.error_code = answer.error_code or ErrorCode.NOT_LEADER_OR_FOLLOWER
    if not answer.error_code:
        answer.leader_epoch, answer.end_offset = partition.epochs.end_offset_for(
            wanted.leader_epoch, partition.log.written_offset
        )
    return answer
