"""Event loops and sockets on Linux and macOS."""

import sys

assert sys.platform != "win32"

import asyncio
import contextlib
import fcntl
import os
import resource
import select
import selectors
import socket
from collections.abc import Iterable, Iterator, Sequence

SOCKETS_ARE_FILES: bool = True
"""Whether a socket has a file descriptor, which `os.write` takes and `descriptor_limits` counts."""
SUPPORTS_UVLOOP: bool = True
CAN_RESERVE_PORTS: bool = sys.platform == "linux"
"""Whether a server can bind a port that another socket has bound after `reuse_address`."""
MACOS_DESCRIPTORS = 10_240
"""macOS refuses "unlimited" as the soft limit, but accepts this number (OPEN_MAX)."""
_IS_MACOS = sys.platform == "darwin"
_SIOCGIFADDR = 0xC0206921 if _IS_MACOS else 0x8915

Selector = selectors.DefaultSelector
SelectorLoop = asyncio.SelectorEventLoop


def new_loop() -> asyncio.AbstractEventLoop:
    """Create an event loop for a command or a worker: that of uvloop, if it is installed."""
    try:
        import uvloop
    except ImportError:
        return asyncio.new_event_loop()
    return uvloop.new_event_loop()


def new_node_loop() -> asyncio.AbstractEventLoop:
    """Create an event loop for a node, which must not start processes through it."""
    return new_loop()


def descriptor_limits() -> tuple[int | None, int | None]:
    """Return the soft and the hard limit of file descriptors; None stands for no limit."""
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    soft, hard = (None if each == resource.RLIM_INFINITY else each for each in limits)
    return soft, hard


def raise_descriptor_limit() -> None:
    """Raise the soft limit of file descriptors, which exists for programs that use select()."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    for limit in (hard, max(soft, MACOS_DESCRIPTORS)):
        with contextlib.suppress(OSError, ValueError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
            return


def reuse_address(unbound: socket.socket) -> None:
    """Let a socket bind a port that closed connections still keep for a while."""
    unbound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)


def refuse_shared_port(port: int) -> None:
    """Raise OSError if another program uses this port on all interfaces; call it before `bind`.

    macOS lets a program bind 127.0.0.1 although another one, such as Docker, has the port on all
    interfaces. Clients would then reach either of them. Linux refuses this itself.
    """
    if _IS_MACOS and port:
        with socket.socket() as probe:
            reuse_address(probe)
            probe.bind(("", port))


def in_connection_order(addresses: Iterable[str]) -> list[str]:
    """Return the IP addresses of a host in the order in which to try them: the resolver's."""
    return list(addresses)


def interface_addresses() -> Iterator[str]:
    """Yield the IPv4 addresses of this machine."""
    with socket.socket() as probe:
        for _, interface in socket.if_nameindex():
            with contextlib.suppress(OSError):  # It has no IPv4 address.
                found = fcntl.ioctl(probe, _SIOCGIFADDR, interface.encode().ljust(64, b"\0"))
                yield socket.inet_ntoa(found[20:24])


def closed_peers(descriptors: Iterable[int]) -> list[int]:
    """Return the sockets whose peers will send nothing more: closed, half closed or reset.

    An event loop finds that out only after it has read all data before the end.
    """
    has_sent_all = getattr(select, "POLLRDHUP", select.POLLHUP)  # macOS reports both as POLLHUP.
    poll = select.poll()
    for descriptor in descriptors:
        poll.register(descriptor, has_sent_all)
    return [descriptor for descriptor, _ in poll.poll(0)]


def send_vector(descriptor: int, chunks: Sequence[bytes | bytearray | memoryview]) -> int:
    """Send chunks without joining them; return how many bytes the socket has taken."""
    return os.writev(descriptor, chunks)


def send_file(descriptor: int, file: int, position: int, size: int) -> int:
    """Send a range of a file without reading it; return how many bytes the socket has taken."""
    return os.sendfile(descriptor, file, position, size)
