"""Counts the jobs of a queue, as `minikafka queue show` does."""

import math
from typing import NamedTuple

from ..client.administration.remedy import Remedy, naming
from ..protocol.acl_command import grant
from ..protocol.errors import ErrorCode, KafkaError
from .cluster import QueueCluster
from .formats.names import QueueNames


class QueueLength(NamedTuple):
    """The counts of a queue's jobs; one is None if a leader or a permission is missing."""

    waiting: int | None
    """The jobs that wait for a worker, or are running."""
    delayed: int | None
    """The jobs that wait for their time, including retries."""
    retrying: int | None
    """Those of the delayed jobs whose last call has failed; among many thousands, a lower bound."""
    dead: int | None
    """The dead letters that were not resent."""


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
    return QueueLength(state.waiting, state.delayed, state.retrying, state.dead)
