"""Raw requests about share groups, for a node or any client with `call`."""

import asyncio
from typing import Any

from minikafka.protocol.api import alter_share_group_offsets as alter_api
from minikafka.protocol.api import delete_share_group_offsets as delete_api
from minikafka.protocol.api import describe_share_group_offsets as describe_api
from minikafka.protocol.api.delete_groups import DeleteGroupsRequest
from minikafka.protocol.api.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.api.share_group_describe import ShareGroupDescribeRequest
from minikafka.protocol.api.share_group_heartbeat import ShareGroupHeartbeatRequest
from minikafka.protocol.errors import ErrorCode

from ...support.waiting import DEADLINE_S

GROUP = "workers"
LOADING = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, ErrorCode.NOT_COORDINATOR


class ShareMember:
    """A member that remembers its epoch and its partitions."""

    def __init__(self, node: Any, member_id: str = "a", group_id: str = GROUP) -> None:
        self.node, self.member_id, self.group_id = node, member_id, group_id
        self.epoch = 0
        self.partitions: set[tuple[bytes, int]] = set()

    async def heartbeat(self, *topics: str, **fields: Any) -> Any:
        """Send a heartbeat, with a subscription if there are topics; return the response."""
        own = {"group_id": self.group_id, "member_id": self.member_id, "member_epoch": self.epoch}
        request = ShareGroupHeartbeatRequest(
            subscribed_topic_names=[*topics] or None, **own | fields
        )
        answer = await self.node.call(request)
        if not answer.error_code:
            self.epoch = max(0, answer.member_epoch)
        if answer.assignment is not None:
            found = answer.assignment.topic_partitions
            self.partitions = {
                (each.topic_id, index) for each in found for index in each.partitions
            }
        return answer

    async def join(self, *topics: str, count: int = 1) -> ShareMember:
        """Send heartbeats until the member has `count` partitions."""
        await self.node.call(FindCoordinatorRequest(coordinator_keys=[self.group_id]))
        async with asyncio.timeout(DEADLINE_S):
            while (error := (await self.heartbeat(*topics)).error_code) or len(
                self.partitions
            ) != count:
                assert not error or error in LOADING, ErrorCode(error)
                await asyncio.sleep(0.002)
        return self

    async def leave(self) -> None:
        assert not (await self.heartbeat(member_epoch=-1)).error_code
        self.partitions = set()


async def describe(node: Any, group_id: str = GROUP) -> Any:
    """Return the description of a group."""
    return (await node.call(ShareGroupDescribeRequest(group_ids=[group_id]))).groups[0]


async def describe_offsets(node: Any, group_id: str = GROUP, **topics: list[int]) -> Any:
    """Return the response for a group; without topics, for all."""
    wanted = [
        describe_api.DescribeShareGroupOffsetsRequestTopic(topic_name=name, partitions=indexes)
        for name, indexes in topics.items()
    ]
    group = describe_api.DescribeShareGroupOffsetsRequestGroup(
        group_id=group_id, topics=wanted or None
    )
    return (await node.call(describe_api.DescribeShareGroupOffsetsRequest(groups=[group]))).groups[
        0
    ]


async def offsets(node: Any, **topics: list[int]) -> dict[str, list[tuple[int, int]]]:
    """Return the start offset and the lag of each partition."""
    group = await describe_offsets(node, **topics)
    assert not group.error_code, group
    return {
        topic.topic_name: [(each.start_offset, each.lag) for each in topic.partitions]
        for topic in group.topics
    }


async def alter_offsets(node: Any, group_id: str = GROUP, **topics: dict[int, int]) -> Any:
    """Set start offsets by partition; return the response."""
    partition = alter_api.AlterShareGroupOffsetsRequestPartition
    wanted = [
        alter_api.AlterShareGroupOffsetsRequestTopic(
            topic_name=name,
            partitions=[
                partition(partition_index=each, start_offset=starts[each]) for each in starts
            ],
        )
        for name, starts in topics.items()
    ]
    return await node.call(
        alter_api.AlterShareGroupOffsetsRequest(group_id=group_id, topics=wanted)
    )


async def delete_offsets(node: Any, *topics: str, group_id: str = GROUP) -> Any:
    """Delete the state of topics; return the response."""
    wanted = [delete_api.DeleteShareGroupOffsetsRequestTopic(topic_name=each) for each in topics]
    return await node.call(
        delete_api.DeleteShareGroupOffsetsRequest(group_id=group_id, topics=wanted)
    )


async def delete_group(node: Any, group_id: str = GROUP) -> int:
    """Delete a group; return the error code."""
    return (await node.call(DeleteGroupsRequest(groups_names=[group_id]))).results[0].error_code
