"""Sends the committed jobs of an outbox to their queue.

A relay *holds* a row by setting its `held_until_us` to a time in the future. Until then, other
relays leave the row alone. A *sweep* is a worker's search for rows that are not held.

    hold rows ──> send their jobs, and renew the hold meanwhile ──> delete the rows

- Only what `Store.hold` reads back is sent. A commit hook merely names rows to try, because hooks
  also run after a savepoint or the whole transaction was rolled back.
- A row is deleted only when the cluster has its job.
- A row that cannot be deleted is marked as sent. If that fails too, this relay sends nothing more
  until it succeeds.
- A row that is not a valid job, or that the cluster refuses, stays. It is tried again when its hold
  ends.

A hold is a column, not a lock: it works in every database, and no transaction waits for a broker.
If a process dies, or clocks differ, a job may be late or be sent twice, but is never lost.
"""

import asyncio
import concurrent.futures
import contextlib
import logging
import threading
from asyncio.tasks import sleep
from collections.abc import Callable, Coroutine, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final
from weakref import WeakKeyDictionary

from ...client.blocking.background_loop import background_loop
from ...hosting.failure_report import describe
from ...hosting.real_time import monotonic_s
from ...protocol.errors import KafkaError
from ..cluster import Overrides, QueueCluster, now_s
from ..job import InvalidJob, Job
from ..sending import Sender
from .database import Database
from .reports import Reports
from .store import Entry, Store

HOLD_S: Final = 10
RENEW_S: Final = 3.0
SENT_US: Final = 2**63 - 1
"""The value of `held_until_us` that marks a row as sent: it is reserved for ever."""
BATCH_ROWS: Final = 1000
BATCH_BYTES: Final = 1_000_000
PATIENCE_S: Final = 120.0
"""How long a worker waits for the cluster to store outbox jobs.

It is long, because a job that has timed out may be stored, and would then be sent twice.
"""
REST_S: Final = 30
"""After a failure, an application leaves its outbox rows to the workers for this long."""
PURGE_EVERY_S: Final = 60.0
NO_EFFECT: Final = "DELETE has no effect; check the table's triggers and policies"

type Senders = Callable[[float | None], Sender]
"""Returns a queue's `Sender` with this time limit in seconds, or with None its own."""


@dataclass(slots=True)
class _Hold:
    """Outbox rows that this relay has reserved until `until_us`.

    That time also tells them from later rows that reuse their ids.
    """

    keys: Sequence[int]
    until_us: int


def after_us(seconds: float) -> int:
    """Return the time `seconds` from now in µs since 1970, for the column `held_until_us`."""
    return round((now_s() + seconds) * 1_000_000)


def never_held_us() -> int:
    """Return the `held_until_us` of a new row, which any relay may take at once.

    It grows with the time, which keeps rows in order, but lies far in the past by any clock.
    """
    return after_us(0) // 1000


