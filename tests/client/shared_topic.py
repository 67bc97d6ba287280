"""A topic with a share group that reads it."""

from uuid import uuid4

from minikafka import (
    AdminClient,
    ConfigChange,
    ConfigResource,
    NewTopic,
    Producer,
    ShareConsumer,
    ShareRecord,
)

from ..support.waiting import DEADLINE_MS


class Queue:
    """A topic, and a share group of the same name that starts at its first record."""

    def __init__(self, servers: str) -> None:
        self.servers, self.name = servers, f"queue-{uuid4().hex}"

    async def create(self, partition_count: int = 1, **configs: object) -> Queue:
        configs |= {"auto_offset_reset": "earliest"}
        changes = [ConfigChange(f"share.{k.replace('_', '.')}", str(v)) for k, v in configs.items()]
        group = ConfigResource.group(self.name)
        async with AdminClient(bootstrap_servers=self.servers) as admin:
            await admin.incremental_alter_configs({group: changes})
            await admin.create_topics([NewTopic(self.name, partition_count, 1)])
        return self

    async def write(self, numbers: range, partition: int = 0, **options) -> None:
        async with Producer(bootstrap_servers=self.servers, **options) as producer:
            await producer.send_many(self.name, [b"%d" % n for n in numbers], partition=partition)

    def member(self, kind=ShareConsumer, **options):
        options = {"default_api_timeout_ms": DEADLINE_MS, "fetch_max_wait_ms": 50} | options
        return kind(self.name, group_id=self.name, bootstrap_servers=self.servers, **options)

    async def rest(self) -> list[tuple[int, int]]:
        """Return number and delivery count of all that a new member gets from partition 0."""
        await self.write(range(-1, 0))
        async with self.member(acknowledgement_mode="implicit") as member:
            records = await take(member, 1)
            while records[-1].value != b"-1":
                records += await take(member, 1)
        return summary(records[:-1])


async def take(member: ShareConsumer, count: int) -> list[ShareRecord]:
    """Return exactly this many records."""
    records: list[ShareRecord] = []
    while len(records) < count:
        batches = await member.getmany(DEADLINE_MS, count - len(records))
        assert batches
        records += [record for batch in batches.values() for record in batch]
    return records


def summary(records: list[ShareRecord]) -> list[tuple[int, int]]:
    return sorted((int(record.value), record.delivery_count) for record in records)
