"""A node with records, for the tests of positions, lag and resets."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from minikafka import AdminClient, Producer

from ...broker.in_process import serving
from .administering import FULL


@pytest.fixture
async def operator(tmp_path: Path) -> AsyncIterator[AdminClient]:
    """An admin client of a node on which FULL has the offsets 2 to 9, each at `offset` seconds."""
    async with serving(tmp_path) as node:
        await node.create("orders", partitions=2, **{"retention.ms": "-1"})
        servers = "{}:{}".format(*node.address)
        async with Producer(bootstrap_servers=servers) as producer:
            for offset in range(10):
                await producer.send("orders", b"", partition=0, timestamp_ms=offset * 1000)
        async with AdminClient(bootstrap_servers=servers) as admin:
            await admin.delete_records({FULL: 2})
            yield admin
