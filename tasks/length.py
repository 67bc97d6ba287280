"""Counts the jobs of a queue, as `minikafka queue show` does."""

import math
from typing import NamedTuple

from ..client.administration.remedy import Remedy, naming
from ..protocol.acl_command import grant
from ..protocol.errors import ErrorCode, KafkaError
from .cluster import QueueCluster
from .formats.names import QueueNames


class QueueLength(NamedTuple):
    """The counts of a queue's jobs.

    A count is None if a partition has no leader, or if the user lacks a permission.
    """

    waiting: int | None
    """The jobs that wait for a worker, or are running."""
    delayed: int | None
    """The jobs that wait for their time, including retries."""
    retrying: int | None
    """The delayed jobs whose last call has failed. It may be too low if there are thousands."""
    dead: int | None
    """The jobs that have failed for good, except those that you have since resent or cancelled."""

    @property
    def is_exact(self) -> bool:
        """False if `waiting`, `delayed` or `dead` may be too high, as in a very long queue."""
        return not isinstance(self, QueueLengthAtMost)


class QueueLengthAtMost(QueueLength):
    """Counts that may be too high. A fifth field would break the programs that unpack four."""

    __slots__ = ()


async def length_of(cluster: QueueCluster, queue: str, timeout_s: float) -> QueueLength:
    """Return the counts of a queue; raises KafkaError."""
    from .admin.admin import QueueAdmin  # Imported on use, for a fast start.

    names = QueueNames(queue)
    with naming(Remedy(cluster.connector, grant("operator", queue=queue))):
        timeout_ms = math.ceil(timeout_s * 1000)
        async with QueueAdmin(**cluster.options, request_timeout_ms=timeout_ms) as admin:
            try:
                state = await admin.describe_queue(names.group, cluster.now_ms())
            except KafkaError as error:
                if error.code is not ErrorCode.GROUP_ID_NOT_FOUND:
                    raise
                if await admin.is_hidden(names.topic):
                    text = f"this user may not see queue {queue!r}"
                    raise KafkaError.of(ErrorCode.TOPIC_AUTHORIZATION_FAILED, text) from None
                return QueueLength(0, 0, 0, 0)  # The first job creates the queue's topic.
    kind = QueueLengthAtMost if set(state.upper_bounds) - {"parked"} else QueueLength
    return kind(state.waiting, state.delayed, state.retrying, state.dead)
