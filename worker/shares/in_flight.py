"""Decides how many records of a share group a worker takes, and which it gives up. PURE.

A worker takes only as many records as it has free slots, so the others remain for other workers.
Records in backoff stay locked, because each release would count as a delivery.

The broker gives up a record after a limited number of deliveries. A job that crashes its worker
uses them up, and so do the other jobs that the worker had at the time. So a record with many
deliveries is a *suspect*: it may be the cause of the crashes. With `last_delivery` 5:

    delivery   the record
    1, 2       runs as usual
    3, 4       is a suspect: the worker takes no more records, and runs one at a time
    5          is spent: it becomes a dead letter without a call

Suspects run from the first to the last in one delivery, and backwards in the other. So those before
and those after a job that crashes the worker all finish.

A finished record comes again if its lock or its acceptance was lost. If it comes to the same
worker, it is accepted without a call.
"""

from collections.abc import Callable, Iterable
from itertools import chain
from typing import Final

from ...client.record import ShareRecord
from ..in_flight import InFlight, Work

SUSPECT_DELIVERIES: Final = 2
MAX_PROBE_RECORDS: Final = 10
"""How many extra records a worker may take while a handler's Pause has paused it.

It needs new ones to test for recovery, because those that it has may always fail.
"""


class ShareWork(Work):
    """A record that is locked for this worker."""

    __slots__ = ("deliveries", "delivery", "locked_s", "place", "problem")

    def __init__(self, record: ShareRecord, now_s: float, earlier_deliveries: int = 0) -> None:
        """Wrap a share group's record with its processing state; it was taken at `now_s`.

        If the record is a copy of a job, `earlier_deliveries` are those before it was copied.
        """
        super().__init__(record, now_s)
        self.place = record.topic_id, *record[:4], record.leader_epoch
        """Identifies the record across deliveries; another record at its offset differs."""
        self.delivery = record
        """The record from the latest delivery, as bytes; it has to be acknowledged with this."""
        self.deliveries = earlier_deliveries + record.delivery_count
        """The number of deliveries so far, including the latest."""
        self.problem: Exception | None = None
        """The error for which the record becomes a dead letter without a call, if any."""
        self.locked_s = now_s
        """When the lock has started, or was last renewed."""

    def as_fetched(self) -> ShareRecord:
        """Return the latest delivery, which is not deserialized."""
        return self.delivery


