"""Event loops and sockets on Windows; `posix/sockets.py` says what each name is for."""

import sys

assert sys.platform == "win32"

import asyncio
import contextlib
import ctypes
import socket
import struct
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from .loops import ProactorLoop, winsock
from .loops import Selector as Selector
from .loops import SelectorLoop as SelectorLoop

SOCKETS_ARE_FILES: bool = False
SUPPORTS_UVLOOP: bool = False
CAN_RESERVE_PORTS: bool = False
_MAX_FILES: Final = 8192
_POLL_ENTRY: Final = struct.Struct("Nhh0N")  # WSAPOLLFD: socket, events, returned events
_POLLERR, _POLLHUP, _POLLRDNORM = 0x1, 0x2, 0x100


def new_loop() -> asyncio.AbstractEventLoop:
    """Create an event loop for a command or a worker."""
    return ProactorLoop()


def new_node_loop() -> asyncio.AbstractEventLoop:
    """Create an event loop for a node, which must not start processes through it."""
    return SelectorLoop()


def descriptor_limits() -> tuple[int | None, int | None]:
    """Return the limit of the C library as both the soft and the hard one; it counts only files."""
    return _MAX_FILES, _MAX_FILES


def raise_descriptor_limit() -> None:
    """Do nothing: the limit is fixed."""


def reuse_address(unbound: socket.socket) -> None:
    """Do nothing: this is the default, and SO_REUSEADDR would take the port of a running server."""


def refuse_shared_port(port: int) -> None:
    """Raise OSError if another program uses this port on all interfaces, as on macOS."""
    if port:
        with socket.socket() as probe:
            probe.bind(("", port))


def in_connection_order(addresses: Iterable[str]) -> list[str]:
    """Put ::1 last: many servers do not listen there, and a closed port costs 2 s."""
    return sorted(addresses, key=lambda each: each == "::1")


def interface_addresses() -> Iterator[str]:
    """Yield the IPv4 addresses of this machine, to which Windows resolves the machine's name."""
    yield "127.0.0.1"
    with contextlib.suppress(OSError, UnicodeError):
        yield from socket.gethostbyname_ex(socket.gethostname())[2]


def closed_peers(descriptors: Iterable[int]) -> list[int]:
    """Return the sockets whose peers will send nothing more: closed, half closed or reset."""
    asked = b"".join(_POLL_ENTRY.pack(each, _POLLRDNORM, 0) for each in descriptors)
    entries = ctypes.create_string_buffer(asked, len(asked))
    if asked:
        winsock.WSAPoll(entries, len(asked) // _POLL_ENTRY.size, 0)
    found = _POLL_ENTRY.iter_unpack(entries.raw)
    return [each for each, _, events in found if events & (_POLLERR | _POLLHUP)]


def send_vector(descriptor: int, chunks: Sequence[bytes | bytearray | memoryview]) -> int:
    """Raise OSError: this needs SOCKETS_ARE_FILES."""
    raise OSError("a socket is not a file on Windows")


def send_file(descriptor: int, file: int, position: int, size: int) -> int:
    """Raise OSError: this needs SOCKETS_ARE_FILES."""
    raise OSError("a socket is not a file on Windows")
