"""One connection: two transports, and a pipe in each direction.

    protocol ──write──> Transport ──send──> Pipe ──arrive──> Transport ──read──> protocol

A pipe preserves the order. All data written at the same time is one segment, which arrives at a
random time, but after the segments before it. Segments that arrive while the reader is busy are
read together, and a segment may arrive in two parts. The last item is END after a close, or RESET.
As in asyncio, a sender must pause if too much data is unread.

Arrivals and resets are events of the kernel, which belong to no process. The code of a program runs
in the context of its process, so a paused process reads late, and a dead one never reads.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Any

from .link import SEGMENT_BYTES, Link, Medium
from .process import NETWORK_CONTEXT, Process

type Address = tuple[str, int]
type Protocol = asyncio.BufferedProtocol | asyncio.Protocol
HIGH_WATER_BYTES = 192 << 10
"""Unread bytes at which a sender must pause: the buffers of the socket and of asyncio."""
LOW_WATER_BYTES = 64 << 10
READ_BYTES = 256 << 10
END, RESET = b"", None
"""The last item in a pipe: the peer has closed or reset the connection."""


class Socket:
    """A substitute for the socket of a transport, which only has a file descriptor."""

    def fileno(self) -> int:
        """Return a number that is below all limits."""
        return 3

    def setsockopt(self, *_: int) -> None:
        """Ignore an option."""


class Pipe:
    """One direction of a connection."""

    def __init__(self, medium: Medium, link: Link, to: Transport) -> None:
        self.unread_bytes = 0
        """The number of bytes that were sent but not yet read by the peer."""
        self._medium = medium
        self._link = link
        self._to = to
        self._queue: deque[tuple[float, bytes | None]] = deque()
        self._last_s = 0.0
        self.sent_s = -1.0
        """When the last item was sent."""
        self.is_silent = False
        """Whether all items are lost."""
        self._timer: asyncio.TimerHandle | None = None

    def send(self, item: bytes | None) -> None:
        """Send bytes, END or RESET."""
        self.unread_bytes += len(item or b"")
        now_s = self._medium.loop.time()
        if item and self.sent_s == now_s and self._queue and self._queue[-1][1]:
            when_s, data = self._queue[-1]
            self._queue[-1] = when_s, (data or b"") + item
            return
        self.sent_s = now_s
        self._last_s = max(self._last_s, now_s + self._link.draw_delay_s())
        self._queue.append((self._last_s, item))
        self._arm()

    def cut_short(self) -> None:
        """Drop a random part of the data in flight, possibly from the middle of a frame."""
        random = self._medium.random
        kept = random.randrange(len(self._queue) + 1)
        while len(self._queue) > kept:
            when_s, item = self._queue.pop()
            if item and len(self._queue) == kept and random.random() < 0.5:
                self._queue.append((when_s, item[: random.randrange(len(item)) + 1]))
                break

    def go_on(self, after_s: float) -> None:
        """Send the waiting data, because the link is open again."""
        if self._queue and self._timer is None:
            when_s = self._medium.loop.time() + after_s
            self._queue[0] = (max(self._queue[0][0], when_s), self._queue[0][1])
            self._arm()

    def _arm(self) -> None:
        if self._timer is not None or not self._queue:
            return
        if not self._link.is_open:
            self._link.held[self.go_on] = None
        else:
            self._timer = self._medium.loop.call_at(
                self._queue[0][0], self._arrive, context=NETWORK_CONTEXT
            )

    def _arrive(self) -> None:
        self._timer = None
        if not self._queue or not self._link.is_open:
            self._arm()
            return
        if self.is_silent:
            self._queue.clear()
            return
        when_s, item = self._queue.popleft()
        random = self._medium.random
        if item and self._link.bytes_per_s and len(item) > SEGMENT_BYTES:
            self._queue.appendleft((self._link.next_turn_s(), item[SEGMENT_BYTES:]))
            item = item[:SEGMENT_BYTES]
        elif item and len(item) > 1 and self._link.split and random.random() < self._link.split:
            at = min(random.choice((1, 2, 3, 5, random.randrange(len(item)))) or 1, len(item) - 1)
            self._queue.appendleft((when_s + self._link.draw_delay_s(), item[at:]))
            self._last_s = max(self._last_s, self._queue[0][0])
            item = item[:at]
        data = item or (b"\0" if item is None else b"\1")
        self._medium.trace.arrival(self._medium.loop.time(), self._link.name, data)
        self._to.arrive(item)
        self._arm()


class Transport(asyncio.Transport):
    """One end of a connection, without a real socket."""

    outgoing: Pipe
    incoming: Pipe

    def __init__(
        self,
        medium: Medium,
        process: Process | None,
        address: Address,
        peer: Address,
        on_lost: Callable[[Transport], None],
    ) -> None:
        super().__init__({"sockname": address, "peername": peer})
        self.process = process
        self.address = address
        self.peer = peer
        self._on_lost = on_lost
        self._medium = medium
        self._other: Transport
        self._protocol: Protocol | None = None
        self._received: deque[bytes | None] = deque()
        self._is_reading = True
        self._is_woken = False
        self._is_closing = False
        self._is_lost = False
        self._is_full = False  # the protocol was asked to pause
        self._waits_to_end = False  # closed, but full

    def connect(self, other: Transport, forth: Link, back: Link) -> None:
        """Create the pipes between this transport and the other one."""
        self._other, other._other = other, self
        self.outgoing = other.incoming = Pipe(self._medium, forth, other)
        self.incoming = other.outgoing = Pipe(self._medium, back, self)

    def open(self, protocol: Protocol) -> None:
        """Pass the connection to the program."""
        self._protocol = protocol
        if isinstance(protocol, asyncio.StreamReaderProtocol):
            self._extra["socket"] = Socket()
        protocol.connection_made(self)
        self._wake()

    # Events of the kernel

    def arrive(self, item: bytes | None) -> None:
        """Handle an item that has arrived."""
        is_gone = self._is_lost or (self.process is not None and self.process.is_dead)
        if is_gone:
            if item is not RESET:
                self.outgoing.send(RESET)
            return
        self._received.append(item)
        self._wake()

    def _wake(self) -> None:
        if self._received and not self._is_woken and self._protocol is not None:
            self._is_woken = True
            self._medium.soon(self.process, self._read)

    def die(self, *, is_power_loss: bool) -> None:
        """End the connection because its process has ended.

        The kernel informs the peer, except after a power failure. Written data may be lost.
        """
        if self._is_lost:
            return
        self._is_lost = self._is_closing = True
        self._on_lost(self)
        if is_power_loss or self._medium.random.random() < 0.5:
            self.outgoing.cut_short()
        if not is_power_loss:
            self.outgoing.send(self._medium.random.choice((END, RESET)))

    def break_off(self) -> None:
        """Reset the connection in both directions, possibly in the middle of a frame."""
        self.outgoing.cut_short()
        self.outgoing.send(RESET)
        self.incoming.cut_short()
        self.incoming.send(RESET)

    def fall_silent(self) -> None:
        """Lose all packets of this connection, as when a NAT has forgotten it."""
        self.outgoing.is_silent = self.incoming.is_silent = True

    def reset(self) -> None:
        """Let both kernels give up the connection now, even if no packet gets through."""
        self.arrive(RESET)
        self._other.arrive(RESET)

    def read_by_peer(self, count: int) -> None:
        """Note that the peer has read `count` bytes, and resume writing if possible."""
        self.outgoing.unread_bytes -= count
        if self._is_full and self.outgoing.unread_bytes <= LOW_WATER_BYTES and not self._is_lost:
            self._is_full = False
            self._medium.soon(self.process, self._drained)

    def _drained(self) -> None:
        if self._waits_to_end:
            self._lose(None)
        elif not self._is_lost and self._protocol is not None:
            self._protocol.resume_writing()

    # Calls of the program

    def _read(self) -> None:
        """Read the next item."""
        self._is_woken = False
        if not self._received or not self._is_reading or self._is_lost:
            return
        item = self._received.popleft()
        if item is RESET:
            self._lose(ConnectionResetError("connection reset by peer"))
        elif not self._is_closing:
            self._read_end() if item is END else self._read_bytes(item)
        self._wake()

    def _read_end(self) -> None:
        assert self._protocol is not None
        if not self._protocol.eof_received():
            self.close()

    def _read_bytes(self, data: bytes) -> None:
        if self._received and self._received[0]:
            pieces, size = [data], len(data)
            while self._received and self._received[0] and size < READ_BYTES:
                pieces.append(self._received.popleft() or b"")
                size += len(pieces[-1])
            data = b"".join(pieces)
        count = len(data)
        if isinstance(self._protocol, asyncio.BufferedProtocol):
            buffer = self._protocol.get_buffer(count)
            count = min(len(buffer), count)
            buffer[:count] = data[:count]  # type: ignore[index] # a writable buffer
            if count < len(data):
                self._received.appendleft(data[count:])
            self._other.read_by_peer(count)
            self._protocol.buffer_updated(count)
        else:
            self._other.read_by_peer(count)
            assert isinstance(self._protocol, asyncio.Protocol)
            self._protocol.data_received(data)

    def write(self, data: Any) -> None:
        if self._is_closing or self._is_inert or not data:
            return
        self.outgoing.send(bytes(data))
        if not self._is_full and self.outgoing.unread_bytes > HIGH_WATER_BYTES:
            self._is_full = True
            if self._protocol is not None:
                self._protocol.pause_writing()

    def can_write_eof(self) -> bool:
        return True

    def write_eof(self) -> None:
        if not self._is_closing and not self._is_inert:
            self.outgoing.send(END)

    def get_write_buffer_size(self) -> int:
        return max(self.outgoing.unread_bytes - LOW_WATER_BYTES, 0)

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Do nothing: the limits are fixed."""

    def get_protocol(self) -> Any:
        return self._protocol

    def set_protocol(self, protocol: Any) -> None:
        self._protocol = protocol

    def is_reading(self) -> bool:
        return self._is_reading and not self._is_closing

    def pause_reading(self) -> None:
        self._is_reading = False

    def resume_reading(self) -> None:
        self._is_reading = True
        if not self._is_inert:
            self._wake()

    def is_closing(self) -> bool:
        return self._is_closing or self._is_inert

    def close(self) -> None:
        if self._is_closing or self._is_inert:
            return
        self._is_closing = True
        self.outgoing.send(END)
        if self._is_full:
            self._waits_to_end = True
        else:
            self._medium.soon(self.process, self._lose, None)

    def abort(self) -> None:
        if self._is_lost or self._is_inert:
            return
        self._is_closing = True
        self.outgoing.cut_short()
        self.outgoing.send(RESET)
        self._medium.soon(self.process, self._lose, None)

    @property
    def _is_inert(self) -> bool:
        """Whether calls of the program have no effect, because its process is dead."""
        is_dead = self.process is not None and self.process.is_dead
        return is_dead or self._medium.loop.is_closed()

    def _lose(self, error: Exception | None) -> None:
        """Close the transport and inform the protocol."""
        self._is_closing = True
        if self._is_lost:
            return
        self._is_lost = True
        self._received.clear()
        self._on_lost(self)
        if self._protocol is not None:
            self._protocol.connection_lost(error)
