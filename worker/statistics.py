"""What a worker counts and measures."""

from collections import Counter
from dataclasses import dataclass, field
from typing import Final

from ..hosting.durations import Durations

MAX_FAILURE_KINDS: Final = 500
MAX_NAME_CHARACTERS: Final = 200
LATE_ATTEMPT: Final = 5
"""From this attempt number on, failures are counted under one label, "5+"."""


@dataclass(slots=True)
class WorkStatistics:
    """The counters of one worker."""

    in_flight: int = 0
    """Records that wait or are being processed."""
    done: int = 0
    """Records whose handler has succeeded."""
    failed: int = 0
    """Records whose last attempt has failed."""
    retried: int = 0
    """Failed attempts that are repeated."""
    overdue: int = 0
    """Attempts that exceeded their time limit."""
    wait: Durations = field(default_factory=Durations)
    """The time from reading a record to the start of its first attempt."""
    work: Durations = field(default_factory=Durations)
    """Duration of each attempt."""
    expired: int = 0
    """Records that were deleted, usually by retention, before the group had finished them.

    All workers of a share group count the same ones.
    """
    side_failures: int = 0
    """How often the worker has failed to move a delayed job or to write a dead letter."""
    postponed: int = 0
    """Calls that raised `Postpone`."""
    task_failures: Counter[tuple[str, str, str]] = field(
        default_factory=Counter[tuple[str, str, str]]
    )
    """The failed calls of a queue, counted by task, type of error and attempt number.

    Attempts from the fifth on count as "5+". Beyond 500 keys, new tasks and errors count as
    "other".
    """
    cancelled: int = 0
    """Jobs of a queue that were dropped without a call, because they were cancelled."""


def count_failure(statistics: WorkStatistics, task: str, error: str, attempt: int) -> None:
    """Add a failure to `task_failures`; `error` begins with its type."""
    number = str(attempt) if attempt < LATE_ATTEMPT else f"{LATE_ATTEMPT}+"
    name = task[:MAX_NAME_CHARACTERS].encode(errors="replace").decode()
    key = name, error.partition(":")[0].partition(";")[0], number
    if key not in statistics.task_failures and len(statistics.task_failures) >= MAX_FAILURE_KINDS:
        key = "other", "other", number
    statistics.task_failures[key] += 1
