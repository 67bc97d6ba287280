"""The server's side of TLS, against the client of asyncio."""

import asyncio
import shutil
import ssl
from random import Random
from subprocess import PIPE

import pytest

from minikafka.hosting.system.sockets import new_node_loop
from minikafka.transport.tls_server import TlsServer

from ..support.certificates import HOST, authority_pem, server_context
from ..support.waiting import DEADLINE_S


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


@pytest.mark.parametrize("new_loop", [asyncio.SelectorEventLoop, new_node_loop])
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


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("openssl"), reason="Python's ssl can send neither message")
@pytest.mark.parametrize(("version", "command"), [("-tls1_3", b"K\n"), ("-tls1_2", b"R\n")])
async def test_a_key_update_works_and_a_renegotiation_ends_the_connection(version, command):
    echo, errors = MoodyEcho(Random(1)), []
    callbacks = {"on_handshake": lambda _: None, "on_error": errors.append}
    context = server_context()
    context.options |= ssl.OP_NO_RENEGOTIATION
    server = await asyncio.get_running_loop().create_server(
        lambda: TlsServer(echo, context, memoryview(bytearray(4096)), **callbacks), HOST, 0
    )
    address = "{}:{}".format(*server.sockets[0].getsockname())
    client = await asyncio.create_subprocess_exec(
        "openssl", "s_client", version, "-connect", address, stdin=PIPE, stdout=PIPE, stderr=PIPE
    )
    try:
        async with server, asyncio.timeout(DEADLINE_S):
            client.stdin.write(b"before\n")
            await client.stdout.readuntil(b"before\n")
            client.stdin.write(command)
            if command == b"K\n":
                await client.stderr.readuntil(b"KEYUPDATE")
                client.stdin.write(b"after\n")
                await client.stdout.readuntil(b"after\n")
                client.stdin.close()
            await echo.lost
            await client.wait()
    finally:
        if client.returncode is None:
            client.kill()
        await client.communicate()
    assert len(errors) == (command == b"R\n")
