"""A coordinator of a group with one member, on scripted brokers.

group = ScriptedGroup(broker)              the group `g`, and the records of the topic `t`
group.commit_codes.append(REBALANCE...)    the next commits fail with these codes, in order
group.lose_member()                        the coordinator no longer knows the member
"""

import asyncio
from typing import Any

from minikafka import Consumer, KafkaError
from minikafka.protocol.api.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
    ConsumerGroupHeartbeatResponseAssignment,
    ConsumerGroupHeartbeatResponseTopic,
)
from minikafka.protocol.api.fetch import FetchRequest, FetchResponse
from minikafka.protocol.api.heartbeat import HeartbeatRequest, HeartbeatResponse
from minikafka.protocol.api.join_group import (
    JoinGroupRequest,
    JoinGroupResponse,
    JoinGroupResponseMember,
)
from minikafka.protocol.api.leave_group import LeaveGroupRequest, LeaveGroupResponse
from minikafka.protocol.api.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from minikafka.protocol.api.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.api.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from minikafka.protocol.api.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartition,
    OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
)
from minikafka.protocol.api.sync_group import SyncGroupRequest, SyncGroupResponse
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import Record, build_batch

from ..support.waiting import DEADLINE_MS, until
from ..transport.scripted_broker import FETCH, LIST_OFFSETS, METADATA, ScriptedBroker, response_to
from .coordination import FIND_COORDINATOR, coordinated_by

OFFSET_COMMIT, OFFSET_FETCH, JOIN_GROUP, HEARTBEAT, LEAVE_GROUP, SYNC_GROUP = 8, 9, 11, 12, 13, 14
CONSUMER_GROUP_HEARTBEAT = 68
MEMBER_ID = "m-1"
HEARTBEAT_MS = 20


class ScriptedGroup:
    """The group `g`, coordinated by broker 1; adds its handlers to these brokers."""

    def __init__(self, *brokers: ScriptedBroker, values: int = 10) -> None:
        self.values = values
        """The number of records in each partition of `t`; their values are 0, 1, 2..."""
        self.generation = 0
        self.is_known = False
        self.has_left = False
        self.heartbeat_generation = 0
        """The generation of the last heartbeat."""
        self.committed: dict[tuple[str, int], int] = {}
        self.commits: list[dict[tuple[str, int], int]] = []
        """All commits, in the order of arrival."""
        self.commit_codes: list[ErrorCode] = []
        for broker in brokers:
            defaults = {
                FIND_COORDINATOR: coordinated_by(1),
                JOIN_GROUP: self.join,
                SYNC_GROUP: self.sync,
                HEARTBEAT: self.heartbeat,
                LEAVE_GROUP: self.leave,
                OFFSET_COMMIT: self.commit,
                OFFSET_FETCH: self.fetch_offsets,
                LIST_OFFSETS: self.list_offsets,
                FETCH: self.fetch,
            }
            for key, handler in defaults.items():
                broker.handlers.setdefault(key, handler)

    def lose_member(self) -> None:
        """Remove the member, as after a session timeout."""
        self.is_known = False

    async def expel(self, consumer: Consumer) -> None:
        """Remove the member, and wait until it has joined again.

        It then has an assignment that its user has not accepted yet.
        """
        generation = self.generation
        self.lose_member()
        await until(lambda: self.heartbeat_generation > generation)

    def join(self, request: JoinGroupRequest) -> JoinGroupResponse:
        """Make the only member the leader of a new generation."""
        self.generation += 1
        self.is_known = True
        chosen = request.protocols[0]
        member = JoinGroupResponseMember(member_id=MEMBER_ID, metadata=chosen.metadata)
        return JoinGroupResponse(
            error_code=0,
            generation_id=self.generation,
            protocol_name=chosen.name,
            leader=MEMBER_ID,
            member_id=MEMBER_ID,
            members=[member],
        )

    def sync(self, request: SyncGroupRequest) -> SyncGroupResponse:
        """Return the leader's assignment."""
        (assignment,) = [each.assignment for each in request.assignments]
        return SyncGroupResponse(error_code=0, assignment=assignment)

    def heartbeat(self, request: HeartbeatRequest) -> HeartbeatResponse:
        """Accept a heartbeat, unless the member was removed."""
        self.heartbeat_generation = request.generation_id
        return HeartbeatResponse(error_code=self._check(request.generation_id))

    def leave(self, _: LeaveGroupRequest) -> LeaveGroupResponse:
        """Remove the member."""
        self.is_known, self.has_left = False, True
        return LeaveGroupResponse(error_code=0)

    def commit(self, request: OffsetCommitRequest) -> OffsetCommitResponse:
        """Store the offsets, if the generation is the current one."""
        generation = request.generation_id_or_member_epoch
        code = ErrorCode.NONE if generation < 0 else self._check(generation)
        if not code and self.commit_codes:
            code = self.commit_codes.pop(0)
        if not code:
            offsets = {
                (topic.name or "t", each.partition_index): each.committed_offset
                for topic in request.topics
                for each in topic.partitions
            }
            self.commits.append(offsets)
            self.committed |= offsets
        return response_to(request, error_code=int(code))

    def fetch_offsets(self, request: OffsetFetchRequest) -> OffsetFetchResponse:
        """Return the committed offsets, in the form of the request."""
        if request.groups:
            topics = [
                OffsetFetchResponseTopics(
                    name=topic.name,
                    topic_id=topic.topic_id,
                    partitions=[
                        OffsetFetchResponsePartitions(**self._committed(topic.name or "t", index))
                        for index in topic.partition_indexes
                    ],
                )
                for topic in request.groups[0].topics or []
            ]
            group = OffsetFetchResponseGroup(group_id="g", topics=topics, error_code=0)
            return OffsetFetchResponse(groups=[group])
        topics = [
            OffsetFetchResponseTopic(
                name=topic.name,
                partitions=[
                    OffsetFetchResponsePartition(**self._committed(topic.name, index))
                    for index in topic.partition_indexes
                ],
            )
            for topic in request.topics or []
        ]
        return OffsetFetchResponse(topics=topics)

    def list_offsets(self, request: ListOffsetsRequest) -> ListOffsetsResponse:
        """Return 0 as first offset, and the number of values as end offset."""
        return response_to(
            request, offset=lambda each: 0 if each.timestamp == -2 else self.values, error_code=0
        )

    async def fetch(self, request: FetchRequest) -> FetchResponse:
        """Return all records from the offset on; at the end, wait as a broker does."""
        if not any(each.fetch_offset < self.values for each in request.topics[0].partitions):
            await asyncio.sleep(request.max_wait_ms / 1000)
        return response_to(
            request, high_watermark=self.values, records=lambda each: self._batch(each.fetch_offset)
        )

    def _batch(self, offset: int) -> bytes:
        records = [Record(0, 5, None, b"%d" % each) for each in range(offset, self.values)]
        return bytes(build_batch(records, 0, offset, 3)) if records else b""

    def _check(self, generation: int) -> ErrorCode:
        if not self.is_known:
            return ErrorCode.UNKNOWN_MEMBER_ID
        return ErrorCode.NONE if generation == self.generation else ErrorCode.ILLEGAL_GENERATION

    def _committed(self, topic: str, index: int) -> dict[str, Any]:
        return {
            "partition_index": index,
            "committed_offset": self.committed.get((topic, index), -1),
            "metadata": "",
            "error_code": 0,
        }


