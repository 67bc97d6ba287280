"""Exercise 1: with `message.key.required=true`, a topic refuses records without a key."""

import pytest

from minikafka.protocol.compression import CompressionType
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.records import BatchBuilder

from ..broker.in_process import batch_of, serving


@pytest.fixture
async def node(tmp_path):
    async with serving(tmp_path / "node") as node:
        await node.create("orders", message_key_required="true")
        yield node


async def test_a_record_without_a_key_is_refused(node):
    response = await node.produce("orders", batch_of(key=None))
    assert response.error_code == ErrorCode.INVALID_RECORD
    assert await node.records("orders") == []


async def test_it_is_refused_after_an_accepted_request_too(node):
    accepted = await node.produce("orders", batch_of(b"first", key=b"customer-1"))
    refused = await node.produce("orders", batch_of(b"second", key=None))
    assert accepted.error_code == ErrorCode.NONE
    assert refused.error_code == ErrorCode.INVALID_RECORD
    assert [each.value for each in await node.records("orders")] == [b"first"]


async def test_the_response_names_the_record_of_a_compressed_batch(node):
    builder = BatchBuilder(CompressionType.gzip)
    for key in (b"customer-1", None, b""):  # An empty key is a key.
        builder.append(1_700_000_000_000, key, b"value")
    response = await node.produce("orders", builder.build(0, -1, -1, -1))
    assert [each.batch_index for each in response.record_errors] == [1]


async def test_other_topics_accept_records_without_a_key(node):
    await node.create("clicks")
    response = await node.produce("clicks", batch_of(key=None))
    assert response.error_code == ErrorCode.NONE
