"""The port of the control plane: responses, refused requests, limits and closed connections."""

import asyncio
from collections.abc import Coroutine
from pathlib import Path
from typing import Any

import msgpack
import pytest

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.config.options import ConfigError
from minikafka.broker.network import control_port
from minikafka.broker.network.control_port import (
    ANSWER_TIMEOUT_S,
    FRAME_TIMEOUT_S,
    IDLE_TIMEOUT_S,
    ControlContext,
    PeerAccess,
)
from minikafka.broker.node.node import Node
from minikafka.broker.node.parts import NodeError
from minikafka.broker.raft.link import WHO_VOTES
from minikafka.protocol.control import (
    DescribeSegments,
    Events,
    ReadEvents,
    Refused,
    Segments,
    Voters,
)
from minikafka.protocol.control_frame import MAX_REQUEST_BYTES, SIZE

from ...support.parts import parts_of
from ...support.waiting import until
from ..in_process import ServedNode, SteppedLoop, batch_of, busy_port, run_stepped, serving
from .peer import Peer, happen


def frame(payload: bytes) -> bytes:
    return SIZE.pack(len(payload)) + payload


async def test_responses_have_the_order_of_the_requests(node: ServedNode, peer: Peer) -> None:
    await node.create("orders")
    for _ in range(20):
        peer.send(ReadEvents())
        peer.send(DescribeSegments("orders", 0))
        peer.send(DescribeSegments("nobody", 0))
    for _ in range(20):
        assert isinstance(await peer.receive(), Events)
        assert isinstance(await peer.receive(), Segments)
        assert isinstance(await peer.receive(), Refused)


@pytest.mark.parametrize("is_refused", [False, True])
async def test_records_are_accepted_between_two_requests(
    node: ServedNode, peer: Peer, monkeypatch: pytest.MonkeyPatch, is_refused: bool
) -> None:
    if is_refused:
        peer.cluster_id = "another"
    count = 1000
    answered = 0
    real = control_port.handle_frame

    async def handle_frame(
        frame: bytes, context: ControlContext, access: PeerAccess, connection: Any
    ) -> Any:
        nonlocal answered
        answered += 1
        return await real(frame, context, access, connection)

    monkeypatch.setattr(control_port, "handle_frame", handle_frame)
    await node.create("orders")
    for _ in range(count):
        peer.send(ReadEvents())
    await until(lambda: answered)
    await node.produce("orders", batch_of(), acks=1)  # The disk may need longer than all requests.
    assert answered < count
    for _ in range(count):
        await peer.receive()


async def test_a_request_for_another_cluster_is_refused(node: ServedNode, peer: Peer) -> None:
    own, peer.cluster_id = peer.cluster_id, "another"
    answer = await peer.ask(ReadEvents())
    assert isinstance(answer, Refused)
    assert answer.error == "INCONSISTENT_CLUSTER_ID"
    assert repr(own) in answer.message
    peer.cluster_id = own
    assert isinstance(await peer.ask(ReadEvents()), Events)


async def test_an_unknown_request_is_refused(node: ServedNode, peer: Peer) -> None:
    peer.send_bytes(frame(msgpack.packb({"type": "Vote", "cluster_id": peer.cluster_id})))
    answer = await peer.receive()
    assert isinstance(answer, Refused)
    assert answer.error == "UNSUPPORTED_VERSION"
    assert "'Vote'" in answer.message


@pytest.mark.parametrize(
    "data",
    [
        SIZE.pack(MAX_REQUEST_BYTES + 1),
        b"\xff\xff\xff\xff",
        b"GET / HTTP/1.1\r\n\r\n",
        frame(b""),
        frame(b"\xc1"),
        frame(b"\x91" * 3000),
        frame(msgpack.packb([1, 2])),
        frame(msgpack.packb({"type": "ReadEvents"})),
        frame(msgpack.packb({"type": "ReadEvents", "cluster_id": "c", "from_offset": "x"})),
    ],
)
async def test_invalid_data_closes_the_connection_with_one_log_line(
    node: ServedNode, peer: Peer, data: bytes, caplog: pytest.LogCaptureFixture
) -> None:
    other = await Peer.connect(node)
    peer.send_bytes(data)
    assert await peer.closed_by_peer() == b""
    (line,) = [each.getMessage() for each in caplog.records if each.levelname == "WARNING"]
    assert peer.name in line
    assert isinstance(await other.ask(ReadEvents()), Events)
    await other.close()


async def test_a_peer_may_disconnect_within_a_frame(
    node: ServedNode, peer: Peer, caplog: pytest.LogCaptureFixture
) -> None:
    peer.send_bytes(SIZE.pack(100) + b"half")
    await until(lambda: parts_of(node.node).control._connections)
    await peer.close()
    await until(lambda: not parts_of(node.node).control._connections)
    assert [each for each in caplog.records if each.levelname != "DEBUG"] == []


