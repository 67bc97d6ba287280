"""The event loops of nodes and commands behave alike on all systems."""

import asyncio
import contextlib
import gc
import socket
import struct
from collections.abc import Iterator
from unittest.mock import patch

import pytest

from minikafka.hosting.system.sockets import new_loop, new_node_loop, raise_descriptor_limit

from ...support.waiting import DEADLINE_S


@pytest.fixture(params=[new_loop, new_node_loop])
def runner(request, caplog) -> Iterator[asyncio.Runner]:
    with asyncio.Runner(loop_factory=request.param) as runner:
        yield runner
    assert not caplog.get_records("call")


async def greet_clients(listening: socket.socket, count: int) -> None:
    """Serve a socket, and check that so many clients can be connected at the same time."""

    def greet(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        stack.callback(writer.close)
        writer.write(b"!")

    address = listening.getsockname()
    async with asyncio.timeout(DEADLINE_S), await asyncio.start_server(greet, sock=listening):
        with contextlib.ExitStack() as stack:
            for _ in range(count):
                reader, writer = await asyncio.open_connection(*address)
                stack.callback(writer.close)
                assert await reader.read(1) == b"!"


@pytest.mark.slow
@pytest.mark.parametrize("runner", [new_node_loop], indirect=True)
def test_a_node_watches_more_than_512_sockets(runner):
    raise_descriptor_limit()
    runner.run(greet_clients(socket.create_server(("127.0.0.1", 0)), 260))


@pytest.mark.filterwarnings("ignore::ResourceWarning")  # asyncio does not close that socket.
def test_a_server_goes_on_listening_after_a_reset_during_accept(runner):
    listening = socket.create_server(("127.0.0.1", 0))
    with socket.create_connection(listening.getsockname()) as client:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    runner.run(greet_clients(listening, 1))
    gc.collect()


def test_a_closed_port_refuses_connections(runner):
    with socket.create_server(("127.0.0.1", 0)) as closed:
        address = closed.getsockname()
    with pytest.raises(ConnectionRefusedError):
        runner.run(asyncio.open_connection(*address))


def test_timers_run_while_a_test_freezes_the_time(runner):
    with patch.multiple("time", monotonic=float, perf_counter=float):
        runner.run(asyncio.sleep(0.03))
