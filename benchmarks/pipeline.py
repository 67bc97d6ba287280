"""Sends encoded requests as fast as a server answers them.

Responses are not decoded, because a client in Python would then be slower than the server.
"""

import socket
import time
from collections.abc import Sequence
from itertools import cycle
from typing import Final

from .wire import SIZE, receive_exactly, receive_frame

MAX_SENT_BYTES: Final = 512 << 20
"""Far below the kernel's limit for dirty pages, above which it slows down programs that write."""
MAX_RESPONSE_BYTES: Final = 4 << 20


def ping(opened: socket.socket, frame: bytes, seconds: float) -> list[float]:
    """Send a frame repeatedly, one at a time; return the latencies in µs, at least two."""
    latencies_us: list[float] = []
    deadline_s = time.perf_counter() + seconds
    while (began_s := time.perf_counter()) < deadline_s or len(latencies_us) < 2:
        opened.sendall(frame)
        receive_frame(opened)
        latencies_us.append((time.perf_counter() - began_s) * 1e6)
    return latencies_us


def pump(opened: socket.socket, frame: bytes, burst: int, seconds: float) -> int:
    """Send groups of `burst` frames, two in flight; return the number of frames.

    All responses must have the same size, so that it is sufficient to count their bytes.
    """
    opened.sendall(frame)
    responses = memoryview(bytearray((SIZE.size + len(receive_frame(opened))) * burst))
    frames, deadline_s = frame * burst, time.perf_counter() + seconds
    opened.sendall(frames)
    sent = 1 + burst
    while sent * len(frame) < MAX_SENT_BYTES and time.perf_counter() < deadline_s:
        opened.sendall(frames)
        sent += burst
        receive_exactly(opened, responses)
    receive_exactly(opened, responses)
    return sent


def drain(opened: socket.socket, frames: Sequence[bytes], seconds: float) -> int:
    """Send frames with large responses in a circle, two in flight; return the bytes received."""
    buffer = memoryview(bytearray(MAX_RESPONSE_BYTES))

    def receive() -> int:
        receive_exactly(opened, buffer[: SIZE.size])
        (size,) = SIZE.unpack_from(buffer)
        receive_exactly(opened, buffer[:size])
        return size

    received_bytes, deadline_s, circle = 0, time.perf_counter() + seconds, cycle(frames)
    opened.sendall(next(circle))
    while time.perf_counter() < deadline_s:
        opened.sendall(next(circle))
        received_bytes += receive()
    return received_bytes + receive()
