"""A connection that the event loop has accepted, but hands to its server only after the stop."""

import asyncio
from pathlib import Path

import pytest

from minikafka.hosting.page_server import PageServer
from minikafka.protocol.control import WhoVotes
from minikafka.protocol.control_frame import encode

from ...support.parts import parts_of
from ..in_process import batch_of, frame_of, produce_request, serving


async def response_to(request: bytes, listener: asyncio.Server) -> bytes:
    """Return the first byte of the response; the listener stands for the one that is closed."""
    async with listener:
        reader, writer = await asyncio.open_connection(*listener.sockets[0].getsockname())
        writer.write(request)
        try:
            return await reader.read(1)
        except ConnectionError:
            return b""
        finally:
            writer.transport.abort()


async def test_the_control_port_closes_it(tmp_path: Path) -> None:
    async with serving(tmp_path) as served:
        control = parts_of(served.node).control
        await control.stop()
        listener = await asyncio.start_server(control._accept, "127.0.0.1", 0)
        assert await response_to(encode(WhoVotes(), ""), listener) == b""


async def test_the_http_server_closes_it() -> None:
    server = PageServer(pytest.fail)
    await server.serve("127.0.0.1", 0)
    await server.stop()
    listener = await asyncio.start_server(server._accept, "127.0.0.1", 0)
    assert await response_to(b"PUT / HTTP/1.1\r\n\r\n", listener) == b""


async def test_the_port_for_clients_closes_it(tmp_path: Path) -> None:
    async with serving(tmp_path) as served:
        await served.create("orders")
        server = parts_of(served.node).server
        server.abort()
        listener = await asyncio.get_running_loop().create_server(server.connect, "127.0.0.1", 0)
        request = frame_of(produce_request("orders", batch_of()), 9, 1)
        assert await response_to(request, listener) == b""
