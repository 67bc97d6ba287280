"""Sends chunks of bytes and ranges of files over a connection, in order.

`SocketSendBuffer` writes directly to the socket instead of through the asyncio transport: `writev`
for bytes and `sendfile` for ranges of files, so that fetched records need no memory while they
wait. The write buffer of the transport remains empty. If the socket is full, the event loop
watches a duplicate of its file descriptor, because the transport uses the original.
`TransportSendBuffer` is for TLS, simulations and Windows, which allow no direct writes. It reads
the files and calls `transport.write`, one piece at a time.

Neither has a limit: a connection must stop reading requests while `size_bytes` is too large.
"""

import asyncio
import logging
import os
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from typing import Protocol

from ..hosting.system.sockets import send_file, send_vector
from ..protocol.primitives import Buffer

log = logging.getLogger("minikafka.outbox")

MAX_JOINED_BYTES = 64 << 10
"""Chunks of up to this total size are joined before writing, which is cheaper than a vector."""
MAX_VECTOR = 64
PIECE_BYTES = 64 << 10
"""What `TransportSendBuffer` reads and writes at once: four full records of TLS."""
PIECES_PER_TURN = 32
BYTES_PER_TURN = 4 << 20
"""After this much, `SocketSendBuffer` lets others run: a fast reader's socket is never full."""
NO_LIMIT = 1 << 31
CHUNK_OVERHEAD_BYTES = 128
"""Approximate memory of a chunk in addition to its bytes."""
_JOINED_BELOW_BYTES = 32 << 10
"""Smaller chunks are joined with adjacent ones; larger ones are not copied."""
BYTES_LIKE = (bytes, bytearray, memoryview)


class OpenFile(Protocol):
    """A file that stays open while there are references to it."""

    def fileno(self) -> int:
        """Return the file descriptor; raises OSError or ValueError if the file is closed."""
        ...


class FileRange(Protocol):
    """A range of a file that is sent unchanged."""

    @property
    def file(self) -> OpenFile:
        """The file that contains the range."""
        ...

    @property
    def position(self) -> int:
        """The start of the range in the file, in bytes."""
        ...

    def __len__(self) -> int: ...

    def read(self, start: int, size: int) -> bytes:
        """Return `size` bytes from `start` on; fewer if the file was truncated."""
        ...


type Chunk = Buffer | FileRange


class SendBuffer(Protocol):
    """Sends chunks of data over one connection, in order."""

    @property
    def size_bytes(self) -> int:
        """The number of bytes that the operating system has not accepted yet."""
        ...

    @property
    def memory_bytes(self) -> int:
        """The memory used by these bytes; ranges of files need almost none."""
        ...

    def send(self, chunks: Sequence[Chunk]) -> None:
        """Send these chunks after all earlier ones."""
        ...

    def pause(self) -> None:
        """Stop writing; the asyncio protocol calls this from its `pause_writing`."""
        ...

    def resume(self) -> None:
        """Continue writing; the asyncio protocol calls this from its `resume_writing`."""
        ...

    def close(self) -> None:
        """Discard unsent data and the callback, which avoids a reference cycle."""
        ...


