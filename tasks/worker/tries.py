"""How often a job is tried, and how long it waits in between."""

from collections.abc import Callable
from random import SystemRandom
from typing import Final

from ...worker import Backoff, Decision, NotCalled, Tries
from ..limits import Limits

UNKNOWN: Final = Limits(max_attempts=30, retry_backoff_s=0.5, retry_backoff_max_s=7200.0)
"""The retries of a job whose task the workers do not have; they last about a day."""


def tries_after(
    attempt: int,
    unknown_count: int,
    limits: Limits,
    decision: Decision | None,
    jitter: Callable[[], float] = lambda: SystemRandom().random(),
) -> Tries:
    """Return a job's tries so far, their limit and the backoff, after an attempt has failed.

    If the worker lacks the task, no attempt is used. Such tries have a separate count, which was
    `unknown_count` before this one.
    """
    made, (allowed, first_s, max_s, _) = attempt, limits
    if is_unknown := isinstance(decision, NotCalled):
        made, allowed = unknown_count + 1, max(allowed, UNKNOWN.max_attempts)
        first_s, max_s = UNKNOWN.retry_backoff_s, UNKNOWN.retry_backoff_max_s
    return Tries(made, allowed, Backoff(first_s, max_s, jitter), not is_unknown)
