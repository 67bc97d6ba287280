"""Request faults act on repeated produce requests, and on forwarded requests only once."""

from types import SimpleNamespace

from minikafka.protocol.api.create_topics import CreateTopicsRequest, CreateTopicsRequestTopic
from minikafka.protocol.api.produce import ProduceRequest
from minikafka.testing.node.request_faults import DelayFault, DisconnectFault, ErrorFault

from ...broker.handlers.following import follow
from ...broker.in_process import LONG_WAIT_MS, batch_of, produce_request, serving
from ...support.parts import parts_of
from ...support.waiting import until


def with_server(node):
    return SimpleNamespace(server=parts_of(node.node).server)


def record(value):
    return produce_request("orders", batch_of(value))


async def test_a_delayed_repeated_request_keeps_its_records_and_its_place(tmp_path):
    async with serving(tmp_path) as node:
        await node.create("orders")
        client, other = await node.connect(), await node.connect()
        await client.call(record(b"1"), 9)
        fault = DelayFault(api="Produce", delay_ms=LONG_WAIT_MS, count=1)
        fault.start(with_server(node))
        client.send_bytes(client.frame(record(b"3"), 9) + client.frame(record(b"4"), 9))
        await until(lambda: fault.fired)
        await other.call(record(b"2"), 9)  # It overwrites the buffer that all connections share.
        fault.end(with_server(node))
        for _ in range(2):
            await client.receive(ProduceRequest, 9)
        assert [each.value for each in await node.records("orders")] == [b"1", b"2", b"3", b"4"]


async def test_a_repeated_request_without_a_response_is_stored(tmp_path):
    async with serving(tmp_path) as node:
        await node.create("orders")
        client = await node.connect()
        await client.call(record(b"1"), 9)
        DisconnectFault(api="Produce", when="after", count=1).start(with_server(node))
        client.send(record(b"2"), 9)
        assert await client.closed_by_peer() == b""
        assert [each.value for each in await node.records("orders")] == [b"1", b"2"]


async def test_the_faults_of_the_controller_leave_out_forwarded_requests(tmp_path):
    async with serving(tmp_path / "a") as node, serving(tmp_path / "b") as leader:
        follow(node, leader)
        fault = ErrorFault(api="CreateTopics", error="POLICY_VIOLATION")
        fault.start(with_server(leader))
        topic = CreateTopicsRequestTopic(name="new", num_partitions=1, replication_factor=1)
        assert (await node.call(CreateTopicsRequest(topics=[topic]), 7)).topics[0].error_code == 0
        assert fault.fired == 0
