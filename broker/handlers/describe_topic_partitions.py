"""DescribeTopicPartitions: topics page by page, sorted by name (KIP-966).

A page has a limited number of partitions; the cursor names the first partition of the next page.
"""

from ...protocol.api.describe_topic_partitions import (
    Cursor,
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponsePartition,
    DescribeTopicPartitionsResponseTopic,
)
from ...protocol.errors import ErrorCode
from ...protocol.topic_names import refuse_topic_name
from ..coordinator.registry import INTERNAL_TOPICS
from ..metadata.image import Image, PartitionImage, TopicImage
from ..raft.messages import NO_NODE
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.permissions import DESCRIBE, TOPIC
from .shared.topics import leader_of

MAX_PARTITIONS_PER_PAGE = 2000


async def handle(
    exchange: Exchange, request: DescribeTopicPartitionsRequest, context: Context
) -> DescribeTopicPartitionsResponse:
    """Return the page of topics and partitions that begins at the request's cursor."""
    image, access = context.controller.image, exchange.session.access
    if not _is_within(request.cursor, {topic.name for topic in request.topics}):
        refused = [_refused(topic.name, ErrorCode.INVALID_REQUEST) for topic in request.topics]
        return DescribeTopicPartitionsResponse(topics=refused)
    names = _names(request, image)
    visible = await access.visible(TOPIC, names)
    answer = _page(visible, request, context)
    for topic in answer.topics:
        topic.topic_authorized_operations = access.operations(TOPIC, topic.name or "")
    if request.topics:
        for name in sorted(set(names) - set(visible)):
            if error := access.refuse(DESCRIBE, TOPIC, name):
                answer.topics.append(_refused(name, error))
    return answer


def _page(
    names: list[str], request: DescribeTopicPartitionsRequest, context: Context
) -> DescribeTopicPartitionsResponse:
    left = max(1, min(request.response_partition_limit, MAX_PARTITIONS_PER_PAGE))
    answer = DescribeTopicPartitionsResponse(topics=[])
    for name in names:
        first = _first_index(request.cursor, name)
        if left == 0:
            answer.next_cursor = Cursor(topic_name=name, partition_index=first)
            break
        topic = context.controller.image.topics.get(name)
        if topic is None:
            answer.topics.append(_missing(name))
            continue
        page = sorted(index for index in topic.partitions if index >= first)
        answer.topics.append(_describe(topic, page[:left], context))
        if len(page) > left:
            answer.next_cursor = Cursor(topic_name=name, partition_index=page[left])
            break
        left -= len(page)
    return answer


def _is_within(cursor: Cursor | None, names: set[str]) -> bool:
    """Whether the cursor is valid: a partition of a requested topic."""
    return (
        cursor is None or not names or (cursor.topic_name in names and cursor.partition_index >= 0)
    )


def _names(request: DescribeTopicPartitionsRequest, image: Image) -> list[str]:
    names = sorted({topic.name for topic in request.topics} or image.topics)
    start = request.cursor.topic_name if request.cursor else ""
    return [name for name in names if name >= start]


def _first_index(cursor: Cursor | None, name: str) -> int:
    return cursor.partition_index if cursor and cursor.topic_name == name else 0


def _missing(name: str) -> DescribeTopicPartitionsResponseTopic:
    is_allowed = refuse_topic_name(name) is None
    unknown, invalid = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.INVALID_TOPIC_EXCEPTION
    return _refused(name, unknown if is_allowed else invalid)


def _refused(name: str, error_code: ErrorCode) -> DescribeTopicPartitionsResponseTopic:
    return DescribeTopicPartitionsResponseTopic(error_code=error_code, name=name, partitions=[])


def _describe(
    topic: TopicImage, indexes: list[int], context: Context
) -> DescribeTopicPartitionsResponseTopic:
    return DescribeTopicPartitionsResponseTopic(
        error_code=ErrorCode.NONE,
        name=topic.name,
        topic_id=topic.topic_id,
        is_internal=topic.name in INTERNAL_TOPICS,
        partitions=[
            _describe_partition(topic.name, topic.partitions[index], context) for index in indexes
        ],
    )


def _describe_partition(
    topic: str, partition: PartitionImage, context: Context
) -> DescribeTopicPartitionsResponsePartition:
    error_code, leader, offline = leader_of(topic, partition, context)
    last_known = partition.last_known_leader
    return DescribeTopicPartitionsResponsePartition(
        error_code=error_code,
        partition_index=partition.index,
        leader_id=leader,
        leader_epoch=partition.leader_epoch,
        replica_nodes=list(partition.replicas),
        isr_nodes=list(partition.isr),
        eligible_leader_replicas=list(partition.elr),
        last_known_elr=[] if last_known == NO_NODE else [last_known],
        offline_replicas=offline,
    )
