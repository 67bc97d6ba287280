"""What has happened to each job, and the promises about its end.

1. A job that the cluster has acknowledged is done or a dead letter, unless its topic was deleted.
   If it is due only after the run, it is still stored.
2. Only a job that cannot succeed becomes a dead letter. The exception is a job whose lifespan keeps
   ending, if it has postponed itself or its last call cannot run alone.
3. No job starts before its time.
4. Without a fault, no job succeeds twice.
5. No tick of a schedule is sent twice.

A cancelled job need not end; `operators` has the promises about it.
"""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum

MAX_ATTEMPTS = 3
BACKOFF_S = 1.0
TIMEOUT_S = 0.7
"""The time limit of the jobs that hang."""
AFTER_THE_RUN_S = 3600
"""A delay that no run outlasts."""
FIRST_SUSPECT_DELIVERY = 6
TICK_EVERY_S = 2
CLOCK_ERROR_S = 0.002
"""Due times are stored in whole milliseconds."""


class Kind(Enum):
    """What a job does when its duration is over."""

    GOOD = "returns"
    FLAKY = "fails in all attempts but the last"
    TICK = "returns; the workers send it"
    POSTPONED = "raises Postpone while another job has its lock"
    BROKEN = "fails with a very long backoff, until the application is fixed"
    HOPELESS = "fails in all attempts"
    REJECTED = "raises Reject"
    KILLER = "kills its worker"
    HANGING = "hangs until its time limit"
    DISRUPTIVE = "ends its lifespan, and fails"


ALWAYS_FAILING = (Kind.HOPELESS, Kind.HANGING, Kind.DISRUPTIVE)
GUILTY = (*ALWAYS_FAILING, Kind.REJECTED, Kind.KILLER)
RETRIED = (Kind.FLAKY, Kind.BROKEN, Kind.HOPELESS)


@dataclass(eq=False)
class JobHistory:
    """One job. All times are those of the simulated loop."""

    number: int
    kind: Kind
    duration_s: float
    delay_s: float
    created_s: float
    job_id: str = ""
    is_neighbour: bool = False
    """Whether it is in the second queue of the workers, which has only killers."""
    is_new_task: bool = False
    """Whether old workers lack its task."""
    is_acknowledged: bool = False
    is_cancelled: bool = False
    may_be_deleted: bool = False
    """Whether it may have been in a topic when that was deleted."""
    starts_s: list[float] = field(default_factory=list)
    responsive_starts_s: list[float] = field(default_factory=list)
    """The starts on workers that have to obey an instruction in time."""
    successes: int = 0
    failures: Counter[int] = field(default_factory=Counter)
    """For each attempt, the calls that have failed; Postpone is not a failure."""
    interruptions: int = 0
    """The calls during which its lifespan has ended."""
    is_dead_letter: bool = False
    hook_calls: int = 0
    hook_successes: int = 0
    due_s: float | None = None
    """When its next call is due; None while it runs, and if it needs no further call."""
    delivery_count: int = 0
    holder: str | None = None
    """The host to which a broker has delivered it last, until its call there has ended."""
    sleeps: bool = False
    """Whether its next call is due only after the run."""
    long_backoffs: int = 0
    originals: set[object] = field(default_factory=set)
    """For a tick: its records that workers have got, without the copies that they gave back."""

    def __str__(self) -> str:
        if self.kind is Kind.TICK:
            return f"the tick at {self.created_s} s"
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
    def is_pending(self) -> bool:
        """Whether the queue still has to bring this job to an end."""
        return self.is_acknowledged and not (
            self.has_ended or self.may_be_deleted or self.is_cancelled
        )

    @property
    def is_owed(self) -> bool:
        """Whether it has to do so in this run."""
        return self.is_pending and not self.sleeps

    @property
    def uses_delay_topic(self) -> bool:
        """Whether the job is delayed, or may have been retried or given back with a delay."""
        repeated = (*RETRIED, *ALWAYS_FAILING, Kind.POSTPONED, Kind.KILLER)
        is_retried = self.is_new_task or (
            (self.kind in repeated or self.interruptions > 0) and bool(self.starts_s)
        )
        return self.delay_s > 0 or is_retried or self.is_suspect or self.hook_calls > 0

    @property
    def is_suspect(self) -> bool:
        """Whether the job has been delivered so often that it has to run alone."""
        return self.delivery_count >= FIRST_SUSPECT_DELIVERY

    @property
    def may_be_dead_letter(self) -> bool:
        """Whether the job cannot succeed, or the end of its lifespan has used up its attempts."""
        if self.kind in (Kind.GOOD, Kind.TICK):
            return self.interruptions >= 2 * MAX_ATTEMPTS
        excused = 0 if self.kind is Kind.POSTPONED else 1
        return self.kind in GUILTY or self.interruptions > excused

    def violations(self, may_repeat: bool, is_stored: bool, can_isolate: bool) -> Iterator[str]:
        """Return the promises that are broken at the end of a run."""
        if self.is_owed or (self.is_pending and not is_stored):
            yield f"lost: {self} is neither done nor a dead letter"
        is_protected = can_isolate and self.kind not in (*GUILTY, Kind.POSTPONED)
        if self.is_dead_letter and (is_protected or not self.may_be_dead_letter):
            yield f"innocent: {self} is a dead letter after {self.delivery_count} deliveries"
        if self.starts_s and self.starts_s[0] < self.planned_s - CLOCK_ERROR_S:
            yield f"early: {self} started {self.planned_s - self.starts_s[0]:.3f} s too soon"
        if len(self.originals) > 1 and not self.may_be_deleted:
            yield f"doubled: {self} was sent {len(self.originals)} times"
        if self.successes > 1 and not may_repeat:
            yield f"repeated: {self} succeeded {self.successes} times without a fault"
