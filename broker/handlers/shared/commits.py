"""The committed offsets in requests: OffsetCommit, and TxnOffsetCommit for transactions."""

from ....protocol.api.offset_commit import (
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetCommitResponsePartition,
)
from ....protocol.api.txn_offset_commit import (
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
    TxnOffsetCommitResponsePartition,
)
from ....protocol.errors import ErrorCode
from ...group.offsets import Change, CommittedOffset
from ...metadata.image import TopicImage
from ...requests.context import Context
from .topics import find_topic


class RequestedCommits[ResultT: (OffsetCommitResponsePartition, TxnOffsetCommitResponsePartition)]:
    """The valid commits of a request, which are written together, and the results to respond."""

    def __init__(self, result_class: type[ResultT], context: Context) -> None:
        self.commits: list[Change] = []
        self._accepted: list[ResultT] = []
        self._result_class = result_class
        self._context = context

    def add_topic(
        self, topic: OffsetCommitRequestTopic | TxnOffsetCommitRequestTopic
    ) -> list[ResultT]:
        """Add the commits for a topic, and return the results of its partitions."""
        found = find_topic(self._context.controller.image, topic.name, topic.topic_id)
        results: list[ResultT] = []
        for partition in topic.partitions:
            commit = _read_commit(found, partition, self._context)
            result = self._result_class(
                partition_index=partition.partition_index,
                error_code=commit if isinstance(commit, ErrorCode) else ErrorCode.NONE,
            )
            results.append(result)
            if not isinstance(commit, ErrorCode):
                self.commits.append(commit)
                self._accepted.append(result)
        return results

    def finish(self, error: ErrorCode) -> None:
        """Set the result of the valid commits."""
        for result in self._accepted:
            result.error_code = error


def _read_commit(
    found: TopicImage | ErrorCode,
    requested: OffsetCommitRequestPartition | TxnOffsetCommitRequestPartition,
    context: Context,
) -> Change | ErrorCode:
    """Return the commit that is requested for a partition, or the reason to refuse it."""
    if isinstance(found, ErrorCode):
        return found
    if requested.partition_index not in found.partitions:
        return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    metadata = requested.committed_metadata or ""
    if len(metadata.encode()) > context.config.offset_metadata_max_bytes:
        return ErrorCode.OFFSET_METADATA_TOO_LARGE
    committed = CommittedOffset(
        requested.committed_offset,
        requested.committed_leader_epoch,
        metadata,
        context.clock.now_ms(),
        found.topic_id,
    )
    return Change((found.name, requested.partition_index), committed)
