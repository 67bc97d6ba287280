"""Logs the problems of an outbox with their remedies, without flooding the log."""

import logging
from typing import Final

from ...client.work.failure_report import describe
from ...client.work.real_time import monotonic_s
from .database import Database

log = logging.getLogger("minikafka.outbox")

LOG_AGAIN_S: Final = 60.0


class Reports:
    """Logs the outbox's problems with one subject, such as a queue, at a limited rate."""

    def __init__(self, subject: str, database: Database) -> None:
        """Create a rate-limited log of an outbox's problems; `subject` starts each line."""
        self._subject = subject
        self._database = database
        self._log_at_s: dict[tuple[str, type], float] = {}

    def __call__(self, result: str, cause: Exception | str, level: int = logging.WARNING) -> None:
        """Log a problem: `result` says what follows from it, and `cause` why it happened.

        The same result with the same type of cause is logged only once in LOG_AGAIN_S.
        """
        kind, now_s = (result, type(cause)), monotonic_s()
        if now_s < self._log_at_s.get(kind, 0.0):
            return
        recent = {each: at_s for each, at_s in self._log_at_s.items() if at_s > now_s}
        self._log_at_s = recent | {kind: now_s + LOG_AGAIN_S}
        if isinstance(cause, Exception):
            remedy = self._database.remedy_for(cause)
            level = logging.ERROR if remedy else level
            cause = remedy or describe(cause).partition("\n")[0]
        log.log(level, "%s in %s: %s: %s", self._subject, self._database.table, result, cause)
