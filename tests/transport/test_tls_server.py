"""The server's side of TLS, against the client of asyncio."""

import asyncio
import ssl
from random import Random

import pytest
import uvloop

from minikafka.transport.tls_server import TlsServer

from ..certificates import HOST, authority_pem, server_context
from ..waiting import DEADLINE_S


class MoodyEcho(asyncio.BufferedProtocol):
    """Offers buffers of random sizes, pauses at random, and sends back what it gets."""

    def __init__(self, random: Random) -> None:
        self.random, self.received, self.is_paused = random, bytearray(), False
        self.lost = asyncio.get_running_loop().create_future()

    def connection_made(self, transport) -> None:
        self.transport = transport

    def get_buffer(self, sizehint: int) -> memoryview:
        assert not self.is_paused
        self.buffer = memoryview(bytearray(self.random.choice([1, 1000, 16_384, 200_000])))
        return self.buffer

    def buffer_updated(self, nbytes: int) -> None:
        self.received += self.buffer[:nbytes]
        self.transport.write(self.buffer[:nbytes])
        if self.random.random() < 0.5:
            self.is_paused = True
            self.transport.pause_reading()
            asyncio.get_running_loop().call_soon(self.resume)

    def resume(self) -> None:
        self.is_paused = False
        self.transport.resume_reading()

    def connection_lost(self, exc) -> None:
        self.lost.set_result(None)


@pytest.mark.parametrize("new_loop", [asyncio.SelectorEventLoop, uvloop.new_event_loop])
@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_all_bytes_arrive_in_order_whatever_the_buffers_and_pauses(new_loop, version):
    async def test():
        random, events = Random(1), []
        echo, buffer = MoodyEcho(random), memoryview(bytearray(64 << 10))
        callbacks = {"on_handshake": events.append, "on_error": events.append}
        server = await asyncio.get_running_loop().create_server(
            lambda: TlsServer(echo, server_context(), buffer, **callbacks), HOST, 0
        )
        context = ssl.create_default_context(cadata=authority_pem())
        context.maximum_version = version
        async with server, asyncio.timeout(DEADLINE_S):
            address = server.sockets[0].getsockname()
            reader, writer = await asyncio.open_connection(*address, ssl=context)
            messages = [random.randbytes(size) for size in (1, 16_384, 2_000_000, 1000, 50_000)]
            for message in messages[:-1]:
                writer.write(message)
                assert await reader.readexactly(len(message)) == message
            echo.transport.write = lambda data: None
            writer.write(messages[-1])  # The end of TLS comes right behind these bytes.
            writer.close()
            await echo.lost
        assert echo.received == b"".join(messages)
        assert events == [None]

    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(test())
