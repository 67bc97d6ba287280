"""Tests both kinds of send buffer over real sockets, with asyncio and with a node's loop."""

import asyncio
import os
import random
import socket
from collections.abc import Callable, Coroutine, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, BinaryIO, cast
from unittest import mock

import pytest

from minikafka.hosting.system.files import pread
from minikafka.hosting.system.sockets import new_node_loop
from minikafka.transport.send_buffer import (
    MAX_JOINED_BYTES,
    MAX_VECTOR,
    PIECE_BYTES,
    Chunk,
    SendBuffer,
    SocketSendBuffer,
    TransportSendBuffer,
    join_neighbours,
)

from ..support.waiting import DEADLINE_S

FILE_BYTES = 3 << 20
SMALL_BUFFER_BYTES = 32 << 10
LOOPS: dict[str, Callable[[], asyncio.AbstractEventLoop]] = {
    "asyncio": asyncio.SelectorEventLoop,
    "node": new_node_loop,
}
OUTBOXES = {"socket": SocketSendBuffer, "transport": TransportSendBuffer}


@dataclass
class Range:
    """A range of an open file."""

    file: BinaryIO
    position: int
    length: int

    def __len__(self) -> int:
        return self.length

    def read(self, start: int, size: int) -> bytes:
        return pread(self.file.fileno(), size, self.position + start)


class Sender(asyncio.Protocol):
    """The side of the connection that has the send buffer."""

    def __init__(self, kind: str, loop: asyncio.AbstractEventLoop) -> None:
        self._kind = kind
        self._loop = loop
        self.send_buffer: SendBuffer
        self.transport: asyncio.Transport
        self.drains: list[tuple[int, int]] = []
        """The unsent bytes and their memory, at each call of `on_drain`."""
        self.is_lost = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # The transports of uvloop are not subclasses of asyncio.Transport.
        self.transport = cast(asyncio.Transport, transport)
        sock = transport.get_extra_info("socket")
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SMALL_BUFFER_BYTES)
        if self._kind == "socket":
            self.send_buffer = SocketSendBuffer(self._loop, self.transport, self._on_drain)
        else:
            self.send_buffer = TransportSendBuffer(self.transport, self._on_drain)

    def connection_lost(self, exc: Exception | None) -> None:
        self.send_buffer.close()
        self.is_lost = True

    def pause_writing(self) -> None:
        self.send_buffer.pause()

    def resume_writing(self) -> None:
        self.send_buffer.resume()

    def _on_drain(self) -> None:
        self.drains.append((self.send_buffer.size_bytes, self.send_buffer.memory_bytes))


@dataclass
class Pair:
    """A sender, and a plain socket from which only the test reads."""

    sender: Sender
    reader: socket.socket
    loop: asyncio.AbstractEventLoop

    @property
    def send_buffer(self) -> SendBuffer:
        """The send buffer of the sender."""
        return self.sender.send_buffer

    async def read(self, count: int, at_once: int = 1 << 16) -> bytes:
        """Read `count` bytes, at most `at_once` at a time."""
        data = bytearray()
        async with asyncio.timeout(DEADLINE_S):
            while len(data) < count:
                piece = await self.loop.sock_recv(self.reader, min(at_once, count - len(data)))
                if not piece:
                    break
                data += piece
        return bytes(data)

    async def read_to_end(self) -> bytes:
        """Read until the connection is closed or reset."""
        data = bytearray()
        async with asyncio.timeout(DEADLINE_S):
            try:
                while piece := await self.loop.sock_recv(self.reader, 1 << 16):
                    data += piece
            except ConnectionResetError:
                return bytes(data)
        return bytes(data)

    async def until(self, condition: Callable[[], Any]) -> None:
        """Run the event loop until the condition is true."""
        deadline = self.loop.time() + DEADLINE_S
        while not condition():
            assert self.loop.time() < deadline
            await asyncio.sleep(0)


type Test = Callable[[Pair], Coroutine[Any, Any, None]]
type Run = Callable[[Test], None]


@pytest.fixture(
    params=[
        pytest.param((loop, kind), marks=[pytest.mark.posix] if kind == "socket" else [])
        for loop in LOOPS
        for kind in OUTBOXES
    ],
    ids="-".join,
)
def run(request: pytest.FixtureRequest) -> Run:
    """Return a function that runs a test with each kind of send buffer in each event loop."""
    loop_name, kind = request.param

    async def with_pair(test: Test) -> None:
        loop = asyncio.get_running_loop()
        sender = Sender(kind, loop)
        server = await loop.create_server(lambda: sender, "127.0.0.1", 0)
        reader = socket.socket()
        reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, SMALL_BUFFER_BYTES)
        reader.setblocking(False)
        await loop.sock_connect(reader, server.sockets[0].getsockname())
        pair = Pair(sender, reader, loop)
        await pair.until(lambda: hasattr(sender, "send_buffer"))
        try:
            await test(pair)
        finally:
            reader.close()
            sender.transport.abort()
            server.close()
            await pair.until(lambda: sender.is_lost)

    def run_test(test: Test) -> None:
        with asyncio.Runner(loop_factory=LOOPS[loop_name]) as runner:
            runner.run(with_pair(test))

    return run_test


