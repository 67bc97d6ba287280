"""DescribeLogDirs: the data directory, the sizes of its partitions, and the free disk space."""

from os.path import abspath

from ...protocol.api.describe_log_dirs import (
    DescribeLogDirsPartition,
    DescribeLogDirsRequest,
    DescribeLogDirsResponse,
    DescribeLogDirsResult,
    DescribeLogDirsTopic,
)
from ...protocol.errors import ErrorCode
from ..log.files import StorageError
from ..replica.manager import ReplicaManager
from ..replica.partition import Partition
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..runtime.step_type import Steps


def handle(
    exchange: Exchange, request: DescribeLogDirsRequest, context: Context
) -> Steps[DescribeLogDirsResponse]:
    """Return the size of each requested partition; those without a replica here are omitted."""
    del exchange
    directory = DescribeLogDirsResult(
        error_code=ErrorCode.NONE, log_dir=abspath(context.store.data_dir), topics=[]
    )
    try:
        directory.total_bytes, directory.usable_bytes = context.store.volume_space()
    except StorageError:
        directory.error_code = ErrorCode.KAFKA_STORAGE_ERROR
    else:
        directory.topics = yield from _topics(request, context.replicas)
    return DescribeLogDirsResponse(results=[directory])


def _topics(
    request: DescribeLogDirsRequest, replicas: ReplicaManager
) -> Steps[list[DescribeLogDirsTopic]]:
    if request.topics is None:
        wanted = replicas.partitions.keys()
    else:
        wanted = {(topic.topic, index) for topic in request.topics for index in topic.partitions}
    topics: dict[str, DescribeLogDirsTopic] = {}
    for name, index in sorted(wanted):
        if (partition := replicas.partitions.get((name, index))) is not None:
            topic = topics.setdefault(name, DescribeLogDirsTopic(name=name, partitions=[]))
            topic.partitions.append(_describe(partition))
        yield 1
    return list(topics.values())


def _describe(partition: Partition) -> DescribeLogDirsPartition:
    return DescribeLogDirsPartition(
        partition_index=partition.index,
        partition_size=partition.log.size_bytes,
        offset_lag=0,  # As in Kafka: a replica never lags behind the high watermark it knows.
        is_future_key=False,
    )
