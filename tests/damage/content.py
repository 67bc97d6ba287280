"""What clients store before the damage, and what they get afterwards.

    orders      records of idempotent producers, in several segments and leader epochs; the first
                ones are deleted with DeleteRecords
    payments    committed and aborted transactions, some of which span segments
    prices      a compacted topic with tombstones
    jobs        the topic of the share groups

Each round adds records, a consumer group, a share group and a transactional id. So the old segments
of the internal topics have records that no later one replaces.

The code runs in the simulator and against real processes.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from itertools import chain
from typing import Any

from minikafka.client.admin import AdminClient, NewTopic
from minikafka.client.administration.configs import ConfigChange, ConfigResource
from minikafka.client.consumer import Consumer
from minikafka.client.errors import KafkaError
from minikafka.client.producer import Producer
from minikafka.client.record import ConsumerRecord
from minikafka.client.share_consumer import ShareConsumer
from minikafka.protocol.api import offset_for_leader_epoch as epochs
from minikafka.protocol.topic_partition import TopicPartition
from minikafka.transport.connector import Connector

ROUNDS = range(4)
TOPICS = ORDERS, PAYMENTS, PRICES, JOBS = [
    TopicPartition(name, 0) for name in ("orders", "payments", "prices", "jobs")
]
LOG_START_OFFSET = 28
"""In the second segment of `orders`."""
OPTIONS = {
    "log_segment_bytes": 1000,
    "log_index_interval_bytes": 150,
    "log_retention_check_interval_ms": 1000,
    "log_cleaner_backoff_ms": 1000,
    "log_cleaner_min_cleanable_ratio": 0.0,
    "offsets_topic_num_partitions": 1,
    "offsets_topic_segment_bytes": 1000,
    "transaction_state_log_num_partitions": 1,
    "transaction_state_log_segment_bytes": 1000,
    "share_coordinator_state_topic_num_partitions": 1,
    "share_coordinator_state_topic_segment_bytes": 700,
    "group_share_heartbeat_interval_ms": 200,
    "group_share_min_heartbeat_interval_ms": 200,
    "auto_create_topics_enable": False,
    "metadata_log_segment_bytes": 1500,
    "metadata_log_max_record_bytes_between_snapshots": 1,
}
"""The options of the nodes, with which a few records fill several segments and their indexes."""

type Content = dict[tuple[str, str], Any]
"""What clients get, or their error, by the topic that stores it and a description."""


@dataclass(frozen=True)
class Clients:
    """The clients of a cluster."""

    options: dict[str, Any]
    """The arguments that all kinds of client take."""
    timeout_ms: int
    wall_clock: Callable[[], float]

    def admin(self) -> AdminClient:
        return AdminClient(request_timeout_ms=self.timeout_ms, **self.options)

    def producer(self, transactional_id: str | None = None) -> Producer:
        return Producer(
            transactional_id=transactional_id, wall_clock=self.wall_clock, **self.options
        )

    # Writing

    async def create_topics(self) -> None:
        """Create the topics; the first `orders` leaves older versions of its files."""
        async with self.admin() as admin:
            await admin.create_topics([NewTopic(ORDERS.topic, 1)])
            await admin.delete_topics([ORDERS.topic])
            for name, _ in TOPICS:
                policy = "compact" if name == PRICES.topic else "delete"
                await admin.create_topics([NewTopic(name, 1, configs={"cleanup.policy": policy})])

    async def write_round(self, number: int) -> None:
        """Add one of the ROUNDS."""
        await self._write_records(number)
        await self._write_transactions(number)
        await self._work_on_jobs(number)
        async with self.admin() as admin:
            for offset in range(1, 7):
                await admin.alter_group_offsets(f"billing-{number}", {JOBS: number + offset})
            for topic, _ in TOPICS:
                limit = ConfigChange("max.message.bytes", str(100_000 + number))
                await admin.incremental_alter_configs({ConfigResource.topic(topic): [limit]})
            if number:
                await admin.delete_records({ORDERS: min(10 * number, LOG_START_OFFSET)})

    async def _write_records(self, number: int) -> None:
        async with self.producer() as producer:
            for batch in range(10):
                for index in range(3):
                    await producer.send(ORDERS.topic, b"order %d.%d.%d" % (number, batch, index))
                await producer.send(JOBS.topic, b"job %d.%d" % (number, batch))
                price = None if batch == 7 else b"price %d.%d" % (number, batch)
                await producer.send(PRICES.topic, price, key=b"%d" % (5 * number + batch))
                await producer.flush()
                await asyncio.sleep(0.002)  # Each batch has its own time.

    async def _write_transactions(self, number: int) -> None:
        async with self.producer(f"cashier-{number}") as producer:
            for index, commits in enumerate((True, False, True, False, False)):
                await producer.begin_transaction()
                for part in range(2):
                    value = b"payment %d.%d.%d %r" % (number, index, part, commits)
                    await producer.send_and_wait(PAYMENTS.topic, value)
                await (producer.commit_transaction if commits else producer.abort_transaction)()

    async def _work_on_jobs(self, number: int) -> None:
        """Let a new share group accept all jobs but one, so that its state has a gap."""
        group = f"workers-{number}"
        async with self.admin() as admin:
            await admin.alter_share_group_offsets(group, {JOBS: number})
        options = {"group_id": group, "acknowledgement_mode": "explicit", **self.options}
        async with ShareConsumer(JOBS.topic, **options, configure_group=False) as consumer:
            while not (jobs := list(chain(*(await consumer.getmany(500)).values()))):
                pass
            for index, job in enumerate(jobs):
                consumer.acknowledge(job, "release" if index == 3 else "accept")
            assert not await consumer.commit()

    async def write_more(self) -> None:
        """Check that each log takes a write, and that `orders` continues at its end."""
        async with self.admin() as admin, self.producer("late") as producer:
            end = (await admin.list_offsets({ORDERS: -1}))[ORDERS].offset
            async with producer.transaction():
                sent = [await producer.send(name, b"late", key=b"late") for name, _ in TOPICS]
            assert (await sent[0]).offset == end
            await admin.alter_group_offsets("late", {JOBS: 1})
            await admin.alter_share_group_offsets("late-workers", {JOBS: 1})
            await admin.create_topics([NewTopic("late", 1)])

    # Reading

    async def read(self) -> Content:
        """Return everything that clients can get."""
        content: Content = {}
        async with self.admin() as admin:
            for name, part in self._parts(admin).items():
                try:
                    content[name] = await part()
                except (KafkaError, TimeoutError) as error:
                    content[name] = error
        return content

    def _parts(self, admin: AdminClient) -> dict[tuple[str, str], Callable[[], Awaitable[Any]]]:
        cashiers = [f"cashier-{number}" for number in ROUNDS]
        return {
            ("orders", "records"): partial(self._records, ORDERS),
            ("orders", "look-ups"): partial(self._look_ups, admin),
            ("orders", "producers"): partial(_producers, admin, ORDERS),
            ("payments", "records"): partial(self._records, PAYMENTS),
            ("payments", "committed"): partial(self._records, PAYMENTS, "read_committed"),
            ("payments", "producers"): partial(_producers, admin, PAYMENTS),
            ("prices", "newest records"): self._prices,
            ("jobs", "records"): partial(self._records, JOBS),
            ("__consumer_offsets", "offsets"): partial(
                _of_groups, admin.list_group_offsets, "billing"
            ),
            ("__share_group_state", "offsets"): partial(
                _of_groups, admin.list_share_group_offsets, "workers"
            ),
            ("__transaction_state", "states"): partial(_transactions, admin, cashiers),
            ("__cluster_metadata", "configs"): partial(_configs, admin),
        }

    def _consumer(self, partition: TopicPartition, level: Any = "read_uncommitted") -> Consumer:
        """Return a consumer that checks no checksums, like librdkafka."""
        consumer = Consumer(
            auto_offset_reset="earliest",
            check_crcs=False,
            isolation_level=level,
            fetch_max_wait_ms=20,
            default_api_timeout_ms=self.timeout_ms,
            **self.options,
        )
        consumer.assign([partition])
        return consumer

    async def _records(
        self, partition: TopicPartition, level: str = "read_uncommitted"
    ) -> list[ConsumerRecord]:
        found: list[ConsumerRecord] = []
        async with self._consumer(partition, level) as consumer, self._time_limit():
            end = (await consumer.end_offsets([partition]))[partition]
            while await consumer.position(partition) < end:
                found += chain(*(await consumer.getmany(100)).values())
        return found

    async def _prices(self) -> list[ConsumerRecord]:
        """Return the newest record of each key; replicas may have compacted more or less."""
        newest = {each.key: each for each in await self._records(PRICES)}
        return sorted(newest.values(), key=lambda each: each.offset)

    async def _look_ups(self, admin: AdminClient) -> list[Any]:
        """Find each batch by its time and by its offset, and the end of each leader epoch."""
        records = await self._records(ORDERS)
        found: list[Any] = []
        async with self._consumer(ORDERS) as consumer, self._time_limit():
            for record in records[::3]:
                found.append((await admin.list_offsets({ORDERS: record.timestamp}))[ORDERS])
            for record in records[::-3]:  # Backwards, so that each fetch needs the index.
                consumer.seek(ORDERS, record.offset)
                found.append((await consumer.getone()).offset)
        for epoch in sorted({each.leader_epoch for each in records}):
            found.append((epoch, await self._end_of_epoch(admin, epoch)))
        return found

    async def _end_of_epoch(self, admin: AdminClient, epoch: int) -> tuple[int, int]:
        leader_id = (await admin.describe_topics([ORDERS.topic]))[0].partitions[0].leader
        (leader,) = (
            each for each in (await admin.describe_cluster()).brokers if each.id == leader_id
        )
        wanted = epochs.OffsetForLeaderEpochRequestPartition(partition=0, leader_epoch=epoch)
        topic = epochs.OffsetForLeaderEpochRequestTopic(topic=ORDERS.topic, partitions=[wanted])
        request = epochs.OffsetForLeaderEpochRequest(topics=[topic])
        connection = await Connector().connect(leader.host, leader.port, timeout_ms=self.timeout_ms)
        try:
            response = await connection.request(
                request, epochs.OffsetForLeaderEpochResponse, self.timeout_ms
            )
        finally:
            connection.close()
        result = response.topics[0].partitions[0]
        return result.error_code, result.end_offset

    def _time_limit(self) -> asyncio.Timeout:
        return asyncio.timeout(self.timeout_ms / 1000)


async def _of_groups(list_offsets: Callable[[str], Awaitable[Any]], prefix: str) -> list[Any]:
    return [await list_offsets(f"{prefix}-{number}") for number in ROUNDS]


async def _producers(admin: AdminClient, partition: TopicPartition) -> list[Any]:
    """Return what the leader needs to recognise a repeated batch."""
    return sorted(
        (each.producer_id, each.producer_epoch, each.last_sequence, each.transaction_start_offset)
        for each in (await admin.describe_producers([partition]))[partition]
    )


async def _transactions(admin: AdminClient, names: list[str]) -> list[Any]:
    found = await admin.describe_transactions(names)
    return [(each.state, each.producer_id, each.producer_epoch) for each in map(found.get, names)]


async def _configs(admin: AdminClient) -> list[Any]:
    return [await admin.describe_configs([ConfigResource.topic(name)]) for name, _ in TOPICS]


def topics_behind(part: tuple[str, str]) -> set[str]:
    """Return the topics without which a node cannot serve a part of the content."""
    topic = part[0]
    return {topic, "__consumer_offsets"} if topic == "__share_group_state" else {topic}


def differences(stored: Content, found: Content) -> dict[tuple[str, str], str]:
    """Describe each part of the content that is not as it was stored."""
    return {
        name: _difference(stored[name], found[name])
        for name in stored
        if stored[name] != found[name]
    }


def _difference(stored: Any, found: Any) -> str:
    if isinstance(found, Exception):
        return repr(found)
    pairs = (
        f"{new} instead of {old}" for old, new in zip(stored, found, strict=False) if old != new
    )
    return f"{len(found)} items of {len(stored)}; {next(pairs, 'the first ones are equal')}"
