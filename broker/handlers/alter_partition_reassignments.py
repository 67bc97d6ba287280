"""AlterPartitionReassignments: move replicas to other brokers (KIP-455).

The response confirms that the controller has started the reassignments;
ListPartitionReassignments shows their progress.
"""

from ...protocol.api.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
    ReassignablePartitionResponse,
    ReassignableTopic,
    ReassignableTopicResponse,
)
from ...protocol.errors import ErrorCode, Refusal
from ..controller.command import CommandResult
from ..controller.reassignments import alter_reassignments
from ..log.topic_partition import TopicPartition
from ..metadata.image import Image
from ..requests.context import Context
from ..requests.exchange import Exchange

type Targets = dict[TopicPartition, tuple[int, ...] | None]
type Outcomes = dict[TopicPartition, Refusal | None]


async def handle(
    exchange: Exchange, request: AlterPartitionReassignmentsRequest, context: Context
) -> AlterPartitionReassignmentsResponse:
    """Start or cancel the reassignment of each partition; return one result per partition.

    Partitions succeed or fail independently.
    """
    del exchange
    targets = _targets(request)

    def decide(image: Image) -> CommandResult:
        refused = {} if request.allow_replication_factor_change else _resized(image, targets)
        wanted = {each: target for each, target in targets.items() if each not in refused}
        decision = alter_reassignments(image, context.config, wanted)
        return CommandResult(decision.records, value={**decision.value, **refused})

    decision = await context.controller.submit(decide)
    return AlterPartitionReassignmentsResponse(
        allow_replication_factor_change=request.allow_replication_factor_change,
        error_code=decision.error_code,
        error_message=decision.explanation,
        responses=[]
        if decision.error_code
        else [_answer(topic, decision.value) for topic in request.topics],
    )


def _targets(request: AlterPartitionReassignmentsRequest) -> Targets:
    return {
        (topic.name, each.partition_index): None if each.replicas is None else tuple(each.replicas)
        for topic in request.topics
        for each in topic.partitions
    }


def _resized(image: Image, targets: Targets) -> Outcomes:
    """Return errors for the partitions whose replication factor would change (KIP-860)."""
    outcomes: Outcomes = {}
    for (name, index), target in targets.items():
        topic = image.topics.get(name)
        partition = topic.partitions.get(index) if topic else None
        if partition is None or target is None:
            continue
        factor = len(set(partition.replicas) - set(partition.removing))
        if len(target) != factor:
            message = (
                f"the replication factor of {name}-{index} is {factor}, but the new assignment "
                f"has {len(target)} replicas"
            )
            outcomes[name, index] = Refusal(ErrorCode.INVALID_REPLICATION_FACTOR, message)
    return outcomes


def _answer(topic: ReassignableTopic, outcomes: Outcomes) -> ReassignableTopicResponse:
    answer = ReassignableTopicResponse(name=topic.name, partitions=[])
    for each in topic.partitions:
        refused = outcomes[topic.name, each.partition_index]
        answer.partitions.append(
            ReassignablePartitionResponse(
                partition_index=each.partition_index,
                error_code=ErrorCode.NONE if refused is None else refused.error_code,
                error_message=None if refused is None else refused.message,
            )
        )
    return answer
