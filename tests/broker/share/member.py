"""A member of a share group that sends raw ShareFetch and ShareAcknowledge requests."""

import asyncio
from typing import Any

from minikafka.broker.node.node import Node
from minikafka.broker.share.leader import ShareLeader
from minikafka.broker.share.persister import Persister
from minikafka.broker.share.state import SharePartitionKey, ShareSummary
from minikafka.protocol.api import share_acknowledge, share_fetch
from minikafka.protocol.api.describe_configs import ConfigResourceType
from minikafka.protocol.api.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ...support.waiting import until
from ..in_process import LONG_WAIT_MS, RawClient, ServedNode, batch_of

GROUP = "workers"
FEW = {"share_coordinator_state_topic_num_partitions": 1, "transaction_state_log_num_partitions": 1}
ONE = {"max_records": 1, "share_acquire_mode": share_fetch.RECORD_LIMIT}
type Ack = tuple[int, ...]
"""First offset, last offset, and the types."""


def shares_of(node: Node) -> ShareLeader:
    return parts_of(node).coordinators.shares.running


def acquired(partition: Any) -> list[tuple[int, int, int]]:
    """Return first offset, last offset and delivery count of each acquired range."""
    ranges = partition.acquired_records
    return [(each.first_offset, each.last_offset, each.delivery_count) for each in ranges]


def configure_group(**options: Any) -> IncrementalAlterConfigsRequest:
    """Return the request that sets configs of GROUP, by their names with underscores."""
    changes = [
        AlterableConfig(name=name.replace("_", "."), config_operation=0, value=str(value))
        for name, value in options.items()
    ]
    resource = AlterConfigsResource(
        resource_type=ConfigResourceType.GROUP, resource_name=GROUP, configs=changes
    )
    return IncrementalAlterConfigsRequest(resources=[resource], validate_only=False)


class Member:
    """It has its own connection, and counts the epochs of its session."""

    def __init__(self, client: RawClient, name: str, topic_id: bytes, partitions: int = 1) -> None:
        self.client, self.name, self.topic_id, self.partitions = client, name, topic_id, partitions
        self.epoch = 0

    def _session(self) -> dict[str, Any]:
        self.epoch += 1
        return {"group_id": GROUP, "member_id": self.name, "share_session_epoch": self.epoch - 1}

    def fetch_request(self, *acks: Ack, **options: Any) -> share_fetch.ShareFetchRequest:
        """Return the next fetch; the acknowledgements are for partition 0."""
        batches = _batches(share_fetch.ShareFetchRequestBatch, acks)
        partitions = [
            share_fetch.ShareFetchRequestPartition(
                partition_index=index, acknowledgement_batches=[] if index else batches
            )
            for index in range(self.partitions)
        ]
        topic = share_fetch.ShareFetchRequestTopic(topic_id=self.topic_id, partitions=partitions)
        usual = {"max_records": 500, "min_bytes": 1, "topics": [topic]}
        return share_fetch.ShareFetchRequest(**self._session() | usual | options)

    def ack_request(self, *acks: Ack, **options: Any) -> share_acknowledge.ShareAcknowledgeRequest:
        batches = _batches(share_acknowledge.ShareAcknowledgeRequestBatch, acks)
        partition = share_acknowledge.ShareAcknowledgeRequestPartition(
            partition_index=0, acknowledgement_batches=batches
        )
        topic = share_acknowledge.ShareAcknowledgeRequestTopic(
            topic_id=self.topic_id, partitions=[partition]
        )
        return share_acknowledge.ShareAcknowledgeRequest(
            **self._session() | {"topics": [topic]} | options
        )

    async def fetch(self, *acks: Ack, **options: Any) -> Any:
        """Fetch without waiting, and return the result for partition 0."""
        self.client.send(self.fetch_request(*acks, **options))
        return await self.fetched()

    async def take(self, *acks: Ack, **options: Any) -> list[tuple[int, int, int]]:
        """Fetch without an error, and return what is acquired."""
        partition = await self.fetch(*acks, **options)
        assert (partition.error_code, partition.acknowledge_error_code) == (0, 0), partition
        return acquired(partition)

    async def fetched(self) -> Any:
        response = await self.client.receive(share_fetch.ShareFetchRequest)
        assert response.error_code == 0, response
        return response.responses[0].partitions[0]

    async def ack(self, *acks: Ack, **options: Any) -> ErrorCode:
        self.client.send(self.ack_request(*acks, **options))
        return await self.acknowledged()

    async def acknowledged(self) -> ErrorCode:
        response = await self.client.receive(share_acknowledge.ShareAcknowledgeRequest)
        errors = (each.error_code for topic in response.responses for each in topic.partitions)
        return ErrorCode(response.error_code or next(errors, 0))


def _batches(cls: type, acks: tuple[Ack, ...]) -> list[Any]:
    return [
        cls(first_offset=first, last_offset=last, acknowledge_types=types)
        for first, last, *types in acks
    ]


class Queue:
    """The topic "jobs" on one node, with the state that the group coordinator would initialize."""

    def __init__(self, served: ServedNode, topic_id: bytes, partitions: int = 1) -> None:
        self.served, self.topic_id, self.partitions = served, topic_id, partitions
        self.key = SharePartitionKey(GROUP, topic_id, 0)
        self.states = Persister(parts_of(served.node).coordinators.parts)

    @staticmethod
    async def create(
        served: ServedNode, partitions: int = 1, start_offset: int = 0, **configs: str
    ) -> Queue:
        queue = Queue(served, await served.create("jobs", partitions, **configs), partitions)
        for index in range(partitions):
            key = queue.key._replace(partition=index)
            assert not await queue.states.initialize(key, 0, start_offset)
        return queue

    @property
    def shares(self) -> ShareLeader:
        return shares_of(self.served.node)

    async def member(self, name: str) -> Member:
        return Member(await self.served.connect(), name, self.topic_id, self.partitions)

    async def produce(self, *sizes: int, index: int = 0) -> None:
        """Append batches with these numbers of records."""
        for size in sizes:
            result = await self.served.produce("jobs", batch_of(*[b"job"] * size), index=index)
            assert result.error_code == 0

    async def configure(self, **options: Any) -> None:
        (result,) = (await self.served.call(configure_group(**options))).responses
        assert result.error_code == 0, result

    async def wait(self, member: Member, **options: Any) -> None:
        """Send a fetch of a member without a session, and return when it waits for records."""
        assert await member.take(**options) == []
        share = self.shares.find(self.key)
        before = len(share.waiting)
        member.client.send(member.fetch_request(**{"max_wait_ms": LONG_WAIT_MS} | options))
        await until(lambda: len(share.waiting) > before)

    async def stored(self) -> ShareSummary:
        """Return the stored state, when all is written."""
        await until(lambda: self.shares.is_idle)
        return await self.states.summarize(self.key)


class HeldWrites:
    """Holds the writes of share partitions back until `resume` is set; with `index`, of one."""

    def __init__(self, queue, index=None):
        self.resume, self.count, self._index = asyncio.Event(), 0, index
        self._write = queue.shares._host.persister.write
        queue.shares._host.persister.write = self.write

    async def write(self, key, *arguments):
        if self._index in (None, key.partition):
            self.count += 1
            await self.resume.wait()
        return await self._write(key, *arguments)