@pytest.fixture
def content() -> bytes:
    """The content of a file: random bytes, so that no two parts are equal."""
    return random.Random(1).randbytes(FILE_BYTES)


@pytest.fixture
def file(tmp_path: Path, content: bytes) -> Iterator[BinaryIO]:
    """An open file with this content."""
    path = tmp_path / "log"
    path.write_bytes(content)
    with path.open("rb") as opened:
        yield opened


def bytes_of(chunks: list[Chunk]) -> bytes:
    """Return the bytes that the peer must receive."""
    return b"".join(
        bytes(c) if isinstance(c, bytes | memoryview) else c.read(0, len(c)) for c in chunks
    )


def mixed_chunks(file: BinaryIO, content: bytes, seed: int) -> list[list[Chunk]]:
    """Return several lists of chunks: bytes, views and ranges, from empty to large."""
    chance = random.Random(seed)

    def chunk() -> Chunk:
        size = chance.choice([0, 1, 100, 5000, MAX_JOINED_BYTES, 300_000])
        position = chance.randrange(FILE_BYTES - size)
        match chance.randrange(3):
            case 0:
                return content[position : position + size]
            case 1:
                return memoryview(content)[position : position + size]
            case _:
                return Range(file, position, size)

    return [[chunk() for _ in range(chance.randrange(7))] for _ in range(8)]


@pytest.mark.parametrize("seed", range(3))
def test_a_slow_reader_gets_bytes_and_ranges_in_order(run, file, content, seed):
    async def test(pair: Pair) -> None:
        sends = mixed_chunks(file, content, seed)
        expected = bytes_of([chunk for chunks in sends for chunk in chunks])
        for chunks in sends:
            pair.send_buffer.send(chunks)
        assert await pair.read(len(expected), at_once=7001) == expected
        await pair.until(lambda: pair.send_buffer.size_bytes == 0)

    run(test)


def test_a_full_socket_reports_when_all_is_sent(run, content):
    async def test(pair: Pair) -> None:
        drains = pair.sender.drains
        pair.send_buffer.send([content])
        pair.send_buffer.send([b"the", b"rest"])
        assert drains == []
        assert await pair.read(FILE_BYTES + 7) == content + b"therest"
        await pair.until(lambda: (0, 0) in drains)
        pair.send_buffer.send([b"more"])
        assert await pair.read(4) == b"more"
        # The kernel decides whether the last piece fills a transport, which then holds its memory.
        assert drains in ([(0, 0)], [(0, 7), (0, 0)])

    run(test)


@pytest.mark.parametrize(("is_filled_again", "expected"), [(False, [0]), (True, [4, 0])])
def test_a_transport_reports_again_when_it_frees_the_last_piece(is_filled_again, expected):
    """A connection needs the first call to read requests, and the second to count its memory."""
    transport, memory_bytes = mock.Mock(is_closing=lambda: False), []
    buffer = TransportSendBuffer(transport, lambda: memory_bytes.append(buffer.memory_bytes))
    transport.write.side_effect = lambda _: buffer.pause()
    buffer.send([bytes(2 * PIECE_BYTES), b"last"])
    buffer.resume()
    assert memory_bytes == []
    if is_filled_again:
        buffer.resume()
    transport.write.side_effect = None
    buffer.resume()
    assert (buffer.size_bytes, memory_bytes) == (0, expected)


def test_the_size_of_unsent_data_is_known(run, file):
    async def test(pair: Pair) -> None:
        for _ in range(4):
            pair.send_buffer.send([Range(file, 0, FILE_BYTES), Range(file, 0, FILE_BYTES)])
        assert 5 * FILE_BYTES < pair.send_buffer.size_bytes <= 8 * FILE_BYTES
        await pair.read(8 * FILE_BYTES, at_once=1 << 20)
        await pair.until(lambda: pair.send_buffer.size_bytes == 0)

    run(test)


def test_many_small_chunks_arrive_in_order(run):
    async def test(pair: Pair) -> None:
        chunks: list[Chunk] = [b"%06d" % number for number in range(20 * MAX_VECTOR)]
        pair.send_buffer.send(chunks)
        large: list[Chunk] = [bytes([number]) * 3000 for number in range(3 * MAX_VECTOR)]
        pair.send_buffer.send(large)
        expected = bytes_of(chunks + large)
        assert await pair.read(len(expected)) == expected

    run(test)


def test_small_responses_that_fill_the_socket_arrive_in_order(run, content):
    async def test(pair: Pair) -> None:
        size = MAX_JOINED_BYTES - 1
        for start in range(0, 10 * size, size):
            pair.send_buffer.send([content[start : start + size]])
        assert pair.send_buffer.size_bytes > 0
        assert await pair.read(10 * size) == content[: 10 * size]
        assert pair.send_buffer.size_bytes == 0

    run(test)


