"""Clients that count the records of the topic `orders` in transactions.

Each transaction reads some records, writes one count for each input partition, and commits the
offsets. It writes the same counts to all partitions of the topic `counts`, so these contain the
same transactions at the end. The clients may be killed or paused in the middle of a transaction,
and they abort some on purpose. Each new producer draws its transactional id, so that it often
fences another one, or leaves a transaction that ends at its timeout. Each new consumer draws its
group protocol.
"""

import asyncio
from typing import Any

from minikafka.client.consumer import Consumer
from minikafka.client.producer import Producer

from .clients import (
    API_TIMEOUT_MS,
    DELIVERY_TIMEOUT_MS,
    MAX_POLL_INTERVAL_MS,
    MAX_POLL_RECORDS,
    POLL_MS,
    SESSION_TIMEOUT_MS,
    TOPIC,
    Batches,
    Client,
)
from .cluster_history import Count, Counting
from .machine import EPOCH_MS

COUNTS, COUNTERS = "counts", "counters"
"""The topic with the counts, and the group that reads the records."""
COUNTS_PARTITIONS = 2
TRANSACTION_TIMEOUT_MS = 15_000
MAX_WORK_S = 1.0
"""Maximum time between the first record of a transaction and its end."""
PROTOCOLS: tuple[dict[str, Any], ...] = (
    {"session_timeout_ms": SESSION_TIMEOUT_MS, "heartbeat_interval_ms": 500},
    {"group_protocol": "consumer"},
)


class CountingClient(Client):
    """A member of the group that counts records."""

    kind = "counter"
    _number = 0

    async def _work(self) -> None:
        producer = Producer(
            transactional_id=f"counter {self.random.randrange(self.setup.counters + 1)}",
            transaction_timeout_ms=TRANSACTION_TIMEOUT_MS,
            delivery_timeout_ms=DELIVERY_TIMEOUT_MS,
            max_block_ms=API_TIMEOUT_MS,
            wall_clock=lambda: EPOCH_MS / 1000 + self.loop.now_s,
            **self.options(),
        )
        consumer = Consumer(
            TOPIC,
            group_id=COUNTERS,
            enable_auto_commit=False,
            auto_offset_reset="earliest",
            default_api_timeout_ms=API_TIMEOUT_MS,
            max_poll_interval_ms=MAX_POLL_INTERVAL_MS,
            **self.random.choice(PROTOCOLS if self.setup.consumers else PROTOCOLS[:1]),
            **self.options(),
        )
        async with producer, consumer:
            self.note_start(producer)
            is_committed = True
            while is_committed and not self.is_over:
                batches = await consumer.getmany(POLL_MS, MAX_POLL_RECORDS)
                if batches:
                    is_committed = await self._count(producer, consumer, batches)

    async def _count(self, producer: Producer, consumer: Consumer, batches: Batches) -> bool:
        """Count these records in a transaction; return False if it was aborted on purpose."""
        self._number += 1
        counting = Counting(f"{self.name}/{self._number}")
        self.history.countings.append(counting)
        await producer.begin_transaction()
        for name, records in batches.items():
            count = Count(counting.name, name.partition, records[0].offset, records[-1].offset)
            counting.counts.append(count)
            for partition in range(COUNTS_PARTITIONS):
                await producer.send(COUNTS, count.encode(), partition=partition)
        await asyncio.sleep(MAX_WORK_S * self.random.random() ** 2)
        offsets = {name: records[-1].offset + 1 for name, records in batches.items()}
        await producer.send_offsets_to_transaction(
            offsets,  # type: ignore[arg-type] # TopicPartition is a tuple
            consumer.group_metadata(),
        )
        if self.random.random() < 0.1:
            await producer.abort_transaction()
            counting.outcome = "fail"
            return False
        await producer.commit_transaction()
        counting.outcome = "ok"
        return True


class CountsReader(Client):
    """Reads the counts of committed transactions from the beginning."""

    kind = "counts-reader"

    async def _work(self) -> None:
        consumer = Consumer(
            auto_offset_reset="earliest",
            isolation_level="read_committed",
            default_api_timeout_ms=API_TIMEOUT_MS,
            **self.options(),
        )
        consumer.assign([(COUNTS, index) for index in range(COUNTS_PARTITIONS)])
        async with consumer:
            while not self.is_over:
                batches = await consumer.getmany(POLL_MS, MAX_POLL_RECORDS)
                for name, records in batches.items():
                    self.watch.check_visible(
                        self.name, (COUNTS, name.partition), records[-1].offset
                    )
                    for record in records:
                        place = name.partition, record.offset
                        self.history.counts_read.append((self.name, place, record.value))
