"""ListPartitionReassignments: the reassignments in progress; the active controller answers."""

from ...protocol.api.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment,
    OngoingTopicReassignment,
)
from ..controller.command import CommandResult
from ..controller.reassignments import list_reassignments
from ..log.topic_partition import TopicPartition
from ..metadata.image import PartitionImage
from ..requests.context import Context
from ..requests.exchange import Exchange


async def handle(
    exchange: Exchange, request: ListPartitionReassignmentsRequest, context: Context
) -> ListPartitionReassignmentsResponse:
    """Return the reassignments in progress, of all partitions or of the requested ones."""
    del exchange
    wanted = _wanted(request)
    # A command without records: so the active controller answers, after all earlier commands.
    decision = await context.controller.submit(
        lambda image: CommandResult([], value=list_reassignments(image, wanted))
    )
    topics: dict[str, OngoingTopicReassignment] = {}
    ongoing: dict[TopicPartition, PartitionImage] = {} if decision.error_code else decision.value
    for (name, index), partition in ongoing.items():
        moving = OngoingPartitionReassignment(
            partition_index=index,
            replicas=list(partition.replicas),
            adding_replicas=list(partition.adding),
            removing_replicas=list(partition.removing),
        )
        topics.setdefault(name, OngoingTopicReassignment(name=name, partitions=[]))
        topics[name].partitions.append(moving)
    return ListPartitionReassignmentsResponse(
        error_code=decision.error_code,
        error_message=decision.error_code.message if decision.error_code else None,
        topics=list(topics.values()),
    )


def _wanted(request: ListPartitionReassignmentsRequest) -> list[TopicPartition] | None:
    if request.topics is None:
        return None
    return [(topic.name, index) for topic in request.topics for index in topic.partition_indexes]
