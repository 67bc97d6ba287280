"""CreatePartitions: add partitions to topics; clients can use them when the response arrives."""

from collections import Counter

from ...protocol.api.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsResponse,
    CreatePartitionsTopic,
    CreatePartitionsTopicResult,
)
from ...protocol.errors import ErrorCode
from ..config.options import shown
from ..controller.command import CommandResult
from ..controller.topics import NewPartitions, create_partitions
from ..metadata.image import Image
from ..requests.context import Context
from ..requests.exchange import Exchange


async def handle(
    exchange: Exchange, request: CreatePartitionsRequest, context: Context
) -> CreatePartitionsResponse:
    """Add partitions to each topic; return one result per topic.

    Topics succeed or fail independently; one that is named twice is refused.
    """
    del exchange
    count = Counter(topic.name for topic in request.topics)
    results: list[CreatePartitionsTopicResult] = []
    for name, topic in {topic.name: topic for topic in request.topics}.items():
        if count[name] > 1:
            message = f"topic {shown(name)} appears {count[name]} times in the request"
            decision = CommandResult([], ErrorCode.INVALID_REQUEST, message)
        else:
            decision = await _create(topic, request.validate_only, context)
        result = CreatePartitionsTopicResult(
            name=name, error_code=decision.error_code, error_message=decision.explanation
        )
        results.append(result)
    return CreatePartitionsResponse(results=results)


async def _create(
    topic: CreatePartitionsTopic, validate_only: bool, context: Context
) -> CommandResult:
    assignments = topic.assignments
    if assignments is not None:
        assignments = [tuple(each.broker_ids) for each in assignments]
    new = NewPartitions(topic.name, topic.count, assignments)

    def decide(image: Image) -> CommandResult:
        decision = context.controller.replica_limits.check(image, create_partitions(image, new))
        return decision.without_records() if validate_only else decision

    return await context.controller.submit(decide)
