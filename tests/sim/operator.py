"""An administrator who moves partitions, elects leaders, changes options, and recreates a topic.

The operations may fail or take effect later, but must never lose a record. Moves and option changes
affect the topic that all clients use, and moves also that of the share group. The operator deletes
its own topic and creates it again with the same name. It then writes two records, and checks that
exactly the acknowledged ones can be read: records of the deleted topic must not reappear
(KAFKA-12257).

After each operation, it commits offsets for some new groups and reads them again. The nodes search
for expired groups all the time, and must not delete these offsets.
"""

import asyncio
from collections.abc import Awaitable, Callable

from minikafka import ElectionType
from minikafka.client.admin import AdminClient, NewTopic
from minikafka.client.administration.configs import ConfigChange, ConfigResource, ConfigResourceType
from minikafka.client.consumer import Consumer
from minikafka.client.producer import Producer
from minikafka.client.record import RecordMetadata
from minikafka.protocol.topic_partition import TopicPartition

from .clients import API_TIMEOUT_MS, DELIVERY_TIMEOUT_MS, TOPIC, Client
from .machine import EPOCH_MS
from .sharing import JOBS
from .watch import SCRATCH

PAUSE_S = 1.5
NEW_GROUPS = 5


class OperatorClient(Client):
    """The administrator of a cluster."""

    kind = "operator"

    async def _work(self) -> None:
        todo: dict[str, Callable[[AdminClient], Awaitable[None]]] = {
            "elect": self._elect,
            "reassign": self._reassign,
            "min-isr": self._change_min_isr,
            "topic": self._recreate_topic,
        }
        async with AdminClient(**self.options()) as admin:
            while not self.is_over:
                await asyncio.sleep(PAUSE_S * 2 * self.random.random())
                what = self.random.choice(self.setup.operations)
                self.loop.trace.event(self.loop.now_s, self.name, what)
                await todo[what](admin)
                self.history.operated[what] += 1
                await self._commit_to_new_groups(admin)

    async def _commit_to_new_groups(self, admin: AdminClient) -> None:
        partition = TopicPartition(TOPIC, 0)
        groups = [f"{self.name} {self.loop.now_s} {number}" for number in range(NEW_GROUPS)]
        for group in groups:
            await admin.alter_group_offsets(group, {partition: 1})
            if partition not in await admin.list_group_offsets(group):
                self.history.expired.append(group)
        await admin.delete_groups(groups)  # Each search for expired groups would visit them.

    async def _elect(self, admin: AdminClient) -> None:
        await admin.elect_leaders(ElectionType.PREFERRED)

    async def _reassign(self, admin: AdminClient) -> None:
        setup = self.setup
        nodes = range(1, setup.nodes + 1)
        partitions = [TopicPartition(TOPIC, self.random.randrange(setup.partitions))]
        if setup.shares.members:
            partitions.append(TopicPartition(JOBS, 0))
        cancels = self.random.random() < 0.2
        replicas = None if cancels else self.random.sample(nodes, setup.replication_factor)
        await admin.alter_partition_reassignments(dict.fromkeys(partitions, replicas))

    async def _change_min_isr(self, admin: AdminClient) -> None:
        value = self.random.randint(1, self.setup.replication_factor)
        topic = ConfigResource(ConfigResourceType.TOPIC, TOPIC)
        change = ConfigChange("min.insync.replicas", str(value))
        await admin.incremental_alter_configs({topic: [change]})

    async def _recreate_topic(self, admin: AdminClient) -> None:
        if SCRATCH in await admin.list_topics():
            await admin.delete_topics([SCRATCH])
        await admin.create_topics([NewTopic(SCRATCH, 1, self.setup.replication_factor)])
        acknowledged = await self._write()
        self.history.replaced += _differing(acknowledged, await self._found(acknowledged))

    async def _write(self) -> dict[int, bytes]:
        """Write two records; return those that were acknowledged, by offset."""
        producer = Producer(
            acks="all",
            delivery_timeout_ms=DELIVERY_TIMEOUT_MS,
            max_block_ms=API_TIMEOUT_MS,
            wall_clock=lambda: EPOCH_MS / 1000 + self.loop.now_s,
            **self.options(),
        )
        acknowledged: dict[int, bytes] = {}
        async with producer:
            for number in range(2):
                value = f"{self.name} {self.loop.now_s} {number}".encode()
                sent: RecordMetadata = await (await producer.send(SCRATCH, value, partition=0))
                acknowledged[sent.offset] = value
        return acknowledged

    async def _found(self, acknowledged: dict[int, bytes]) -> dict[int, bytes]:
        """Read the topic from the beginning until all acknowledged offsets were read."""
        consumer = Consumer(
            auto_offset_reset="earliest", default_api_timeout_ms=API_TIMEOUT_MS, **self.options()
        )
        consumer.assign([(SCRATCH, 0)])
        found: dict[int, bytes] = {}
        give_up_s = self.loop.now_s + API_TIMEOUT_MS / 1000
        async with consumer:
            while not set(acknowledged) <= set(found) and self.loop.now_s < give_up_s:
                for records in (await consumer.getmany(400, 50)).values():
                    found.update((each.offset, each.value) for each in records)
        return found


def _differing(
    acknowledged: dict[int, bytes], found: dict[int, bytes]
) -> list[tuple[int, bytes | None, bytes | None]]:
    """Return offset, acknowledged value and read value of each difference."""
    end = max(found, default=-1)
    return [
        (offset, acknowledged.get(offset), found.get(offset))
        for offset in sorted({*acknowledged, *found})
        if offset <= end and acknowledged.get(offset) != found.get(offset)
    ]
