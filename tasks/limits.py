"""How often, and for how long, a job is tried."""

from typing import NamedTuple


class Limits(NamedTuple):
    """The attempts of a job including the first, its backoff, and the time limit of a call."""

    max_attempts: int
    retry_backoff_s: float
    retry_backoff_max_s: float
    timeout_s: float | None = None
