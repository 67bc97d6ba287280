"""Lets simulated nodes run out of file descriptors at chosen openings of files."""

import errno
import os
import sys
from collections.abc import Callable
from random import Random

from .loop import SimulatedLoop
from .machine import Machine


class Shortage:
    """Makes an opening of a file or directory fail if `begins` says so, and the later ones too.

    While the shortage lasts, a descriptor that the node closes is free only until the end of that
    turn of the event loop. Then a new connection, or another process, takes it.
    """

    def __init__(
        self,
        loop: SimulatedLoop,
        machine: Machine,
        begins: Callable[[], bool],
        duration_s: float,
        random: Random,
    ) -> None:
        self.count = 0
        self._loop, self._machine, self._random = loop, machine, random
        self._begins, self._duration_s = begins, duration_s
        self._end_s = -1.0
        self._turn = self._limit = 0
        disk = machine.disk
        disk.open, disk.listdir = self._limited(disk.open), self._limited(disk.listdir)

    @property
    def is_over(self) -> bool:
        return self._loop.now_s >= self._end_s

    def _limited(self, call):
        def limited(path, *arguments):
            open_count = self._machine.disk.open_count
            if self.is_over and self._begins():
                self.count += 1
                self._end_s, self._turn = self._loop.now_s + self._duration_s, -1
            elif self.is_over:
                return call(path, *arguments)
            if self._turn != self._loop.turns:
                self._turn, self._limit = self._loop.turns, open_count
            if open_count < self._limit:
                return call(path, *arguments)
            code = self._random.choice((errno.EMFILE, errno.ENFILE))
            raise OSError(code, os.strerror(code), path)

        return limited


def at_each_new_place() -> Callable[[], bool]:
    """Choose each opening that the broker reaches through a new chain of calls."""
    seen = set()

    def begins() -> bool:
        frame, place = sys._getframe(), []
        while frame := frame.f_back:
            if frame.f_globals["__name__"].startswith("minikafka.broker"):
                place.append((frame.f_code, frame.f_lineno))
        is_new = tuple(place) not in seen
        seen.add(tuple(place))
        return is_new

    return begins


def at_opening(number: int, repeat_every: int | None = None) -> Callable[[], bool]:
    """Choose the opening with this number, from 0; those during a shortage are not counted."""
    left = number + 1

    def begins() -> bool:
        nonlocal left
        left -= 1
        return left == 0 or (repeat_every is not None and left < 0 and left % repeat_every == 0)

    return begins