@pytest.mark.parametrize(
    ("sent", "timeout_s"),
    [(b"", IDLE_TIMEOUT_S), (b"\0\0", IDLE_TIMEOUT_S), (SIZE.pack(9) + b"drop", FRAME_TIMEOUT_S)],
)
def test_an_idle_connection_is_closed(
    tmp_path: Path, sent: bytes, timeout_s: float, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("INFO", "minikafka")

    async def test(loop: SteppedLoop) -> None:
        async with serving(tmp_path) as node:
            peer = await Peer.connect(node)
            assert isinstance(await peer.ask(ReadEvents()), Events)
            peer.send_bytes(sent)
            (connection,) = parts_of(node.node).control._connections
            await node.connect()  # By now the peer's bytes have arrived.
            loop.advance(timeout_s - 2)
            await node.connect()
            assert not connection.done()
            loop.advance(3)
            assert await peer.closed_by_peer() == b""
            await peer.close()

    run_stepped(test)
    assert "closing" not in caplog.text


def test_a_peer_that_does_not_read_responses_is_disconnected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    writers: list[asyncio.StreamWriter] = []

    def serve_connection(
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        context: ControlContext,
        access: PeerAccess,
    ) -> Coroutine[Any, Any, None]:
        writers.append(writer)
        return real(reader, writer, context, access)

    real = control_port.serve_connection
    monkeypatch.setattr(control_port, "serve_connection", serve_connection)

    async def test(loop: SteppedLoop) -> None:
        async with serving(tmp_path) as node:
            await happen(node, 1000)
            peer = await Peer.connect(node)
            peer.stop_reading()
            for _ in range(300):
                peer.send(ReadEvents())
            await until(lambda: writers and writers[0].transport.get_write_buffer_size())
            loop.advance(ANSWER_TIMEOUT_S + 1)
            await until(lambda: not parts_of(node.node).control._connections)
            peer.abort()

    run_stepped(test)


async def test_above_the_limit_the_oldest_client_connection_is_closed(
    node: ServedNode,
    peer: Peer,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
) -> None:
    monkeypatch.setattr(control_port, "MAX_CONNECTIONS", 2)
    await peer.ask(ReadEvents())
    second = await Peer.connect(node)
    await second.ask(ReadEvents())
    third = await Peer.connect(node)
    assert isinstance(await third.ask(ReadEvents()), Events)
    assert await peer.closed_by_peer() == b""
    assert "the oldest" in caplog.text
    assert isinstance(await second.ask(ReadEvents()), Events)
    await second.close()
    await third.close()
    await until(lambda: not parts_of(node.node).control._connections)


async def test_connections_of_nodes_are_not_closed_for_new_ones(
    node: ServedNode, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(control_port, "MAX_CONNECTIONS", 3)
    nodes = [await Peer.connect(node) for _ in range(2)]
    for each in nodes:
        assert isinstance(await each.ask(WHO_VOTES), Voters)
    clients = [await Peer.connect(node) for _ in range(20)]
    for each in clients[:-1]:
        assert await each.closed_by_peer() == b""
    assert isinstance(await clients[-1].ask(WHO_VOTES), Voters)
    too_late = await Peer.connect(node)
    assert await too_late.closed_by_peer() == b""
    assert "(limit 3)" in caplog.text
    for each in (*nodes, clients[-1]):
        assert isinstance(await each.ask(WHO_VOTES), Voters)
    for each in (*nodes, *clients, too_late):
        each.abort()


async def test_a_stop_closes_the_connections(tmp_path: Path) -> None:
    async with serving(tmp_path) as node:
        peer = await Peer.connect(node)
        await peer.ask(ReadEvents())
        await node.stop()
        assert await peer.closed_by_peer() == b""
        with pytest.raises(ConnectionRefusedError):
            await Peer.connect(node)
        await peer.close()


async def test_a_busy_port_is_reported_before_anything_is_written(
    tmp_path: Path,
) -> None:
    listener, port = busy_port()
    config = BrokerConfig(
        listen="127.0.0.1:0",
        controller_listen=f"127.0.0.1:{port}",
        data_dir=str(tmp_path / "node"),
    )
    node = Node(config)
    with listener, pytest.raises(NodeError) as error:
        await node.start()
    assert f"cannot listen on 127.0.0.1:{port}" in str(error.value)
    assert "--controller-listen" in str(error.value)
    assert not (tmp_path / "node").exists()
    host, port = node.client_address
    async with serving(tmp_path / "node", listen=f"{host}:{port}"):
        pass  # The port for clients is free again.


async def test_other_addresses_than_loopback_need_an_option(tmp_path: Path) -> None:
    config = BrokerConfig(
        listen="127.0.0.1:0", controller_listen="0.0.0.0:0", data_dir=str(tmp_path / "node")
    )
    with pytest.raises(ConfigError, match=r"0\.0\.0\.0.*--insecure-listen"):
        await Node(config).start()
    assert not (tmp_path / "node").exists()
