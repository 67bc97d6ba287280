"""OffsetCommit: store the committed offsets of a group; responds when they are replicated.

An unknown partition, or metadata that is too long, is an error of that partition alone. All other
partitions are written in one append, and share its result.
"""

from functools import partial

from ...protocol.api.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitResponse,
    OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
)
from ...protocol.errors import ErrorCode
from ..group.kind import Identity
from ..requests.context import Context
from ..requests.exchange import Exchange
from .shared.commits import RequestedCommits


def handle(exchange: Exchange, request: OffsetCommitRequest, context: Context) -> None:
    """Write the valid offsets to the log, and respond when they are replicated."""
    requested = RequestedCommits(OffsetCommitResponsePartition, context)
    topics: list[OffsetCommitResponseTopic] = []
    for topic in filter(lambda each: each.partitions, request.topics):
        results = requested.add_topic(topic)
        topics.append(
            OffsetCommitResponseTopic(name=topic.name, topic_id=topic.topic_id, partitions=results)
        )

    def done(error: ErrorCode) -> None:
        requested.finish(error)
        exchange.answer(OffsetCommitResponse(topics=topics))

    if not requested.commits:
        done(ErrorCode.NONE)
        return
    identity = Identity(
        request.member_id, request.group_instance_id, request.generation_id_or_member_epoch
    )
    confirm = partial(context.groups.confirm_eviction, request.group_id, done)
    context.groups.offsets.commit(request.group_id, identity, requested.commits, confirm)
