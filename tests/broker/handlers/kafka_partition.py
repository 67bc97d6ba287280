"""A node that serves a partition with transactions from Apache Kafka."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from minikafka.protocol.api.fetch import READ_COMMITTED, FetchResponsePartition

from ..in_process import ServedNode, serving
from ..transactions import EXPECTED, TOPIC, install

STABLE_OFFSET = EXPECTED["read_committed"]["end_offset"]
END_OFFSET = EXPECTED["read_uncommitted"]["end_offset"]


async def kafka_partition(data_dir: Path) -> Path:
    """Create a data directory with the partition."""
    async with serving(data_dir) as node:
        await node.create(TOPIC)
    return install(data_dir)


@asynccontextmanager
async def serving_transactions(data_dir: Path) -> AsyncIterator[ServedNode]:
    """Run a node with the partition."""
    await kafka_partition(data_dir)
    async with serving(data_dir) as node:
        yield node


async def fetch(node: ServedNode, offset: int, **options: Any) -> FetchResponsePartition:
    """Fetch committed records."""
    return await node.fetch(TOPIC, offset, isolation_level=READ_COMMITTED, **options)
