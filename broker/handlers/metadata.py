"""Metadata: brokers, topics and leaders. A request for an unknown topic may create it.

The number of topics is limited, because other requests wait meanwhile. The connection is closed if
a request names more than MAX_NAMED topics. At most MAX_CREATED topics are created per request; the
others are reported as unknown, and created when the client asks again. A topic that cannot be
created now, without a controller or with too few brokers, is reported as LEADER_NOT_AVAILABLE. So
is a topic whose name collides with that of another one; the log has the reason.
"""

from collections.abc import Coroutine, Sequence
from itertools import islice
from typing import Any

from ...protocol.api.metadata import (
    OPERATIONS_NOT_REQUESTED,
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)
from ...protocol.errors import ErrorCode
from ...protocol.primitives import ZERO_UUID
from ..controller.topics import refuse_new_name
from ..coordinator.registry import INTERNAL_TOPICS
from ..metadata.image import PartitionImage, TopicImage
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.forwarding import controller_of
from ..requests.permissions import CLUSTER, CREATE, DESCRIBE, FULL_ACCESS, TOPIC, Access
from ..runtime.step_type import Steps
from ..runtime.steps import finish
from .shared.cut_off import likely_leader
from .shared.topics import alive_endpoints, auto_create, find_topic, leader_of

ALL_TOPICS_BY_EMPTY_LIST = 0
FIRST_VERSION_WITH_NULL_NAME = 12
MAX_NAMED = 10_000
MAX_CREATED = 100

type Found = TopicImage | MetadataResponseTopic
"""A topic to describe, or the error for it."""


def handle(
    exchange: Exchange, request: MetadataRequest, context: Context
) -> Steps[MetadataResponse] | Coroutine[Any, Any, MetadataResponse] | None:
    """Return brokers, topics and leaders, at once unless they are many or must be created first.

    Returns None and closes the connection if the request names too many topics, or if the client
    should ask another broker because this one cannot learn of new leaders.
    """
    if context.replicas.faults.has_stale_metadata:
        exchange.close("the disk hangs, so the metadata of this broker may be out of date")
        return None
    count = len(request.topics or ())
    if count > MAX_NAMED:
        exchange.close(
            f"the Metadata request has {count} topics, which exceeds the limit of {MAX_NAMED}"
        )
        return None
    by_empty_list = exchange.version == ALL_TOPICS_BY_EMPTY_LIST and not request.topics
    if request.topics is None or by_empty_list:
        topics = [topic for _, topic in sorted(context.controller.image.topics.items())]
        if exchange.session.access is not FULL_ACCESS:
            return _describe_visible(exchange, request, context, topics)
        return _describe(exchange, request, context, topics)
    found = _find_all(exchange, request, context)
    missing = _topics_to_create(found, request, context)
    if missing:
        return _create_and_describe(exchange, request, context, missing)
    return _describe(exchange, request, context, found)


async def _describe_visible(
    exchange: Exchange, request: MetadataRequest, context: Context, topics: list[TopicImage]
) -> MetadataResponse:
    visible = await exchange.session.access.visible(TOPIC, topics, lambda topic: topic.name)
    return await finish(_describe(exchange, request, context, visible))


def _creates_topics(request: MetadataRequest, context: Context) -> bool:
    return context.config.auto_create_topics_enable and request.allow_auto_topic_creation


