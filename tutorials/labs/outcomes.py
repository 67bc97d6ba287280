"""The outcome of each request, in three columns. PURE.

    status      one byte     UNSENT, ANSWERED, REFUSED, TIMED_OUT, FAILED
    started_s   float64      when it was sent, in seconds after `began`
    ended_s     float64      when its response arrived, or it was given up

The id of a request is its row number. Request n is due at n / rate, and its latency starts at this
time. So the latency includes the delay if the generator or the service stops for a while.
"""

from array import array
from dataclasses import dataclass, field
from typing import Final

UNSENT: Final = 0
ANSWERED: Final = 1
REFUSED: Final = 2
TIMED_OUT: Final = 3
FAILED: Final = 4

_FLOAT_BYTES: Final = 8


@dataclass(slots=True)
class Outcomes:
    """The requests of one run; `began` is the monotonic time at which the first one was due."""

    rate: float
    count: int
    began: float = 0.0
    status: bytearray = field(default_factory=bytearray)
    started_s: array[float] = field(default_factory=lambda: array("d"))
    ended_s: array[float] = field(default_factory=lambda: array("d"))

    def __post_init__(self) -> None:
        """Create a row with the status UNSENT for each request."""
        if not self.status:
            self.status = bytearray(self.count)
            self.started_s = array("d", bytes(_FLOAT_BYTES * self.count))
            self.ended_s = array("d", bytes(_FLOAT_BYTES * self.count))

    def due_s(self, id: int) -> float:
        """Return when the request was due, in seconds after `began`."""
        return id / self.rate

    def latency_s(self, id: int) -> float:
        """Return the time from when the request was due until it ended."""
        return self.ended_s[id] - id / self.rate

    @property
    def answered(self) -> int:
        """The number of requests with a successful response."""
        return self.number_of(ANSWERED)

    def answered_latencies_s(self) -> list[float]:
        """Return the latency of each request with a successful response."""
        statuses = enumerate(self.status)
        return [self.latency_s(id) for id, status in statuses if status == ANSWERED]

    def number_of(self, status: int) -> int:
        """Return the number of requests with this status."""
        return self.status.count(status)
