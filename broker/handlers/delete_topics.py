"""DeleteTopics: delete topics by name, or from version 6 on by topic id (KIP-516)."""

from functools import partial

from ...protocol.api.delete_topics import (
    DeleteTopicsRequest,
    DeleteTopicsResponse,
    DeleteTopicsResponseTopic,
)
from ...protocol.errors import ErrorCode
from ...protocol.primitives import ZERO_UUID
from ..controller.command import CommandResult
from ..controller.topics import delete_topic
from ..metadata.image import Image
from ..requests.context import Context
from ..requests.exchange import Exchange
from .shared.topics import change_topics, find_topic

FIRST_VERSION_WITH_DELETION_DISABLED = 3


async def handle(
    exchange: Exchange, request: DeleteTopicsRequest, context: Context
) -> DeleteTopicsResponse:
    """Delete topics; return one result per topic, in the same order; repeated ones are refused."""
    wanted = [(name, ZERO_UUID) for name in request.topic_names]
    wanted += [(topic.name, topic.topic_id) for topic in request.topics]
    if not context.config.delete_topic_enable:
        return DeleteTopicsResponse(
            responses=[_disabled(name, topic_id, exchange.version) for name, topic_id in wanted]
        )
    image = context.controller.image
    named: dict[bytes | str | None, list[tuple[str | None, bytes]]] = {}
    for name, topic_id in wanted:
        found = find_topic(image, name or "", topic_id)
        identity = (name or topic_id) if isinstance(found, ErrorCode) else found.topic_id
        named.setdefault(identity, []).append((name, topic_id))
    answers = [_answer_for(names) for names in named.values()]
    valid = [each for each in answers if not each.error_code]
    changes = [(each.name or each.topic_id.hex(), partial(_decide, each)) for each in valid]
    for answer, decision in zip(valid, await change_topics(changes, context), strict=True):
        answer.error_code, answer.error_message = decision.error_code, decision.explanation
    return DeleteTopicsResponse(responses=answers)


def _disabled(name: str | None, topic_id: bytes, version: int) -> DeleteTopicsResponseTopic:
    error_code = ErrorCode.TOPIC_DELETION_DISABLED
    if version < FIRST_VERSION_WITH_DELETION_DISABLED:
        error_code = ErrorCode.INVALID_REQUEST
    return DeleteTopicsResponseTopic(name=name, topic_id=topic_id, error_code=error_code)


def _refused(name: str | None, topic_id: bytes, message: str) -> DeleteTopicsResponseTopic:
    return DeleteTopicsResponseTopic(
        name=name,
        topic_id=topic_id,
        error_code=ErrorCode.INVALID_REQUEST,
        error_message=message,
    )


def _refused_as_repeated(names: list[tuple[str | None, bytes]]) -> DeleteTopicsResponseTopic:
    name = next((name for name, _ in names if name is not None), None)
    topic_id = max(topic_id for _, topic_id in names)
    return _refused(name, topic_id, f"the topic appears {len(names)} times in the request")


def _answer_for(names: list[tuple[str | None, bytes]]) -> DeleteTopicsResponseTopic:
    """Return the answer for all mentions of one topic; it has an error if they are invalid."""
    if len(names) > 1:
        return _refused_as_repeated(names)
    name, topic_id = names[0]
    if (name is None) == (topic_id == ZERO_UUID):
        return _refused(name, topic_id, "specify a topic by either its name or its id")
    return DeleteTopicsResponseTopic(name=name, topic_id=topic_id, error_code=ErrorCode.NONE)


def _decide(answer: DeleteTopicsResponseTopic, image: Image) -> CommandResult:
    """Delete the topic of an answer, and complete that with the topic's name and id."""
    found = find_topic(image, answer.name or "", answer.topic_id)
    if isinstance(found, ErrorCode):
        return CommandResult([], found)
    answer.name, answer.topic_id = found.name, found.topic_id
    return delete_topic(image, found.topic_id)