def _topics_to_create(found: list[Found], request: MetadataRequest, context: Context) -> list[str]:
    if not _creates_topics(request, context):
        return []
    missing = (
        each.name
        for each in found
        if isinstance(each, MetadataResponseTopic)
        and each.error_code == int(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        and each.name
        and each.name not in INTERNAL_TOPICS
    )
    return list(islice(missing, MAX_CREATED))


async def _create_and_describe(
    exchange: Exchange, request: MetadataRequest, context: Context, names: list[str]
) -> MetadataResponse:
    await auto_create(names, exchange, context)
    found = _find_all(exchange, request, context)
    missing = {name for name in names if name not in context.controller.image.topics}
    answer = await finish(_describe(exchange, request, context, found))
    for topic in answer.topics:
        if topic.name in missing:
            topic.error_code = ErrorCode.LEADER_NOT_AVAILABLE
    return answer


def _describe(
    exchange: Exchange, request: MetadataRequest, context: Context, found: Sequence[Found]
) -> Steps[MetadataResponse]:
    image, access = context.controller.image, exchange.session.access
    topics: list[MetadataResponseTopic] = []
    for topic in found:
        if isinstance(topic, TopicImage):
            topics.append((yield from _describe_topic(topic, request, exchange, context)))
        else:
            topics.append(topic)
    return MetadataResponse(
        brokers=[
            MetadataResponseBroker(node_id=each.node_id, host=each.host, port=each.port)
            for each in alive_endpoints(exchange, context)
        ],
        cluster_id=image.cluster_id,
        controller_id=controller_of(context),
        topics=topics,
        cluster_authorized_operations=(
            access.cluster_operations()
            if request.include_cluster_authorized_operations
            else OPERATIONS_NOT_REQUESTED
        ),
    )


def _find_all(exchange: Exchange, request: MetadataRequest, context: Context) -> list[Found]:
    # Describe a repeated topic only once: it may have thousands of partitions.
    named = {(wanted.name, wanted.topic_id): wanted for wanted in request.topics or ()}
    return [_find(exchange, wanted, request, context) for wanted in named.values()]


def _find(
    exchange: Exchange, wanted: MetadataRequestTopic, request: MetadataRequest, context: Context
) -> Found:
    name, access = wanted.name or "", exchange.session.access
    found = find_topic(context.controller.image, name, wanted.topic_id)
    if isinstance(found, TopicImage):
        found = access.refuse(DESCRIBE, TOPIC, found.name) or found
    elif wanted.topic_id == ZERO_UUID:
        found = _refuse_missing(name, _creates_topics(request, context), access, context)
    if isinstance(found, TopicImage):
        return found
    by_id = wanted.topic_id != ZERO_UUID and exchange.version >= FIRST_VERSION_WITH_NULL_NAME
    answer = MetadataResponseTopic(
        error_code=found, name=None if by_id else name, topic_id=wanted.topic_id, partitions=[]
    )
    is_missing = name and found != ErrorCode.TOPIC_AUTHORIZATION_FAILED
    if is_missing and request.include_topic_authorized_operations:
        answer.topic_authorized_operations = access.operations(TOPIC, name)
    return answer


def _refuse_missing(name: str, creates: bool, access: Access, context: Context) -> ErrorCode:
    """Return the error for a name without a topic; only an unknown topic may be created."""
    error = access.refuse(DESCRIBE, TOPIC, name)
    if not error and creates and not access.allows(CREATE, CLUSTER):
        error = access.refuse(CREATE, TOPIC, name)
    if not error and refuse_new_name(context.config, name) is not None:
        error = ErrorCode.INVALID_TOPIC_EXCEPTION
    return error or ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


def _describe_topic(
    topic: TopicImage, request: MetadataRequest, exchange: Exchange, context: Context
) -> Steps[MetadataResponseTopic]:
    partitions: list[MetadataResponsePartition] = []
    for index in sorted(topic.partitions):
        partitions.append(
            _describe_partition(topic.name, topic.partitions[index], exchange, context)
        )
        yield 1
    return MetadataResponseTopic(
        error_code=ErrorCode.NONE,
        name=topic.name,
        topic_id=topic.topic_id,
        is_internal=topic.name in INTERNAL_TOPICS,
        partitions=partitions,
        topic_authorized_operations=(
            exchange.session.access.operations(TOPIC, topic.name)
            if request.include_topic_authorized_operations
            else OPERATIONS_NOT_REQUESTED
        ),
    )


def _describe_partition(
    topic: str, partition: PartitionImage, exchange: Exchange, context: Context
) -> MetadataResponsePartition:
    error_code, leader, offline = leader_of(topic, partition, context)
    return MetadataResponsePartition(
        error_code=error_code,
        partition_index=partition.index,
        leader_id=leader if error_code else likely_leader(partition, exchange, context),
        leader_epoch=partition.leader_epoch,
        replica_nodes=list(partition.replicas),
        isr_nodes=list(partition.isr),
        offline_replicas=offline,
    )
