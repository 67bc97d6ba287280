"""CreateTopics: create topics independently of each other; usable when the response arrives."""

import logging
from collections import Counter
from dataclasses import replace

from ...protocol.api.create_topics import (
    CreateTopicsRequest,
    CreateTopicsRequestTopic,
    CreateTopicsResponse,
    CreateTopicsResponseConfig,
    CreateTopicsResponseTopic,
)
from ...protocol.errors import ErrorCode
from ...protocol.primitives import ZERO_UUID
from ..config.options import shown, warn_of_no_effect
from ..config.topic import TopicConfig
from ..controller.command import CommandResult
from ..controller.topics import NewTopic, create_topic
from ..metadata.image import Image, TopicImage
from ..metadata.records import PartitionCreated, TopicCreated
from ..raft.records import MetadataRecord
from ..requests.context import Context
from ..requests.exchange import Exchange
from ..requests.permissions import DESCRIBE_CONFIGS, TOPIC
from .shared.configs import ConfigEntry, topic_entries

log = logging.getLogger("minikafka.create_topics")


async def handle(
    exchange: Exchange, request: CreateTopicsRequest, context: Context
) -> CreateTopicsResponse:
    """Create topics, or only check them with `validate_only`; return one result per topic."""
    count = Counter(topic.name for topic in request.topics)
    answers: list[CreateTopicsResponseTopic] = []
    for name, topic in {topic.name: topic for topic in request.topics}.items():
        if exchange.is_lost:
            break
        if count[name] > 1:
            message = f"topic {shown(name)} appears {count[name]} times in the request"
            answers.append(_refused(name, ErrorCode.INVALID_REQUEST, message))
        else:
            answer = await _create(topic, request.validate_only, context)
            if not exchange.session.access.allows(DESCRIBE_CONFIGS, TOPIC, name):
                _hide_configs(answer)
            answers.append(answer)
    return CreateTopicsResponse(topics=answers)


async def _create(
    topic: CreateTopicsRequestTopic, validate_only: bool, context: Context
) -> CreateTopicsResponseTopic:
    new = _new_topic(topic)
    if len(new.assignments or ()) != len(topic.assignments):
        message = "a partition appears more than once in the replica assignments"
        return _refused(topic.name, ErrorCode.INVALID_REPLICA_ASSIGNMENT, message)

    def decide(image: Image) -> CommandResult:
        decision = create_topic(image, context.config, new, context.controller.random)
        decision = context.controller.replica_limits.check(image, decision)  # If it only validates.
        # The response describes the new topic by these records, whether or not they are committed.
        answer = replace(decision, value=decision.records)
        return answer.without_records() if validate_only else answer

    decision = await context.controller.submit(decide)
    if decision.error_code:
        return _refused(topic.name, decision.error_code, decision.message)
    for warning in warn_of_no_effect(TopicConfig, new.configs or {}, context.config.flush):
        log.warning("topic %s: %s", topic.name, warning)
    answer = _created(decision.value, context)
    if validate_only:
        answer.topic_id = ZERO_UUID
    return answer


def _new_topic(topic: CreateTopicsRequestTopic) -> NewTopic:
    assignments = {each.partition_index: tuple(each.broker_ids) for each in topic.assignments}
    configs = {each.name: each.value for each in topic.configs}
    return NewTopic(
        topic.name, topic.num_partitions, topic.replication_factor, assignments, configs
    )


def _created(records: list[MetadataRecord], context: Context) -> CreateTopicsResponseTopic:
    created = next(each for each in records if isinstance(each, TopicCreated))
    partitions = [each for each in records if isinstance(each, PartitionCreated)]
    topic = TopicImage(created.name, created.topic_id, dict(created.configs))
    return CreateTopicsResponseTopic(
        name=topic.name,
        topic_id=topic.topic_id,
        error_code=ErrorCode.NONE,
        num_partitions=len(partitions),
        replication_factor=len(partitions[0].replicas),
        configs=[_answer(entry) for entry in topic_entries(context.live, topic)],
    )


def _hide_configs(answer: CreateTopicsResponseTopic) -> None:
    if not answer.error_code:
        answer.topic_config_error_code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
        answer.num_partitions, answer.replication_factor, answer.configs = -1, -1, []


def _answer(entry: ConfigEntry) -> CreateTopicsResponseConfig:
    return CreateTopicsResponseConfig(
        name=entry.name,
        value=entry.value,
        read_only=entry.is_read_only,
        config_source=entry.source,
        is_sensitive=False,
    )


def _refused(name: str, error_code: ErrorCode, message: str | None) -> CreateTopicsResponseTopic:
    return CreateTopicsResponseTopic(
        name=name, error_code=error_code, error_message=message, configs=[]
    )
