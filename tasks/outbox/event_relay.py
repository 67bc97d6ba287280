"""Sends the committed events of an outbox, those of each key in order.

A *relay* does this in each worker, but only the one that holds the *lease*, a row with an expiry
time, may send.

    take the lease ──> start the producer ──> renew the lease ──> read ──> send, commit ──> delete

A relay may freeze anywhere, and continue after another one has taken over. Three rules keep it from
leaving an old event as the last record of its key:

- All relays use one transactional id, so the producer of the successor fences this one (KIP-98).
- A relay reads only after it has started its producer and then renewed its lease. Otherwise it
  could fence its successor, and send rows that are deleted already.
- A relay deletes only while it has the lease. Its successor may have repeated a part of the rows,
  and the rest has to follow.

A refused event fails its whole transaction. The relay halves its batches until that event is alone,
and then holds back its key or its topic.
"""

import contextlib
import logging
import math
import threading
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, Final

from ...client.administration.remedy import Remedy, add_remedy
from ...client.blocking.background_loop import background_loop
from ...hosting.failure_report import describe
from ...hosting.real_time import monotonic_s
from ...protocol.acl_command import grant
from ...protocol.errors import ErrorCode, KafkaError
from ..cluster import QueueCluster
from ..formats.names import OUTBOX_PREFIX
from .database import TESTED, Database
from .event import Event
from .event_sender import EventSender, concerns_event, concerns_topic, is_timeout
from .event_store import EventStore, Row
from .held_back import HeldBack, Lanes
from .lease import Lease
from .relay import BATCH_ROWS, NO_EFFECT, batches, wait_for_cluster
from .reports import Reports

LOOK_AGAIN_S: Final = 0.25
"""How long a batch of events waits for the metadata of a topic that was missing before."""
SHORTEST_PAUSE_S: Final = 0.08
"""Between two sweeps. It bounds the load on the database, and half of it is the usual delay."""
PAUSE_PER_IDLE_TIME: Final = 0.1