class TransportSendBuffer:
    """Sends through any asyncio transport, without filling its buffer beyond the limit."""

    def __init__(self, transport: asyncio.Transport, on_drain: Callable[[], None]) -> None:
        self._transport = transport
        self._on_drain = on_drain
        self._queue: deque[Chunk] = deque()
        self._head_sent_bytes = self._piece_bytes = 0
        self._is_paused = self._is_waiting_for_turn = False
        self.size_bytes = 0

    @property
    def memory_bytes(self) -> int:
        """The memory used by unsent chunks, and by the piece that a full transport holds."""
        held_bytes = self._piece_bytes if self._is_paused else 0
        return held_bytes + _memory_bytes(self._queue) if self._queue else held_bytes

    def send(self, chunks: Sequence[Chunk]) -> None:
        """Write the chunks to the transport until it requests a pause."""
        if len(chunks) > MAX_VECTOR:
            chunks = join_neighbours(chunks)
        self._queue.extend(chunks)
        self.size_bytes += sum(map(len, chunks))
        self._write()

    def pause(self) -> None:
        """Stop writing, because the buffer of the transport is full."""
        self._is_paused = True

    def resume(self) -> None:
        """Continue writing, because the buffer of the transport has space again."""
        self._is_paused = False
        self._write()
        if not self._queue:
            self._on_drain()

    def close(self) -> None:
        """Discard unsent data and the callback."""
        self._queue.clear()
        self.size_bytes = self._head_sent_bytes = self._piece_bytes = 0
        self._on_drain = _ignore_drain

    def _write(self) -> None:
        """Write pieces until the transport is full, or until it is the turn of others."""
        for _ in range(PIECES_PER_TURN):
            if not self._queue or self._is_paused or self._transport.is_closing():
                return
            piece = self._take_piece()
            if piece is None:
                self.close()
                self._transport.abort()
                return
            self._piece_bytes = len(piece)
            self.size_bytes -= len(piece)
            self._transport.write(piece)
        if not self._is_waiting_for_turn:
            self._is_waiting_for_turn = True
            asyncio.get_running_loop().call_soon(self._take_turn)

    def _take_turn(self) -> None:
        self._is_waiting_for_turn = False
        if not self._is_paused:
            self.resume()

    def _take_piece(self) -> Buffer | None:
        """Remove up to PIECE_BYTES from the queue; None if a file no longer has them."""
        parts: list[Buffer] = []
        room = PIECE_BYTES
        while self._queue and room:
            head, start = self._queue[0], self._head_sent_bytes
            size = min(len(head) - start, room)
            if not isinstance(head, BYTES_LIKE):
                parts.append(_read_range(head, start, size))
            else:
                parts.append(head if size == len(head) else memoryview(head)[start : start + size])
            if len(parts[-1]) != size:
                return None
            room -= size
            self._head_sent_bytes += size
            if self._head_sent_bytes == len(head):
                self._queue.popleft()
                self._head_sent_bytes = 0
        return parts[0] if len(parts) == 1 else b"".join(parts)


