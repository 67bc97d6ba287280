"""The name servers of a simulation, as a host's resolver shows them to a program."""

import asyncio
import socket
from typing import Any

ONE_DEAD_S = 5.0
"""How long glibc waits for the first name server, before it asks the second."""
ALL_DEAD_S = 20.0
"""How long it takes to give up on two."""


class NameServers:
    """Answers look-ups from `addresses`, after `delay_s`."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.addresses: dict[str, list[str]] = {}
        self.delay_s = 0.001
        self.are_dead = False
        self.look_ups = 0
        self._loop = loop

    def start_look_up(self, host: str) -> asyncio.Future[Any]:
        """Takes the place of the function in hosting/system/names.py."""
        self.look_ups += 1
        future = self._loop.create_future()
        if self.are_dead:
            error = socket.gaierror(socket.EAI_AGAIN, "no name server answers")
            self._loop.call_later(ALL_DEAD_S, future.set_exception, error)
        else:
            self._loop.call_later(self.delay_s, self._answer, host, future)
        return future

    def _answer(self, host: str, future: asyncio.Future[Any]) -> None:
        if host in self.addresses:
            future.set_result([(0, 0, 0, "", (each, 0)) for each in self.addresses[host]])
        else:
            future.set_exception(socket.gaierror(socket.EAI_NONAME, "unknown name"))
