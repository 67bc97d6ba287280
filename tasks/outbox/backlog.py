"""Counts the rows that wait in an outbox, and warns of old ones.

It looks at the table, and not at the relays. So it also notices a relay that hangs, and the rows of
a queue that has no worker.
"""

import contextlib
import threading
from collections.abc import Callable
from typing import Final, NamedTuple

from ...hosting.real_time import monotonic_s
from ..cluster import QueueCluster, now_s
from ..job import Job
from .database import Database, Execute, first_value
from .event import EVENTS, Event
from .event_store import LEASE
from .relay import SENT_US
from .reports import Reports

COUNT_EVERY_S: Final = 5.0
OLD_S: Final = 60.0


class Waiting(NamedTuple):
    """How many outbox rows wait for one queue, or as events, and the oldest one's id and time."""

    rows: int = 0
    oldest_key: int | None = None
    since_s: float = 0.0

    @property
    def age_s(self) -> float:
        """The age of the oldest row; 0 without rows."""
        return max(now_s() - self.since_s, 0.0) if self.rows else 0.0


class Backlog:
    """Counts the rows that wait in an outbox table; any thread may read the last count."""

    def __init__(self, database: Database, cluster: Callable[[], QueueCluster]) -> None:
        """Create a counter of an outbox's unsent rows; nothing connects before `count`."""
        self._database = database
        self._report = Reports("rows", database, cluster)
        self._counted_s = monotonic_s()
        self.waiting = {EVENTS: Waiting()}
        """The waiting rows by queue name; the events are under EVENTS."""

    @property
    def age_s(self) -> float:
        """The seconds since the outbox's unsent rows were last counted successfully."""
        return monotonic_s() - self._counted_s

    def keep_counting(self, stop: threading.Event) -> None:
        """Count the outbox's unsent rows periodically in this thread, until `stop` is set."""
        with self._database.with_time_limit():
            while not stop.is_set():
                try:
                    self.count()
                except Exception as error:  # noqa: BLE001 - drivers raise their own
                    self._report("the worker cannot count them", error)
                    with contextlib.suppress(Exception):
                        self._database.close()
                stop.wait(COUNT_EVERY_S)
            self._database.close()

    def count(self) -> None:
        """Count the outbox's unsent rows into `waiting`, and warn of old ones.

        Raises the errors of the database.
        """
        found = self._database.run(self._read)
        self._database.release()
        self.waiting = dict.fromkeys(self.waiting, Waiting()) | found
        self._counted_s = monotonic_s()
        for queue, each in found.items():
            if each.age_s >= OLD_S:
                what = "events" if queue == EVENTS else f"jobs of queue {queue!r}"
                self._report.delay(
                    f"{what} are stuck in the outbox",
                    f"row {each.oldest_key}, the oldest of {each.rows}, has waited for "
                    f"{each.age_s:.0f} s; check that a worker runs for them, and read its log",
                )

    def _read(self, execute: Execute) -> dict[str, Waiting]:
        query = (
            f"SELECT queue, COUNT(*), MIN(id) FROM $outbox WHERE {self._database.is_ours()} "
            f"AND queue <> '{LEASE}' AND held_until_us <> {SENT_US} GROUP BY queue"
        )
        return {
            queue: Waiting(rows, key, self._since_s(execute, queue, key))
            for queue, rows, key in execute(query).rows
        }

    def _since_s(self, execute: Execute, queue: str, key: int) -> float:
        """Return when a row was enqueued; for an invalid row, when it was first counted."""
        envelope = first_value(execute("SELECT envelope FROM $outbox WHERE id = :id", id=key))
        with contextlib.suppress(TypeError, ValueError):
            if queue == EVENTS:
                return Event.parse(envelope).published_ms / 1000
            if enqueued_at := Job.parse(envelope).enqueued_at:
                return enqueued_at.timestamp()
        before = self.waiting.get(queue, Waiting())
        return before.since_s if before.oldest_key == key else now_s()
