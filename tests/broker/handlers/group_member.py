"""Group members that send raw messages in any version."""

from typing import Any

from minikafka.protocol.api.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatRequestTopic,
)
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.api.heartbeat import HeartbeatRequest
from minikafka.protocol.api.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from minikafka.protocol.api.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from minikafka.protocol.api.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
)
from minikafka.protocol.api.sync_group import SyncGroupRequest, SyncGroupRequestAssignment
from minikafka.protocol.consumer_protocol import ConsumerProtocolSubscription, encode_versioned
from minikafka.protocol.errors import ErrorCode

from ..in_process import RawClient, ServedNode

GROUP = "billing"


class RawMember:
    """One member with its own connection; it remembers its id and generation."""

    def __init__(self, client: RawClient, instance_id: str | None = None) -> None:
        self.client = client
        self.instance_id = instance_id
        self.member_id = ""
        self.generation = -1

    @staticmethod
    async def of(node: ServedNode, instance_id: str | None = None) -> RawMember:
        """Connect a new member, once there is a coordinator."""
        await node.call(FindCoordinatorRequest(coordinator_keys=[GROUP]))
        return RawMember(await node.connect(), instance_id)

    def join_request(self, **fields: Any) -> JoinGroupRequest:
        """Build a JoinGroup request."""
        subscription = encode_versioned(ConsumerProtocolSubscription(topics=["orders"]), 1)
        protocols = [JoinGroupRequestProtocol(name="range", metadata=subscription)]
        values = {
            "group_id": GROUP,
            "session_timeout_ms": 10_000,
            "member_id": self.member_id,
            "group_instance_id": self.instance_id,
            "protocol_type": "consumer",
            "protocols": protocols,
        }
        return JoinGroupRequest(**values | fields)

    async def join(self, version: int = 9, **fields: Any) -> Any:
        """Join; if a member id is required, join again with it."""
        answer = await self.client.call(self.join_request(**fields), version)
        if answer.error_code == ErrorCode.MEMBER_ID_REQUIRED:
            self.member_id = answer.member_id
            answer = await self.client.call(self.join_request(**fields), version)
        self.joined(answer)
        return answer

    def joined(self, answer: Any) -> None:
        """Read the response to a join."""
        if answer.error_code == ErrorCode.NONE:
            self.member_id, self.generation = answer.member_id, answer.generation_id

    def sync_request(self, **assignments: bytes) -> SyncGroupRequest:
        """Build a SyncGroup request."""
        return SyncGroupRequest(
            group_id=GROUP,
            generation_id=self.generation,
            member_id=self.member_id,
            group_instance_id=self.instance_id,
            protocol_type="consumer",
            protocol_name="range",
            assignments=[
                SyncGroupRequestAssignment(member_id=member_id, assignment=assignment)
                for member_id, assignment in assignments.items()
            ],
        )

    async def sync(self, version: int = 5, assignment: bytes | None = None) -> Any:
        """Request the assignment; a leader without other members assigns `assignment` to itself."""
        shares = {} if assignment is None else {self.member_id: assignment}
        return await self.client.call(self.sync_request(**shares), version)

    async def heartbeat(self, version: int = 4) -> ErrorCode:
        """Send a heartbeat."""
        request = HeartbeatRequest(
            group_id=GROUP,
            generation_id=self.generation,
            member_id=self.member_id,
            group_instance_id=self.instance_id,
        )
        return ErrorCode((await self.client.call(request, version)).error_code)

    async def commit(self, offset: int, version: int = 9, **fields: Any) -> ErrorCode:
        """Commit an offset of orders-0."""
        request = self.commit_request(offset, **fields)
        answer = await self.client.call(request, version)
        return ErrorCode(answer.topics[0].partitions[0].error_code)

    def commit_request(
        self, offset: int, *, topic: str = "orders", partition: int = 0, text: str | None = None
    ) -> OffsetCommitRequest:
        """Build a commit of one offset."""
        committed = OffsetCommitRequestPartition(
            partition_index=partition, committed_offset=offset, committed_metadata=text
        )
        return OffsetCommitRequest(
            group_id=GROUP,
            generation_id_or_member_epoch=self.generation,
            member_id=self.member_id,
            group_instance_id=self.instance_id,
            topics=[OffsetCommitRequestTopic(name=topic, partitions=[committed])],
        )

    async def settle(self) -> None:
        """Become the only member of a stable group."""
        await self.join()
        assert (await self.sync(assignment=b"all")).error_code == ErrorCode.NONE


JOIN = {
    "member_epoch": 0,
    "rebalance_timeout_ms": 60_000,
    "subscribed_topic_names": ["orders"],
    "topic_partitions": [],
}


class Consumer:
    """A member with the consumer protocol, which owns at once what it is assigned."""

    def __init__(self, node: ServedNode, member_id: str) -> None:
        self.node, self.member_id, self.epoch = node, member_id, 0
        self.topics: list[ConsumerGroupHeartbeatRequestTopic] = []

    @property
    def partitions(self) -> list[int]:
        return [index for topic in self.topics for index in topic.partitions]

    async def beat(self, version: int = 1, **fields: Any) -> Any:
        values = {"group_id": GROUP, "member_id": self.member_id, "member_epoch": self.epoch}
        values |= {"topic_partitions": self.topics} | fields
        answer = await self.node.call(ConsumerGroupHeartbeatRequest(**values), version)
        if not answer.error_code:
            self.member_id, self.epoch = answer.member_id, answer.member_epoch
        if answer.assignment is not None:
            self.topics = [
                ConsumerGroupHeartbeatRequestTopic(
                    topic_id=each.topic_id, partitions=each.partitions
                )
                for each in answer.assignment.topic_partitions
            ]
        return answer

    async def join(self, version: int = 1, **fields: Any) -> Any:
        await self.node.call(FindCoordinatorRequest(coordinator_keys=[GROUP]))
        return await self.beat(version, **JOIN | fields)

    async def commit(self, partition: int, epoch: int) -> ErrorCode:
        raw = await RawMember.of(self.node)
        raw.member_id, raw.generation = self.member_id, epoch
        return await raw.commit(5, partition=partition)


async def committed(node: ServedNode, topic: str = "orders", partition: int = 0) -> int:
    """Return the group's committed offset, -1 if there is none."""
    wanted = [OffsetFetchRequestTopics(name=topic, partition_indexes=[partition])]
    request = OffsetFetchRequest(groups=[OffsetFetchRequestGroup(group_id=GROUP, topics=wanted)])
    (group,) = (await node.call(request, 9)).groups
    assert group.error_code == ErrorCode.NONE
    return group.topics[0].partitions[0].committed_offset
