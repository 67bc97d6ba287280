"""Finds another program that would get the clients of `localhost`.

That name often stands for ::1 first, and for 127.0.0.1 second. So a server on 127.0.0.1 can start
although its clients reach another one. For example, Windows shows a broker in WSL only on ::1.
"""

import errno
import socket

from .addresses import IPV4_LOOPBACK, IPV6_LOOPBACK
from .system.sockets import reuse_address


def localhost_conflict(port: int) -> str:
    """Return a warning if this port is in use on ::1, or else ""; call it before binding there."""
    try:
        with socket.socket(socket.AF_INET6) as probe:
            reuse_address(probe)
            probe.bind((IPV6_LOOPBACK, port))
    except OverflowError:
        pass  # The server's own start reports an invalid port.
    except OSError as error:
        if error.errno == errno.EADDRINUSE:  # A machine without IPv6 has other errors.
            return (
                f"another program uses [{IPV6_LOOPBACK}]:{port}, so clients of localhost:{port} "
                f"may reach it instead; stop it, or connect to {IPV4_LOOPBACK}:{port}"
            )
    return ""
