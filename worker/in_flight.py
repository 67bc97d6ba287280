"""Decides which of a worker's records runs next, whatever their source. PURE.

    ready ──take──> running ──done──> removed
      ^                │
      └── due ── backing off  <──retry

At most `slots` records run at the same time. With a pool of threads, `ahead` more are taken: they
wait in the pool's queue, so that no thread waits for the event loop between two calls.

A subclass admits the records, and knows what it means that one is done: partitions/ledger for
partitions, shares/in_flight for a share group.
"""

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Iterable, Set
from heapq import heapify, heappop, heappush
from itertools import count
from typing import Final

from ..client.record import ConsumerRecord

NOT_CALLED: Final = 0.0
"""The value of `Work.began_s` while an attempt waits for its call, or after that was refused."""


class Work:
    """A record that the worker has taken from its consumer and has not finished, with its state."""

    __slots__ = (
        "admitted_s",
        "began_s",
        "failures",
        "has_stopped_worker",
        "is_overdue",
        "is_running",
        "job_id",
        "may_be_changed",
        "must_run_alone",
        "outage",
        "pauses",
        "record",
        "result",
        "task",
        "thread_id",
        "timeout_s",
    )

    def __init__(self, record: ConsumerRecord, now_s: float) -> None:
        """Wrap a fetched record with its processing state; the worker took it at `now_s`."""
        self.record = record
        self.admitted_s = now_s
        self.began_s = NOT_CALLED
        """The start of the current attempt, by `monotonic_s`, or NOT_CALLED; set by the runner."""
        self.failures = 0
        self.pauses = 0
        """How often the handler has raised Pause."""
        self.outage = 0
        """How many outages had ended when the handler first raised Pause for this record."""
        self.is_running = False
        """Whether it was taken, and is neither done nor backing off."""
        self.is_overdue = False
        """Whether a warning about the duration of this attempt was logged."""
        self.has_stopped_worker = False
        """Whether the handler has raised KeyboardInterrupt."""
        self.may_be_changed = False
        """Whether a call of the handler has ended, which may have changed the key or value."""
        self.must_run_alone = False
        """Whether the next call of a postponed job is to run without any other in its process."""
        self.result: object = None
        """What the handler has returned."""
        self.timeout_s: float | None = None
        """The time limit of a call, instead of that of the worker."""
        self.thread_id: int | None = None
        """The thread of the latest attempt, unless the event loop has made the call."""
        self.job_id = ""
        """The id of this record's job; empty for a plain record."""
        self.task = ""
        """The name of the task that this record's job calls; empty for a plain record."""

    @property
    def was_called(self) -> bool:
        """Whether the handler was called for the latest attempt."""
        return self.began_s != NOT_CALLED

    def running_s(self, now_s: float) -> float:
        """Return the time since the handler was called; 0 if it was not."""
        began_s = self.began_s  # Read it once, because the runner's thread may reset it.
        return 0.0 if began_s == NOT_CALLED else now_s - began_s

    def as_fetched(self) -> ConsumerRecord:
        """Return the record with the bytes that were fetched."""
        return self.record

    def __str__(self) -> str:
        """Return topic, partition and offset as messages name them, and the job if there is one."""
        topic, partition, offset = self.record[:3]
        place = f"{topic}-{partition} offset {offset}"
        return f"job {self.job_id!r:.70} of {self.task!r:.200} ({place})" if self.job_id else place


