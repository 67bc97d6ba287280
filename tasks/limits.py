"""How often, and for how long, a job is tried."""

from typing import NamedTuple


class Limits(NamedTuple):
    """The options that limit the retries and the duration of a task; see `Queue`."""

    max_attempts: int
    retry_backoff_s: float
    retry_backoff_max_s: float
    timeout_s: float | None = None
