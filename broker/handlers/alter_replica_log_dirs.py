"""AlterReplicaLogDirs: accepts only the present directory, since a broker has just one."""

from os.path import abspath

from ...protocol.api.alter_replica_log_dirs import (
    AlterReplicaLogDirPartitionResult,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
    AlterReplicaLogDirTopic,
    AlterReplicaLogDirTopicResult,
)
from ...protocol.errors import ErrorCode
from ..replica.partition import Partition
from ..requests.context import Context
from ..requests.exchange import Exchange


def handle(
    exchange: Exchange, request: AlterReplicaLogDirsRequest, context: Context
) -> AlterReplicaLogDirsResponse:
    """Accept the present directory of each replica; return an error for any other directory."""
    del exchange
    ours = abspath(context.store.data_dir)
    return AlterReplicaLogDirsResponse(
        results=[
            _answer(topic, directory.path == ours, context)
            for directory in request.dirs
            for topic in directory.topics
        ]
    )


def _answer(
    topic: AlterReplicaLogDirTopic, is_ours: bool, context: Context
) -> AlterReplicaLogDirTopicResult:
    find = context.replicas.find
    return AlterReplicaLogDirTopicResult(
        topic_name=topic.name,
        partitions=[
            AlterReplicaLogDirPartitionResult(
                partition_index=index, error_code=_error_code(is_ours, find(topic.name, index))
            )
            for index in topic.partitions
        ],
    )


def _error_code(is_ours: bool, partition: Partition | None) -> ErrorCode:
    if not is_ours:
        return ErrorCode.LOG_DIR_NOT_FOUND
    return ErrorCode.REPLICA_NOT_AVAILABLE if partition is None else ErrorCode.NONE
