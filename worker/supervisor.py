"""Keeps a worker running when a side task fails: moving delayed jobs, or writing dead letters.

A side task keeps its records until it has succeeded, so a failure loses nothing. The supervisor
counts the failure, logs it with a remedy, and sets the time of the next attempt. It does not log
the failures during an outage of the cluster, which the clients report once for the whole process.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple

from ..client.administration.remedy import Remedy, how_to_allow
from ..client.network.retry_warnings import GRACE_MS, is_unavailability
from ..hosting.failure_report import describe
from ..hosting.log_limit import LogLimit
from ..protocol.errors import ErrorCode, KafkaError

log = logging.getLogger("minikafka.client.worker")

FIRST_BACKOFF_S: Final = 0.25
OUTAGE_BACKOFF_S: Final = 1.0
"""The longest backoff after a retriable error, such as a broker that is down."""
MAX_BACKOFF_S: Final = 30.0
LOG_AGAIN_S: Final = 300.0


class SideTask(NamedTuple):
    """Work that a worker does beside calling handlers, such as writing dead letters.

    `action` says in log messages what the work is.
    """

    action: str


class _Failure(NamedTuple):
    since_s: float
    backoff_s: float
    retry_at_s: float
    log_limit: LogLimit
    was_logged: bool = False


class Supervisor:
    """Counts and logs the failures of a worker's background work, and keeps their backoffs.

    Such work moves delayed jobs or writes dead letters, for example.
    """

    def __init__(
        self,
        count: Callable[[], None],
        remedy: Callable[[], Remedy],
        is_cluster_lost: Callable[[], bool] = lambda: False,
    ) -> None:
        """Track the failures of a worker's background work; `count` is called for each."""
        self.remedy = remedy
        """Returns the roles that the worker needs, for the message of a missing permission."""
        self._is_cluster_lost = is_cluster_lost
        self._count = count
        self._failures: dict[SideTask, _Failure] = {}

    async def run(self, task: SideTask, attempt: Awaitable[object]) -> bool:
        """Try background work once; return whether it succeeded, and report the error if not."""
        try:
            await attempt
        except Exception as error:  # noqa: BLE001 - no error of a side task may stop the worker
            self.failed(task, error)
            return False
        if (last := self._failures.pop(task, None)) is not None and last.was_logged:
            log.info("the worker can %s again", task.action)
        return True

    def failed(self, task: SideTask, error: Exception) -> None:
        """Count a failure of background work, back off, and log the error unless it repeats."""
        self._count()
        now_s, last = _now_s(), self._failures.get(task)
        if last is None or now_s > last.retry_at_s + 2 * MAX_BACKOFF_S:
            last = _Failure(now_s, FIRST_BACKOFF_S / 2, now_s, LogLimit(LOG_AGAIN_S))
        is_outage = isinstance(error, KafkaError) and error.retriable
        backoff_s = min(2 * last.backoff_s, OUTAGE_BACKOFF_S if is_outage else MAX_BACKOFF_S)
        self._failures[task] = last = last._replace(
            backoff_s=backoff_s, retry_at_s=now_s + backoff_s
        )
        if self._may_be_outage(error, now_s - last.since_s):
            return
        if last.log_limit.admit(now_s, type(error)):
            self._failures[task] = last._replace(was_logged=True)
            log.log(
                logging.WARNING if is_outage else logging.ERROR,
                "the worker cannot %s, and keeps trying: %s%s",
                *(task.action, describe(error), how_to_allow(error, self.remedy())),
                exc_info=None if isinstance(error, KafkaError) else error,
            )

    def _may_be_outage(self, error: Exception, failing_s: float) -> bool:
        """Return whether an error is left to the clients, which report an outage if it lasts."""
        # A broker that stops refuses new connections before it closes the old ones. So a side task
        # that starts a client may fail before the running clients know of the outage.
        if isinstance(error, KafkaError) and error.code is ErrorCode.NETWORK_EXCEPTION:
            return failing_s < GRACE_MS / 1000 or self._is_cluster_lost()
        return is_unavailability(error) and self._is_cluster_lost()

    def refused(self, what: str, error: Exception | str, result: str) -> None:
        """Count and log that a single record cannot be copied, and what has become of it."""
        self._count()
        log.error("%s: %s; %s", what, error if isinstance(error, str) else describe(error), result)

    def backoff_s(self, task: SideTask) -> float:
        """Return the seconds until failed background work may be tried again; 0 if it is due."""
        last = self._failures.get(task)
        return 0.0 if last is None else max(last.retry_at_s - _now_s(), 0.0)


def _now_s() -> float:
    return asyncio.get_running_loop().time()
