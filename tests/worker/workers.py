"""Runs a worker, and reads what it has written."""

import asyncio
import contextlib
from collections.abc import AsyncGenerator
from typing import Any

from minikafka import Consumer, ConsumerRecord, Retry, Worker
from minikafka.testing.broker import Broker


def consumer_of(broker: Broker, topic: str, **options: Any) -> Consumer:
    """Return a consumer with the topic's own group, which starts at the first record."""
    defaults: dict[str, Any] = {
        "group_id": f"group of {topic}",
        "auto_offset_reset": "earliest",
        "fetch_max_wait_ms": 50,
    }
    return Consumer(topic, bootstrap_servers=broker.bootstrap_servers, **defaults | options)


async def read_all(broker: Broker, topic: str, count: int) -> list[ConsumerRecord]:
    """Return the first `count` records of a topic."""
    options: dict[str, Any] = {"group_id": None, "auto_offset_reset": "earliest"}
    async with consumer_of(broker, topic, **options) as consumer:
        return [await consumer.getone(timeout_ms=20_000) for _ in range(count)]


async def wait_or_work(record) -> None:
    if record.value == b"wait":
        raise Retry(after_s=3600)


@contextlib.asynccontextmanager
async def working(worker: Worker) -> AsyncGenerator[Worker]:
    async with worker:
        run = asyncio.create_task(worker.run())
        try:
            yield worker
        finally:
            worker.stop()
            await run
