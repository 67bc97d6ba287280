"""The warning about a partition that waits for retries, although it has other records."""

import logging
from typing import Final

from ..hosting.log_limit import LogLimit
from ..protocol.topic_partition import TopicPartition

log = logging.getLogger("minikafka.client.worker")

LOG_EVERY_S: Final = 60.0


class StallLog:
    """Warns that a partition is stalled by retries or a long job, at most once in LOG_EVERY_S."""

    def __init__(self) -> None:
        """Create a rate-limited log of stalled partitions; the first warning is not delayed."""
        self._limit = LogLimit(LOG_EVERY_S)

    def note(self, name: TopicPartition, count: int, limit: str, now_s: float) -> None:
        """Warn that `count` records wait for a retry, and the setting `limit` admits no others."""
        if self._limit.admit(now_s):
            log.warning(
                "%s-%d is stalled: %d records wait for a retry, and %s admits no more; for a long "
                "wait, send a delayed job instead",
                *(*name, count, limit),
            )

    def note_running(self, job: str, window: str, now_s: float) -> None:
        """Warn that a share group delivers no more records of a partition until `job` has ended.

        `window` names the config that limits how far deliveries may run ahead of the oldest
        unfinished record.
        """
        if self._limit.admit(now_s):
            log.warning(
                "%s stalls its partition: the window behind it is full (%s); give long jobs a "
                "queue or topic of their own",
                *(job, window),
            )
