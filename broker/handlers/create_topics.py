"""CreateTopics: create topics independently of each other; usable when the response arrives."""

import asyncio
import logging
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from functools import lru_cache, partial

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
from .shared.topics import change_topics

type Describe = Callable[[tuple[tuple[str, str], ...]], list[CreateTopicsResponseConfig]]
"""Returns all configs of a topic that has these configs of its own."""

log = logging.getLogger("minikafka.create_topics")


async def handle(
    exchange: Exchange, request: CreateTopicsRequest, context: Context
) -> CreateTopicsResponse:
    """Create topics, or only check them with `validate_only`; return one result per topic."""
    count = Counter(topic.name for topic in request.topics)
    topics = list({topic.name: topic for topic in request.topics}.values())

    def decide(topic: CreateTopicsRequestTopic, image: Image) -> CommandResult:
        if (times := count[topic.name]) > 1:
            message = f"topic {shown(topic.name)} appears {times} times in the request"
            return CommandResult([], ErrorCode.INVALID_REQUEST, message)
        decision = _decide(image, topic, context)
        return decision.without_records() if request.validate_only else decision

    changes = [(topic.name, partial(decide, topic)) for topic in topics]
    decisions = await change_topics(changes, context, lambda: not exchange.is_lost)
    answers: list[CreateTopicsResponseTopic] = []
    describe = lru_cache(1)(partial(_all_configs, context))  # Most topics of a request are alike.
    for topic, decision in zip(topics, decisions, strict=False):
        answers.append(answer := _answer_for(topic, decision, describe, context))
        if request.validate_only:
            answer.topic_id = ZERO_UUID
        if not exchange.session.access.allows(DESCRIBE_CONFIGS, TOPIC, topic.name):
            _hide_configs(answer)
        await asyncio.sleep(0)  # An answer lists all configs of its topic.
    return CreateTopicsResponse(topics=answers)


def _decide(image: Image, topic: CreateTopicsRequestTopic, context: Context) -> CommandResult:
    new = _new_topic(topic)
    if len(new.assignments or ()) != len(topic.assignments):
        message = "a partition appears more than once in the replica assignments"
        return CommandResult([], ErrorCode.INVALID_REPLICA_ASSIGNMENT, message)
    decision = create_topic(image, context.config, new, context.controller.random)
    decision = context.controller.replica_limits.check(image, decision)  # If it only validates.
    # The response describes the new topic by these records, whether or not they are committed.
    return replace(decision, value=decision.records)


def _answer_for(
    topic: CreateTopicsRequestTopic, decision: CommandResult, describe: Describe, context: Context
) -> CreateTopicsResponseTopic:
    if decision.error_code:
        return _refused(topic.name, decision.error_code, decision.message)
    configs = {each.name: each.value for each in topic.configs}
    for warning in warn_of_no_effect(TopicConfig, configs, context.config.flush):
        log.warning("topic %s: %s", topic.name, warning)
    return _created(decision.value, describe)


def _new_topic(topic: CreateTopicsRequestTopic) -> NewTopic:
    assignments = {each.partition_index: tuple(each.broker_ids) for each in topic.assignments}
    configs = {each.name: each.value for each in topic.configs}
    return NewTopic(
        topic.name, topic.num_partitions, topic.replication_factor, assignments, configs
    )


def _created(records: list[MetadataRecord], describe: Describe) -> CreateTopicsResponseTopic:
    created = next(each for each in records if isinstance(each, TopicCreated))
    partitions = [each for each in records if isinstance(each, PartitionCreated)]
    return CreateTopicsResponseTopic(
        name=created.name,
        topic_id=created.topic_id,
        error_code=ErrorCode.NONE,
        num_partitions=len(partitions),
        replication_factor=len(partitions[0].replicas),
        configs=describe(tuple(created.configs.items())),
    )


def _all_configs(
    context: Context, own: tuple[tuple[str, str], ...]
) -> list[CreateTopicsResponseConfig]:
    topic = TopicImage("", ZERO_UUID, dict(own))
    return [_answer(entry) for entry in topic_entries(context.live, topic)]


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
