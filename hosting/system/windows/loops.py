"""asyncio's two event loops for Windows, with corrections.

Only the proactor loop, which is Python's default, can start processes. So commands and workers use
it. A node cannot: that loop goes on filling a protocol's buffer after `pause_reading`, which would
overwrite the requests that a connection holds. Nodes and blocking clients use the selector loop.
"""

import sys

assert sys.platform == "win32"

import asyncio
import ctypes
import math
import selectors
import socket
import struct
import threading
from collections.abc import Collection
from typing import Any, Final

from .clock import monotonic_s

winsock: Final = ctypes.WinDLL("ws2_32", use_last_error=True)

_SIO_TCP_INITIAL_RTO: Final = ctypes.c_ulong(0x98000011)
_NO_SYN_RETRANSMISSIONS: Final = struct.pack("HBx", 0xFFFF, 0xFE)
_OTHER_RESETS: Final = (59, 64, 10057)  # ERROR_UNEXP_NET_ERR, ERROR_NETNAME_DELETED, WSAENOTCONN
_UNGUARDED: Final = ("._accept_connection(", ".accept_coro(", "._call_connection_lost(")
"""The functions of asyncio that do not expect a peer to reset its connection."""


class _Loop(asyncio.BaseEventLoop):
    """The corrections that both loops need."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._clock_resolution = 1e-6  # asyncio runs timers early by up to this time.
        self._waking = threading.RLock()  # A signal handler may interrupt its holder.

    def call_soon_threadsafe(self, *arguments: Any, **options: Any) -> asyncio.Handle:
        """Let one thread at a time wake the loop: Wine refuses a `send` during another one."""
        with self._waking:
            return super().call_soon_threadsafe(*arguments, **options)

    def time(self) -> float:
        """Return the time in seconds, also while a test has replaced the clocks of `time`."""
        return monotonic_s()

    async def sock_connect(self, sock: socket.socket, address: Any) -> None:
        """Connect; fail at once if a local port is closed, which Windows would retry for 2 s."""
        if address[0] in ("127.0.0.1", "::1"):
            handle, returned = ctypes.c_size_t(sock.fileno()), ctypes.byref(ctypes.c_ulong())
            option = _SIO_TCP_INITIAL_RTO, _NO_SYN_RETRANSMISSIONS, len(_NO_SYN_RETRANSMISSIONS)
            winsock.WSAIoctl(
                handle, *option, None, 0, returned, None, None
            )  # A failure is harmless.
        await super().sock_connect(sock, address)

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Report an error, except for the resets that asyncio's own code does not catch."""
        if _is_reset(context.get("exception")):
            source = repr(context.get("handle") or context.get("future"))
            if any(each in source for each in _UNGUARDED):
                return
        super().call_exception_handler(context)


class Selector(selectors.SelectSelector):
    """Calls Winsock's `select`, which takes any number of sockets; Python's takes only 512."""

    def _select(
        self, readers: Collection[int], writers: Collection[int], _: object, timeout_s: float | None
    ) -> tuple[list[int], list[int], list[int]]:
        # An fd_set is a count and the sockets. The third one reports failed attempts to connect.
        fd_set = ctypes.c_size_t * (1 << max(len(readers), len(writers)).bit_length())
        sets = [fd_set(len(each), *each) for each in (readers, writers, writers)]
        timeval = None
        if timeout_s is not None:  # Winsock may round down to milliseconds, and so not wait at all.
            timeval = struct.pack("ll", *divmod(math.ceil(timeout_s * 1000) * 1000, 1_000_000))
        if winsock.select(0, *sets, timeval) < 0:
            raise ctypes.WinError(ctypes.get_last_error())
        readable, writable, failed = (each[1 : 1 + each[0]] for each in sets)
        return readable, writable + failed, []


class SelectorLoop(_Loop, asyncio.SelectorEventLoop):
    """A selector loop without a limit of sockets."""

    def __init__(self, selector: selectors.BaseSelector | None = None) -> None:
        super().__init__(selector or Selector())


class _Proactor(asyncio.IocpProactor):
    """Skips a client that resets while it is accepted; asyncio stops listening (cpython#93821)."""

    def accept(self, listener: socket.socket) -> asyncio.Future[Any]:
        """Return a future with the next connection and its address."""
        return asyncio.create_task(self._accept(listener))

    async def _accept(self, listener: socket.socket) -> Any:
        while True:
            try:
                return await super().accept(listener)
            except OSError as error:
                if not _is_reset(error):
                    raise


class ProactorLoop(_Loop, asyncio.ProactorEventLoop):
    """A proactor loop whose servers go on listening."""

    def __init__(self) -> None:
        super().__init__(_Proactor())


def _is_reset(error: BaseException | None) -> bool:
    has_code = isinstance(error, OSError) and error.winerror in _OTHER_RESETS
    return has_code or isinstance(error, ConnectionError)
