"""Exercise 2: a metric counts the batches that idempotent producers have sent again."""

import pytest

from minikafka.protocol.errors import ErrorCode

from ..broker.in_process import batch_of, serving
from ..broker.metrics.pages import samples_of

METRIC = "kafka_server_brokertopicmetrics_duplicatebatches_total"


@pytest.fixture
async def node(tmp_path):
    async with serving(tmp_path / "node", metrics="127.0.0.1:0") as node:
        await node.create("orders")
        yield node


async def send(node, sequence):
    """Send a batch of two records, as the producer with id 7 and epoch 0."""
    return await node.produce("orders", batch_of(b"one", b"two", producer=(7, 0, sequence)))


async def duplicates(node):
    samples = await samples_of(node.node)
    assert METRIC in list(samples), "the node does not have this metric"
    return samples.value(METRIC, topic="orders")


async def test_each_repeated_batch_counts_once(node):
    for sequence in (0, 2, 2, 0, 4):
        await send(node, sequence)
    assert await duplicates(node) == 2


async def test_a_batch_that_skips_a_sequence_number_is_not_a_duplicate(node):
    await send(node, 0)
    response = await send(node, 10)
    assert response.error_code == ErrorCode.NOT_ENOUGH_REPLICAS  # The batch is deferred.
    assert await duplicates(node) == 0
