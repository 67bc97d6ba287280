"""The connections of a node together: limits, memory, and shutdown."""

import asyncio
import gc
import weakref
from contextlib import suppress
from functools import partial
from pathlib import Path
from unittest.mock import call, patch

import pytest

from minikafka.broker.network import server as server_module
from minikafka.broker.network.server import (
    MAX_ON_PROBATION,
    PROBATION_S,
    SWEEP_INTERVAL_S,
    TRIM_EVERY_SWEEPS,
)
from minikafka.broker.runtime import process
from minikafka.protocol.api.api_versions import ApiVersionsRequest
from minikafka.protocol.api.fetch import FetchRequest
from minikafka.protocol.api.produce import ProduceRequest
from minikafka.transport.connector import Connector
from minikafka.transport.errors import CannotConnect

from ...sim.three_nodes import ThreeNodes
from ...support.parts import parts_of
from ...support.waiting import until
from ..in_process import (
    LONG_WAIT_MS,
    RawClient,
    SteppedLoop,
    batch_of,
    fetch_request,
    produce_request,
    records_of,
    run_stepped,
    serving,
)

PING = ApiVersionsRequest(client_software_name="raw", client_software_version="1")


async def test_a_connection_above_the_limit_is_refused(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async with serving(tmp_path, max_connections=2) as node:
        first, second = await node.connect(), await node.connect()
        await first.call(PING)
        await second.call(PING)
        third = await node.connect()
        assert await third.closed_by_peer() == b""
        (line,) = [each.getMessage() for each in caplog.records if each.levelname != "DEBUG"]
        assert third.name in line
        await first.call(PING)
        await second.close()
        await until(lambda: len(parts_of(node.node).server._connections) == 1)
        await (await node.connect()).call(PING)


async def test_an_append_completes_a_fetch_on_another_connection(tmp_path: Path) -> None:
    async with serving(tmp_path) as node:
        await node.create("orders")
        readers = [await node.connect() for _ in range(5)]
        for reader in readers:
            reader.send(fetch_request("orders", 0, max_wait_ms=LONG_WAIT_MS), 12)
        await until(lambda: len(parts_of(node.node).replicas._purgatory) == 5)
        await node.produce("orders", batch_of(b"news"))
        for reader in readers:
            answer = await reader.receive(FetchRequest, 12)
            assert [each.value for each in records_of(answer.responses[0].partitions[0])]


async def test_a_clean_shutdown_completes_waiting_requests(tmp_path: Path) -> None:
    async with serving(tmp_path) as node:
        await node.create("orders")
        reader, writer = await node.connect(), await node.connect()
        reader.send(fetch_request("orders", 0, max_wait_ms=LONG_WAIT_MS, min_bytes=1 << 20), 12)
        await until(lambda: len(parts_of(node.node).replicas._purgatory) == 1)
        writer.send(produce_request("orders", batch_of()), 9)
        await until(lambda: node.partition("orders").log.log_end_offset == 1)
        stopping = asyncio.ensure_future(node.stop())
        produced = await writer.receive(ProduceRequest, 9)
        fetched = await reader.receive(FetchRequest, 12)
        assert produced.responses[0].partition_responses[0].error_code == 0
        assert fetched.responses[0].partitions[0].high_watermark == 1
        assert await reader.closed_by_peer() == b""
        await stopping


async def test_a_stopped_node_accepts_no_connections(tmp_path: Path) -> None:
    async with serving(tmp_path) as node:
        address = node.address
    with pytest.raises(ConnectionRefusedError):
        await RawClient.connect(address)


async def test_closed_connections_leave_no_state(tmp_path: Path) -> None:
    async with serving(tmp_path) as node:
        clients = [await RawClient.connect(node.address) for _ in range(100)]
        for client in clients:
            client.send(PING)
        for client in clients:
            client.abort()
        server = parts_of(node.node).server
        await until(lambda: not server._connections)
        assert server.buffers.taken_bytes == 0
        assert not server.scheduler._ready
        assert not server.scheduler._tasks


def test_the_sweep_repeats(tmp_path: Path) -> None:
    async def test(loop: SteppedLoop) -> None:
        async with serving(tmp_path, connections_max_idle_ms=1000) as node:
            for _ in range(3):
                client = await node.connect()
                await client.call(PING)
                loop.advance(SWEEP_INTERVAL_S + 1)
                assert await client.closed_by_peer() == b""

    run_stepped(test)


async def test_above_the_memory_limit_the_largest_connection_is_closed(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async with serving(tmp_path) as node:
        modest, greedy = await node.connect(), await node.connect()
        for client, count in ((modest, 10), (greedy, 900)):
            client.stop_reading()
            client.send_bytes(client.frame(fetch_request("gone", 0, max_wait_ms=0), 12) * count)
        with patch.object(server_module, "MAX_MEMORY_BYTES", 20_000):
            big = greedy.frame(fetch_request("x" * 200, 0, max_wait_ms=0), 12)
            while parts_of(node.node).server._memory_bytes <= 20_000 and not lines_of(caplog):
                greedy.send_bytes(big * 100)
                await asyncio.sleep(0)
        await until(lambda: len(parts_of(node.node).server._connections) == 1)
        (line,) = lines_of(caplog)
        assert greedy.name in line
        modest.resume_reading()
        for _ in range(10):
            await modest.receive_frame()
        assert parts_of(node.node).server._memory_bytes == 0


async def test_sockets_do_not_use_all_file_descriptors(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async with serving(tmp_path) as node:
        first = await node.connect()
        await first.call(PING)
        parts_of(node.node).server.refused_from = 0
        second = await node.connect()
        assert await second.closed_by_peer() == b""
        (line,) = lines_of(caplog)
        assert second.name in line
        assert "ulimit -n" in line
        await first.call(PING)


async def test_a_closed_connection_leaves_no_reference_cycle(tmp_path: Path) -> None:
    async with serving(tmp_path) as node:
        client = await node.connect()
        await client.call(PING)
        (connection,) = parts_of(node.node).server._connections
        is_gone = weakref.ref(connection)
        del connection
        gc.collect()
        gc.disable()
        try:
            client.abort()
            await until(lambda: not parts_of(node.node).server._connections)
            await until(lambda: is_gone() is None)
        finally:
            gc.enable()


async def test_unused_memory_is_released_regularly(tmp_path: Path) -> None:
    async with serving(tmp_path) as node:
        with patch.object(process, "release_memory") as release_memory:
            for _ in range(3 * TRIM_EVERY_SWEEPS):
                parts_of(node.node).server._sweep_connections()
            assert release_memory.mock_calls == [call(collect_garbage=False)] * 3


async def test_many_closed_connections_cause_a_garbage_collection(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(server_module, "SWEEP_INTERVAL_S", 3600)  # Only this test sweeps.
    async with serving(tmp_path) as node:
        server = parts_of(node.node).server
        with (
            patch.object(server_module, "CROWD", 5),
            patch.object(process, "release_memory") as release_memory,
        ):
            clients = [await RawClient.connect(node.address) for _ in range(7)]
            for client in clients:
                await client.call(PING)
            for _ in range(TRIM_EVERY_SWEEPS):
                server._sweep_connections()
            for client in clients:
                client.abort()
            await until(lambda: not server._connections)
            for _ in range(2 * TRIM_EVERY_SWEEPS):
                server._sweep_connections()
            expected = [call(collect_garbage=crowd) for crowd in (False, True, False)]
            assert release_memory.mock_calls == expected


async def test_a_large_waiting_request_counts_as_memory(tmp_path: Path) -> None:
    async with serving(tmp_path) as node:
        await node.create("orders")
        server = parts_of(node.node).server
        client = await node.connect()
        request = fetch_request("orders", 0, max_wait_ms=LONG_WAIT_MS)
        request.rack_id = "r" * 10_000
        client.send(request, 12)
        await until(lambda: server._memory_bytes > 10_000)
        await node.produce("orders", batch_of())
        await client.receive(FetchRequest, 12)
        await until(lambda: server._memory_bytes == 0)


def lines_of(caplog: pytest.LogCaptureFixture) -> list[str]:
    """Return the log lines from level INFO on."""
    return [each.getMessage() for each in caplog.records if each.levelname != "DEBUG"]


def test_above_the_limit_only_a_node_may_stay() -> None:
    async def test(nodes: ThreeNodes) -> None:
        host, server = nodes.machine(1).host, parts_of(nodes.machine(1).node).server
        connect = partial(Connector().connect, host, 9092)
        held = []
        with suppress(CannotConnect):
            while len(held) <= 20:
                held.append(await connect(client_id="leaky"))
        assert len(server._connections) == 20
        node = await connect(client_id="broker-2-fetcher")
        silent = [await asyncio.open_connection(host, 9092) for _ in range(MAX_ON_PROBATION + 3)]
        await asyncio.sleep(1)
        assert len(server._connections) == 21 + MAX_ON_PROBATION
        await asyncio.sleep(PROBATION_S + SWEEP_INTERVAL_S)
        assert len(server._connections) == 21
        assert not any(each.is_closed for each in (node, *held))
        for each in (node, *held, *(writer for _, writer in silent)):
            each.close()

    ThreeNodes(max_connections=20).run(test)