class InFlight[W: Work](ABC):
    """The records that one worker has taken and not finished: ready, running or backing off.

    Times are in seconds of any monotonic clock.
    """

    def __init__(self, slots: int, max_in_flight: int) -> None:
        """Start to track the records that a worker has fetched and not yet completed.

        At most `slots` records run at once, and at most `max_in_flight` are unfinished.
        """
        self.slots = slots
        self.max_in_flight = max_in_flight
        self.ahead = 0
        """How many records may wait in a pool of threads while all slots are in use."""
        self.running: set[W] = set()
        """The records that have a slot, or wait for one in the pool."""
        self.in_flight: int = 0
        """The number of records that are not done, including those that the worker has lost."""
        self._ready: deque[W] = deque()
        self._backing_off: list[tuple[float, int, W]] = []
        self._aside: set[W] = set()
        self._sequence = count()

    @abstractmethod
    def done(self, work: W) -> None:
        """Remove a record that is finished, or that the worker no longer owns."""

    @abstractmethod
    def owns(self, work: W) -> bool:
        """Return False if another worker may have got this record."""

    def done_late(self, work: W) -> None:
        """Remove a record that was finished after the worker lost its partition or its lock.

        A subclass remembers it, so that it is not handled again if this worker gets it again.
        """
        self.done(work)

    @property
    def room(self) -> int:
        """Return how many more records the worker may take before it reaches `max_in_flight`."""
        return self.max_in_flight - self.in_flight

    def take(self) -> W | None:
        """Mark the next ready record as running, and return it.

        Returns None if no record is ready, or the concurrency limit is reached.
        """
        if not self._ready:
            return None
        if len(self.running) >= self.slots and not self._may_wait_in_pool(self._ready[0]):
            return None
        work = self._ready.popleft()
        work.is_running, work.is_overdue = True, False
        work.began_s = NOT_CALLED
        self.running.add(work)
        return work

    def _may_wait_in_pool(self, work: W) -> bool:
        return len(self.running) < self.slots + self.ahead

    def prefer(self, is_wanted: Callable[[W], bool]) -> bool:
        """Move the first ready record that `is_wanted` to the front; False if there is none."""
        work = next(filter(is_wanted, self._ready), None)
        if work is not None:
            self._ready.remove(work)
            self._ready.appendleft(work)
        return work is not None

    def put_back(self, works: Iterable[W]) -> None:
        """Put records that were taken but not started back into the queue, in this order."""
        for work in reversed(list(works)):
            if not self.owns(work):
                self.done(work)
                continue
            self.running.discard(work)
            work.is_running = False
            self._ready.appendleft(work)

    def postpone(self, work: W) -> None:
        """Queue a record again behind the ready ones, without counting a failure."""
        self.running.discard(work)
        work.is_running = False
        self._ready.append(work)

    def leave_slot(self, work: W) -> None:
        """Stop counting an unfinished record against the concurrency limit.

        Another record can then run while, for example, this one's dead letter is written.
        """
        self.running.discard(work)

    def await_receipt(self, work: W) -> None:
        """Let another record run while this one waits for its receipt to be stored.

        A receipt is the record in which a queue notes that a job has ended.
        """
        self.leave_slot(work)

    def set_aside(self, work: W) -> None:
        """Let a record wait until `take_up`, because its dead letter cannot be written now.

        Meanwhile it does not count as running, so a rebalance or a stop can give it back.
        """
        work.is_running = False
        if self.owns(work):
            self._aside.add(work)
        else:
            self.done(work)

    def take_up(self, work: W) -> bool:
        """End the wait that `set_aside` began; return False if the record was removed meanwhile.

        The record counts as running again, but not against the concurrency limit.
        """
        if work in self._aside:
            self._aside.remove(work)
            work.is_running = True
        return work.is_running

    def retry(self, work: W, at_s: float) -> None:
        """Count a failure, and schedule another attempt."""
        work.failures += 1
        self.back_off(work, at_s)

    def back_off(self, work: W, at_s: float) -> None:
        """Schedule another call at `at_s`, unless the worker has lost the record."""
        self.running.discard(work)
        if not self.owns(work):
            self.done(work)
            return
        work.is_running = False
        heappush(self._backing_off, (at_s, next(self._sequence), work))

    def postponed(self) -> list[W]:
        """Return the records that wait for a retry, or for their dead letter to be written."""
        return [*(work for _, _, work in self._backing_off), *self._aside]

    def make_due(self, now_s: float) -> None:
        """Move the records whose backoff has ended to the front of the ready queue."""
        while self._backing_off and self._backing_off[0][0] <= now_s:
            self._ready.appendleft(heappop(self._backing_off)[2])

    def _unqueue(self, gone: Set[W]) -> None:
        """Remove records that are ready, backing off or set aside."""
        self.in_flight -= len(gone)
        self._aside -= gone
        self._ready = deque(work for work in self._ready if work not in gone)
        self._backing_off = [each for each in self._backing_off if each[2] not in gone]
        heapify(self._backing_off)
