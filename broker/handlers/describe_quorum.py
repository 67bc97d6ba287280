"""DescribeQuorum: the leader of the controllers, and the progress of each voter and observer.

Only the active controller can answer; others return NOT_LEADER_OR_FOLLOWER. As in Kafka, a request
may name only partition 0 of the metadata topic. A node with a new disk is an observer with the id
of a voter until it gets the vote (KIP-853).
"""

from ...protocol.api.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    Listener,
    Node,
    PartitionData,
    ReplicaState,
    TopicData,
)
from ...protocol.errors import ErrorCode
from ...protocol.primitives import ZERO_UUID
from ...protocol.topic_names import METADATA_TOPIC
from ..log.checkpoints import decode_uuid
from ..raft.driver import RaftDriver
from ..raft.messages import UNKNOWN_OFFSET, ReplicaKey
from ..requests.context import Context
from ..requests.exchange import Exchange

UNKNOWN_TIME = -1
CONTROLLER_LISTENER = "CONTROLLER"
"""The name that responses give to the controllers' listener; it is the usual one in Kafka."""


def handle(
    exchange: Exchange, request: DescribeQuorumRequest, context: Context
) -> DescribeQuorumResponse:
    """Return the leader and the progress of each voter and observer, or an error."""
    named = [
        (topic.topic_name, each.partition_index)
        for topic in request.topics
        for each in topic.partitions
    ]
    if named != [(METADATA_TOPIC, 0)]:
        return _refuse(request, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    controller = context.controller
    if not controller.is_active:
        return _refuse(request, ErrorCode.NOT_LEADER_OR_FOLLOWER)
    partition = _partition(controller.quorum, context.clock.now_ms())
    voters = controller.voters or {partition.leader_id: context.control_address_for(exchange)}
    return DescribeQuorumResponse(
        error_code=ErrorCode.NONE,
        topics=[TopicData(topic_name=METADATA_TOPIC, partitions=[partition])],
        nodes=[_node(each, *address) for each, address in sorted(voters.items())],
    )


def _partition(quorum: RaftDriver, now_ms: int) -> PartitionData:
    """Return the quorum's state as its leader, this node, knows it; `now_ms` is wall clock time."""
    voters = {
        each: _state(ReplicaKey(each, disk), UNKNOWN_OFFSET, UNKNOWN_TIME, UNKNOWN_TIME)
        for each, disk in quorum.voters.items()
    }
    voters[quorum.me.node_id] = _state(quorum.me, quorum.end_offset, now_ms, now_ms)
    observers: list[ReplicaState] = []
    for node, progress in sorted(quorum.progress()):
        fetched_ms = now_ms - quorum.elapsed_ms(progress.fetched_ms)
        caught_up_ms = UNKNOWN_TIME
        if progress.caught_up_ms:
            caught_up_ms = now_ms - quorum.elapsed_ms(progress.caught_up_ms)
        state = _state(node, progress.end_offset, fetched_ms, caught_up_ms)
        if quorum.is_voter(node):
            voters[node.node_id] = state
        else:
            observers.append(state)
    return PartitionData(
        partition_index=0,
        error_code=ErrorCode.NONE,
        leader_id=quorum.leader_id,
        leader_epoch=quorum.epoch,
        high_watermark=quorum.high_watermark,
        current_voters=list(voters.values()),
        observers=observers,
    )


def _state(node: ReplicaKey, end_offset: int, fetched_ms: int, caught_up_ms: int) -> ReplicaState:
    return ReplicaState(
        replica_id=node.node_id,
        replica_directory_id=decode_uuid(node.directory_id) if node.directory_id else ZERO_UUID,
        log_end_offset=end_offset,
        last_fetch_timestamp=fetched_ms,
        last_caught_up_timestamp=caught_up_ms,
    )


def _node(voter_id: int, host: str, port: int) -> Node:
    listener = Listener(name=CONTROLLER_LISTENER, host=host, port=port)
    return Node(node_id=voter_id, listeners=[listener])


def _refuse(request: DescribeQuorumRequest, error: ErrorCode) -> DescribeQuorumResponse:
    return DescribeQuorumResponse(
        error_code=ErrorCode.NONE,
        topics=[
            TopicData(
                topic_name=topic.topic_name,
                partitions=[
                    PartitionData(
                        partition_index=each.partition_index,
                        error_code=error,
                        error_message=error.message,
                        leader_id=0,
                        leader_epoch=0,
                        high_watermark=0,
                        current_voters=[],
                        observers=[],
                    )
                    for each in topic.partitions
                ],
            )
            for topic in request.topics
        ],
        nodes=[],
    )