class Relay:
    """Sends one queue's jobs from the outbox table to the cluster; any thread may use it."""

    def __init__(
        self,
        queue: str,
        database: Database,
        senders: Senders,
        may_send: Callable[[], bool] = lambda: True,
    ) -> None:
        """Prepare to send one queue's jobs from the outbox table to the cluster.

        Nothing connects before the first call. The rows wait while `may_send` returns False.
        """
        self.database = database
        self.store = Store(database, queue)
        self.report = Reports(f"queue {queue!r}", database, lambda: senders(None).cluster)
        self.left_in_test = WeakKeyDictionary[QueueCluster, dict[Entry, int | None]]()
        """For each cluster of the test kit, the rows that `hand_over` has left to the workers.

        A row in a test's transaction has the id of the thread that can see it; others have None.
        """
        self._may_send = may_send
        self._senders = senders
        self._undeleted: dict[int, _Hold] = {}
        """Groups of rows that were sent, but could not be deleted or marked as sent."""
        self._rest: tuple[Sender | None, float] = (None, 0.0)
        self._purge_at_s = 0.0

    def hand_over(self, entries: Sequence[Entry]) -> None:
        """After a transaction has ended, send those of its outbox rows that were committed.

        This raises nothing: the caller's data is committed, and its jobs are safe in the table.
        """
        sender = None
        try:
            sender, (failed, until_s) = self._senders(None), self._rest
            if (sender is not failed or now_s() >= until_s) and self._may_send():
                self._delete_earlier()
                for keys in batches(entries):
                    self._move(keys, sender, None)
                return
        except Exception as error:  # noqa: BLE001 - drivers raise their own
            self._rest = sender, now_s() + REST_S
            self.report("workers will send the new jobs", error)
        if (kit := Overrides.for_all) is not None:
            thread = threading.get_ident() if self.database.is_in_test_case() else None
            self.left_in_test.setdefault(kit, {}).update(dict.fromkeys(entries, thread))

    def take_over(self, entries: Iterable[Entry]) -> None:
        """For the test kit: send these rows, even if they are held; raises as `sweep` does."""
        self._delete_earlier()
        for keys in batches(entries):
            self.store.hold(keys, SENT_US - 1, never_held_us())
            self._move(keys, self._senders(None), None)
        self._rest = None, 0.0

    def sweep(self, stop: threading.Event | None = None) -> bool:
        """Send a batch of the rows that no relay has reserved; return whether there were any.

        Raises the errors of the database, and KafkaError if the cluster is down. A worker passes
        `stop`, which ends the wait for the cluster with TimeoutError. With `stop`, an idle call
        also deletes the rows that are marked as sent.
        """
        if not self._may_send():
            return False
        self._delete_earlier()
        if keys := next(batches(self.store.free(after_us(0), BATCH_ROWS)), None):
            self._move(keys, self._senders(PATIENCE_S), stop)
        elif stop is not None and monotonic_s() >= self._purge_at_s:
            self._purge_at_s = monotonic_s() + PURGE_EVERY_S
            self.purge()
        return bool(keys)

    def purge(self) -> None:
        """Delete the rows that are marked as sent; raises the errors of the database."""
        while entries := self.store.held(SENT_US, BATCH_ROWS):
            if not self.store.delete([each.key for each in entries], SENT_US):
                return

    def close(self) -> None:
        """Close this thread's connection to the database."""
        self.database.close()

    def _move(self, keys: Sequence[int], sender: Sender, stop: threading.Event | None) -> None:
        until_us = after_us(HOLD_S)
        if not (jobs := self._jobs_in(self.store.hold(keys, after_us(0), until_us))):
            return
        hold = _Hold(list(jobs), until_us)
        errors = self._send(jobs, hold, sender, stop)
        if sent := [key for key in jobs if key not in errors]:
            self._delete(_Hold(sent, hold.until_us))
        for key, error in errors.items():
            if _is_outage(error):
                raise error
            self.report("the cluster refuses jobs, which stay", _about(key, error), logging.ERROR)

    def _jobs_in(self, envelopes: Mapping[int, bytes]) -> dict[int, Job]:
        jobs: dict[int, Job] = {}
        for key in sorted(envelopes):
            try:
                jobs[key] = Job.parse(envelopes[key])
            except (InvalidJob, TypeError) as error:  # A column of SQLite can have any type.
                self.report("repair or delete the invalid rows", _about(key, error), logging.ERROR)
        return jobs

    def _send(
        self, jobs: Mapping[int, Job], hold: _Hold, sender: Sender, stop: threading.Event | None
    ) -> dict[int, BaseException]:
        return wait_for_cluster(_errors_of(sender, jobs), partial(self._renew, hold), stop)

    def _renew(self, hold: _Hold) -> None:
        self.report.delay("jobs are late")
        with contextlib.suppress(Exception):  # To give up now would repeat the jobs for certain.
            until_us = after_us(HOLD_S)
            self.store.extend(hold.keys, hold.until_us, until_us)
            hold.until_us = until_us

    def _delete_earlier(self) -> None:
        for hold in self._undeleted.copy().values():
            self._delete(hold)

    def _delete(self, hold: _Hold) -> None:
        try:
            self._delete_or_mark(hold)
        except BaseException:
            self._undeleted[id(hold)] = hold
            raise
        self._undeleted.pop(id(hold), None)

    def _delete_or_mark(self, hold: _Hold) -> None:
        cause: Exception | str = NO_EFFECT
        try:
            if self.store.delete(hold.keys, hold.until_us) == len(hold.keys):
                return
        except Exception as error:  # noqa: BLE001
            cause = error
        if self.store.extend(hold.keys, hold.until_us, SENT_US):
            self.report("the rows of sent jobs stay", cause, logging.ERROR)


def wait_for_cluster[T](
    step: Coroutine[Any, Any, T], renew: Callable[[], None], stop: threading.Event | None
) -> T:
    """Run a coroutine in the background loop, and call `renew` every RENEW_S until it ends.

    Returns its result. The coroutine has to limit its own waits. Raises KafkaTimeout if the loop is
    blocked, and TimeoutError once `stop` is set.
    """
    background = background_loop()
    running = asyncio.run_coroutine_threadsafe(step, background.loop)
    try:
        while not concurrent.futures.wait([running], RENEW_S).done:
            renew()
            background.run(sleep(0))  # Otherwise a deadlock would keep the rows for ever.
            if stop is not None and stop.is_set():
                raise TimeoutError("the worker stops, and the cluster has not responded")
        return running.result()
    finally:
        running.cancel()


async def _errors_of(sender: Sender, jobs: Mapping[int, Job]) -> dict[int, BaseException]:
    """Send jobs, and return the errors of those that failed, by row id.

    A broker refuses a whole batch because of one job, so the refused ones get a second try alone.
    """
    outcomes = zip(jobs, await sender.send_each(list(jobs.values())), strict=True)
    errors = {key: error for key, error in outcomes if error is not None}
    if len(errors) > 1 and not any(map(_is_outage, errors.values())):
        for key in list(errors):
            [error] = await sender.send_each([jobs[key]])
            if error is None:
                del errors[key]
            elif _is_outage(error):
                break
    return errors


def _is_outage(error: BaseException) -> bool:
    return isinstance(error, OSError) or (isinstance(error, KafkaError) and error.retriable)


def _about(key: int, error: BaseException) -> str:
    return f"row {key}: {describe(error)}"


def batches(entries: Iterable[Entry]) -> Iterator[list[int]]:
    """Yield row ids in batches of at most BATCH_ROWS and BATCH_BYTES; a larger row goes alone."""
    keys, total_bytes = list[int](), 0
    for key, size_bytes in entries:
        if keys and (len(keys) == BATCH_ROWS or total_bytes + size_bytes > BATCH_BYTES):
            yield keys
            keys, total_bytes = list[int](), 0
        keys.append(key)
        total_bytes += size_bytes
    if keys:
        yield keys
