"""Looks up host names with the resolver of the operating system.

A look-up cannot be cancelled, and takes 20 s if two name servers are dead. An event loop runs it in
a small pool of threads, where it would delay other names and the end of the process. So each
look-up has a thread of its own here, for which nobody waits.
"""

import _thread
import asyncio
import socket
from contextlib import suppress
from typing import Any

from .sockets import in_connection_order
from .threads import are_threads_green


def start_look_up(host: str) -> asyncio.Future[list[Any]]:
    """Return a future with the result or the error of `socket.getaddrinfo`."""
    loop = asyncio.get_running_loop()
    future: asyncio.Future[list[Any]] = loop.create_future()

    def look_up() -> None:
        outcome: tuple[Any, ...]
        try:
            outcome = future.set_result, socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
        except Exception as error:  # noqa: BLE001 - the future raises it
            outcome = future.set_exception, error
        with suppress(RuntimeError):  # The loop has closed.
            loop.call_soon_threadsafe(*outcome)

    # With gevent, the thread would be a greenlet, which never runs while uvloop waits.
    if not are_threads_green():
        with suppress(RuntimeError):  # Python starts no thread while it exits.
            _thread.start_new_thread(look_up, ())
            return future
    return loop.create_task(loop.getaddrinfo(host, None, type=socket.SOCK_STREAM))


def addresses_in(found: list[Any]) -> list[str]:
    """Return the IP addresses in the result of a look-up, in the order in which to try them."""
    return in_connection_order(dict.fromkeys(_ip_of(each[4]) for each in found))


def is_temporary(error: BaseException) -> bool:
    """Return whether a look-up has failed for lack of an answer, so that the name may exist."""
    return isinstance(error, socket.gaierror) and error.errno == socket.EAI_AGAIN


def _ip_of(address: tuple[Any, ...]) -> str:
    """Return the IP address; a link-local one of IPv6 has the scope of its network interface."""
    host, scope = address[0], address[3:]  # An IPv4 address has only host and port.
    return f"{host}%{scope[0]}" if any(scope) else host
