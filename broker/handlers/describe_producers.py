"""DescribeProducers: the producers that a replica (leader or follower) remembers.

`last_timestamp` is the broker's time of the last batch or marker, because this time determines when
the broker forgets a producer; in Kafka it is the timestamp of the last record.
"""

from ...protocol.api.describe_producers import (
    DescribeProducersRequest,
    DescribeProducersResponse,
    PartitionResponse,
    ProducerState,
    TopicResponse,
)
from ...protocol.errors import ErrorCode
from ...protocol.topic_names import refuse_topic_name
from ..replica.manager import Unserved
from ..replica.partition import Partition
from ..replica.producers import NO_SEQUENCE, TransactionState
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..runtime.step_type import Steps
from ..runtime.steps import collect
from .shared.topics import look_up


def handle(
    exchange: Exchange, request: DescribeProducersRequest, context: Context
) -> Steps[DescribeProducersResponse]:
    """Return the producers of each requested partition, in the order of the request.

    A partition that is repeated gets one result.
    """
    del exchange
    wanted: dict[str, dict[int, None]] = {}
    for topic in request.topics:
        wanted.setdefault(topic.name, {}).update(dict.fromkeys(topic.partition_indexes))
    topics = [TopicResponse(name=name, partitions=[]) for name in wanted]
    for topic in topics:
        reason = refuse_topic_name(topic.name)
        for index in wanted[topic.name]:
            partition = look_up(topic.name, index, context)
            topic.partitions.append((yield from _describe_partition(index, partition, reason)))
            yield 1
    return DescribeProducersResponse(topics=topics)


def _describe_partition(
    index: int, partition: Partition | Unserved, reason: str | None
) -> Steps[PartitionResponse]:
    answer = PartitionResponse(
        partition_index=index, error_code=ErrorCode.NONE, active_producers=[]
    )
    if reason is not None:
        answer.error_code, answer.error_message = ErrorCode.INVALID_TOPIC_EXCEPTION, reason
    elif isinstance(partition, Unserved):
        answer.error_code = partition.error_code
        answer.error_message = partition.message or partition.error_code.message
    else:
        answer.active_producers = yield from _producers(partition)
    return answer


def _producers(partition: Partition) -> Steps[list[ProducerState]]:
    return collect(
        ProducerState(
            producer_id=producer_id,
            producer_epoch=producer.epoch,
            last_sequence=producer.batches[-1].last_sequence if producer.batches else NO_SEQUENCE,
            last_timestamp=producer.seen_ms,
            coordinator_epoch=state.coordinator_epoch,
            current_txn_start_offset=state.first_offset,
        )
        for producer_id, producer in list(partition.producers.items())
        for state in (producer.transaction or TransactionState(),)
    )