class ScriptedConsumerGroup(ScriptedGroup):
    """The same with the consumer protocol: the member gets all partitions of its topics."""

    def __init__(self, broker: ScriptedBroker) -> None:
        super().__init__(broker)
        self.withdrawn: set[int] = set()
        """The indexes of the partitions that the member does not get."""
        self.claimed: set[int] = set()
        """The indexes of those that the member has listed last."""
        self._broker = broker
        self._topics: list[str] = []
        broker.handlers[CONSUMER_GROUP_HEARTBEAT] = self.consumer_heartbeat

    async def expel(self, consumer: Consumer) -> None:
        """Remove the member, and wait until it knows; it joins again after the next poll."""

        def is_outside() -> bool:
            try:
                return not consumer.group_metadata()
            except KafkaError:
                return True

        self.lose_member()
        await until(is_outside)

    def consumer_heartbeat(
        self, request: ConsumerGroupHeartbeatRequest
    ) -> ConsumerGroupHeartbeatResponse:
        """Let the member join, stay or leave; each join raises its epoch."""
        if request.member_epoch <= 0:
            self.is_known = request.member_epoch == 0
            self.generation += self.is_known
            self.has_left |= not self.is_known
        else:
            self.heartbeat_generation = request.member_epoch
        if request.subscribed_topic_names is not None:
            self._topics = request.subscribed_topic_names
        if request.topic_partitions is not None:
            self.claimed = {n for each in request.topic_partitions for n in each.partitions}
        names = [MetadataRequestTopic(name=name) for name in self._topics]
        topics = [
            ConsumerGroupHeartbeatResponseTopic(
                topic_id=each.topic_id,
                partitions=sorted({*range(len(each.partitions))} - self.withdrawn),
            )
            for each in self._broker.handlers[METADATA](MetadataRequest(topics=names)).topics
        ]
        return ConsumerGroupHeartbeatResponse(
            error_code=0 if self.is_known else ErrorCode.UNKNOWN_MEMBER_ID,
            member_epoch=self.generation,
            heartbeat_interval_ms=HEARTBEAT_MS,
            assignment=ConsumerGroupHeartbeatResponseAssignment(topic_partitions=topics),
        )

    def _check(self, generation: int) -> ErrorCode:
        code = super()._check(generation)
        return ErrorCode.STALE_MEMBER_EPOCH if code is ErrorCode.ILLEGAL_GENERATION else code


def member_at(broker: ScriptedBroker, *topics: str, **options: Any) -> Consumer:
    """Return a member of `g` that reads `t` from the beginning."""
    defaults: dict[str, Any] = {
        "group_id": "g",
        "auto_offset_reset": "earliest",
        "fetch_max_wait_ms": 20,
        "retry_backoff_ms": 5,
        "enable_auto_commit": False,
        "default_api_timeout_ms": DEADLINE_MS,
    }
    if CONSUMER_GROUP_HEARTBEAT in broker.handlers:
        defaults["group_protocol"] = "consumer"
    else:
        defaults["heartbeat_interval_ms"] = HEARTBEAT_MS
    topics = topics or ("t",)
    return Consumer(*topics, bootstrap_servers=broker.bootstrap_servers, **defaults | options)


async def take(consumer: Consumer, count: int) -> list[int]:
    """Return the next `count` numbers."""
    return [int((await consumer.getone(timeout_ms=DEADLINE_MS)).value) for _ in range(count)]