class SharesInFlight(InFlight[ShareWork]):
    """The unfinished records of a worker in a share group, with their locks and delivery counts."""

    def __init__(self, slots: int, max_in_flight: int, accept: Callable[[ShareWork], None]) -> None:
        """Start to track the records that a share group has locked for this worker.

        `accept` is called for each record that is done; call `confirmed` with its result.
        """
        super().__init__(slots, max_in_flight)
        self.last_delivery = 2
        """The delivery count at which a record becomes a dead letter without another call."""
        self.locked: set[ShareWork] = set()
        """The records that are not done and that the worker owns."""
        self._accept = accept
        self._places: dict[object, ShareWork] = {}
        """The locked records, and those that still run after losing their lock, by identity."""
        self._suspects: set[ShareWork] = set()
        self._unconfirmed = 0
        self._unaccepted: dict[object, None] = {}
        """Identifies the latest finished records whose acceptance the broker has not confirmed.

        If one is delivered again, it is accepted without a call. At most `max_in_flight` are kept.
        """

    @property
    def first_suspect_delivery(self) -> int:
        """The delivery count from which a record may be crashing workers, and so runs alone."""
        return max(self.last_delivery - SUSPECT_DELIVERIES, 2)

    def wanted(self, *, is_outage: bool = False) -> int:
        """Return how many records the worker should fetch from its share group now."""
        room = self.room - self._unconfirmed
        if self._suspects or room <= 0:
            return 0
        if not is_outage:
            return max(min(room, self.slots - len(self.running) - len(self._ready)), 0)
        are_all_tried = all(work.was_called for work in chain(self.running, self._ready))
        has_room = (
            len(self.running) < self.slots and len(self._ready) < self.slots + MAX_PROBE_RECORDS
        )
        return int(are_all_tried and has_room)

    def admit(self, works: Iterable[ShareWork]) -> list[ShareWork]:
        """Add delivered records; return those that must become dead letters without a call.

        These have reached their last delivery, or have a `problem`, such as a failed
        deserialization.
        """
        spent: list[ShareWork] = []
        suspects: list[ShareWork] = []
        first_suspect_delivery = self.first_suspect_delivery
        for work in works:
            if work.place in self._unaccepted:
                del self._unaccepted[work.place]
                self._unconfirmed += 1
                self._accept(work)
                continue
            left = 0 if work.problem else self.last_delivery - work.deliveries
            if (earlier := self._places.get(work.place)) is not None:
                if left > 0:  # Its call, or its attempts and backoff, go on under the new lock.
                    earlier.delivery, earlier.deliveries = work.delivery, work.deliveries
                    earlier.locked_s = work.locked_s
                    self.locked.add(earlier)
                    continue
                self.lose([earlier])
            self._places[work.place] = work
            self.locked.add(work)
            self.in_flight += 1
            if left <= 0:
                work.is_running = True
                spent.append(work)
            elif work.deliveries >= first_suspect_delivery:
                suspects.append(work)
            else:
                self._ready.append(work)
        self._suspects.update(spent, suspects)
        is_backwards = max((each.deliveries for each in suspects), default=0) % 2 == 0
        self._ready.extendleft(suspects if is_backwards else reversed(suspects))
        return spent

    def take(self) -> ShareWork | None:
        """Return the next record to process, or None if none may start.

        While the worker has a record that is suspected of crashing workers, records run one at a
        time. A crash then counts against no other running record.
        """
        return None if self._suspects and not self._may_start_suspect() else super().take()

    @property
    def unsettled_count(self) -> int:
        """The number of records that run, or wait for a write or an acceptance to be confirmed."""
        waiting = len(self._ready) + len(self._backing_off) + len(self._aside)
        return self.in_flight - waiting + self._unconfirmed

    def _may_start_suspect(self) -> bool:
        return not self.unsettled_count

    def survived(self, work: ShareWork) -> None:
        """Stop suspecting a record of crashing workers: its call or its dead letter has ended."""
        self._suspects.discard(work)

    def done(self, work: ShareWork) -> None:
        """Remove a record, and accept it unless its lock is lost."""
        self.running.discard(work)
        self.in_flight -= 1
        if work in self.locked:
            self._unconfirmed += 1
            self._accept(work)
        self._forget(work)

    def done_late(self, work: ShareWork) -> None:
        """Remove a record that finished after its lock was lost, and remember it as done.

        If it is delivered to this worker again, it is accepted without a call.
        """
        if work not in self.locked:
            self.not_accepted(work)
        self.done(work)

    def not_accepted(self, work: ShareWork) -> None:
        """Note that a record is finished, although the broker may deliver it again."""
        self._unaccepted[work.place] = None
        if len(self._unaccepted) > self.max_in_flight:
            del self._unaccepted[next(iter(self._unaccepted))]

    def forget_unaccepted(self) -> None:
        """Forget which records are finished but not accepted, so they run if delivered again."""
        self._unaccepted.clear()

    def confirmed(self) -> None:
        """Note that the broker has answered the acceptance of one record, or that it failed."""
        self._unconfirmed -= 1

    def owns(self, work: ShareWork) -> bool:
        """Return whether the record is still locked for this worker."""
        return work in self.locked

    def lose(self, works: Iterable[ShareWork]) -> None:
        """Note that these records are no longer locked for this worker.

        Waiting ones are removed. Running ones count against the concurrency limit until they end.
        """
        lost = set(works)
        self.locked -= lost
        if waiting := {work for work in lost if not work.is_running}:
            self._unqueue(waiting)
            for work in waiting:
                self._forget(work)

    def _forget(self, work: ShareWork) -> None:
        self.locked.discard(work)
        self._suspects.discard(work)
        if self._places.get(work.place) is work:
            del self._places[work.place]
