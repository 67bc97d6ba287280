"""Requests of the admin client about partitions, the quorum and brokers, with scripted brokers."""

import pytest

from minikafka import ElectionType, KafkaError, NewTopic, Producer, TopicPartition
from minikafka.client.admin import PartitionReassignment, QuorumReplica
from minikafka.client.administration.topics import HIGH_WATERMARK
from minikafka.client.errors import UnsupportedByCluster
from minikafka.protocol.api.describe_quorum import (
    DescribeQuorumResponse,
    Listener,
    Node,
    PartitionData,
    ReplicaState,
    TopicData,
)
from minikafka.protocol.api.elect_leaders import ElectLeadersRequest, ElectLeadersResponse
from minikafka.protocol.api.elect_leaders import TopicPartitions as ElectedPartitions
from minikafka.protocol.api.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment,
    OngoingTopicReassignment,
)
from minikafka.protocol.api.unregister_broker import (
    UnregisterBrokerRequest,
    UnregisterBrokerResponse,
)
from minikafka.protocol.errors import ErrorCode

from ...transport.scripted_broker import HANG_UP, METADATA, ScriptedBroker, response_to
from ..cluster import admin_at
from ..coordination import serve_up_to

DELETE_RECORDS, ELECT_LEADERS, ALTER_REASSIGNMENTS, LIST_REASSIGNMENTS = 21, 43, 45, 46
DESCRIBE_QUORUM, DESCRIBE_CLUSTER, UNREGISTER_BROKER = 55, 60, 64
T0, T1, T2 = (TopicPartition("t", index) for index in range(3))
ELECTED = {0: ErrorCode.NONE, 1: ErrorCode.ELECTION_NOT_NEEDED, 2: ErrorCode.NONE}


def elected(request: ElectLeadersRequest, codes: dict[int, ErrorCode]) -> ElectLeadersResponse:
    """Respond for each requested partition, or for those in the table."""
    if request.topic_partitions is None:
        everything = ElectedPartitions(topic="t", partitions=list(codes))
        request = ElectLeadersRequest(topic_partitions=[everything])
    return response_to(request, error_code=codes.get)


async def test_partitions_with_a_new_leader_are_returned_and_the_others_are_no_error(scripted):
    scripted.handlers[ELECT_LEADERS] = lambda asked: elected(asked, ELECTED)
    async with admin_at(scripted) as admin:
        assert await admin.elect_leaders(ElectionType.UNCLEAN, [T2, T1, T0]) == [T0, T2]
        assert await admin.elect_leaders(ElectionType.PREFERRED) == [T0, T2]
    first, second = scripted.requests_of(ELECT_LEADERS)
    assert (first.election_type, second.election_type) == (1, 0)
    assert first.topic_partitions[0].partitions == [0, 1, 2]
    assert second.topic_partitions is None


async def test_an_error_names_a_partition_without_an_eligible_leader(scripted):
    codes = ELECTED | {1: ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE}
    scripted.handlers[ELECT_LEADERS] = lambda asked: elected(asked, codes)
    async with admin_at(scripted) as admin:
        with pytest.raises(KafkaError, match="partition t-1: ") as caught:
            await admin.elect_leaders(ElectionType.PREFERRED)
    assert caught.value.code is ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE


async def test_an_election_is_sent_to_the_new_controller(scripted):
    answers = [ElectLeadersResponse(error_code=ErrorCode.NOT_CONTROLLER)]
    scripted.handlers[ELECT_LEADERS] = lambda asked: (
        answers.pop() if answers else elected(asked, ELECTED)
    )
    async with admin_at(scripted) as admin:
        assert len(await admin.elect_leaders(ElectionType.PREFERRED)) == 2


async def test_targets_are_sent_and_none_cancels_a_reassignment(scripted):
    scripted.handlers[ALTER_REASSIGNMENTS] = response_to
    async with admin_at(scripted) as admin:
        await admin.alter_partition_reassignments(
            {T1: None, T0: (2, 3)}, allow_replication_factor_change=False
        )
    (request,) = scripted.requests_of(ALTER_REASSIGNMENTS)
    assert not request.allow_replication_factor_change
    (topic,) = request.topics
    replicas = [(each.partition_index, each.replicas) for each in topic.partitions]
    assert replicas == [(0, [2, 3]), (1, None)]


