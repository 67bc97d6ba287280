"""A topic that a test deletes and creates again."""

import uuid
from typing import Any

import pytest

from minikafka import AdminClient, Consumer, NewTopic, Producer, ShareConsumer, TopicPartition, sync


class Topic:
    """A topic, and a group with the same name."""

    def __init__(self, servers: str, admin: AdminClient) -> None:
        self.servers, self.admin, self.name = servers, admin, str(uuid.uuid4())
        self.first = TopicPartition(self.name, 0)

    async def create(self, values: list[bytes], partitions: int = 1) -> None:
        await self.admin.create_topics([NewTopic(self.name, partitions, 1)])
        await self.send(values)

    async def create_again(self, values: list[bytes]) -> None:
        await self.admin.delete_topics([self.name])
        await self.create(values)

    async def send(self, values: list[bytes], partition: int = 0) -> None:
        async with Producer(bootstrap_servers=self.servers) as producer:
            for value in values:
                await producer.send(self.name, value, partition=partition)

    def consumer(self, kind: str, **options: Any) -> Any:
        """`kind` is that of the group, or "assign", "assign alone" or "no group"."""
        options |= {"bootstrap_servers": self.servers}
        options["group_id"] = None if kind in ("no group", "assign alone") else self.name
        if kind == "share":
            return ShareConsumer(self.name, **options)
        options = {"auto_offset_reset": "earliest", "enable_auto_commit": False} | options
        if kind.startswith("assign"):
            consumer = Consumer(**options)
            consumer.assign([self.first])
            return consumer
        if kind == "cooperative":
            options["partition_assignment_strategy"] = "cooperative-sticky"
        protocol = "consumer" if kind == "consumer" else "classic"
        return Consumer(self.name, group_protocol=protocol, **options)

    async def committed(self) -> int | None:
        found = await self.admin.list_group_offsets(self.name)
        return found[self.first].offset if self.first in found else None


def expel(topic: Topic) -> None:
    """Remove all members, as their session timeout does; this blocks the event loop."""
    with sync.AdminClient(bootstrap_servers=topic.servers) as admin:
        members = admin.describe_groups([topic.name])[topic.name].members
        admin.remove_group_members(topic.name, member_ids=[each.member_id for each in members])


@pytest.fixture
def topic(shared_broker, admin) -> Topic:
    return Topic(shared_broker.bootstrap_servers, admin)
