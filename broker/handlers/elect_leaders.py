"""ElectLeaders: elect the leaders of partitions (KIP-183, KIP-460).

The active controller answers. A request for some partitions gets a result for each of them; a
request for all partitions gets results for those that needed an election.
"""

import asyncio
from collections.abc import Mapping

from ...protocol.api.elect_leaders import (
    ElectionType,
    ElectLeadersRequest,
    ElectLeadersResponse,
    PartitionResult,
    ReplicaElectionResult,
)
from ...protocol.errors import ErrorCode
from ..controller.command import CommandResult
from ..controller.controller import Controller
from ..controller.elections import elect_leaders
from ..controller.partitions import Election
from ..log.topic_partition import TopicPartition
from ..metadata.image import Image
from ..requests.context import Context
from ..requests.exchange import Exchange

REPORT_CHECKS = 20
REPORT_CHECK_INTERVAL_S = 0.1
type Outcomes = dict[TopicPartition, ErrorCode]
_ELECTIONS: Mapping[int, Election] = {
    ElectionType.PREFERRED: Election.PREFERRED,
    ElectionType.UNCLEAN: Election.UNCLEAN,
}


async def handle(
    exchange: Exchange, request: ElectLeadersRequest, context: Context
) -> ElectLeadersResponse:
    """Elect leaders for the requested partitions, in one command; return a result for each."""
    del exchange
    partitions = _partitions(request)
    election = _ELECTIONS.get(request.election_type)
    if election is None:
        decision = CommandResult([], ErrorCode.INVALID_REQUEST)
    else:
        log_ends = context.controller.log_ends
        if election is Election.UNCLEAN:
            await _wait_for_reports(context.controller)
        decision = await context.controller.submit(
            lambda image: elect_leaders(image, context.config, partitions, election, log_ends)
        )
    outcomes: Outcomes = decision.value or {}
    if request.topic_partitions is None:
        asked = _by_topic(context.controller.image, outcomes)
    else:
        asked = [(topic.topic, topic.partitions) for topic in request.topic_partitions]
    return ElectLeadersResponse(
        error_code=decision.error_code,
        replica_election_results=[
            ReplicaElectionResult(
                topic=name,
                partition_result=[
                    _result(index, outcomes.get((name, index), decision.error_code))
                    for index in indexes
                ],
            )
            for name, indexes in asked
        ],
    )


async def _wait_for_reports(controller: Controller) -> None:
    """Give brokers that have just started a moment to report the ends of their logs."""
    for _ in range(REPORT_CHECKS):
        if not controller.log_ends.expects_reports(controller.image):
            return
        await asyncio.sleep(REPORT_CHECK_INTERVAL_S)


def _partitions(request: ElectLeadersRequest) -> list[TopicPartition] | None:
    if request.topic_partitions is None:
        return None
    return [
        (topic.topic, index) for topic in request.topic_partitions for index in topic.partitions
    ]


def _by_topic(image: Image, outcomes: Outcomes) -> list[tuple[str, list[int]]]:
    """Return each topic's name with the indexes of its partitions in `outcomes`, maybe none."""
    indexes: dict[str, list[int]] = {name: [] for name in image.topics}
    for name, index in outcomes:
        indexes.setdefault(name, []).append(index)
    return list(indexes.items())


def _result(index: int, error: ErrorCode) -> PartitionResult:
    return PartitionResult(
        partition_id=index, error_code=error, error_message=error.message if error else None
    )