def test_a_small_response_to_a_closed_peer_closes_the_connection(run):
    async def test(pair: Pair) -> None:
        pair.sender.transport.pause_reading()  # Only the write can notice it.
        pair.reader.close()

        def is_lost() -> bool:
            if not pair.sender.transport.is_closing():
                pair.send_buffer.send([b"response"])
            return pair.sender.is_lost

        await pair.until(is_lost)

    run(test)


def test_empty_chunks_send_nothing(run, file):
    async def test(pair: Pair) -> None:
        pair.send_buffer.send([])
        pair.send_buffer.send([b"", Range(file, 5, 0), b""])
        pair.send_buffer.send([b"" for _ in range(100)] + [bytes(MAX_JOINED_BYTES), b"", b"end"])
        assert await pair.read(MAX_JOINED_BYTES + 3) == bytes(MAX_JOINED_BYTES) + b"end"
        assert pair.send_buffer.size_bytes == 0

    run(test)


def test_a_closed_peer_closes_the_connection(run, content):
    async def test(pair: Pair) -> None:
        pair.send_buffer.send([content])
        pair.reader.close()
        await pair.until(lambda: pair.sender.is_lost)
        assert pair.send_buffer.size_bytes == 0

    run(test)


@pytest.mark.parametrize("length", [100, MAX_JOINED_BYTES, 2 * FILE_BYTES])
def test_a_truncated_file_closes_the_connection(run, tmp_path, file, content, length):
    async def test(pair: Pair) -> None:
        kept = min(length // 2, FILE_BYTES)
        os.truncate(tmp_path / "log", kept)
        pair.send_buffer.send([b"head", Range(file, 0, length), b"tail"])
        received = await pair.read_to_end()
        assert (b"head" + content[:kept]).startswith(received)
        await pair.until(lambda: pair.sender.is_lost)
        assert pair.send_buffer.size_bytes == 0

    run(test)


@pytest.mark.parametrize("length", [100, FILE_BYTES])
def test_a_closed_file_closes_the_connection(run, file, length):
    async def test(pair: Pair) -> None:
        file.close()
        pair.send_buffer.send([Range(file, 0, length)])
        await pair.until(lambda: pair.sender.is_lost)
        assert await pair.read_to_end() == b""

    run(test)


@pytest.mark.skipif(not os.path.exists("/proc/self/fd"), reason="Linux lists open descriptors")
@pytest.mark.posix
def test_a_closed_connection_leaves_no_file_descriptor_open(run, content):
    async def test(pair: Pair) -> None:
        before = len(os.listdir("/proc/self/fd"))
        pair.send_buffer.send([content])
        await pair.until(lambda: pair.send_buffer.size_bytes or pair.sender.transport)
        pair.sender.transport.abort()
        await pair.until(lambda: pair.sender.is_lost)
        assert len(os.listdir("/proc/self/fd")) <= before
        assert pair.send_buffer.size_bytes == 0

    run(test)


def test_without_a_free_descriptor_only_the_full_connection_closes(run, content):
    async def scenario(pair: Pair) -> None:
        send_buffer = pair.send_buffer
        if isinstance(send_buffer, TransportSendBuffer):
            return  # It needs no duplicate.
        send_buffer.refused_from = 0  # every file descriptor is too high
        send_buffer.send([content])
        assert send_buffer.size_bytes == 0
        await pair.until(lambda: pair.sender.is_lost)

    run(scenario)


def test_memory_includes_unsent_bytes_but_not_ranges_of_files(run, file, content):
    async def scenario(pair: Pair) -> None:
        assert pair.send_buffer.memory_bytes == 0
        pair.send_buffer.send([content, Range(file, 0, len(content)), Range(file, 0, len(content))])
        assert pair.send_buffer.size_bytes >= 2 * len(content)
        assert pair.send_buffer.memory_bytes < len(content) + PIECE_BYTES + 1000
        await pair.read(3 * len(content))
        await pair.until(lambda: not pair.send_buffer.memory_bytes)

    run(scenario)


def test_adjacent_small_chunks_are_joined_in_order(content):
    large = content[:100_000]
    chunks = [b"a", b"b", large, b"c", memoryview(b"d"), large, b"e"]
    joined = join_neighbours(chunks)
    assert joined == [b"ab", large, b"cd", large, b"e"]
    assert joined[1] is large


def test_a_socket_that_is_never_full_gets_a_long_response_in_turns(
    run: Run, file: BinaryIO, content: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    limits = {
        "MAX_JOINED_BYTES": 0,
        "BYTES_PER_TURN": 200,
        "PIECE_BYTES": 100,
        "PIECES_PER_TURN": 2,
    }
    for name, value in limits.items():
        monkeypatch.setattr(f"minikafka.transport.send_buffer.{name}", value)

    async def test(pair: Pair) -> None:
        pair.send_buffer.send([Range(file, position, 100) for position in range(0, 500, 100)])
        assert pair.send_buffer.size_bytes == 300
        assert await pair.read(500) == content[:500]
        assert pair.sender.drains == [(0, 0)]

    run(test)
