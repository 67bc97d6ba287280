"""A node with a queue, for the tests of share partitions."""

import pytest_asyncio

from ..in_process import SetClock, serving
from .member import FEW, Queue


@pytest_asyncio.fixture
async def served(tmp_path):
    options = FEW | {"group_share_max_share_sessions": 3}
    async with serving(tmp_path / "node", clock=SetClock(), **options) as served:
        yield served


@pytest_asyncio.fixture
async def queue(served):
    return await Queue.create(served)
