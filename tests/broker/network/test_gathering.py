"""Small requests of several connections share a write, and a record that is alone does not wait."""

from unittest.mock import patch

import pytest
import pytest_asyncio

from minikafka.broker.log.files import DiskFull, File
from minikafka.broker.log.segment import Segment
from minikafka.broker.metadata.image import PartitionImage
from minikafka.broker.requests.api import SMALL_REQUEST_BYTES
from minikafka.protocol.api.api_versions import ApiVersionsRequest
from minikafka.protocol.api.offset_commit import OffsetCommitRequest
from minikafka.protocol.api.produce import ProduceRequest
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ..handlers.group_member import RawMember, committed
from ..in_process import batch_of, fetch_request, produce_request, serving

VERSION = 9
VALUES = [b"a", b"b", b"c", b"d"]


@pytest_asyncio.fixture
async def node(tmp_path, request):
    async with serving(tmp_path, flush=getattr(request, "param", "os")) as node:
        await node.create("orders")
        yield node


@pytest_asyncio.fixture
async def clients(node):
    """Return clients, each with the node's side of its connection as `served`."""
    clients = [await node.connect() for _ in VALUES]
    for client in clients:
        await client.call(ApiVersionsRequest(), 0)
        connections = parts_of(node.node).server._connections
        (client.served,) = [each for each in connections if each.name == client.name]
    return clients


@pytest.fixture
def writes(monkeypatch):
    """Return the number of batches in each write to a log."""
    counts, append = [], Segment.append

    def counting(segment, batches, *arguments):
        counts.append(len(batches))
        return append(segment, batches, *arguments)

    monkeypatch.setattr(Segment, "append", counting)
    return counts


def deliver(client, request):
    """Let the node read a request in the current iteration of the event loop."""
    deliver_bytes(client, client.frame(request, VERSION))


def deliver_bytes(client, data):
    """Do the same for a part of a request."""
    client.served.get_buffer(-1)[: len(data)] = data
    client.served.buffer_updated(len(data))


def produce(clients, values=VALUES):
    """Deliver the first batch of an idempotent producer from each client."""
    for producer_id, (client, value) in enumerate(zip(clients, values, strict=False)):
        deliver(client, produce_request("orders", batch_of(value, producer=(producer_id, 0, 0))))


async def results(clients):
    """Return the error code and the offset in the next response of each client."""
    responses = [await client.receive(ProduceRequest, VERSION) for client in clients]
    partitions = [response.responses[0].partition_responses[0] for response in responses]
    return [(each.error_code, each.base_offset) for each in partitions]


async def stored(node):
    return [record.value for record in await node.records("orders")]


async def test_a_record_that_is_alone_is_answered_in_its_event(clients, writes):
    for offset, client in enumerate(clients):
        deliver(client, produce_request("orders", batch_of()))
        assert (writes, len(client.served.flow.exchanges)) == ([1] * (offset + 1), 0)
        assert await results([client]) == [(0, offset)]


async def test_further_records_of_an_iteration_share_a_write(node, clients, writes):
    produce(clients)
    assert [len(client.served.flow.exchanges) for client in clients] == [0, 1, 1, 1]
    assert await results(clients) == [(0, 0), (0, 1), (0, 2), (0, 3)]
    assert (writes, await stored(node)) == ([1, 3], VALUES)


@pytest.mark.parametrize("node", ["fsync"], indirect=True)
async def test_all_records_of_an_iteration_share_a_flush(node, clients):
    files = parts_of(node.node).replicas.files
    with patch.object(type(files), "flush", autospec=True, wraps=type(files).flush) as flush:
        produce(clients)
        assert await results(clients) == [(0, 0), (0, 1), (0, 2), (0, 3)]
    assert sum(call.kwargs == {"has_records": True} for call in flush.call_args_list) == 1


async def test_a_large_request_is_written_before_its_buffer_is_reused(node, clients, writes):
    values = [b"a", b"b", b"c" * SMALL_REQUEST_BYTES, b"d"]
    produce(clients, values)
    assert writes == [1, 2]
    assert await results(clients) == [(0, 0), (0, 1), (0, 2), (0, 3)]
    assert await stored(node) == values


async def test_the_short_end_of_a_large_request_is_not_gathered(node, clients, writes):
    value = b"c" * SMALL_REQUEST_BYTES
    frame = clients[1].frame(produce_request("orders", batch_of(value)), VERSION)
    deliver_bytes(clients[1], frame[:-1])
    produce(clients[:1])
    deliver_bytes(clients[1], frame[-1:])
    assert writes == [1, 1]
    assert await stored(node) == [b"a", value]


async def test_a_response_that_is_ready_ends_the_wait_of_gathered_batches(clients, writes):
    produce(clients[:3])
    deliver(clients[3], fetch_request("orders", 0, max_wait_ms=0))
    assert writes == [1, 2]


async def test_a_leader_that_resigns_writes_its_batches_and_acknowledges_none(
    node, clients, writes
):
    produce(clients)
    partition = node.partition("orders")
    epochs = partition.leader_epoch + 1, partition.partition_epoch + 1
    partition.follow(PartitionImage(0, (1, 2), (2,), 2, *epochs))
    assert writes == [1, 3]
    assert await results(clients) == [(0, 0), *[(ErrorCode.NOT_LEADER_OR_FOLLOWER, -1)] * 3]


async def test_a_failed_write_refuses_all_its_batches(node, clients):
    produce(clients)
    with patch.object(File, "append", side_effect=DiskFull("no space")):
        assert await results(clients) == [(0, 0), *[(ErrorCode.KAFKA_STORAGE_ERROR, -1)] * 3]
    produce(clients)
    assert await results(clients) == [(0, 0), (0, 1), (0, 2), (0, 3)]
    assert await stored(node) == VALUES


async def test_a_turn_begins_after_the_write_of_all_batches(node, clients, writes):
    seen = []
    parts_of(node.node).server.scheduler.add_turn(lambda: seen.extend(writes))
    produce(clients)
    await results(clients)
    assert seen == [1, 3]


async def test_a_server_that_holds_its_requests_has_written_all_batches(node, clients, writes):
    produce(clients)
    await parts_of(node.node).server.hold_requests()
    assert writes == [1, 3]


async def test_the_commits_of_an_iteration_share_a_write(node, clients, writes):
    member = await RawMember.of(node)
    await member.settle()
    writes.clear()
    for offset, client in enumerate(clients):
        deliver(client, member.commit_request(offset))
    for client in clients:
        response = await client.receive(OffsetCommitRequest, VERSION)
        assert response.topics[0].partitions[0].error_code == ErrorCode.NONE
    assert (writes, await committed(node)) == ([1, 3], 3)
