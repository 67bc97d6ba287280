"""TCP keepalive (RFC 9293, section 3.8.4), whose options differ between systems.

A NAT or a firewall forgets an idle connection after some minutes, and then drops its packets. The
probes prevent that. They also close an idle connection to a host that has vanished.
"""

import asyncio
import socket
from contextlib import suppress
from typing import Final

IDLE_S: Final = 60
"""The time without traffic before the first probe."""
_OPTIONS: Final = {
    "TCP_KEEPIDLE": IDLE_S,
    "TCP_KEEPALIVE": IDLE_S,  # its name on macOS
    "TCP_KEEPINTVL": 10,
    "TCP_KEEPCNT": 6,
}


def keep_alive(transport: asyncio.BaseTransport) -> None:
    """Let the system probe a connection while it is idle."""
    if (opened := transport.get_extra_info("socket")) is None:
        return
    with suppress(OSError):  # The peer has closed it already, or the system lacks an option.
        opened.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name, value in _OPTIONS.items():
            if hasattr(socket, name):
                opened.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
