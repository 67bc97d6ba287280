"""The limits of a job whose retries wait in the cluster. Stored pickles name this module."""

from typing import NamedTuple


class Limits(NamedTuple):
    """The attempts of a record including the first, its backoff, and the time limit of a call."""

    max_attempts: int
    retry_backoff_s: float
    retry_backoff_max_s: float
    timeout_s: float | None = None
