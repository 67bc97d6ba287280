"""Free ports of 127.0.0.1.

A broker that is down must find its port free when it starts again, also while other test suites run
on the same machine. On Linux a socket that does not listen reserves the port: the broker can bind
it too, since both set SO_REUSEADDR, and the system does not choose it for other programs. Elsewhere
only the first socket can bind the port, so the reservation ends before the broker starts.
"""

import contextlib
import os
import socket
import weakref
from collections.abc import Sequence

from ..hosting.layout import HOST, why_unavailable
from ..hosting.localhost import localhost_conflict
from ..hosting.system.sockets import CAN_RESERVE_PORTS, reuse_address
from .notices import warn


class ReservedPorts:
    """Different ports that were free when this object was created."""

    def __init__(self, count: int) -> None:
        """Reserve the ports, on Linux as long as this object exists."""
        with contextlib.ExitStack() as stack:
            sockets = [stack.enter_context(socket.socket()) for _ in range(count)]
            for each in sockets:
                reuse_address(each)
                each.bind((HOST, 0))
            self.numbers: Sequence[int] = [each.getsockname()[1] for each in sockets]
            if CAN_RESERVE_PORTS:
                weakref.finalize(self, _close, [each.detach() for each in sockets])


def check_localhost(port: int) -> None:
    """Warn if a test that connects to `localhost` may reach another program on this port."""
    # If 127.0.0.1 is taken too, the start fails with an error that says so.
    if port and (conflict := localhost_conflict(port)) and not why_unavailable(port):
        warn(conflict)


def _close(descriptors: Sequence[int]) -> None:
    for each in descriptors:
        os.close(each)
