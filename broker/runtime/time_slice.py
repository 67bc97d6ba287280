"""How long the work for one client may keep the event loop from all others.

`steps.py` divides work by counting entries. That is not possible for record batches: one takes
microseconds if only its header is checked, and milliseconds if it is compressed again or read from
the disk. So this work is timed. The time comes from the node's clock, which stands still while a
simulated node works, so that simulations repeat.
"""

from .process import WallClock

TIME_SLICE_S = 0.003
"""After this time, work stops at the next request or partition. A batch is never interrupted."""
MAX_AT_ONCE_S = 0.05
"""The limit for many clients that are all ready in the same iteration of the event loop. It is
longer because their small requests are cheapest together, but far below the cluster's timeouts."""
PARTITION_COST_BYTES = 32 << 10
"""A fetch needs about as long to look at a partition as to read this many bytes."""


class TimeSlice:
    """A period that begins with the creation of this object."""

    __slots__ = ("_clock", "_ends_s")

    def __init__(self, clock: WallClock, duration_s: float = TIME_SLICE_S) -> None:
        self._clock = clock
        self._ends_s = clock.steady_s() + duration_s

    @property
    def is_over(self) -> bool:
        """Whether the work should stop, and let other clients run."""
        return self._clock.steady_s() > self._ends_s

    def ends_response(self, read_bytes: int, partitions: int) -> bool:
        """Return whether a fetch of so many partitions should leave the rest to the next request.

        That request looks at all of them again, so each response has to be worth this cost.
        """
        return read_bytes >= partitions * PARTITION_COST_BYTES and self.is_over
