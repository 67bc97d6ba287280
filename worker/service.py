"""The defaults of a worker that runs as a service: `minikafka worker`, and the worker of a queue.

They suit a work queue: a new group starts at the oldest record, a rebalance moves only the
partitions that it must, and a handler gets minutes to finish before its record goes to another
worker.
"""

import logging
import os
import platform
from collections.abc import Iterable, Sequence
from typing import Any, Final

from ..client.consume.session import RebalanceListener
from ..client.consumer import Consumer, GroupProtocol
from ..protocol.topic_partition import TopicPartition
from .runners import Concurrency, slots_of

HANDLERS: Final = 10
"""The number of tasks or threads, unless an option sets it."""
MAX_IN_FLIGHT: Final = 1000
STOP_TIMEOUT_S: Final = 300.0
REJOIN_S: Final = 60.0
"""What `max.poll.interval.ms` adds to the stop timeout, so that a worker can commit and rejoin."""

log = logging.getLogger("minikafka.worker")


def default_client_id() -> str:
    """Return the host name and the process id."""
    return f"{platform.node()}-{os.getpid()}"


def default_max_in_flight(concurrency: Concurrency) -> int:
    """Return a limit with which a slow key in one partition does not block the others."""
    return max(MAX_IN_FLIGHT, 3 * slots_of(concurrency))


def service_consumer(
    topics: Sequence[str],
    options: dict[str, Any],
    protocol: GroupProtocol,
    stop_timeout_s: float,
    session_timeout_s: float | None,
) -> Consumer:
    """Return a consumer whose rebalances move only the partitions that they must."""
    if protocol == "classic":
        options = options | {"partition_assignment_strategy": "cooperative-sticky"}
    if session_timeout_s is not None:
        options = options | {"session_timeout_ms": round(session_timeout_s * 1000)}
    longest_s = max(stop_timeout_s, session_timeout_s or 0, STOP_TIMEOUT_S)
    consumer = Consumer(
        **options,
        group_protocol=protocol,
        auto_offset_reset="earliest",
        isolation_level="read_committed",
        max_poll_interval_ms=round((longest_s + REJOIN_S) * 1000),
    )
    consumer.subscribe(topics, listener=_AssignmentLog())
    return consumer


class _AssignmentLog(RebalanceListener):
    """Logs the partitions that this worker gets and gives up."""

    def __init__(self) -> None:
        self._owned: set[TopicPartition] = set()
        self._is_idle = False

    def on_partitions_assigned(self, assigned: set[TopicPartition]) -> None:
        self._owned |= assigned
        if assigned:
            log.info("assigned: %s", _names(assigned))
        elif not self._owned and not self._is_idle:
            log.info("assigned: no partition yet; each partition has only one worker")
        self._is_idle = not self._owned

    def on_partitions_revoked(self, revoked: set[TopicPartition]) -> None:
        self._owned -= revoked
        log.info("revoked: %s", _names(revoked))

    def on_partitions_lost(self, lost: set[TopicPartition]) -> None:
        self._owned -= lost
        log.warning("lost, because the group continued without this worker: %s", _names(lost))


def _names(partitions: Iterable[TopicPartition]) -> str:
    return ", ".join(f"{topic}-{partition}" for topic, partition in sorted(partitions))
