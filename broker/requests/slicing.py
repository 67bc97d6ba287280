"""Lets a request with many partitions pause, so that other clients run in between.

    def append_batches(request) -> Sliced:
        for partition in request.partitions:
            yield                       the request may pause here, and anything may change
            ...

A request pauses when it has used up a time slice (`runtime/time_slice.py`), and continues in a
later turn of its connection. Each turn handles at least one partition.
"""

from collections.abc import Iterator
from functools import partial
from typing import Protocol

from ..runtime.process import WallClock
from ..runtime.time_slice import TimeSlice
from .exchange import Exchange

type Sliced = Iterator[None]
"""The work for one request, which yields before each partition."""


class Pausable(Protocol):
    """What a pause means for the requests of one API."""

    def may_pause(self) -> bool:
        """Whether the request can leave its remaining partitions to a later turn."""
        ...

    def pause(self) -> None:
        """Prepare the request to wait for its turn."""
        ...

    def resume(self) -> bool:
        """End the pause; return False if the request has ended in the meantime."""
        ...


def run_in_slices(
    work: Sliced, request: Pausable | None, exchange: Exchange, clock: WallClock
) -> None:
    """Do the work in this and later turns; all at once if `request` is None."""
    if request is None:
        for _ in work:
            pass
    else:
        next(work, None)  # There is no pause before the first partition.
        _run_slice(work, request, exchange, clock)


def _run_slice(work: Sliced, request: Pausable, exchange: Exchange, clock: WallClock) -> None:
    time_slice = TimeSlice(clock)
    for _ in work:
        if (
            time_slice.is_over
            and request.may_pause()
            and exchange.continue_later(partial(_resume, work, request, exchange, clock))
        ):
            request.pause()
            return


def _resume(work: Sliced, request: Pausable, exchange: Exchange, clock: WallClock) -> None:
    if request.resume():
        _run_slice(work, request, exchange, clock)
