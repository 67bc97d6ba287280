"""Empties the outboxes in a test, as the threads of a worker would.

With SQLAlchemy, the kit sends all committed jobs. With Django, the commit hooks send them, and the
kit sends only those that a hook has left behind during the `Queues` block. Other rows may belong to
the test's set-up or to a transaction that never commits, and a search for them on the test's
connection would count in `assertNumQueries`.
"""

# pyright: reportPrivateUsage=false

import contextlib
import threading
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Final

from ..tasks.cluster import QueueCluster
from ..tasks.outbox.database import Database
from ..tasks.outbox.event_relay import EventRelay
from ..tasks.outbox.relay import SENT_US, Relay, after_us
from ..tasks.outbox.service import PUBLISHERS
from ..tasks.outbox.store import Entry
from ..tasks.queue import Queue
from .notices import warn

MAX_ROWS: Final = 100_000


def require_committed_jobs(queue: Queue) -> None:
    """Raise RuntimeError if the kit would miss jobs, because the test never commits them."""
    if queue._relay is not None:
        _require_committed(queue._relay.database, queue.names.topic, f"jobs of {queue!r}")


def require_committed_events(cluster: QueueCluster, topic: str) -> None:
    """Raise RuntimeError if the kit would miss events, because the test never commits them."""
    for service in list(PUBLISHERS.get(cluster, ())):
        _require_committed(service.database, topic, f"events for topic {topic!r}")


def send_events(cluster: QueueCluster) -> None:
    """Send the committed events of the outboxes in which a cluster's test has published."""
    for service in list(PUBLISHERS.get(cluster, ())):
        _with_connection(service.database, partial(_empty, service.new_relay()))


def send_free_jobs(queue: Queue) -> bool:
    """Send SQLAlchemy's committed jobs that are not held; return whether there were any."""
    return queue.outbox is not None and queue._relay is not None and _empty(queue._relay)


def send_held_jobs(queue: Queue) -> None:
    """Send SQLAlchemy's jobs that are still held after a failure."""
    if queue.outbox is None or (relay := queue._relay) is None:
        return

    def send() -> bool:
        unsent, free = _unsent(relay), set(relay.store.free(after_us(0), MAX_ROWS))
        relay.take_over(each for each in unsent if each not in free)
        return True

    _try(relay, send)


def send_left_jobs(queue: Queue, cluster: QueueCluster) -> bool:
    """Send the jobs that Django's commit hooks have left behind; return whether it has sent any."""
    if (relay := queue._relay) is None:
        return False
    left = relay.left_in_test.get(cluster, {})
    visible = [each for each, by in left.copy().items() if by in (None, threading.get_ident())]

    def send() -> bool:
        relay.take_over(visible)
        for each in visible:
            del left[each]
        return True

    return bool(visible) and _with_connection(relay.database, partial(_try, relay, send))


def count_unsent(queues: Iterable[Queue], cluster: QueueCluster) -> dict[str, int]:
    """Return the number of committed jobs in the outbox, by the name of the queue."""
    return {each.name: _count(each._relay, cluster) for each in queues if each._relay is not None}


def warn_of_unsent(counts: Mapping[str, int]) -> None:
    """Give a TestKitWarning for each queue that has jobs in its outbox."""
    for name, count in counts.items():
        if count:
            warn(
                f"the outbox still has {count} of the jobs of queue {name!r}, which a real worker "
                "would send: enqueue them inside the `Queues` block, and end faults before the run"
            )


def _require_committed(database: Database, topic: str, rows: str) -> None:
    if database.has_rows_that_never_commit(topic):
        raise RuntimeError(
            f"{rows} wait in the test's transaction, which never commits: {database.how_to_commit}"
        )


def _count(relay: Relay, cluster: QueueCluster) -> int:
    left = relay.left_in_test.get(cluster, {})
    if not any(left.values()) and not relay.database.is_in_test_case():
        with contextlib.suppress(Exception):  # A test may do without its database.
            return len(relay.database.call_as_relay(partial(_unsent, relay)))
    return len(left)


def _unsent(relay: Relay) -> list[Entry]:
    return relay.store.free(SENT_US - 1, MAX_ROWS)


def _with_connection(database: Database, function: Callable[[], bool]) -> bool:
    """Call a function in the test's transaction if there is one, and else in another thread."""
    if database.is_in_test_case():
        return function()
    with ThreadPoolExecutor(1) as thread:  # Django's connection here belongs to the test.
        return thread.submit(function).result()


def _empty(relay: Relay | EventRelay) -> bool:
    return _try(relay, lambda: any(list(iter(relay.sweep, False))))


def _try(relay: Relay | EventRelay, send: Callable[[], bool]) -> bool:
    """Return the result of `send`, or log its error and return False; then close the relay."""
    with contextlib.closing(relay):
        try:
            return send()
        except Exception as error:  # noqa: BLE001 - a test may do without its database
            relay.report("the test kit cannot empty the outbox", error)
            return False
