"""What has happened to each job, and the promises about its end.

1. A job that the cluster has acknowledged is done or a dead letter, unless its topic was deleted.
2. Only a job that cannot succeed becomes a dead letter.
3. No job starts before its time.
4. Without a fault, no job succeeds twice.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum

MAX_ATTEMPTS = 3
BACKOFF_S = 1.0
CLOCK_ERROR_S = 0.002
"""Due times are stored in whole milliseconds."""


class Kind(Enum):
    """What a job does when its duration is over."""

    GOOD = "returns"
    FLAKY = "fails in all attempts but the last"
    HOPELESS = "fails in all attempts"
    REJECTED = "raises Reject"
    KILLER = "kills its worker"


GUILTY = (Kind.HOPELESS, Kind.REJECTED, Kind.KILLER)
RETRIED = (Kind.FLAKY, Kind.HOPELESS)


@dataclass(eq=False)
class JobHistory:
    """One job. All times are those of the simulated loop."""

    number: int
    kind: Kind
    duration_s: float
    delay_s: float
    created_s: float
    is_acknowledged: bool = False
    may_be_deleted: bool = False
    """Whether it may have been in a topic when that was deleted."""
    starts_s: list[float] = field(default_factory=list)
    successes: int = 0
    is_dead_letter: bool = False
    due_s: float | None = None
    """When its next call is due; None while it runs, and if it needs no further call."""
    delivery_count: int = 0
    holder: str | None = None
    """The host to which a broker has delivered it last."""

    def __str__(self) -> str:
        return f"job {self.number} ({self.kind.name}, {self.duration_s} s, delay {self.delay_s} s)"

    @property
    def planned_s(self) -> float:
        """The earliest time for the first call."""
        return self.created_s + self.delay_s

    @property
    def has_ended(self) -> bool:
        """Whether the job is done or a dead letter."""
        return self.successes > 0 or self.is_dead_letter

    @property
    def is_owed(self) -> bool:
        """Whether the queue still has to bring this job to an end."""
        return self.is_acknowledged and not self.has_ended and not self.may_be_deleted

    @property
    def uses_delay_topic(self) -> bool:
        """Whether the job is delayed, or may have been retried."""
        return self.delay_s > 0 or (self.kind in RETRIED and bool(self.starts_s))

    def violations(self, may_repeat: bool) -> Iterator[str]:
        """Return the promises that are broken at the end of a run."""
        if self.is_owed:
            yield f"lost: {self} is neither done nor a dead letter"
        if self.is_dead_letter and self.kind not in GUILTY:
            yield f"innocent: {self} is a dead letter after {self.delivery_count} deliveries"
        if self.starts_s and self.starts_s[0] < self.planned_s - CLOCK_ERROR_S:
            yield f"early: {self} started {self.planned_s - self.starts_s[0]:.3f} s too soon"
        if self.successes > 1 and not may_repeat:
            yield f"repeated: {self} succeeded {self.successes} times without a fault"
