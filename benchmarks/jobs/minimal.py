"""Minimal servers for one connection: no Python program moves these bytes with less work."""

import os
import socket
from collections.abc import Callable, Generator
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Final

from minikafka.protocol.crc32c import crc32c

from ..wire import SIZE

SLICE_BYTES: Final = 1 << 20
FIRST_READ_BYTES: Final = 128 << 10
"""Maximum read while the size of the next frame is unknown."""
MAX_FRAME_BYTES: Final = 2 << 20
RESPONSE: Final = SIZE.pack(56) + bytes(56)

type Server = Callable[[socket.socket, int], None]


def serve(pipe: Connection, server: Server, directory: str) -> None:
    """Send the address, and serve one connection with a new file in the directory."""
    file = os.open(Path(directory, "log"), os.O_RDWR | os.O_CREAT)
    os.pwrite(file, bytes(SLICE_BYTES), 0)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        pipe.send(listener.getsockname())
        connection, _ = listener.accept()
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    server(connection, file)


def write(connection: socket.socket, file: int) -> None:
    """Compute the CRC-32C of each frame, write it to the file, and answer it."""
    for view, frames in _read_frames(connection):
        for frame in frames:
            crc32c(frame)
        os.write(file, view)
        connection.sendall(RESPONSE * len(frames))


def sendfile(connection: socket.socket, file: int) -> None:
    """Answer each frame with 1 MiB of the file, using sendfile(2)."""
    for _, frames in _read_frames(connection):
        for _ in frames:
            connection.sendall(SIZE.pack(SLICE_BYTES))
            position = 0
            while position < SLICE_BYTES:
                position += os.sendfile(connection.fileno(), file, position, SLICE_BYTES - position)


def _read_frames(connection: socket.socket) -> Generator[tuple[memoryview, list[memoryview]]]:
    """Yield the complete frames of each read: all their bytes, and a list without the size fields.

    When the size of a partial frame is known, only the rest of this frame is read. Therefore no
    large frame has to be moved to the start of the buffer.
    """
    view = memoryview(bytearray(MAX_FRAME_BYTES))
    filled, wanted = 0, FIRST_READ_BYTES
    while count := connection.recv_into(view[filled:wanted]):
        filled += count
        position, frames = 0, list[memoryview]()
        wanted = FIRST_READ_BYTES
        while filled - position >= SIZE.size:
            end = position + SIZE.size + SIZE.unpack_from(view, position)[0]
            if end > filled:
                wanted = end - position
                break
            frames.append(view[position + SIZE.size : end])
            position = end
        if frames:
            yield view[:position], frames
            view[: filled - position] = bytes(view[position:filled])
            filled -= position
        wanted = max(wanted, filled + 1)
