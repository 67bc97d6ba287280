"""Logs the problems of an outbox with their remedies, without flooding the log."""

import logging
from collections.abc import Callable
from typing import Final

from ...client.network.retry_log import is_cluster_lost
from ...client.network.retry_warnings import is_unavailability
from ...hosting.failure_report import describe
from ...hosting.log_limit import LogLimit
from ...hosting.real_time import monotonic_s
from ..cluster import QueueCluster
from .database import Database

log = logging.getLogger("minikafka.outbox")

LOG_AGAIN_S: Final = 60.0


class Reports:
    """Logs the outbox's problems with one subject, such as a queue, at a limited rate."""

    def __init__(
        self, subject: str, database: Database, cluster: Callable[[], QueueCluster]
    ) -> None:
        """Create a rate-limited log of an outbox's problems; `subject` starts each line."""
        self._subject = subject
        self._database = database
        self._cluster = cluster
        self._limit = LogLimit(LOG_AGAIN_S)

    def __call__(self, result: str, cause: Exception | str, level: int = logging.WARNING) -> None:
        """Log a problem: `result` says what follows from it, and `cause` why it happened.

        The same result with the same type of cause is logged only once in LOG_AGAIN_S. An error
        that is due to an outage of the cluster is left out, because the clients report the outage.
        """
        if is_unavailability(cause) and self._is_cluster_lost():
            return
        if not self._limit.admit(monotonic_s(), (result, type(cause))):
            return
        if isinstance(cause, Exception):
            remedy = self._database.remedy_for(cause)
            level = logging.ERROR if remedy else level
            cause = remedy or describe(cause).partition("\n")[0]
        log.log(level, "%s in %s: %s: %s", self._subject, self._database.table, result, cause)

    def delay(self, result: str, cause: str = "the cluster is slow or down") -> None:
        """Log that rows wait for long, unless the clients report an outage of the cluster."""
        if not self._is_cluster_lost():
            self(result, cause)

    def _is_cluster_lost(self) -> bool:
        try:
            return is_cluster_lost(self._cluster().servers)
        except ValueError:  # The settings name no valid cluster.
            return False