async def test_an_error_names_a_partition_that_cannot_be_moved(scripted):
    code = ErrorCode.NO_REASSIGNMENT_IN_PROGRESS
    scripted.handlers[ALTER_REASSIGNMENTS] = lambda request: response_to(
        request, error_code=lambda each: code if each.partition_index == 1 else 0
    )
    async with admin_at(scripted) as admin:
        with pytest.raises(KafkaError, match="partition t-1: ") as caught:
            await admin.alter_partition_reassignments({T0: [2], T1: None})
    assert caught.value.code is code


async def test_the_new_controller_lists_the_reassignments_in_progress(scripted):
    answers = [ListPartitionReassignmentsResponse(error_code=ErrorCode.NOT_CONTROLLER)]

    def handle(request: ListPartitionReassignmentsRequest) -> ListPartitionReassignmentsResponse:
        if answers:
            return answers.pop()
        moving = OngoingPartitionReassignment(
            partition_index=0, replicas=[1, 2, 4], adding_replicas=[4], removing_replicas=[1]
        )
        topics = [OngoingTopicReassignment(name="t", partitions=[moving])]
        return ListPartitionReassignmentsResponse(error_code=0, topics=topics)

    scripted.handlers[LIST_REASSIGNMENTS] = handle
    async with admin_at(scripted) as admin:
        found = await admin.list_partition_reassignments([T1, T0])
        assert found == {T0: PartitionReassignment((1, 2, 4), (4,), (1,))}
        await admin.list_partition_reassignments()
    _, named, every = scripted.requests_of(LIST_REASSIGNMENTS)
    assert named.topics[0].partition_indexes == [0, 1]
    assert every.topics is None


def deleted(request: object, code: ErrorCode = ErrorCode.NONE) -> object:
    """Respond that every partition starts at the requested offset, or with this error for each."""
    return response_to(
        request,
        error_code=int(code),
        low_watermark=lambda each: -1 if code else max(each.offset, 70),
    )


async def test_each_leader_deletes_the_records_of_its_partitions(scripted, cluster):
    handlers = {DELETE_RECORDS: deleted, METADATA: cluster.metadata}
    async with ScriptedBroker(handlers) as second:
        cluster.brokers[2], cluster.leaders = second, {0: 1, 1: 2}
        scripted.handlers[DELETE_RECORDS] = deleted
        async with admin_at(scripted) as admin:
            offsets = {T0: 100, T1: HIGH_WATERMARK}
            assert await admin.delete_records(offsets) == {T0: 100, T1: 70}
        assert len(scripted.requests_of(DELETE_RECORDS)) == 1
        assert len(second.requests_of(DELETE_RECORDS)) == 1


async def test_deletion_is_retried_after_a_leader_change_or_broken_connection(scripted):
    codes = [HANG_UP, ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.NONE]

    def handle(request: object) -> object:
        code = codes.pop(0)
        return deleted(request, code) if isinstance(code, ErrorCode) else code

    scripted.handlers[DELETE_RECORDS] = handle
    async with admin_at(scripted) as admin:
        assert await admin.delete_records({T0: 80}) == {T0: 80}


async def test_an_offset_above_the_end_is_an_error(scripted):
    code = ErrorCode.OFFSET_OUT_OF_RANGE
    scripted.handlers[DELETE_RECORDS] = lambda request: deleted(request, code)
    async with admin_at(scripted) as admin:
        with pytest.raises(KafkaError, match="t-0") as caught:
            await admin.delete_records({T0: 10**9})
    assert caught.value.code is code