class EventRelay:
    """Sends the events in an outbox table to Kafka and deletes their rows; for one thread."""

    def __init__(
        self, database: Database, cluster: Callable[[], QueueCluster], may_send: Callable[[], bool]
    ) -> None:
        """Prepare to send the events in an outbox table to Kafka.

        `cluster` is called only when there are events; they wait while `may_send` is False.
        """
        self.database = database
        self.report = Reports("events", database, cluster)
        self._cluster = cluster
        self._may_send = may_send
        self._store = EventStore(database)
        self._lease = Lease(self._store)
        self._sender: EventSender | None = None
        self._held_back = HeldBack()
        self._limit = BATCH_ROWS
        self._undeleted: set[str] = set()
        """The ids of the events that this relay has sent, but whose rows may not be deleted yet."""
        self._stop: threading.Event | None = None
        self._sent_s = -math.inf

    @property
    def pause_s(self) -> float:
        """The longest pause before the next sweep; it grows with the time since the last event."""
        return max((monotonic_s() - self._sent_s) * PAUSE_PER_IDLE_TIME, SHORTEST_PAUSE_S)

    def sweep(self, stop: threading.Event | None = None) -> bool:
        """Send a batch of events, and retry one that was refused; return whether more may wait.

        Raises the errors of the database, and KafkaError. `stop` ends a wait, with TimeoutError.
        """
        if self.database.vendor not in TESTED or not self._may_send():
            return False
        self._stop = stop
        if self._held_back.all and not self._lease.is_fresh:
            self._lease.renew()  # A successor would have to find the refused events again.
        try:
            if (lanes := self._held_back.take_due(monotonic_s())) is not None:
                self._move(1, lanes)
            return self._move(self._limit, None)
        except KafkaError as error:
            self._resign()  # Another worker may reach the cluster, or have the permission.
            if error.code is not ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED:
                raise
            needed = grant("prefix", operation="write", transactional_id=OUTBOX_PREFIX)
            add_remedy(error, Remedy(self._cluster().connector, needed))
            self.report("this worker may not send them", describe(error), logging.ERROR)
            return False

    def close(self) -> None:
        """Give up the right to send events (the lease), and close all connections."""
        self._resign()
        self.database.close()

    def _move(self, limit: int, only: Lanes | None) -> bool:
        without = self._held_back.all
        sender = self._ready_sender()
        if sender is None and self._store.first(1, without, only):
            sender = self._lead()
        if sender is None:
            return False
        entries = self._store.first(limit, without, only)
        if not (keys := next(batches(entries), None)):
            return False
        rows = self._store.read(keys)
        events = self._sendable(rows, sender, None if only is None else LOOK_AGAIN_S)
        if not events or not self._send(rows, events, sender):
            return True
        if self._store.delete(rows, self._lease.held_us) < len(rows):
            if self._lease.renew():
                self.report("the rows of sent events stay", NO_EFFECT, logging.ERROR)
            return False
        self._undeleted.difference_update(each.id for each in events)
        self._sent_s = monotonic_s()
        return len(keys) < len(entries) or len(entries) == limit

    def _ready_sender(self) -> EventSender | None:
        """Return the producer if `_lead` has just returned it, which saves two statements.

        That is as safe as a freeze after `_lead`. With undeleted rows, a batch may send nothing,
        and so would not notice that it is fenced.
        """
        sender = self._sender
        if sender is None or self._undeleted or not self._lease.is_fresh:
            return None
        return sender if monotonic_s() < sender.expires_s else None

    def _lead(self) -> EventSender | None:
        """Take or renew the sole right to send events (the lease); return a started producer.

        Returns None if another relay has the lease. The lease is renewed after the producer's
        start, so a relay that has fenced its successor sends nothing.
        """
        if not self._lease.renew():
            self._disconnect()
            self._undeleted.clear()
            if not self._lease.take():
                return None
        if self._sender is None or monotonic_s() >= self._sender.expires_s:
            self._disconnect()
            self._sender = EventSender(self._cluster(), self._lease.name)
            self._wait(self._sender.start())
            if not self._lease.renew():
                return None
        return self._sender

    def _sendable(
        self, rows: Sequence[Row], sender: EventSender, wait_s: float | None
    ) -> list[Event]:
        """Return the events in these rows, or an empty list if any is invalid or lacks its topic.

        The keys or topics of such events are then left out of the next batches.
        """
        events: list[Event] = []
        for row in rows:
            try:
                events.append(Event.parse(row.envelope))
            except ValueError as error:
                self._held_back.add(row.lane, False, monotonic_s())
                self.report(f"repair or delete row {row.key}", error, logging.ERROR)
                return []
        errors = self._wait(sender.unusable({each.topic for each in events}, wait_s))
        for topic, error in errors.items():
            index = [each.topic for each in events].index(topic)
            self._hold_back(rows[index], events[index], error)
        return [] if errors else events

    def _send(self, rows: Sequence[Row], events: Sequence[Event], sender: EventSender) -> bool:
        """Send events in one transaction, and return whether it has committed.

        After a refusal, the next batch is smaller. If a single event is refused, its key or its
        topic has to wait.
        """
        try:
            self._wait(sender.send([each for each in events if each.id not in self._undeleted]))
            self._wait(sender.commit())
        except KafkaError as error:
            if not concerns_event(error) and not concerns_topic(error):
                raise
            if len(rows) == 1:
                self._hold_back(rows[0], events[0], error)
            else:  # Halving would wait for a timeout ten times.
                self._limit = 1 if is_timeout(error) else len(rows) // 2
            return False
        self._undeleted.update(each.id for each in events)
        self._limit = min(2 * self._limit, BATCH_ROWS)
        return True

    def _hold_back(self, row: Row, event: Event, error: KafkaError) -> None:
        is_whole_topic = not concerns_event(error)
        self._held_back.add(row.lane, is_whole_topic, monotonic_s())
        result = (
            f"event {event.id} for {event.topic!r} stays in row {row.key}, and holds back the "
            f"later events of its {'topic' if is_whole_topic else 'key'}"
        )
        add_remedy(error, Remedy(self._cluster().connector, grant("outbox", topic=event.topic)))
        self.report(result, describe(error), logging.ERROR)

    def _wait[T](self, step: Coroutine[Any, Any, T]) -> T:
        try:
            return wait_for_cluster(step, self._keep_lease, self._stop)
        except BaseException:
            self._disconnect()
            raise

    def _keep_lease(self) -> None:
        self.report.delay("events are late")
        with contextlib.suppress(Exception):  # To give up now would repeat the events for certain.
            self._lease.renew()

    def _resign(self) -> None:
        self._disconnect()
        with contextlib.suppress(Exception):  # The lease also ends by itself.
            self._lease.release()

    def _disconnect(self) -> None:
        sender, self._sender = self._sender, None
        if sender is not None:
            with contextlib.suppress(KafkaError):
                background_loop().run(sender.close())