class SocketSendBuffer:
    """Writes directly to the socket of the transport."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        transport: asyncio.Transport,
        on_drain: Callable[[], None],
        refused_from: int = NO_LIMIT,
    ) -> None:
        """`on_drain` is called when chunks that had to wait have been sent.

        A full socket needs a second file descriptor. It must be below `refused_from`, because the
        higher ones are reserved for files.
        """
        self._loop = loop
        self.refused_from = refused_from
        self._transport = transport
        self._descriptor = transport.get_extra_info("socket").fileno()
        self._on_drain = on_drain
        self._queue: deque[Chunk] = deque()
        self._head_sent_bytes = 0
        self._writer_descriptor = -1  # a duplicate file descriptor, or -1 unless the socket is full
        self.size_bytes = 0

    @property
    def memory_bytes(self) -> int:
        """The memory used by unsent chunks."""
        return _memory_bytes(self._queue) if self._queue else 0

    def send(self, chunks: Sequence[Chunk]) -> None:
        """Write as much as the socket accepts now, and the rest when it is writable again."""
        whole = chunks[0] if len(chunks) == 1 else None
        size = sum(map(len, chunks)) if whole is None else len(whole)
        if size <= MAX_JOINED_BYTES:
            joined = whole if isinstance(whole, bytes) else _join(chunks)
            if len(joined) != size:
                self._abort()
                return
            rest = joined if self._queue else self._write_at_once(joined)
            if not rest:
                return
            chunks, size = [rest], len(rest)
        elif len(chunks) > MAX_VECTOR:
            chunks = join_neighbours(chunks)
        self._queue.extend(chunks)
        self.size_bytes += size
        if self._writer_descriptor < 0:
            self._write()

    def pause(self) -> None:
        """Never called, because the buffer of the transport stays empty."""

    def resume(self) -> None:
        """Never called, because `pause` never is."""

    def close(self) -> None:
        """Discard unsent data and the callback, and stop watching the socket."""
        self._queue.clear()
        self.size_bytes = 0
        self._unwatch_socket()
        self._on_drain = _ignore_drain

    def _write_at_once(self, data: bytes) -> bytes:
        """Return what the socket does not accept: usually nothing, which saves the queue."""
        try:
            return data[os.write(self._descriptor, data) :]
        except OSError:
            return data  # `_write` gets the error again, and handles it.

    def _write(self) -> None:
        turn_ends_at_bytes = self.size_bytes - BYTES_PER_TURN
        try:
            while self._queue:
                if self.size_bytes <= turn_ends_at_bytes:
                    self._watch_socket()
                    return
                self._remove_sent(self._write_some())
        except BlockingIOError:
            self._watch_socket()
        except OSError, ValueError:
            self._abort()
        else:
            if self._writer_descriptor >= 0:
                self._unwatch_socket()
                self._on_drain()

    def _abort(self) -> None:
        """Close the connection after an error of the socket or of a file."""
        self.close()
        self._transport.abort()

    def _write_some(self) -> int:
        head = self._queue[0]
        if isinstance(head, BYTES_LIKE):
            return send_vector(self._descriptor, self._vector())
        start, size = self._head_sent_bytes, len(head) - self._head_sent_bytes
        try:
            sent = send_file(self._descriptor, head.file.fileno(), head.position + start, size)
            if sent == 0 < size:
                raise OSError("the file is shorter than the range to send")
        except BlockingIOError, ConnectionError:
            raise
        except OSError:
            _read_range(head, start, min(size, PIECE_BYTES))  # Its owner learns of a bad file.
            raise
        return sent

    def _vector(self) -> list[Buffer]:
        vector: list[Buffer] = []
        for chunk in self._queue:
            if not isinstance(chunk, BYTES_LIKE) or len(vector) == MAX_VECTOR:
                break
            vector.append(chunk)
        if self._head_sent_bytes:
            vector[0] = memoryview(vector[0])[self._head_sent_bytes :]
        return vector

    def _remove_sent(self, count: int) -> None:
        self.size_bytes -= count
        count += self._head_sent_bytes
        while self._queue and count >= len(self._queue[0]):
            count -= len(self._queue.popleft())
        self._head_sent_bytes = count

    def _watch_socket(self) -> None:
        if self._writer_descriptor < 0:
            watched = self._duplicate()
            if watched is None:
                log.warning(
                    "closing a connection before its response is sent: too few file descriptors "
                    "are left to wait for a slow client; raise the broker's limit (ulimit -n)"
                )
                self._abort()
                return
            self._writer_descriptor = watched
            self._loop.add_writer(watched, self._write)

    def _duplicate(self) -> int | None:
        """Return a duplicate of the socket's descriptor, or None if too few are free."""
        try:
            duplicate = os.dup(self._descriptor)
        except OSError:
            return None
        if duplicate >= self.refused_from:
            os.close(duplicate)
            return None
        return duplicate

    def _unwatch_socket(self) -> None:
        if self._writer_descriptor >= 0:
            self._loop.remove_writer(self._writer_descriptor)
            os.close(self._writer_descriptor)
            self._writer_descriptor = -1


def _ignore_drain() -> None:
    """Do nothing: this replaces the `on_drain` callback of a closed connection."""


def join_neighbours[AnyChunk: Chunk](chunks: Sequence[AnyChunk]) -> list[AnyChunk | bytes]:
    """Join adjacent small chunks; keep large ones and ranges of files."""
    joined: list[AnyChunk | bytes] = []
    small: list[Buffer] = []
    for chunk in chunks:
        if isinstance(chunk, BYTES_LIKE) and len(chunk) < _JOINED_BELOW_BYTES:
            small.append(chunk)
            continue
        if small:
            joined.append(b"".join(small))
            small = []
        joined.append(chunk)
    if small:
        joined.append(b"".join(small))
    return joined


def _memory_bytes(chunks: Iterable[Chunk]) -> int:
    return sum(
        CHUNK_OVERHEAD_BYTES + (len(each) if isinstance(each, BYTES_LIKE) else 0) for each in chunks
    )


def _join(chunks: Sequence[Chunk]) -> bytes:
    """Join chunks; for a small range of a file, reading it is cheaper than a second system call."""
    return b"".join(
        [
            each if isinstance(each, BYTES_LIKE) else _read_range(each, 0, len(each))
            for each in chunks
        ]
    )


def _read_range(file_range: FileRange, start: int, size: int) -> bytes:
    """Return the bytes; empty after an error, which then closes only this connection."""
    try:
        return file_range.read(start, size)
    except Exception as error:  # noqa: BLE001 - the range's owner has errors of its own
        log.warning("cannot read the records for a response: %s; closing the connection", error)
        return b""