def quorum(leader_id: int, error_code: int = 0) -> DescribeQuorumResponse:
    """Describe the voters 1 and 2 and the observer 4, whose log is unknown."""
    states = [
        ReplicaState(replica_id=1, log_end_offset=100, last_caught_up_timestamp=7),
        ReplicaState(replica_id=2, log_end_offset=90, last_fetch_timestamp=5),
    ]
    partition = PartitionData(
        partition_index=0,
        error_code=error_code,
        leader_id=leader_id,
        leader_epoch=3,
        high_watermark=90,
        current_voters=states,
        observers=[ReplicaState(replica_id=4, log_end_offset=-1)],
    )
    listeners = [Listener(name="CONTROLLER", host="a", port=19092)]
    return DescribeQuorumResponse(
        error_code=0,
        topics=[TopicData(topic_name="__cluster_metadata", partitions=[partition])],
        nodes=[Node(node_id=1, listeners=listeners)],
    )


async def test_the_quorum_has_a_leader_and_each_replica_a_lag(scripted):
    # The request is sent again while the leader changes.
    answers = [quorum(1), quorum(-1, ErrorCode.NOT_LEADER_OR_FOLLOWER)]
    scripted.handlers[DESCRIBE_QUORUM] = lambda _: answers.pop()
    async with admin_at(scripted) as admin:
        found = await admin.describe_quorum()
    assert (found.leader_id, found.leader_epoch, found.high_watermark) == (1, 3, 90)
    assert found.voters == (
        QuorumReplica(1, 100, 0, None, 7, (("a", 19092),)),
        QuorumReplica(2, 90, 10, 5, None),
    )
    assert found.observers == (QuorumReplica(4, None, None, None, None),)


async def test_fields_that_an_older_cluster_lacks_are_none(scripted):
    scripted.handlers[DESCRIBE_QUORUM] = lambda _: quorum(-1)
    serve_up_to(scripted, DESCRIBE_QUORUM, 0)
    async with admin_at(scripted) as admin:
        found = await admin.describe_quorum()
    assert found.leader_id is None
    assert found.voters[0] == QuorumReplica(1, 100, None, None, None)


async def test_an_old_broker_cannot_list_the_brokers_that_are_down(scripted):
    serve_up_to(scripted, DESCRIBE_CLUSTER, 1)
    async with admin_at(scripted) as admin:
        with pytest.raises(UnsupportedByCluster, match="omit include_fenced_brokers"):
            await admin.describe_cluster(include_fenced_brokers=True)


async def test_unregistering_a_missing_broker_is_an_error(scripted):
    def handle(request: UnregisterBrokerRequest) -> UnregisterBrokerResponse:
        known = request.broker_id == 1
        code = ErrorCode.NONE if known else ErrorCode.BROKER_ID_NOT_REGISTERED
        return UnregisterBrokerResponse(error_code=code)

    scripted.handlers[UNREGISTER_BROKER] = handle
    async with admin_at(scripted) as admin:
        await admin.unregister_broker(1)
        with pytest.raises(KafkaError, match="broker 9: ") as caught:
            await admin.unregister_broker(9)
    assert caught.value.code is ErrorCode.BROKER_ID_NOT_REGISTERED


async def test_producers_of_a_partition_are_described(shared_broker, admin):
    first, second = TopicPartition("written", 0), TopicPartition("written", 1)
    await admin.create_topics([NewTopic("written", 2, 1)])
    for _ in range(2):
        async with Producer(bootstrap_servers=shared_broker.bootstrap_servers) as producer:
            for number in range(3):
                await producer.send_and_wait("written", b"%d" % number, partition=0)
    found = await admin.describe_producers([second, first])
    assert found[second] == ()
    one, other = found[first]
    assert one.producer_id < other.producer_id
    assert (one.producer_epoch, one.last_sequence) == (0, 2)
    assert one.transaction_start_offset is None


async def test_describing_producers_of_a_missing_partition_is_an_error(shared_broker):
    async with admin_at(shared_broker, request_timeout_ms=500) as admin:
        with pytest.raises(KafkaError) as caught:
            await admin.describe_producers([TopicPartition("nowhere", 0)])
    assert caught.value.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
