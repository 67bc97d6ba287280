"""The clients of the share group: one writes jobs, and the members acknowledge them in all ways.

Jobs come in bursts, of which some are larger than the window. Most jobs are accepted. Members
release or reject others, renew their locks, or let the locks expire. A poisoned job is never
accepted in explicit mode, so it reaches the delivery limit.
"""

import asyncio
from collections.abc import Iterator
from contextlib import AbstractContextManager
from itertools import chain
from typing import Any
from unittest.mock import patch

from minikafka.broker.handlers import share_fetch
from minikafka.client.producer import Producer
from minikafka.client.record import ConsumerRecord, ShareRecord
from minikafka.client.share_consumer import AcknowledgeType, ShareConsumer

from .clients import API_TIMEOUT_MS, DELIVERY_TIMEOUT_MS, Client, Visitor
from .counting import TRANSACTION_TIMEOUT_MS
from .machine import EPOCH_MS
from .setup import Shares
from .share_history import Acknowledgement, Delivery, Place, ShareHistory

JOBS, DEAD_LETTERS, WORKERS = "jobs", "dlq.jobs", "workers"
"""The topics of the share group, and its id."""
WINDOW = 100
"""The smallest that a broker allows."""
BURSTS = (1, 2, 5, 5, 10, 20, WINDOW + 20)
MAX_BURST_PAUSE_S = 3.0
POISON = b"!"
POLL_MS = 1500
MAX_WORK_S = 0.6
TROUBLES = ("release", "reject", "renew", "forget")


def group_configs(shares: Shares) -> dict[str, str]:
    """Return the configs of the share group."""
    return {
        "share.auto.offset.reset": "earliest",
        "share.partition.max.record.locks": str(WINDOW),
        "share.record.lock.duration.ms": str(shares.lock_ms),
        "share.delivery.count.limit": str(shares.delivery_limit),
        "share.isolation.level": shares.isolation_level,
        "errors.deadletterqueue.topic.name": DEAD_LETTERS if shares.has_dead_letters else "",
        "errors.deadletterqueue.copy.record.enable": "true",
    }


def noting_deliveries(history: ShareHistory) -> AbstractContextManager[Any]:
    """Return a context in which all brokers add their deliveries to the history."""

    class NotingFetch(share_fetch.ShareFetch):
        def start(self, request: Any) -> None:
            self._asked_s = asyncio.get_running_loop().time()
            super().start(request)

        def _add(self, key: Any, delivery: Any) -> None:
            super()._add(key, delivery)
            history.deliveries += (
                Delivery((key.partition, offset), run.status.delivery_count, self._asked_s)
                for run in delivery.acquired
                for offset in range(run.first_offset, run.end_offset)
            )

    return patch.object(share_fetch, "ShareFetch", NotingFetch)


def origin_of(letter: ConsumerRecord) -> Place:
    """Return the partition and the offset of the job in a dead letter."""
    headers = dict(letter.headers)
    return int(headers["__dlq.errors.partition"]), int(headers["__dlq.errors.offset"])


class JobClient(Client):
    """Writes bursts of jobs; in transactions, it aborts a third of them."""

    kind = "jobs"
    is_guest = True
    _number = 0

    async def _work(self) -> None:
        random, has_transactions = self.random, self.setup.shares.has_transactions
        producer = Producer(
            transactional_id=self.kind if has_transactions else None,
            transaction_timeout_ms=TRANSACTION_TIMEOUT_MS,
            delivery_timeout_ms=DELIVERY_TIMEOUT_MS,
            max_block_ms=API_TIMEOUT_MS,
            wall_clock=lambda: EPOCH_MS / 1000 + self.loop.now_s,
            **self.options(),
        )
        async with producer:
            if has_transactions:
                self.note_start(producer)
            while not self.is_over:
                if has_transactions:
                    await producer.begin_transaction()
                partition = random.randrange(self.setup.shares.partitions)
                for value in self._burst():
                    await producer.send(JOBS, value, partition=partition)
                await producer.flush(raise_errors=False)
                pause_s = MAX_BURST_PAUSE_S * random.random()
                await asyncio.sleep(pause_s / 3)
                if has_transactions:
                    aborts = random.random() < 1 / 3
                    await (producer.abort_transaction if aborts else producer.commit_transaction)()
                await asyncio.sleep(pause_s * 2 / 3)

    def _burst(self) -> Iterator[bytes]:
        size = self.random.choice(BURSTS)
        poisoned = self.random.randrange(3 * size)
        for index in range(size):
            self._number += 1
            yield b"job %d%s" % (self._number, POISON * (index == poisoned))


class WorkingClient(Visitor):
    """A member of the share group."""

    kind = "worker"

    async def _visit(self) -> None:
        random = self.random
        is_implicit = random.random() < 0.2
        consumer = ShareConsumer(
            JOBS,
            group_id=WORKERS,
            acknowledgement_mode="implicit" if is_implicit else "explicit",
            acquire_mode=random.choice(("record_limit", "batch_optimized")),
            max_poll_records=random.choice((20, 500)),
            fetch_max_wait_ms=POLL_MS,
            default_api_timeout_ms=API_TIMEOUT_MS,
            **self.options(),
        )
        async with consumer:
            while self.stays:
                records = list(chain(*(await consumer.getmany(POLL_MS)).values()))
                self.history.shares.received += ((_place(each), each.value) for each in records)
                if records:
                    await asyncio.sleep(MAX_WORK_S * random.random() ** 2)
                    await (self._commit if is_implicit else self._judge)(consumer, records)

    async def _commit(self, consumer: ShareConsumer, records: list[ShareRecord]) -> None:
        """Accept the records implicitly."""
        sent = [self._note(each, "accept") for each in records if consumer.holds(each)]
        failed = await consumer.commit()
        for each in sent:
            if (JOBS, each.place[0]) not in failed:
                each.confirmed_s = self.loop.now_s

    async def _judge(self, consumer: ShareConsumer, records: list[ShareRecord]) -> None:
        """Acknowledge the records explicitly; sometimes, a few of them cause trouble."""
        random = self.random
        troubled = random.sample(records, min(len(records), random.choice((0, 0, 1, 3))))
        troubles = {_place(each): random.choice(TROUBLES) for each in troubled}
        for record in records:
            if (kind := troubles.get(_place(record), _verdict(record))) != "forget":
                self._acknowledge(consumer, record, kind)
        if renewed := [each for each in troubled if troubles[_place(each)] == "renew"]:
            await asyncio.sleep(self.setup.shares.lock_ms / 1000 * random.uniform(0.5, 1))
            for record in renewed:
                self._acknowledge(consumer, record, _verdict(record))

    def _acknowledge(self, consumer: ShareConsumer, record: ShareRecord, kind: Any) -> None:
        def ended(result: asyncio.Future[None]) -> None:
            if result.exception() is None:
                noted.confirmed_s = self.loop.now_s

        if consumer.holds(record):
            noted = self._note(record, kind)
            consumer.acknowledge(record, kind).add_done_callback(ended)

    def _note(self, record: ShareRecord, kind: str) -> Acknowledgement:
        noted = Acknowledgement(_place(record), kind)
        self.history.shares.acknowledgements.append(noted)
        return noted


def _verdict(record: ShareRecord) -> AcknowledgeType:
    return "release" if record.value.endswith(POISON) else "accept"


def _place(record: ShareRecord) -> Place:
    return record.partition, record.offset
